/** Members and clients do not grow while they wait. */

import { once } from 'node:events'
import { locks, map, scheduler } from 'quorate-raft/machines'
import { startTestCluster } from 'quorate-raft/testing'
import { expect, onTestFinished, test } from 'vitest'
import { countObjects } from '../support/gc.ts'

const rounds = 20
/** Allows for the requests in flight, and for up to 256 tasks of the virtual clock. */
const tolerance = 400

/**
 * Starts three members and a client. Each has watchers, followers, a held lock, an awaited lock and jobs, and
 * a signal that is never aborted.
 */
async function startWaiting() {
  const machines = { flags: map(), locks: locks(), jobs: scheduler() }
  const cluster = await startTestCluster({ seed: 1, machines, snapshots: { trailingEntries: 0 } })
  onTestFinished(() => cluster.stop())
  const waits: Promise<unknown>[] = []
  for (const [index, process] of [...cluster.nodes, await cluster.connect()].entries()) {
    const { flags, jobs, locks: mutexes } = process.machines
    const { signal } = new AbortController()
    for (const failIfStale of [false, true]) {
      const follower = flags.follow({ failIfStale, signal })
      await follower.next()
      waits.push(follower.next(), flags.watch({ failIfStale, signal }).next())
    }
    await mutexes.acquire(`lock-${index}`, { signal })
    waits.push(mutexes.acquire('lock-0', { signal }))
    jobs.schedule('rare', { everyMs: 86_400_000 }, () => {})
    jobs.schedule('frequent', { everyMs: 1000 }, () => {})
    jobs.schedule('endless', { everyMs: 1000 }, (run) => once(run.signal, 'abort'))
  }
  void Promise.allSettled(waits)

  /**
   * Returns the number of objects that a series of rounds leaves behind, once the first few have filled the
   * caches.
   */
  async function growthOf(round: () => Promise<void>): Promise<number> {
    const countAfter = async (count: number): Promise<number> => {
      for (let i = 0; i < count; i++) await round()
      // Renewals add to the log, which is in memory here.
      await Promise.all(cluster.nodes.map((node) => node.snapshot()))
      return countObjects()
    }
    const before = await countAfter(6)
    return (await countAfter(rounds)) - before
  }
  return { cluster, growthOf }
}

test('nothing grows in an idle cluster', async () => {
  const { cluster, growthOf } = await startWaiting()
  expect(await growthOf(() => cluster.advance(5000))).toBeLessThan(tolerance)
})

test('nothing grows without a quorum', async () => {
  const { cluster, growthOf } = await startWaiting()
  await cluster.stopNode('node-1')
  await cluster.stopNode('node-2')
  expect(await growthOf(() => cluster.advance(5000))).toBeLessThan(tolerance)
})

test('nothing grows while a client keeps losing its connection', async () => {
  const { cluster, growthOf } = await startWaiting()
  const reconnect = async (): Promise<void> => {
    cluster.network.isolate('client-1')
    await cluster.advance(1500)
    cluster.network.heal()
    await cluster.advance(3500)
  }
  expect(await growthOf(reconnect)).toBeLessThan(tolerance)
})
