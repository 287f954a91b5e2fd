/**
 * Replays the scripts in etcd/, whose expected output was recorded from etcd/raft. Replaying needs neither Go
 * nor etcd's own scripts. After adding or editing a script, run
 * `npm run differential -- --record test/datadriven/etcd`, which needs Go.
 */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { allDeviations, onlyDeviations } from '../../src/core/deviations.ts'
import { parseScript } from '../../tools/etcd/conformance/datadriven.ts'
import { commandNames, interactionHandler } from '../../tools/etcd/conformance/interaction-commands.ts'
import { recordedScripts } from '../../tools/etcd/conformance/recorded.ts'
import { replay } from '../../tools/etcd/conformance/replay.ts'

const dir = join(import.meta.dirname, 'etcd')
const scripts = recordedScripts(dir)

it.each(scripts)('matches etcd/raft on $name', ({ path, run }) => {
  const { failure } = run()
  expect(failure === null ? '' : `${path}:${failure.line}  ${failure.command}\n${failure.detail}`).toBe('')
})

it('has recorded output for every interaction command', () => {
  const cases = scripts.flatMap(({ path }) => parseScript(readFileSync(path, 'utf8')))
  const used = new Set(cases.map(({ command }) => command))
  expect(commandNames.filter((name) => !used.has(name))).toEqual([])
})

// The scripts of etcd/raft have no command for reads.
const comparable = Object.keys(allDeviations).filter((name) => name !== 'readerCompletesQuorum')

it.each(comparable)('differs from etcd/raft with only %s enabled', (name) => {
  const file = `${name.replace(/[A-Z]/g, '-$&').toLowerCase()}.txt`
  const script = readFileSync(join(dir, 'interaction/deviations', file), 'utf8')
  expect(replay(script, interactionHandler(onlyDeviations([name]))).failure).not.toBeNull()
})
