/**
 * Node 1 is restored or recovered, and node 4 joins it. The old members 2 and 3 then start with their old
 * data.
 */

import { locks, map, scheduler } from 'quorate-raft/machines'
import { describe, expect, vi } from 'vitest'
import { recoverCluster } from '../../../src/cluster/operations/recover.ts'
import { restoreBackup } from '../../../src/cluster/operations/restore.ts'
import { concatChunks } from '../../../src/common/encoding/chunks.ts'
import { connectTo } from '../../client/cluster.ts'
import { outcomeOf, stallDisk, track } from '../../cluster/helpers.ts'
import { clusterTest, type NodeCluster } from '../../support/node-cluster.ts'
import { aborted, start } from '../cluster.ts'

const machines = { values: map<number>(), locks: locks(), jobs: scheduler() }
const join = ['host-1']

async function renewAlone(cluster: NodeCluster, how: string) {
  const on = await start(cluster, machines)
  await on(1).values.set('kept', 1)
  const backup = await concatChunks(cluster.node(1).backup())
  for (const host of [1, 2, 3]) await cluster.stop(host)
  if (how === 'restore') cluster.wipe(1)
  const clock = cluster.time.createClock()
  cluster.host(1).clock = clock
  const storage = await cluster.openStorage(1)
  await (how === 'restore'
    ? restoreBackup(storage, { name: 'n1', backup, clock })
    : recoverCluster(storage, { acceptDataLoss: true, clock }))
  await storage.close()
  await cluster.start(1)
  return on
}

async function renew(cluster: NodeCluster, how = 'restore') {
  const on = await renewAlone(cluster, how)
  await cluster.start(4, { name: 'n4', join })
  await untilHealth(cluster, 'ready')
  return on
}

function untilHealth(cluster: NodeCluster, health: string, hosts = [1, 4]): Promise<void> {
  return cluster.until(() => hosts.every((host) => cluster.node(host).health() === health))
}

async function split(cluster: NodeCluster, hosts?: number[]): Promise<void> {
  for (const host of [2, 3]) await cluster.start(host)
  await untilHealth(cluster, 'split', hosts)
}

