/** The time to live of a map's keys through restarts, crashes and steps of the clocks. */

import { locks, map } from 'quorate-raft/machines'
import { describe, expect } from 'vitest'
import { connectTo } from '../../../client/cluster.ts'
import { clusterTest, type NodeCluster } from '../../../support/node-cluster.ts'
import { accessOf, start, take } from '../../cluster.ts'

const machines = { values: map<number>(), locks: locks() }
const ids = [1, 2, 3]
const dayMs = 86_400_000

function stepClocks(cluster: NodeCluster, offsetMs: number): void {
  for (const id of ids) cluster.host(id).clock.wallOffsetMs = offsetMs
}

async function crashAll(cluster: NodeCluster, downMs: number, errorMs = 0): Promise<void> {
  for (const id of ids) cluster.crash(id)
  await cluster.sleep(downMs)
  const starts = ids.map((id) => cluster.start(id))
  stepClocks(cluster, errorMs)
  await Promise.all(starts)
}

for (const [idleMs, downMs] of [
  [15_000, 0],
  [0, 15_000],
] as const)
  clusterTest(`a key counts ${idleMs} ms before a crash and ${downMs} ms of downtime`, async (cluster) => {
    const on = await start(cluster, machines)
    const deadline = cluster.time.now + 25_000
    await on(1).values.set('key', 1, { ttlMs: 25_000 })
    await cluster.sleep(idleMs)
    await crashAll(cluster, downMs)
    const events = on(2).values.watch()
    await on(2).values.set('later', 2, { ttlMs: 20_000 })
    expect((await take(events, 2))[1]?.event).toEqual({ type: 'expire', key: 'key' })
    expect(cluster.time.now - deadline).toBeGreaterThanOrEqual(0)
    expect(cluster.time.now - deadline).toBeLessThan(200)
    expect(await on(3).values.get('later')).toBe(2)
  })

clusterTest('the first calls after an outage do not see the keys that have expired', async (cluster) => {
  const on = await start(cluster, machines)
  const keys = ['a', 'b', 'c', 'd']
  await on(1).values.update(keys.map((key) => ({ key, value: 1, ttlMs: 10_000 })))
  const { position } = await on(1).values.list()
  await crashAll(cluster, 20_000)
  const results = await Promise.all([
    ...ids.map((id) => on(id).values.get('a')),
    on(1)
      .values.list()
      .then(({ entries }) => entries),
    on(1).values.delete('b'),
    on(2).values.compareAndSet('c', 1, 2),
    on(3).values.update([{ key: 'd', expected: 1, value: 2 }]),
  ])
  expect(results).toEqual([undefined, undefined, undefined, [], false, false, false])
  const events = await take(on(1).values.watch({ after: position }), 4)
  expect(events.map(({ event }) => `${event.type} ${event.key}`).sort()).toEqual(
    keys.map((key) => `expire ${key}`),
  )
})

for (const follower of ['running', 'restarted'])
  clusterTest(
    `a ${follower} follower omits no key that a leader with a lagging time has`,
    async (cluster) => {
      const on = await start(cluster, machines)
      await on(1).values.set('key', 1, { ttlMs: 2000 })
      // The others have the entry, but apply it only after the outage, and continue from its time.
      for (const id of ids) cluster.network.isolate(id)
      if (follower === 'restarted') cluster.crash(1)
      await cluster.sleep(5000)
      if (follower === 'restarted') await cluster.start(1)
      cluster.network.heal()
      const value = await on(1).values.get('key')
      expect(cluster.node(1).status().role).toBe('follower')
      expect([value, await on(1).values.increment('key', 1)]).toEqual([1, 2])
    },
  )

clusterTest('a local query omits an overdue key without a quorum, and does not wait', async (cluster) => {
  const on = await start(cluster, machines)
  await on(1).values.set('key', 1, { ttlMs: 2000 })
  await cluster.elect(2)
  await cluster.sleep(100)
  for (const id of ids) cluster.network.isolate(id)
  await cluster.sleep(5000)
  const before = cluster.time.now
  for (const id of ids) expect(await on(id).values.with({ consistency: 'local' }).get('key')).toBeUndefined()
  expect(cluster.time.now - before).toBeLessThan(10)
})

for (const kind of ['member', 'client'])
  clusterTest(`a ${kind}'s local query does not wait for the time of a new leader`, async (cluster) => {
    const on = await start(cluster, machines)
    const { values } = kind === 'member' ? on(1) : (await connectTo(cluster, machines, [1])).machines
    await values.set('flag', 1)
    await on(1).values.set('key', 1, { ttlMs: 2000 })
    for (const id of ids) cluster.network.isolate(id)
    await cluster.sleep(3500)
    // Node 1 learns of a new leader, and loses it before that leader has recorded its time.
    const { term } = cluster.node(1).status()
    cluster.network.heal()
    await cluster.until(() => accessOf(cluster, 1).find('values').host.now()!.term > term)
    expect(cluster.node(1).status().role).toBe('follower')
    cluster.network.isolate(1)

    const before = cluster.time.now
    const local = values.with({ consistency: 'local' })
    expect([await local.get('flag'), await local.get('key')]).toEqual([1, undefined])
    expect(cluster.time.now - before).toBeLessThan(50)
  })

