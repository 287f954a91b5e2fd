import { locks, map } from 'quorate-raft/machines'
import { describe, expect } from 'vitest'
import { range } from '../../../cluster/helpers.ts'
import { clusterTest, type NodeCluster } from '../../../support/node-cluster.ts'
import { accessOf, running, start } from '../../cluster.ts'

const hour = 3_600_000

/** Sets all wall clocks, and waits for `ms` milliseconds. */
function setClocks(cluster: NodeCluster, offsetMs: number, ms: number): Promise<void> {
  for (const id of cluster.ids) cluster.host(id).clock.wallOffsetMs = offsetMs
  return cluster.sleep(ms)
}

for (const offsetMs of [hour, -hour])
  clusterTest(
    `keys and leases expire on time while the clocks are off by ${offsetMs} ms`,
    async (cluster) => {
      const on = await start(cluster, { values: map(), locks: locks() })
      await on(1).values.set('key', 1, { ttlMs: 3000 })
      await on(3).locks.acquire('lock', { ttlMs: 3000 })
      let isGranted = false
      void on(2).locks.request('lock', () => (isGranted = true))
      await setClocks(cluster, offsetMs, 500)
      cluster.crash(3)
      await cluster.sleep(2000)
      expect([await on(1).values.get('key'), isGranted]).toEqual([1, false])
      await cluster.sleep(1500)
      expect([await on(1).values.get('key'), isGranted]).toEqual([undefined, true])
    },
  )

describe('locks', () => {
  // If it failed, a service that takes a lock at its start would crash, and the rollout could not finish.
  clusterTest('a request waits for a leader whose release has the machine', async (cluster) => {
    const on = await start(cluster, { values: map(), locks: locks() })
    await cluster.restart(3, running({ values: map() }))
    await cluster.elect(3)
    const lock = on(2).locks.acquire('x')
    await cluster.until(() => cluster.host(2).warnings.join().includes('keeps failing (unknown-command)'))
    await cluster.elect(1)
    await (await lock).release()
  })

  clusterTest('a lock has at most 10,000 requests', async (cluster) => {
    const on = await start(cluster, { locks: locks() })
    await Promise.all(
      range(10_000).map((i) =>
        accessOf(cluster, 1).node.propose([
          'locks',
          'claim',
          'a',
          `${i}`,
          { mode: 'exclusive', member: 'm', ttlMs: 60_000, wait: true },
        ]),
      ),
    )
    await expect(on(2).locks.acquire('a')).rejects.toMatchObject({ reason: 'too-many-waiters' })
    expect(await on(2).locks.query()).toMatchObject({ held: { length: 1 }, pending: { length: 9999 } })
  })

  clusterTest(
    'a holder outlasts a failover, and the lock of a dead leader passes on after one lease',
    async (cluster) => {
      const on = await start(cluster, { locks: locks() })
      const [alive] = await Promise.all([
        on(2).locks.acquire('alive'),
        on(1).locks.acquire('dead', { ttlMs: 5000 }),
      ])
      cluster.crash(1)
      const crashedAt = cluster.time.now
      await on(3).locks.acquire('dead')
      expect([Math.round((cluster.time.now - crashedAt) / 1000), alive.signal.aborted]).toEqual([5, false])
      const waiting = on(2)
        .locks.acquire('dead')
        .catch((error: unknown) => error)
      await cluster.stop(2)
      expect([await waiting, alive.signal.reason]).toMatchObject([
        { reason: 'stopped' },
        { code: 'ERR_LOCK_LOST' },
      ])
    },
  )

  clusterTest('the lease of a dead holder ends although the leader keeps changing', async (cluster) => {
    const on = await start(cluster, { locks: locks() })
    await on(1).locks.acquire('dead', { ttlMs: 5000 })
    cluster.crash(1)
    let isGranted = false
    void on(3)
      .locks.acquire('dead')
      .then(() => (isGranted = true))
    for (let i = 0; i < 6; i++) {
      await cluster.sleep(2000)
      await cluster.node(2).transferLeadership(2 + (i % 2))
    }
    expect(isGranted).toBe(true)
  })
})
