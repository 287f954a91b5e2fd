/** The layers share the memory of a large value, which must not be visible outside the library. */

import * as fc from 'fast-check'
import { bytesCodec, jsonCodec } from 'quorate-raft/cluster'
import { defineMachine, map, table } from 'quorate-raft/machines'
import { expect, test, vi } from 'vitest'
import { NodeCluster } from '../../support/node-cluster.ts'
import { callerTest, startCallers } from '../callers.ts'
import { accessOf, take } from '../cluster.ts'

const writes = fc.array(
  fc.record({
    caller: fc.nat(2),
    length: fc.constantFrom(300, 3000, 8190, 9000, 40_000),
    fault: fc.constantFrom('none', 'none', 'refusal', 'transfer'),
  }),
  { minLength: 3, maxLength: 8 },
)
type Write = typeof writes extends fc.Arbitrary<(infer Item)[]> ? Item : never

/** Returns a function that counts the arrays that have changed since a storage or a transport got them. */
function observeBytes(cluster: NodeCluster): () => number {
  const seen: [Uint8Array, Buffer][] = []
  const record = (bytes: Uint8Array) => seen.push([bytes, Buffer.from(bytes)])
  for (const { node, transport } of cluster.ids.map((id) => cluster.host(id))) {
    node.on('logAppended', ({ entries }) => {
      for (const entry of entries) if ('data' in entry && entry.data !== null) record(entry.data)
    })
    const request = transport.request.bind(transport)
    vi.spyOn(transport, 'request').mockImplementation((to, bytes, signal) => {
      record(bytes)
      return request(to, bytes, signal)
    })
  }
  return () => seen.filter(([bytes, copy]) => !copy.equals(bytes)).length
}

/** Makes each write with an array that `call` may encode, and overwrites what `call` returns at once. */
async function runWrites(
  cluster: NodeCluster,
  steps: readonly Write[],
  call: (caller: number, value: Uint8Array, i: number) => [done: Promise<unknown>, own: Uint8Array],
): Promise<void> {
  const countChanged = observeBytes(cluster)
  for (const [i, { caller, length, fault }] of steps.entries()) {
    let refusals = fault === 'refusal' ? 1 : 0
    cluster.intercept = ({ type }, send) =>
      type === 'propose' && refusals-- > 0
        ? Promise.reject(Object.assign(new Error('not connected'), { mayHaveArrived: false }))
        : send()
    const [done, own] = call(caller, new Uint8Array(length).fill(i), i)
    own.fill(255)
    await Promise.all([done, fault === 'transfer' ? cluster.elect(1 + (i % 3)) : null])
  }
  expect(countChanged()).toBe(0)
}

const expectedOf = (steps: readonly Write[]) => steps.map(({ length }, i) => `${length} of ${i}`)
const describeBytes = (bytes: unknown) =>
  `${(bytes as Uint8Array).length} of ${[...new Set(bytes as Uint8Array)].join()}`

test('no command of a state machine changes, whichever codec has encoded it', async () => {
  const json = jsonCodec<unknown>()
  await fc.assert(
    fc.property(writes, fc.constantFrom('default', 'bytes', 'custom'), (steps, codec) =>
      new NodeCluster().run(async (cluster) => {
        let encoded: Uint8Array | null = null
        const custom = { ...json, encode: (value: unknown) => (encoded = json.encode(value)) }
        const command = { default: json, bytes: bytesCodec as typeof json, custom }[codec]
        await cluster.bootstrap(3, { codecs: { command } })
        await runWrites(cluster, steps, (caller, value) => [
          cluster.node(1 + caller).propose(value),
          encoded ?? value,
        ])
        for (const id of cluster.ids) {
          await cluster.node(id).barrier()
          expect(cluster.host(id).machine.items.map(describeBytes)).toEqual(expectedOf(steps))
        }
      }),
    ),
    { numRuns: 15 },
  )
})

