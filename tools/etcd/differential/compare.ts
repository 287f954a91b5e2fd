/** Compares quorate's output with etcd/raft's, command by command, up to the first divergence. */

import type { TraceEvent } from 'quorate-raft'
import { etcdCompat } from '../../../src/core/deviations.ts'
import { didNotStabilize } from '../conformance/cluster.ts'
import { type Case, parseScript, withOutputs } from '../conformance/datadriven.ts'
import { handlers } from '../conformance/recorded.ts'
import { type Handler, normalize } from '../conformance/replay.ts'
import type { ReferenceResult, Abort } from './reference.ts'
import { commandsOf, render, type Script } from './script.ts'

interface Divergence {
  readonly command: Case
  readonly expected: string
  readonly actual: string
}

export interface Comparison {
  /** The commands that etcd/raft ran, with its output, in the datadriven format. */
  readonly recorded: string
  /** The commands before the divergence. */
  readonly agreed: readonly Case[]
  readonly divergence: Divergence | null
  /**
   * Set if the divergence follows invalid input that quorate rejects and etcd/raft accepts. Such a script is
   * counted in the summary but does not fail the run.
   */
  readonly invalidInput: string | null
  /** Set if etcd/raft stopped early. */
  readonly abort: Abort | null
}

/** Matches an invariant violation or the stack trace of an unexpected exception. */
const internalError = /ERR_INVARIANT|\n +at /

/** Runs a script on quorate and compares the output with etcd/raft's. */
export function compare(script: Script, { outputs, abort, coverage }: ReferenceResult): Comparison {
  let invalidInput: string | null = null
  const trace = (event: TraceEvent): void => {
    // etcd/raft appends such a change and panics when it is applied.
    if (event.type === 'confChangeRefused' && event.reason === 'invalid-conf-change')
      invalidInput ??= 'a configuration change that cannot be applied'
  }
  const handler = handlers[script.folder]({ ...etcdCompat, trace })

  const executed = commandsOf(script).filter((_, i) => typeof outputs[i] === 'string')
  const text = render({ ...script, steps: [executed] })
  const recorded = withOutputs(
    text,
    parseScript(text),
    outputs.filter((output) => output !== null),
  )

  const agreed: Case[] = []
  for (const command of parseScript(recorded)) {
    // A script can break election safety, for example by disabling the validation of configuration changes.
    if (agreed.length === coverage?.secondLeaderAt) invalidInput ??= 'two leaders in one term'
    const expected = normalize(command.expected)
    const actual = normalize(handler(command))
    if (expected !== actual)
      return { recorded, agreed, abort, invalidInput, divergence: { command, expected, actual } }
    agreed.push(command)
    // rafttest drops this write, but later reports it as complete.
    if (expected.includes("can't apply snapshot and entries at the same time"))
      invalidInput ??= 'rafttest lost a write with both a snapshot and entries'
  }
  const divergence = compareFinalCommand(parseScript(render(script))[outputs.length], abort, handler)
  return { recorded, agreed, abort, divergence, invalidInput: divergence === null ? null : invalidInput }
}

/**
 * Checks the command at which etcd/raft stopped. After a livelock, quorate must livelock too. After a panic,
 * it may stop the node, reject the call or continue, but it must not fail with an internal error.
 */
function compareFinalCommand(
  command: Case | undefined,
  abort: Abort | null,
  handler: Handler,
): Divergence | null {
  if (command === undefined || (abort?.kind !== 'livelock' && abort?.kind !== 'panic')) return null
  const actual = handler(command)
  if (abort.kind === 'livelock' ? actual.endsWith(didNotStabilize) : !internalError.test(actual)) return null
  const expected = abort.kind === 'livelock' ? '(livelock)' : `(panics: ${abort.text})`
  return { command, expected, actual: normalize(actual) }
}
