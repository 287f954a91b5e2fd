/**
 * Requests for locks that meet a fault. The leases are long, so that no expiry or renewal hides a mistake.
 */

import { type HeldLock, locks, map } from 'quorate-raft/machines'
import { describe, expect, vi } from 'vitest'
import { RefusedError } from '../../../../src/common/api/errors.ts'
import { connectTo, loseNextResult } from '../../../client/cluster.ts'
import { outcomeOf, range } from '../../../cluster/helpers.ts'
import { clusterTest, type NodeCluster } from '../../../support/node-cluster.ts'
import { callerTest } from '../../callers.ts'
import { accessOf, running, start as startMembers } from '../../cluster.ts'
import { slowMachine } from '../shared/overload.ts'

const machines = { locks: locks(), values: map() }
const ttlMs = 600_000
const noRequests = { held: [], pending: [] }

async function expectGrant(cluster: NodeCluster, request: Promise<HeldLock>, limitMs: number): Promise<void> {
  expect(await Promise.race([request, cluster.sleep(limitMs)])).toHaveProperty('token')
}

describe('a request leaves the queue', () => {
  callerTest('if it has failed during a long outage', async (cluster, start) => {
    const [caller, other] = await start(machines)
    await caller.machines.locks.request('a', () => {})
    // The followers store the claim, but the leader cannot commit it.
    cluster.filter = ({ from }) => from === 1
    expect(await outcomeOf(caller.machines.locks.acquire('a', { ttlMs, ifAvailable: true }))).toBe(
      'OutcomeUnknownError',
    )
    await cluster.sleep(30_000)
    cluster.filter = () => true
    await cluster.sleep(8000)
    expect(await other.machines.locks.query()).toEqual(noRequests)
  })

  callerTest('if it was aborted while its process was cut off', async (cluster, start) => {
    const [caller, other] = await start(machines)
    await other.machines.locks.acquire('a', { ttlMs })
    const controller = new AbortController()
    const request = caller.machines.locks.acquire('a', { ttlMs, signal: controller.signal })
    await cluster.sleep(500)
    caller.isolate()
    controller.abort('gave up')
    await expect(request).rejects.toBe('gave up')
    await cluster.sleep(30_000)
    caller.heal()
    await cluster.sleep(8000)
    expect((await other.machines.locks.query()).pending).toEqual([])
  })

  callerTest('before the next request of its caller, on an idle cluster', async (_, start) => {
    const client = (await start(machines))[0].machines.locks
    const controller = new AbortController()
    const request = client.acquire('a', { ttlMs, signal: controller.signal })
    controller.abort('gave up')
    await expect(request).rejects.toBe('gave up')
    expect(await client.acquire('a', { ifAvailable: true })).not.toBeNull()
  })

  callerTest('if its release is refused at first', async (cluster, start) => {
    const [caller, other] = await start(machines)
    const lock = await caller.machines.locks.acquire('a', { ttlMs })
    vi.spyOn(accessOf(cluster, caller.host).node, 'propose').mockRejectedValueOnce(
      new RefusedError('overloaded', 'Refused'),
    )
    await lock.release()
    expect(await other.machines.locks.query()).toEqual(noRequests)
  })

  for (const isStopped of [false, true])
    callerTest(
      `if it is aborted while its claim waits on a busy leader${isStopped ? ', just before a stop' : ''}`,
      async (cluster, start) => {
        const [caller, other] = await start({ ...machines, slow: slowMachine(cluster) })
        await Promise.all([caller, other].map((one) => one.machines.values.set('key', 1)))
        for (const _ of range(10)) void other.machines.slow.work()
        await cluster.sleep(5)
        const controller = new AbortController()
        const request = caller.machines.locks.acquire('a', { ttlMs, signal: controller.signal })
        await cluster.sleep(60)

        const abortedAt = cluster.time.now
        controller.abort('gave up')
        // A release in the same batch as this command would be evaluated before the claim.
        void caller.machines.values.with({ priority: 'high' }).set('key', 2)
        await expect(request).rejects.toBe('gave up')
        expect(cluster.time.now).toBe(abortedAt)

        if (isStopped) await caller.stop()
        await cluster.sleep(1000)
        expect(await other.machines.locks.query()).toEqual(noRequests)
      },
    )
})

