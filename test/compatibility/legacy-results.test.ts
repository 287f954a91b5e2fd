/** The result of a command with a key of 1.0.0-rc.1 counts with the size that it had in that release. */

import { bytesCodec, CommandRejectedError, type Codec, jsonCodec } from 'quorate-raft/cluster'
import { expect, test } from 'vitest'
import { plainIntegration } from '../../src/cluster/api/integration.ts'
import { defaultLimits } from '../../src/cluster/api/internals.ts'
import { CommandExecutor } from '../../src/cluster/state/command-executor.ts'
import { SystemState } from '../../src/cluster/state/system-state.ts'

const json = jsonCodec<unknown>()
const date = new Date(1)
const oldDate = '["Date","1970-01-01T00:00:00.001Z"]'

/** Executes a command for each key, and returns the state and the number of commands that were applied. */
async function execute(
  keys: string[],
  hasLegacyKey: true | undefined,
  outcome: () => unknown,
  result = json,
) {
  let applied = 0
  const apply = () => {
    applied++
    return outcome()
  }
  const executor = new CommandExecutor({
    stateMachine: { apply, snapshot: () => new Uint8Array(), restore() {} },
    integration: plainIntegration,
    codecs: { command: json, result },
    version: 1,
  })
  // Two keys fit if their result is a date in the current form, but only one in the earlier form.
  const state = SystemState.empty({ limits: { ...defaultLimits, maxKeyResultBytes: 70 } })
  for (const idempotencyKey of keys) {
    const command = json.encode(1)
    const operation = { type: 'command', command, requestId: null, idempotencyKey, hasLegacyKey } as const
    await executor.execute({ state, operation, proposal: null, completions: [] })
  }
  const stored = Buffer.concat(Array.from(state.keys.records(), ([, bytes]) => bytes)).toString()
  return { applied, stored }
}

function reject(): never {
  throw new CommandRejectedError('no', { details: date })
}

const wrapping: Codec<unknown> = { ...json, encode: (value) => json.encode([value]) }

test.each<[string, () => unknown, string, Codec<unknown>?]>([
  ['a result', () => date, `~[${oldDate}]`],
  ['an asynchronous result', () => Promise.resolve(date), `~[${oldDate}]`],
  ['a rejection', reject, `~[[1,2,3],"no","no",${oldDate}]`],
  [
    'a rejection without details',
    () => Promise.reject(new CommandRejectedError('no')),
    '~[[1,2,-1],"no","no"]',
  ],
  ['the result of a codec that uses the default one', () => date, `~[[1],${oldDate}]`, wrapping],
  ['a result that `apply` encodes itself', () => json.encode(date), `~[${oldDate}]`, bytesCodec],
])('%s has the earlier form only under a key of that release', async (_, outcome, expected, codec) => {
  expect((await execute(['a'], true, outcome, codec)).stored).toContain(expected)
  expect((await execute(['a'], undefined, outcome, codec)).stored).toContain('![[')
})

test('a key that the release has evicted and used again is applied again', async () => {
  expect(await execute(['a', 'b', 'a', 'a'], true, () => date)).toMatchObject({ applied: 3 })
})

test('other code gets the current form while an asynchronous `apply` is waiting', async () => {
  const executed = execute(['a'], true, () => Promise.resolve(date))
  expect(Buffer.from(json.encode(date)).toString()).toBe('![[1,3],1]')
  await executed
})

test('the default codec writes the current form again after a result has failed to encode', async () => {
  await execute(['a'], true, () => Symbol('unsupported'))
  expect(Buffer.from(json.encode(date)).toString()).toBe('![[1,3],1]')
})
