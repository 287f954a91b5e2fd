import { type JobRun, type Lock, locks, type MachineClients, scheduler } from 'quorate-raft/machines'
import { describe, expect } from 'vitest'
import { clusterTest } from '../support/node-cluster.ts'
import { aborted, start } from './cluster.ts'
import { overload, startSlow } from './overload.ts'

describe.for(['lock', 'job'])('the lease of a %s', (kind) => {
  const machines = { locks: locks(), jobs: scheduler() }
  /** Resolves with the first grant, which lasts until `work` settles. */
  const hold = (
    on: MachineClients<typeof machines>,
    work: (run: Lock | JobRun) => unknown = aborted,
    ttlMs = 10_000,
  ) =>
    new Promise<Lock | JobRun>((resolve) => {
      const callback = (run: Lock | JobRun) => {
        resolve(run)
        return work(run)
      }
      if (kind === 'job') on.jobs.schedule('a', { everyMs: 100, ttlMs }, callback)
      else on.locks.request('a', { ttlMs }, callback).catch(() => {})
    })

  for (const id of [1, 2])
    clusterTest(`outlasts an overload by node ${id}, which holds it`, async (cluster) => {
      const on = await startSlow(cluster, machines)
      const { signal } = await hold(on(id), aborted, 2000)
      await overload(cluster, on(id).slow)
      expect(signal.aborted).toBe(false)
    })

  clusterTest('is seen to have expired by the first code that runs after a pause', async (cluster) => {
    const { signal } = await hold((await start(cluster, machines))(2))
    const { clock } = cluster.host(2)
    const isAborted = new Promise((resolve) => clock.setTimer(1000, () => resolve(signal.aborted)))
    clock.pause(11_000)
    expect(await isAborted).toBe(true)
  })

  clusterTest(
    "is aborted before it passes on, although the holder's clock is 9 % slower",
    async (cluster) => {
      const on = await start(cluster, machines)
      cluster.host(2).clock.setRate(0.91)
      const first = await hold(on(2))
      cluster.partition([1, 3], [2])
      const next = await hold(on(3))
      expect([first.signal.aborted, next.token > first.token]).toEqual([true, true])
    },
  )

  // A stop aborts a lock at once, but lets the run of a job continue.
  for (const [id, method, workMs, isReleased] of [
    [1, 'stop', 600, true],
    [2, 'stop', 600, true],
    [2, 'leave', 50, true],
    [2, 'stop', 7000, false],
  ] as const)
    clusterTest(
      `passes on after ${workMs} ms of work, and not earlier, at ${method}() of node ${id}`,
      async (cluster) => {
        const on = await start(cluster, machines)
        await hold(on(id), async (run) => {
          if (kind === 'lock') await aborted(run)
          await cluster.sleep(workMs)
        })
        const next = hold(on(3))
        const stoppedAt = cluster.time.now
        const stopped = cluster.node(id)[method]()
        // A node that leaves keeps serving until the leader has released it.
        if (method === 'stop' && kind === 'lock')
          await expect(on(id).locks.acquire('b')).rejects.toMatchObject({ reason: 'stopped' })
        await Promise.all([stopped, next])
        expect(cluster.time.now - stoppedAt).toSatisfy(
          (ms: number) => ms >= workMs && ms < 2000 === isReleased,
        )
      },
    )

  for (const method of ['stop', 'leave'] as const)
    clusterTest(`is renewed while ${method}() waits for longer than the lease`, async (cluster) => {
      const on = await start(cluster, machines)
      let isWorking = true
      await hold(on(2), () => cluster.sleep(20_000).then(() => (isWorking = false)))
      const overlaps = hold(on(3)).then(() => isWorking)
      await cluster.node(2)[method]({ timeoutMs: 30_000 })
      expect([isWorking, await overlaps]).toEqual([false, false])
    })

  for (const count of [1, 3])
    clusterTest(`outlasts the loss of ${count} renewals`, async (cluster) => {
      const { signal } = await hold((await start(cluster, machines, { timeoutMs: 10_000 }))(2))
      let lost = 0
      cluster.intercept = ({ type }, send) =>
        type === 'propose' && lost++ < count ? new Promise(() => {}) : send()
      await cluster.sleep(15_000)
      expect([lost > count, signal.aborted]).toEqual([true, false])
    })

  for (const id of [1, 2])
    clusterTest(`outlasts a pause of node ${id} for 60 % of the lease`, async (cluster) => {
      const { signal } = await hold((await start(cluster, machines))(id))
      await cluster.sleep(2400)
      cluster.host(id).clock.pause(6000)
      await cluster.sleep(15_000)
      expect(signal.aborted).toBe(false)
    })

  for (const id of [1, 2])
    clusterTest(`passes on after one lease if node ${id} dies`, async (cluster) => {
      const on = await start(cluster, machines)
      await hold(on(id))
      const next = hold(on(3))
      await cluster.sleep(100)
      cluster.crash(id)
      const crashedAt = cluster.time.now
      await next
      expect(cluster.time.now - crashedAt).toSatisfy((ms: number) => ms > 9000 && ms < 11_500)
    })

  clusterTest('is kept if leave() is refused', async (cluster) => {
    const on = await start(cluster, machines)
    const lock = await on(1).locks.acquire('a')
    for (const id of [2, 3]) await cluster.node(id).leave()
    await expect(cluster.node(1).leave()).rejects.toMatchObject({ reason: 'no-voters-left' })
    expect(lock.signal.aborted).toBe(false)
  })
})
