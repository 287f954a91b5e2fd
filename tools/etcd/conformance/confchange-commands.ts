/** The commands of `confchange` scripts, which change a configuration without a node. */

import type { ConfChangeSingle, ConfState } from 'quorate-raft'
import { type ConfigStep, enterJoint, leaveJoint, simple } from '../../../src/core/confchange/changer.ts'
import { ProgressMap } from '../../../src/core/tracker/progress-map.ts'
import type { Progress } from '../../../src/core/tracker/progress.ts'
import { Args, CommandError, parseBool, parseChanges } from './args.ts'
import type { Case } from './datadriven.ts'
import { describeConfig, describeProgressMap, type ProgressView } from './describe.ts'
import { errorText } from './error-text.ts'
import type { Handler } from './replay.ts'
import { emptyConfState } from './script-storage.ts'

const limits = { maxInflightMsgs: 10, maxInflightBytes: Infinity }

/** Creates a handler that starts with an empty configuration. */
export function confChangeHandler(): Handler {
  let config: ConfState = emptyConfState
  const progress = new ProgressMap(config, 1, limits, false)
  let lastIndex = 0
  return (command) => {
    try {
      const step = runCommand(config, command)
      config = step.config
      progress.reconfigure(config, step.fresh, Math.max(lastIndex, 1), true)
      return `${describeConfig(config)}\n${describeProgressMap(progress.all.map(toProgressView))}`
    } catch (error) {
      return errorText(error, command.command)
    } finally {
      lastIndex++
    }
  }
}

type Command = (config: ConfState, changes: readonly ConfChangeSingle[], args: Args) => ConfigStep

const commands: ReadonlyMap<string, Command> = new Map<string, Command>([
  ['simple', simple],
  [
    'enter-joint',
    (config, changes, args) => enterJoint(config, changes, parseBool(args.option('autoleave') ?? 'false')),
  ],
  [
    'leave-joint',
    (config, changes) => {
      if (changes.length > 0) throw new CommandError('this command takes no input')
      return leaveJoint(config)
    },
  ],
])

export const confChangeCommandNames: readonly string[] = [...commands.keys()]

function runCommand(config: ConfState, { command, args, input }: Case): ConfigStep {
  const changes = parseChanges(input)
  const run = commands.get(command)
  if (run === undefined) throw new CommandError('unknown command')
  return run(config, changes, new Args(args))
}

function toProgressView({ id, state, match, next, isLearner, paused, recentActive }: Progress): ProgressView {
  const inflight = { count: 0, full: false }
  return {
    id,
    state: state.name,
    match,
    next,
    isLearner,
    paused,
    recentActive,
    pendingSnapshot: null,
    inflight,
  }
}