describe.each(['restore', 'recovery'])('after a %s', (how) => {
  clusterTest('members and clients are refused only while the old members have a leader', async (cluster) => {
    const on = await renew(cluster, how)
    const { client } = await connectTo(cluster, machines, [4])
    const callers = [on(1), on(4), client.machines]
    await split(cluster)
    for (const caller of callers) {
      expect(await outcomeOf(caller.values.set('refused', 1))).toBe('split')
      for (const consistency of ['linearizable', 'local'] as const)
        expect(await outcomeOf(caller.values.with({ consistency }).get('kept'))).toBe('split')
      expect(await outcomeOf(caller.locks.acquire('a', { ifAvailable: true }))).toBe('split')
    }
    expect(await outcomeOf(cluster.node(1).barrier())).toBe('split')
    await expect(connectTo(cluster, machines, [1])).rejects.toThrow('split')
    expect(client.health()).toBe('split')

    await cluster.stop(3)
    // This loop has no delay of its own.
    while ((await outcomeOf(on(4).values.get('kept'))) !== 'ok');
    for (const { values } of callers) await values.set('resumed', 1)
    expect(await on(1).values.get('refused')).toBeUndefined()
  })

  clusterTest(
    'an unrelated cluster at a listed address causes a warning, and stops nothing',
    async (cluster) => {
      const on = await renew(cluster, how)
      const lock = await on(1).locks.acquire('a')
      await cluster.found(5, { name: 'n5' })
      await cluster.start(6, { name: 'n6', join: ['host-5'] })
      await cluster.restart(6, { name: 'n6', join: ['host-5'], address: 'host-2' })
      await cluster.sleep(10_000)
      expect(cluster.host(1).warnings.join()).toMatch(
        /host-2 belongs to another cluster, which has unrelated/,
      )
      expect(lock.signal.aborted).toBe(false)
      await on(1).values.set('written', 1)
    },
  )

  clusterTest('a cluster with unrelated data and two listed members causes a split', async (cluster) => {
    await renew(cluster, how)
    await cluster.stop(1)
    await cluster.found(5, { name: 'n2', address: 'host-2' })
    await cluster.start(6, { name: 'n3', address: 'host-3', join: ['host-2'] })
    await cluster.start(1)
    await untilHealth(cluster, 'split')
  })

  describe('once a member has joined at each listed address', () => {
    /** Node 3 is down, and its address leads to the cluster that `startOther` starts on host 5. */
    async function complete(cluster: NodeCluster, startOther: () => Promise<unknown>) {
      const on = await renewAlone(cluster, how)
      for (const host of [2, 3]) {
        cluster.wipe(host)
        await cluster.start(host)
      }
      await cluster.until(() => cluster.node(1).clusterStatus().failureTolerance === 1)
      await cluster.node(1).transferLeadership('n1')
      await cluster.stop(3)
      await startOther()
      return on
    }

    clusterTest('an unrelated cluster with the same addresses stops nothing', async (cluster) => {
      const on = await complete(cluster, async () => {
        // The other cluster records `host-2` too, as it would in another namespace.
        await cluster.stop(2)
        await cluster.found(5, { name: 'n3', address: 'host-3' })
        await cluster.start(6, { name: 'n2', address: 'host-2', join: ['host-3'] })
        await cluster.stop(6)
        await cluster.start(2)
      })
      await cluster.sleep(10_000)
      await cluster.restart(1)
      await cluster.sleep(10_000)
      expect(cluster.host(1).warnings.join()).toMatch(
        /host-3 belongs to another cluster, which has unrelated/,
      )
      expect(
        cluster
          .host(1)
          .eventsOf('healthChanged')
          .map(({ to }) => to),
      ).not.toContain('split')
      await on(1).values.set('written', 1)
    })

    clusterTest('a cluster of the same origin causes a split', async (cluster) => {
      await complete(cluster, async () => {
        const backup = await concatChunks(cluster.node(1).backup())
        const clock = cluster.time.createClock()
        cluster.host(5).clock = clock
        const storage = await cluster.openStorage(5)
        await restoreBackup(storage, { name: 'n3', backup, clock })
        await storage.close()
        await cluster.start(5, { name: 'n3', address: 'host-3' })
      })
      await untilHealth(cluster, 'split', [1, 2])
    })
  })

  clusterTest('one member whose data has the same origin causes a split', async (cluster) => {
    await renew(cluster, how)
    const backup = await concatChunks(cluster.node(4).backup())
    cluster.wipe(2)
    const clock = cluster.time.createClock()
    cluster.host(2).clock = clock
    const storage = await cluster.openStorage(2)
    await restoreBackup(storage, { name: 'n2', backup, clock })
    await storage.close()
    await cluster.start(2, { name: 'n2' })
    await untilHealth(cluster, 'split')
  })

  clusterTest('one old member causes a warning, and stops nothing', async (cluster) => {
    const on = await renew(cluster, how)
    const lock = await on(1).locks.acquire('a')
    await cluster.start(2)
    await cluster.sleep(10_000)
    expect(cluster.host(1).warnings.join()).toMatch(/host-2 belongs to another cluster.*empty directory/)
    expect(lock.signal.aborted).toBe(false)
    await on(1).values.set('written', 1)
  })

  clusterTest('one old member does not keep the only member from restarting', async (cluster) => {
    const on = await renewAlone(cluster, how)
    await cluster.start(2)
    await cluster.restart(1)
    await on(1).values.set('written', 1)
    await cluster.start(3)
    await untilHealth(cluster, 'split', [1])
    await expect(cluster.restart(1)).rejects.toMatchObject({ reason: 'other-cluster' })
  })

  clusterTest('a split is found after a listed peer has joined, and after a restart', async (cluster) => {
    await renew(cluster, how)
    await cluster.restart(1, { join: ['host-4'] })
    await cluster.sleep(2000)
    await split(cluster)
    await cluster.restart(1)
    await untilHealth(cluster, 'split')
  })

  clusterTest('the advice also ends the split if the old cluster is kept', async (cluster) => {
    const on = await renew(cluster, how)
    await split(cluster)
    await on(2).values.set('old', 1)
    for (const host of [1, 4]) cluster.wipe(host)
    await cluster.start(1, { join: ['host-2'] })
    await cluster.start(4, { name: 'n4', join: ['host-2'] })
    await untilHealth(cluster, 'ready')
    for (const host of [1, 4]) expect(await on(host).values.get('old')).toBe(1)
  })
})