clusterTest('a lease does not count downtime', async (cluster) => {
  const on = await start(cluster, machines)
  await on(1).locks.acquire('lock', { ttlMs: 15_000 })
  await on(1).values.set('key', 1, { ttlMs: 15_000 })
  await crashAll(cluster, 20_000)
  expect(await on(2).values.get('key')).toBeUndefined()
  expect((await on(2).locks.query('lock')).held).toHaveLength(1)
})

describe('a step of the clocks expires nothing', () => {
  const sequels: Record<string, (cluster: NodeCluster) => Promise<unknown>> = {
    'on a running cluster': (cluster) => cluster.sleep(3000),
    'if the leader crashes at once': async (cluster) => {
      cluster.crash((await cluster.leader()).id)
      await cluster.sleep(5000)
    },
    'if all members crash later': (cluster) => cluster.sleep(3000).then(() => crashAll(cluster, 0)),
  }
  for (const [title, sequel] of Object.entries(sequels))
    clusterTest(title, async (cluster) => {
      const on = await start(cluster, machines)
      await on(1).values.set('key', 1, { ttlMs: 3_600_000 })
      for (const id of [2, 3]) await cluster.restart(id)
      await on(3).values.get('key')
      stepClocks(cluster, -dayMs)
      await cluster.sleep(3000)
      stepClocks(cluster, 0)
      await sequel(cluster)
      expect(await on(3).values.compareAndSet('key', 1, 2)).toBe(true)
    })
})

describe('a correction of the clocks is no downtime', () => {
  const yearMs = 365 * dayMs

  /** Starts all members again with this error in their clocks. */
  async function reboot(cluster: NodeCluster, errorMs: number, downMs = 0): Promise<void> {
    await crashAll(cluster, downMs, errorMs)
    await cluster.sleep(5000)
  }

  async function step(cluster: NodeCluster, errorMs: number): Promise<void> {
    stepClocks(cluster, errorMs)
    await cluster.sleep(5000)
  }

  const histories: Record<string, [change: typeof step, errorMs: number][]> = {
    'a start with the clocks behind': [
      [reboot, -yearMs],
      [reboot, 0],
    ],
    'a step back while running': [
      [step, -yearMs],
      [reboot, 0],
    ],
    'a correction while running': [
      [reboot, -yearMs],
      [step, 0],
    ],
    'a correction in several starts': [
      [reboot, -yearMs],
      [reboot, -yearMs],
      [reboot, -300 * dayMs],
      [reboot, 0],
    ],
    'a step forward and back while running': [
      [step, yearMs],
      [step, 0],
    ],
    'a step forward, and a start that lacks it': [
      [step, yearMs],
      [reboot, 0],
      [reboot, yearMs],
    ],
  }
  for (const [title, changes] of Object.entries(histories))
    clusterTest(`after ${title}, keys stay, and a later outage counts`, async (cluster) => {
      const on = await start(cluster, machines)
      await on(1).values.set('hour', 1, { ttlMs: 3_600_000 })
      await on(1).values.set('month', 1, { ttlMs: 30 * dayMs })
      for (const [change, errorMs] of changes) await change(cluster, errorMs)
      for (const id of ids) expect((await on(id).values.list()).entries).toHaveLength(2)

      // To the members, this is an outage of an hour.
      await reboot(cluster, changes.at(-1)![1] + 3_600_000)
      expect((await on(1).values.list()).entries).toEqual([['month', 1]])
    })

  clusterTest('an outage during the correction counts', async (cluster) => {
    const on = await start(cluster, machines)
    await on(1).values.set('key', 1, { ttlMs: 60_000 })
    await reboot(cluster, -yearMs)
    await reboot(cluster, 0, 60_000)
    expect(await on(1).values.get('key')).toBeUndefined()
  })

  clusterTest(
    'a key that is set while the clocks are behind does not count an earlier outage',
    async (cluster) => {
      const on = await start(cluster, machines)
      await on(1).values.set('permanent', 1)
      await reboot(cluster, -yearMs, 120_000)
      await on(1).values.set('key', 1, { ttlMs: 60_000 })
      await reboot(cluster, 0)
      expect(await on(1).values.get('key')).toBe(1)
      await reboot(cluster, 0, 60_000)
      expect(await on(1).values.get('key')).toBeUndefined()
    },
  )

  clusterTest('a small step back does not hide a later outage', async (cluster) => {
    const on = await start(cluster, machines)
    await on(1).values.set('earlier', 1, { ttlMs: 30 * dayMs })
    await step(cluster, -3000)
    await on(1).values.set('key', 1, { ttlMs: 60_000 })
    await reboot(cluster, -3000, 70_000)
    expect(await on(1).values.get('key')).toBeUndefined()
  })
})
