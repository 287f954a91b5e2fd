/** A busy lock after an outage, while requests keep arriving. */

import { type LockOptions, locks, type LocksClient } from 'quorate-raft/machines'
import { describe, expect } from 'vitest'
import { range } from '../cluster/helpers.ts'
import type { NodeCluster } from '../support/node-cluster.ts'
import { type Caller, callerTest } from './callers.ts'
import { timeout } from './cluster.ts'

const machines = { locks: locks() }

/** The time from the grant of a request to its release, and the time between two requests. */
const holdMs = 20
const intervalMs = 170

/** Each returns the options of the request with the number `i`. */
const workloads: Record<string, (i: number, cluster: NodeCluster) => LockOptions> = {
  'equal options': () => ({}),
  signals: (_, cluster) => ({ signal: timeout(cluster, 5000) }),
  'mixed modes and leases': (i) => ({
    mode: i % 3 === 0 ? 'shared' : 'exclusive',
    ttlMs: i % 5 === 0 ? 30_000 : 10_000,
  }),
}

/** Each outlasts the leases of the waiting requests. */
const outages: Record<string, (cluster: NodeCluster, caller: Caller<typeof machines>) => Promise<void>> = {
  async 'a cut'(cluster, caller) {
    caller.isolate()
    await cluster.sleep(12_000)
    caller.heal()
  },
  async 'a lost quorum'(cluster) {
    cluster.partition([1], [2, 3])
    cluster.partition([2], [3])
    await cluster.sleep(12_000)
    cluster.network.heal()
  },
}

/** Requests the lock at a fixed rate, however many requests are waiting. */
function startService(cluster: NodeCluster, client: LocksClient, optionsOf: (typeof workloads)[string]) {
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
      for (const competitors of [0, 6])
        callerTest(`with ${workload} and ${competitors} competing requests`, async (cluster, start) => {
          const [caller, ...others] = await start(machines)
          for (const i of range(competitors)) void compete(cluster, others[i % 2]!.machines.locks)
          const counts = startService(cluster, caller.machines.locks, optionsOf)
          await cluster.sleep(2000)
          const usualBacklog = counts.waiting + 2

          await interrupt(cluster, caller)
          expect(counts.waiting).toBeGreaterThan(usualBacklog + 15)
          await cluster.until(() => counts.waiting <= usualBacklog, 25_000)

          const { failed } = counts
          await cluster.sleep(3000)
          expect(counts.waiting).toBeLessThanOrEqual(usualBacklog)
          expect(counts.failed).toBe(workload === 'signals' ? failed : 0)
        })
  })