clusterTest('a split aborts locks, jobs and leader tasks, which resume afterwards', async (cluster) => {
  const on = await renew(cluster)
  const { client } = await connectTo(cluster, machines, [1])
  const callers = [on(1), on(4), client.machines]
  const running = new Set<AbortSignal>()
  const run = ({ signal }: { signal: AbortSignal }): Promise<unknown> => {
    running.add(signal)
    return aborted({ signal }).then(() => running.delete(signal))
  }
  // No renewal is due during the test.
  const ttlMs = 3_600_000
  const held = await Promise.all(callers.map((one, i) => one.locks.acquire(`held-${i}`, { ttlMs })))
  for (const [i, { jobs }] of callers.entries()) jobs.schedule(`job-${i}`, { everyMs: 1000, ttlMs }, run)
  cluster.node(1).whileLeader(run)
  await cluster.until(() => running.size === 4)

  await split(cluster)
  await cluster.until(() => client.health() === 'split')
  for (const { signal } of held) expect(String(signal.reason)).toContain('the cluster is split')
  const waiting = callers.map((one, i) => track(one.locks.acquire(`free-${i}`)))
  await cluster.sleep(3000)
  expect(running.size).toBe(0)
  expect(waiting.map(({ outcome }) => outcome)).toEqual(['pending', 'pending', 'pending'])

  for (const host of [2, 3]) await cluster.stop(host)
  await cluster.until(() => running.size === 4 && waiting.every(({ outcome }) => outcome === 'ok'))
})

clusterTest('a client that has lost its member waits out a split on one connection', async (cluster) => {
  await renew(cluster)
  const { client, network, reach } = await connectTo(cluster, machines, [4])
  await split(cluster)
  reach.ids = [1]
  const dial = vi.spyOn(network, 'dial')
  cluster.crash(4)
  await cluster.start(4, { name: 'n4', join })
  await cluster.sleep(15_000)
  expect(dial.mock.calls.filter(([address]) => address === 'host-1')).toHaveLength(1)
  await cluster.stop(3)
  await client.machines.values.set('resumed', 1)
})

clusterTest('a write that is in flight when a split begins is not acknowledged', async (cluster) => {
  const on = await renew(cluster)
  const resume = stallDisk(cluster.host(1))
  const outcome = outcomeOf(on(1).values.with({ timeoutMs: Infinity }).set('late', 1))
  await split(cluster)
  resume()
  expect(await outcome).toBe('OutcomeUnknownError')
})

clusterTest(
  'a split leader refuses the writes of a member that has not heard of the split',
  async (cluster) => {
    const on = await renew(cluster)
    cluster.intercept = ({ type }, send) => (type === 'report' ? Promise.reject(new Error('lost')) : send())
    await split(cluster, [1])
    expect(cluster.node(4).health()).not.toBe('split')
    expect(await outcomeOf(on(4).values.set('refused', 1))).toBe('split')
  },
)

clusterTest(
  'timers, replication, backups and membership changes continue during a split',
  async (cluster) => {
    const on = await renew(cluster)
    await on(4).values.set('expiring', 1, { ttlMs: 15_000 })
    const expiry = track(on(4).values.watch().next())
    await split(cluster)
    expect(expiry.outcome).toBe('pending')
    await cluster.until(() => expiry.outcome === 'ok')
    expect((await concatChunks(cluster.node(4).backup())).length).toBeGreaterThan(0)

    await cluster.start(5, { name: 'n5', join })
    await cluster.until(() => cluster.node(1).clusterStatus().failureTolerance === 1)
    await cluster.node(1).transferLeadership('n4')
    await cluster.sleep(3000)
    const member = { role: 'voter', health: 'split' }
    expect(cluster.node(4).clusterStatus().members).toMatchObject([member, member, member])
    expect(await outcomeOf(on(5).values.set('refused', 1))).toBe('split')

    // Node 1 never reports the end of the split.
    for (const host of [1, 2, 3]) cluster.crash(host)
    await untilHealth(cluster, 'ready', [4, 5])
  },
)