test('a storage or a transport may overwrite what the default codec has encoded from a payload', () =>
  new NodeCluster().run(async (cluster) => {
    await cluster.bootstrap(3)
    const codec = jsonCodec()
    for (const { node, transport } of cluster.ids.map((id) => cluster.host(id))) {
      node.on('logAppended', ({ entries }) => {
        for (const entry of entries) codec.encode(entry).fill(255)
      })
      const request = transport.request.bind(transport)
      vi.spyOn(transport, 'request').mockImplementation((to, bytes, signal) => {
        codec.encode({ to, bytes }).fill(255)
        return request(to, bytes, signal)
      })
    }
    for (const id of cluster.ids) await cluster.node(id).propose(new Uint8Array(50_000).fill(id))
    await cluster.converged()
    for (const id of cluster.ids)
      expect(cluster.host(id).machine.items.map(describeBytes)).toEqual([1, 2, 3].map((i) => `50000 of ${i}`))
  }))

test('no value of a map changes, although its writer and its readers overwrite their arrays', async () => {
  await fc.assert(
    fc.property(writes, fc.constantFrom('follower', 'client'), (steps, kind) =>
      new NodeCluster().run(async (cluster) => {
        const callers = await startCallers(cluster, kind)({ values: map<Uint8Array>() })
        await runWrites(cluster, steps, (caller, value, i) => [
          callers[caller]!.machines.values.set(`key-${i}`, value),
          value,
        ])
        for (const { machines } of [...callers, ...callers]) {
          const values = (await machines.values.list()).entries.map(([, value]) => value)
          expect(values.map(describeBytes)).toEqual(expectedOf(steps))
          values.push((await machines.values.get('key-0'))!)
          for (const value of values) {
            expect(value.buffer.byteLength).toBe(value.length)
            value.fill(255)
          }
        }
      }),
    ),
    { numRuns: 10 },
  )
})

callerTest('a large row keeps no more memory alive than the quota counts', async (cluster, start) => {
  const [{ machines }] = await start({ values: map() })
  await machines.values.update([
    { key: 'bytes', value: new Uint8Array(50_000) },
    { key: 'text', value: 'x'.repeat(50_000) },
  ])
  await machines.values.set('alone', 'x'.repeat(50_000))
  for (const id of cluster.ids) {
    await cluster.node(id).barrier()
    const rows = [...accessOf(cluster, id).find('values').rows.store.rows('state.values').entries()]
    const unused = rows.map(([, row]) => (row as Uint8Array).buffer.byteLength - row.length)
    expect(unused).toEqual([0, 0, 0])
  }
})

callerTest("an application's machine gets arrays of its own", async (cluster, start) => {
  const blobs = defineMachine({
    state: () => ({ blobs: table<Uint8Array>() }),
    commands: {
      store({ state }, key: string, blob: Uint8Array) {
        state.blobs.set(key, blob.fill(blob[0]! + 1))
        return blob.buffer.byteLength
      },
    },
    queries: { load: ({ state }, key: string) => state.blobs.get(key)! },
  })
  const [{ machines }] = await start({ blobs })
  const countChanged = observeBytes(cluster)
  expect(await machines.blobs.store('a', new Uint8Array(50_000))).toBe(50_000)
  for (const _ of [1, 2]) {
    const blob = await machines.blobs.load('a')
    expect([describeBytes(blob), blob.buffer.byteLength]).toEqual(['50000 of 1', 50_000])
    blob.fill(255)
  }
  expect(countChanged()).toBe(0)
})

callerTest('every read of a map returns large Buffers whole', async (_, start) => {
  const [{ machines }] = await start({ values: map() })
  const value = { first: Buffer.alloc(9000, 1), second: Buffer.alloc(9000, 2) }
  await machines.values.set('a', value)
  const [followed] = await take(machines.values.follow(), 1)
  const reads = [
    await machines.values.get('a'),
    (await machines.values.getEntry('a'))?.value,
    (await machines.values.describe('a'))?.value,
    followed!.entries.get('a'),
  ] as (typeof value)[]
  for (const { first, second } of reads) {
    expect([first.equals(value.first), second.equals(value.second)]).toEqual([true, true])
    first.fill(255)
  }
  expect(await machines.values.compareAndSet('a', value, 0)).toBe(true)
})
