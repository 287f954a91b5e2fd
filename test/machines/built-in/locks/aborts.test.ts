/** The cost of aborted lock requests, and their effect on later requests with `ifAvailable`. */

import { type LocksClient, locks } from 'quorate-raft/machines'
import { describe, expect, vi } from 'vitest'
import { outcomeOf } from '../../../cluster/helpers.ts'
import { callerTest } from '../../callers.ts'
import { accessOf, timeout } from '../../cluster.ts'

const machines = { locks: locks() }

/** Requests the lock `a`, and returns a function that aborts the request. */
function request(client: LocksClient): () => void {
  const controller = new AbortController()
  void outcomeOf(client.acquire('a', { ttlMs: 600_000, signal: controller.signal }))
  return () => controller.abort()
}

callerTest('an aborted request costs one claim and one release', async (cluster, start) => {
  const [caller] = await start(machines)
  await caller.machines.locks.request('a', () => {})
  const propose = vi.spyOn(accessOf(cluster, caller.host).node, 'propose')
  request(caller.machines.locks)()
  await cluster.sleep(1000)
  expect(propose).toHaveBeenCalledTimes(2)
})

describe('after an abort, a request with ifAvailable', () => {
  callerTest('gets the lock although several claims were slow', async (cluster, start) => {
    const client = (await start(machines))[0].machines.locks
    await client.request('a', () => {})
    cluster.latencyMs = 200
    const aborts = [request(client)]
    await cluster.sleep(150)
    aborts.unshift(request(client))
    await cluster.sleep(150)

    for (const abort of aborts) abort()
    expect(await client.acquire('a', { ifAvailable: true })).not.toBeNull()
  })

  callerTest('is answered in time again once the network is fast', async (cluster, start) => {
    const client = (await start(machines))[0].machines.locks
    await client.request('a', () => {})
    cluster.latencyMs = 20
    const startedAt = cluster.time.now
    const claimMs = await client.request('a', () => cluster.time.now - startedAt)

    // The signal allows for a claim, but not for a claim and the release of an earlier request.
    async function tryLocks(count: number): Promise<(string | null)[]> {
      const outcomes = []
      for (let i = 0; i < count; i++) {
        const signal = timeout(cluster, 1.6 * claimMs)
        outcomes.push(client.request('a', { ifAvailable: true, signal }, () => 'ok').catch(String))
        await cluster.sleep(0.65 * claimMs)
      }
      return Promise.all(outcomes)
    }
    const outcomes = tryLocks(100)
    cluster.latencyMs = 70
    await cluster.sleep(4 * claimMs)
    cluster.latencyMs = 20

    expect(await outcomes).toContain('gave up')
    expect((await outcomes).slice(-20)).not.toContain('gave up')
    expect(await client.query()).toMatchObject({ held: [], pending: [] })
  })

  callerTest('fails without a quorum, and respects its signal', async (cluster, start) => {
    const client = (await start(machines))[0].machines.locks
    await client.request('a', () => {})
    cluster.filter = () => false
    request(client)()
    const startedAt = cluster.time.now

    const signal = timeout(cluster, 500)
    await expect(client.acquire('a', { ifAvailable: true, signal })).rejects.toBe('gave up')
    expect(cluster.time.now - startedAt).toBeLessThan(510)

    await expect(client.acquire('a', { ifAvailable: true })).rejects.toHaveProperty('applied')
    expect(cluster.time.now - startedAt).toBeLessThan(31_000)
  })
})
