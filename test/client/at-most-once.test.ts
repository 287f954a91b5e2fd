/** The calls of a client at the limits of sessions and idempotency keys. */

import { defineMachine } from 'quorate-raft/machines'
import { describe, expect } from 'vitest'
import { z } from 'zod'
import { withInternals } from '../../src/cluster/api/internals.ts'
import { start } from '../machines/cluster.ts'
import { clusterTest } from '../support/node-cluster.ts'
import { connectTo, loseNextResult } from './cluster.ts'

const machines = {
  account: defineMachine({
    state: () => ({ balance: 0 }),
    commands: { deposit: ({ state }, amount: number) => (state.balance += amount) },
    queries: { balance: ({ state }) => state.balance },
    schemas: { deposit: [z.number()] },
  }),
}

describe.each([
  ['first', false],
  ['second', true],
])('the %s call with a key, whose response is lost,', (_, isSecond) => {
  for (const [evicted, limits, outcome] of [
    ['its key', { maxKeys: 1 }, { value: 50 }],
    ['its result', { maxSessionBytes: 100 }, { value: 50 }],
    ['its session', { maxSessions: 1 }, { value: 50 }],
    ['its key and its result', { maxKeys: 1, maxSessionBytes: 100 }, { reason: { applied: 'unknown' } }],
    ['its key and its session', { maxKeys: 1, maxSessions: 1 }, { reason: { applied: 'unknown' } }],
  ] as const)
    clusterTest(`is not applied again after the eviction of ${evicted}`, async (cluster) => {
      const on = await start(
        cluster,
        machines,
        withInternals({ limits: { minKeyRetentionMs: -1, ...limits } }),
      )
      const { client, network } = await connectTo(cluster, machines)
      const other = (await connectTo(cluster, machines)).machines.account
      const { deposit } = client.machines.account.with({ idempotencyKey: 'payment' })
      if (isSecond) await deposit(50)
      const lost = new Promise<void>((resolve) => loseNextResult(network, resolve))
      const settled = Promise.allSettled([deposit(50)])
      await lost
      await other.with({ idempotencyKey: 'other' }).deposit(1)
      expect(await settled).toMatchObject([outcome])
      expect(await on(1).account.balance()).toBe(51)
    })
})

clusterTest('concurrent calls with one key are applied once', async (cluster) => {
  const on = await start(cluster, machines)
  const callers = [await connectTo(cluster, machines), await connectTo(cluster, machines)]
  const calls = [...callers, ...callers].map((caller) =>
    caller.machines.account.with({ idempotencyKey: 'payment' }).deposit(50),
  )
  expect(await Promise.all(calls)).toEqual([50, 50, 50, 50])
  expect(await on(1).account.deposit(1)).toBe(51)
})

clusterTest('a command succeeds after refusals that have outlasted the session', async (cluster) => {
  await start(cluster, machines, withInternals({ limits: { sessionIdleMs: 65_000 } }))
  const { deposit } = (await connectTo(cluster, machines)).machines.account
  for (let i = 0; i < 2; i++) {
    await expect(deposit('1' as never)).rejects.toThrow(/argument 1 is invalid/)
    await cluster.sleep(35_000)
  }
  expect(await deposit(1)).toBe(1)
})

clusterTest(
  'a command whose result the member has discarded is never reported as refused',
  async (cluster) => {
    const on = await start(cluster, machines)
    const { client, network } = await connectTo(cluster, machines)
    network.memberEnd.offer = () => {
      network.memberEnd.queuedBytes = 2 ** 21
      return false
    }
    await expect(client.machines.account.deposit(50)).rejects.toMatchObject({ applied: 'unknown' })
    expect(await on(1).account.balance()).toBe(50)
  },
)