describe('the events of locks resume', () => {
  callerTest('after the process has missed more events than the history has', async (cluster, start) => {
    const withShortHistory = {
      ...machines.locks,
      resolved: { ...machines.locks.resolved, history: { maxBytes: 1000 } },
    }
    const [caller, other] = await start(
      { locks: withShortHistory },
      { snapshots: { everyEntries: 10, trailingEntries: 0 } },
    )
    const held = await caller.machines.locks.acquire('held', { ttlMs })
    const blocker = await other.machines.locks.acquire('awaited', { ttlMs })
    const waiter = caller.machines.locks.acquire('awaited', { ttlMs })
    await cluster.sleep(1000)
    caller.isolate()
    await cluster.sleep(3000)
    await Promise.all([blocker.release(), other.machines.locks.forceRelease('held')])

    for (const _ of range(20)) {
      await other.machines.locks.acquire('other')
      await other.machines.locks.forceRelease('other')
    }

    caller.heal()
    await expectGrant(cluster, waiter, 10_000)
    await cluster.until(() => held.signal.aborted, 100)
  })

  clusterTest('once the members of a client have the machine', async (cluster) => {
    await startMembers(cluster, { values: map() })
    const client = (await connectTo(cluster, machines)).machines.locks
    const [first, second] = [client.acquire('a', { ttlMs }), client.acquire('a', { ttlMs })]
    for (const id of [1, 2, 3]) await cluster.sleep(3000).then(() => cluster.restart(id, running(machines)))
    const { signal } = await first
    await cluster.sleep(5000)
    await client.forceRelease('a')
    await expectGrant(cluster, second, 100)
    expect(signal.aborted).toBe(true)
  })

  clusterTest('if a client loses its member just after its first request', async (cluster) => {
    const on = await startMembers(cluster, machines)
    const blocker = await on(1).locks.acquire('a')
    const waiter = (await connectTo(cluster, machines)).machines.locks.acquire('a', { ttlMs })
    await cluster.sleep(100)
    cluster.crash(2)
    await blocker.release()
    await expectGrant(cluster, waiter, 5000)
  })

  clusterTest('only until the client is closed', async (cluster) => {
    await startMembers(cluster, { values: map() })
    const { client, clock } = await connectTo(cluster, machines)
    const outcome = outcomeOf(client.machines.locks.acquire('a'))
    await cluster.sleep(1200)
    await client.close()
    expect(await outcome).toBe('stopped')
    const setTimer = vi.spyOn(clock, 'setTimer')
    await cluster.sleep(3000)
    expect(setTimer).not.toHaveBeenCalled()
  })
})

callerTest(
  'a waiter that is silent for longer than the default lease keeps its place',
  async (cluster, start) => {
    const [caller, other] = await start(machines)
    await other.machines.locks.acquire('a', { mode: 'shared' })
    void caller.machines.locks.acquire('a', { ttlMs })
    await cluster.sleep(500)
    caller.clock.pause(30_000)
    await cluster.sleep(25_000)
    expect(await other.machines.locks.acquire('a', { mode: 'shared', ifAvailable: true })).toBeNull()
  },
)

// The virtual clock throws for a negative delay.
callerTest(
  'a grant that arrives after its first renewal was due is renewed at once',
  async (cluster, start) => {
    const [caller] = await start(machines)
    const request = caller.machines.locks.acquire('a', { ttlMs: 2000 })
    caller.clock.pause(600)
    const { signal } = await request
    await cluster.sleep(3000)
    expect(signal.aborted).toBe(false)
  },
)

clusterTest('a client notices a forced release that it learns of before the grant', async (cluster) => {
  const on = await startMembers(cluster, machines)
  const { machines: client, network } = await connectTo(cluster, machines)
  await client.locks.request('a', () => cluster.sleep(1000))
  loseNextResult(network, () => void on(1).locks.forceRelease('a'))
  const { signal } = await client.locks.acquire('a', { ttlMs })
  await cluster.sleep(1000)
  expect(signal.aborted).toBe(true)
})

clusterTest('the releases of new requests that are aborted cannot delay a renewal', async (cluster) => {
  const on = await startMembers(cluster, machines)
  const propose = vi.spyOn(accessOf(cluster, 2).node, 'propose')
  const controller = new AbortController()
  const outcome = outcomeOf(on(2).locks.acquire('a', { signal: controller.signal }))
  controller.abort()
  await Promise.all([outcome, cluster.sleep(500)])
  expect(new Set(propose.mock.calls.map(([, options]) => options?.priority))).toEqual(new Set(['normal']))
})
