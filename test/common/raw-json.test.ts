/** A result of `JSON.rawJSON` is an object without a prototype, which the default codec cannot restore. */

import { CommandRejectedError, jsonCodec } from 'quorate-raft/cluster'
import { defineMachine, map } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { start } from '../machines/cluster.ts'
import { clusterTest, ListMachine } from '../support/node-cluster.ts'

const raw = (JSON as JSON & { rawJSON(text: string): object }).rawJSON('1')
const lookalike = Object.assign(Object.create(null) as object, { rawJSON: '1' })
const refusal = { code: 'ERR_INVALID_ARGUMENT', message: expect.stringContaining('JSON.rawJSON') as string }

const json = jsonCodec<unknown>()
const wrapper = {
  encode: (value: unknown) => json.encode(value),
  decode: (bytes: Uint8Array) => json.decode(bytes),
}

for (const [name, command] of Object.entries({ 'the default codec': json, 'a codec built on it': wrapper }))
  clusterTest(`a command or a query with raw JSON is refused with ${name}`, async (cluster) => {
    const node = await cluster.bootstrap(1, { codecs: { command } })
    await expect(node.propose({ id: raw })).rejects.toMatchObject(refusal)
    await expect(node.read(raw)).rejects.toMatchObject(refusal)
    await node.propose(lookalike)
    expect(await cluster.converged()).toEqual([lookalike])
  })

clusterTest('a machine refuses raw JSON from a caller and from a handler', async (cluster) => {
  const own = defineMachine({
    state: () => ({ field: {} }),
    commands: { store: ({ state }) => void (state.field = raw), result: () => raw },
  })
  const { values, custom } = (await start(cluster, { values: map<unknown>(), custom: own }))(1)
  await expect(values.set('a', { id: raw })).rejects.toMatchObject(refusal)
  await expect(values.set('a', { id: raw, text: 'x'.repeat(5000) })).rejects.toMatchObject(refusal)
  await expect(custom.store()).rejects.toThrow('JSON.rawJSON')
  await expect(custom.result()).rejects.toThrow('JSON.rawJSON')
  await values.set('a', lookalike)
  expect(await values.get('a')).toEqual(lookalike)
})

clusterTest('what `apply` encodes or returns stays an object, so that old logs replay', async (cluster) => {
  const apply = (command: unknown): unknown => {
    if (command === 'reject') throw new CommandRejectedError('no', { details: raw })
    return [raw, json.decode(json.encode(raw))]
  }
  const node = await cluster.bootstrap(1, { machine: () => Object.assign(new ListMachine(), { apply }) })
  for (const _ of ['first attempt', 'retry']) {
    expect(await node.propose('return', { idempotencyKey: 'a' })).toMatchObject({
      result: [lookalike, lookalike],
    })
    await expect(node.propose('reject', { idempotencyKey: 'b' })).rejects.toMatchObject({
      details: lookalike,
    })
  }
})
