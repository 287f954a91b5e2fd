/** What operations cost on a network with latency, in virtual time. */

import { readFileSync } from 'node:fs'
import { defineMachine, type Followed, locks, map, table } from 'quorate-raft/machines'
import { expect } from 'vitest'
import { connectTo } from '../client/cluster.ts'
import { clusterTest, type NodeCluster } from '../support/node-cluster.ts'
import { start, updateAll } from './cluster.ts'

const roundTripMs = 100
const machines = { values: map<number>(), locks: locks() }

/** Returns the duration of an operation in round trips, to the nearest half. */
async function roundTrips(cluster: NodeCluster, operation: () => Promise<unknown>): Promise<number> {
  await cluster.sleep(5 * roundTripMs)
  const startedAt = cluster.time.now
  await operation()
  return Math.round((2 * (cluster.time.now - startedAt)) / roundTripMs) / 2
}

for (const [caller, id, expected] of [
  ['The leader', 1, { write: 1, read: 1, lock: 2, watch: 1 }],
  ['A follower', 2, { write: 2, read: 1, lock: 4, watch: 1.5 }],
  ['A client of the leader', 1, { write: 2, read: 2, lock: 4, watch: 1.5 }],
  ['A client of a follower', 2, { write: 3, read: 2, lock: 6, watch: 2 }],
] as const)
  clusterTest(`${caller} takes the documented round trips`, async (cluster) => {
    const on = await start(cluster, machines)
    const client = await connectTo(cluster, machines, [id])
    const own = caller.includes('client') ? client.machines : on(id)
    const watcher = own.values.watch({ key: 'watched' })
    // The first command of a client opens its session.
    await own.values.set('key', 0)
    cluster.latencyMs = roundTripMs / 2
    client.network.route = () => roundTripMs / 2

    expect({
      write: await roundTrips(cluster, () => own.values.set('key', 1)),
      read: await roundTrips(cluster, () => own.values.get('key')),
      lock: await roundTrips(cluster, () => own.locks.request('lock', () => {})),
      watch: await roundTrips(cluster, () => Promise.all([on(1).values.set('watched', 1), watcher.next()])),
    }).toEqual(expected)

    const page = readFileSync(new URL('../../docs/performance.md', import.meta.url), 'utf8')
    expect(page).toContain(`| ${caller} | ${Object.values(expected).join(' | ')} |`)
  })

clusterTest('`follow` needs the quorum only for the first page of a busy map', async (cluster) => {
  const on = await start(cluster, machines)
  const { values } = on(1)
  await updateAll(
    values,
    Array.from({ length: 8000 }, (_, i) => ({ key: String(i), value: i })),
  )
  const client = await connectTo(cluster, machines)
  cluster.latencyMs = roundTripMs / 2
  for (let i = 0; i < 200; i++) void cluster.sleep(400 + 2 * i).then(() => values.set('0', i))

  const trips = await roundTrips(cluster, async () => {
    const { entries } = (await client.machines.values.follow().next()).value as Followed<number>
    expect(entries.size).toBe(8000)
  })
  expect(trips).toBeLessThan(2)
})

for (const ending of ['last step', 'failure'])
  clusterTest(
    `the steps of a migration overlap beside busy timers, and none runs after its ${ending}`,
    async (cluster) => {
      const calls: number[] = []
      const counter = { state: () => ({ rows: table<number>() }), commands: {} }
      const ticker = defineMachine({
        state: () => ({}),
        commands: { start: ({ setTimer }) => setTimer('tick', { afterMs: 0 }) },
        onTimer: ({ setTimer }, key) => setTimer(key, { afterMs: 10 }),
      })
      const upgraded = defineMachine({
        ...counter,
        minVersion: 1,
        queries: { count: ({ state }) => [...state.rows.keys()].length },
        initialVersion: 1,
        migrations: {
          2: {
            name: 'count',
            step({ state }, cursor = '0') {
              state.rows.set(cursor, calls.push(Number(cursor)))
              if (cursor !== '99') return String(Number(cursor) + 1)
              if (ending === 'failure') throw new Error('faulty')
              return undefined
            },
          },
        },
      })
      const release = { counter: upgraded, ticker }
      const on = await start(cluster, release, { holdVersion: 1 })
      cluster.latencyMs = roundTripMs / 2
      await on(1).ticker.start()

      const trips = await roundTrips(cluster, async () => {
        await cluster.node(1).activateVersion()
        await cluster.until(() => calls.length >= 100)
      })
      await cluster.sleep(10 * roundTripMs)
      expect(trips).toBeLessThan(20)
      expect(calls).toEqual(Array.from({ length: 100 }, (_, i) => i))
      expect(await on(2).counter.count()).toBe(ending === 'failure' ? 0 : 100)
    },
  )

clusterTest('`raft.priority` keeps the leadership near after each crash', async (cluster) => {
  for (const id of [1, 3]) cluster.host(id).options = { raft: { priority: 1 } }
  await start(cluster, machines)
  for (const [leader, successor] of [
    [1, 3],
    [3, 1],
  ] as const) {
    await cluster.sleep(2000)
    cluster.crash(leader, true)
    expect((await cluster.leader()).id).toBe(successor)
    await cluster.start(leader)
  }
})
