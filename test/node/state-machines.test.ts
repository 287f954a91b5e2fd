/** State machines and codecs that are not as they should be, though they compile. */

import { jsonCodec, MemStorage, RaftNode } from 'quorate'
import { MemTransport } from 'quorate/testing'
import { afterEach, expect, test } from 'vitest'
import { DriverCluster } from '../support/driver-cluster.ts'
import type { RegisterCommand } from '../support/register-machine.ts'

let cluster: DriverCluster
afterEach(() => cluster.stop())

test('a state machine that answers a promise is stopped at the first command: the second would not wait for it', async () => {
  cluster = await DriverCluster.start(1)
  const stateMachine = {
    apply: async () => Promise.resolve(1),
    snapshot: () => new Uint8Array(),
    restore() {},
  }
  const node = await RaftNode.start<string, unknown>({
    id: 7,
    stateMachine,
    storage: new MemStorage(),
    transport: new MemTransport(cluster.network),
    bootstrap: { voters: [7] },
  })
  await expect(node.propose('x')).rejects.toMatchObject({ code: 'ERR_OUTCOME_UNKNOWN' })
  await expect(node.stopped).rejects.toThrow(/returned a promise/)
})

test('a state machine that takes its time to restore is waited for', async () => {
  cluster = await DriverCluster.start(1)
  await cluster.node(1).propose({ add: 5, to: 'x' })
  await cluster.node(1).snapshot()
  await cluster.remove(1)
  let restored: Uint8Array | null = null
  const stateMachine = {
    apply: () => null,
    query: () => restored,
    snapshot: () => new Uint8Array(),
    async restore(snapshot: Uint8Array) {
      await new Promise((resolve) => setTimeout(resolve, 50))
      restored = snapshot
    },
  }
  const storage = cluster.storages.get(1)!
  const transport = new MemTransport(cluster.network)
  const node = await RaftNode.start<string, null, null, Uint8Array | null>({
    id: 1,
    stateMachine,
    storage,
    transport,
  })
  expect(await node.read(null, { consistency: 'local' })).toEqual(new TextEncoder().encode('[["x",5]]'))
  await node.stop()
})

test('commands that JSON has no words for are refused before they can stop everybody', async () => {
  cluster = await DriverCluster.start(3)
  const codec = jsonCodec<unknown>()
  for (const value of [() => 1, Symbol('x'), { toJSON: () => undefined }, new Uint8Array(2)])
    expect(() => codec.encode(value)).toThrow(/or your own/)
  const wrong = (() => ({ add: 1, to: 'x' })) as unknown as RegisterCommand
  const leader = await cluster.leader()
  await expect(leader.propose(wrong)).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT' })
  expect(await leader.propose({ add: 1, to: 'x' })).toMatchObject({ result: 1 })
})
