/** A busy lock after an outage, while requests keep arriving. */

import { type LockOptions, locks, type LocksClient } from 'quorate-raft/machines'
import { describe, expect } from 'vitest'
import { range } from '../../../cluster/helpers.ts'
import type { NodeCluster } from '../../../support/node-cluster.ts'
import { type Caller, callerTest } from '../../callers.ts'
import { timeout } from '../../cluster.ts'

const machines = { locks: locks() }

/** The time from the grant of a request to its release. */
const holdMs = 20

/** Each returns the options of the request with the number `i`. */
const workloads: Record<string, (i: number, cluster: NodeCluster) => LockOptions> = {
  'equal options': () => ({}),
  signals: (_, cluster) => ({ signal: timeout(cluster, 5000) }),
  'mixed modes and leases': (i) => ({
    mode: i % 3 === 0 ? 'shared' : 'exclusive',
    ttlMs: i % 5 === 0 ? 30_000 : 10_000,
  }),
}

/** The cut is shorter than the default lease, and the loss of the quorum is longer. */
const outages: Record<string, (cluster: NodeCluster, caller: Caller<typeof machines>) => Promise<void>> = {
  async 'a cut'(cluster, caller) {
    caller.isolate()
    await cluster.sleep(3000)
    caller.heal()
  },
  async 'a lost quorum'(cluster) {
    cluster.partition([1], [2, 3])
    cluster.partition([2], [3])
    await cluster.sleep(12_000)
    cluster.network.heal()
  },
}

/** Returns the time that each request takes while the requests of one process follow one another. */
async function measureTurnMs(cluster: NodeCluster, client: LocksClient): Promise<number> {
  const startedAt = cluster.time.now
  await Promise.all(range(20).map(() => client.request('a', () => cluster.sleep(holdMs))))
  return (cluster.time.now - startedAt) / 20
}

/** Requests the lock at a fixed rate, however many requests are waiting. */
function startService(
  cluster: NodeCluster,
  client: LocksClient,
  intervalMs: number,
  optionsOf: (typeof workloads)[string],
) {
  const counts = { waiting: 0, failed: 0 }

  async function request(i: number): Promise<void> {
    counts.waiting++
    await client.request('a', optionsOf(i, cluster), () => cluster.sleep(holdMs)).catch(() => counts.failed++)
    counts.waiting--
  }

  async function run(): Promise<void> {
    for (let i = 0; ; i++) {
      void request(i)
      await cluster.sleep(intervalMs)
    }
  }

  void run()
  return counts
}

/** Keeps one request in the queue of the lock. */
async function compete(cluster: NodeCluster, client: LocksClient): Promise<void> {
  for (;;) await client.request('a', () => cluster.sleep(holdMs)).catch(() => {})
}

for (const [outage, interrupt] of Object.entries(outages))
  describe(`after ${outage}, the backlog of a process drains`, () => {
    for (const [workload, optionsOf] of Object.entries(workloads))
      for (const competitors of [0, 8])
        callerTest(`with ${workload} and ${competitors} competing requests`, async (cluster, start) => {
          const [caller, ...others] = await start(machines)
          cluster.latencyMs = 10

          // The service needs 60 % of the lock's time if it is alone, and 30 % otherwise. A turn is measured
          // through a follower, because a caller that leads may be a follower after the outage.
          const turnMs = await measureTurnMs(cluster, others[0].machines.locks)
          const intervalMs = turnMs / (competitors === 0 ? 0.6 : 0.3)
          for (const i of range(competitors)) void compete(cluster, others[i % 2]!.machines.locks)
          const counts = startService(cluster, caller.machines.locks, intervalMs, optionsOf)
          await cluster.sleep(3000)
          const usualBacklog = counts.waiting + 2

          await interrupt(cluster, caller)
          expect(counts.waiting).toBeGreaterThan(usualBacklog)
          await cluster.until(() => counts.waiting <= usualBacklog, 40_000)

          const { failed } = counts
          await cluster.sleep(3000)
          expect(counts.waiting).toBeLessThanOrEqual(usualBacklog)
          expect(counts.failed).toBe(workload === 'signals' ? failed : 0)
        })
  })
