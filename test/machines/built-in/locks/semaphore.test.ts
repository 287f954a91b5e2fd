import { type HeldLock, type LockOptions, locks, type LocksClient } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { clusterTest, type NodeCluster } from '../../../support/node-cluster.ts'
import { callerTest } from '../../callers.ts'
import { start as startMembers, timeout } from '../../cluster.ts'

/** Queues requests one after another, and reports which of them hold the lock. */
function createQueue(cluster: NodeCluster) {
  const held = new Map<string, HeldLock>()
  return {
    held,
    holders: () => [...held.keys()].toSorted().join(''),
    add: async (id: string, client: LocksClient, options: LockOptions) => {
      client.acquire('moves', options).then(
        (lock) => held.set(id, lock!),
        () => {},
      )
      await cluster.sleep(200)
    },
    release: async (id: string) => {
      await held.get(id)!.release()
      held.delete(id)
      await cluster.sleep(200)
    },
  }
}

callerTest('at most `limit` requests hold a lock, in the order of their calls', async (cluster, start) => {
  const [{ machines }] = await start({ locks: locks() })
  const order: number[] = []
  const tokens = new Set<number>()
  let [running, most] = [0, 0]
  const calls = Array.from({ length: 30 }, (_, i) => i)
  const startedAt = cluster.host(1).clock.now()

  await Promise.all(
    calls.map((i) =>
      machines.locks.request('moves', { limit: 3 }, async ({ token }) => {
        order.push(i)
        tokens.add(token)
        most = Math.max(most, ++running)
        await cluster.sleep(100)
        running--
      }),
    ),
  )
  expect({ order, most, tokens: tokens.size }).toEqual({ order: calls, most: 3, tokens: 30 })
  // No waiter depends on its next renewal.
  expect(cluster.host(1).clock.now() - startedAt).toBeLessThan(2500)
  expect(await machines.locks.query()).toEqual({ held: [], pending: [] })
})

callerTest('the place of a holder that has died passes on after its lease', async (cluster, start) => {
  const [first, second, third] = await start({ locks: locks() })
  const { add, holders } = createQueue(cluster)
  await add('a', first.machines.locks, { limit: 2 })
  await add('b', second.machines.locks, { limit: 2 })
  await add('c', third.machines.locks, { limit: 2 })
  await add('d', second.machines.locks, { limit: 2 })

  first.crash()
  await cluster.sleep(8000)
  expect(holders()).toBe('ab')
  await cluster.sleep(6000)
  expect(await second.machines.locks.query('moves')).toMatchObject({
    held: [second, third].map(({ name }) => ({ member: name, limit: 2 })),
    pending: [{ member: second.name, limit: 2 }],
  })
})

callerTest('the limit of every holder applies, and nobody overtakes', async (cluster, start) => {
  const [{ machines }] = await start({ locks: locks() })
  const { add, release, holders } = createQueue(cluster)
  for (const [id, limit] of Object.entries({ a: 3, b: 3, c: 2, d: 4, e: 4, f: 4, g: 4 }))
    await add(id, machines.locks, { limit })

  expect(holders()).toBe('ab')
  await release('a')
  expect(holders()).toBe('bc')
  await release('c')
  expect(holders()).toBe('bde')
  await release('b')
  expect(holders()).toBe('defg')
})

callerTest('a request with a limit shares no lock with other kinds of request', async (cluster, start) => {
  const [{ machines }] = await start({ locks: locks() })
  const { add, release, holders } = createQueue(cluster)
  const shared = { mode: 'shared' } as const
  const requests = { a: {}, b: { limit: 5 }, c: shared, d: { limit: 5 }, e: { limit: 1 }, f: { limit: 5 } }
  for (const [id, options] of Object.entries(requests)) await add(id, machines.locks, options)

  for (const id of Object.keys(requests)) {
    expect(holders()).toBe(id)
    await release(id)
  }
})

callerTest('a waiter that gives up lets the requests behind it in', async (cluster, start) => {
  const [{ machines }, other] = await start({ locks: locks() })
  const { add, holders } = createQueue(cluster)
  await add('a', machines.locks, { limit: 3 })
  await add('b', other.machines.locks, { signal: timeout(cluster, 1000) })
  await add('c', machines.locks, { limit: 3 })
  expect(await machines.locks.acquire('moves', { limit: 3, ifAvailable: true })).toBeNull()

  await cluster.sleep(800)
  expect(holders()).toBe('ac')
  const options = { limit: 3, ifAvailable: true }
  const attempts = await Promise.all([1, 2].map(() => machines.locks.acquire('moves', options)))
  expect(attempts.map((lock) => lock !== null)).toEqual([true, false])
})

clusterTest('one release admits more requests than it notifies', async (cluster) => {
  const on = await startMembers(cluster, { locks: locks() })
  const first = await on(1).locks.acquire('moves')
  let granted = 0
  for (let i = 0; i < 300; i++)
    on(2)
      .locks.acquire('moves', { limit: 250 })
      .then(
        () => granted++,
        () => {},
      )
  await cluster.sleep(200)
  await first.release()
  await cluster.sleep(500)
  expect(granted).toBe(250)
})

clusterTest('an invalid limit is refused', async (cluster) => {
  const on = await startMembers(cluster, { locks: locks() })
  const invalid = [0, -1, 1.5, Infinity, NaN, '3', null].map((limit) => ({ limit }))
  for (const options of [...invalid, { mode: 'shared', limit: 2 }])
    await expect(on(1).locks.acquire('moves', options as never)).rejects.toMatchObject({
      name: 'OptionsError',
      option: 'limit',
    })
})
