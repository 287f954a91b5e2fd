import { type JobRun, type Lock, locks, type MachineClients, scheduler } from 'quorate-raft/machines'
import { describe, expect } from 'vitest'
import { clusterTest, type NodeCluster } from '../../../support/node-cluster.ts'
import { callerTest, leaseTimes } from '../../callers.ts'
import { aborted, start } from '../../cluster.ts'
import { overload, overloadOptions, slowMachine } from './overload.ts'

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

  const finishAfter = (cluster: NodeCluster, workMs: number) => async (run: Lock | JobRun) => {
    if (kind === 'lock') await aborted(run)
    await cluster.sleep(workMs)
  }

  callerTest('outlasts an overload by its holder', async (cluster, startCallers) => {
    const [holder] = await startCallers({ ...machines, slow: slowMachine(cluster) }, overloadOptions)
    const { signal } = await hold(holder.machines, aborted, 2000)
    await overload(cluster, holder.machines.slow)
    expect(signal.aborted).toBe(false)
  })

  for (const ttlMs of leaseTimes)
    describe(`with ttlMs: ${ttlMs}`, () => {
      // Fewer heartbeats make ten idle minutes cheaper to simulate.
      const timing =
        ttlMs > 10_000 ? { heartbeatIntervalMs: 1000, electionTimeoutMs: 5000, timeoutMs: 30_000 } : {}

      callerTest(
        'is seen to have expired by the first code that runs after a pause',
        async (_, startCallers) => {
          const [holder] = await startCallers(machines, timing)
          const { signal } = await hold(holder.machines, aborted, ttlMs)
          const isAborted = new Promise((resolve) =>
            holder.clock.setTimer(1000, () => resolve(signal.aborted)),
          )
          holder.clock.pause(1.1 * ttlMs)
          expect(await isAborted).toBe(true)
        },
      )

      callerTest(
        "is aborted before it passes on, although the holder's clock is 9 % slower",
        async (_, startCallers) => {
          const [holder, other] = await startCallers(machines, timing)
          holder.clock.setRate(0.91)
          const first = await hold(holder.machines, aborted, ttlMs)
          holder.isolate()
          const next = await hold(other.machines, aborted, ttlMs)
          expect([first.signal.aborted, next.token > first.token]).toEqual([true, true])
        },
      )

      callerTest('outlasts a pause for 60 % of the lease', async (cluster, startCallers) => {
        const [holder] = await startCallers(machines, timing)
        const { signal } = await hold(holder.machines, aborted, ttlMs)
        await cluster.sleep(0.24 * ttlMs)
        holder.clock.pause(0.6 * ttlMs)
        await cluster.sleep(0.8 * ttlMs)
        expect(signal.aborted).toBe(false)
      })

      callerTest('passes on after one lease if its holder dies', async (cluster, startCallers) => {
        const [holder, other] = await startCallers(machines, timing)
        await hold(holder.machines, aborted, ttlMs)
        const next = hold(other.machines, aborted, ttlMs)
        await cluster.sleep(100)
        holder.crash()
        const crashedAt = cluster.time.now
        await next
        expect(cluster.time.now - crashedAt).toSatisfy((ms: number) => ms > ttlMs - 1000 && ms < ttlMs + 1500)
      })

      // A stop aborts a lock at once, but lets the run of a job continue.
      for (const [workMs, isReleased] of [
        [600, true],
        [7000, false],
      ] as const)
        callerTest(
          `passes on after ${workMs} ms of work, and not earlier, at a stop`,
          async (cluster, startCallers) => {
            const [holder, other] = await startCallers(machines, timing)
            await hold(holder.machines, finishAfter(cluster, workMs), ttlMs)
            const next = hold(other.machines, aborted, ttlMs)
            const stoppedAt = cluster.time.now
            const stopped = holder.stop()
            if (kind === 'lock')
              await expect(holder.machines.locks.acquire('b')).rejects.toMatchObject({ reason: 'stopped' })
            await Promise.all([stopped, next])
            expect(cluster.time.now - stoppedAt).toSatisfy(
              (ms: number) => ms >= workMs && ms < 2000 === isReleased,
            )
          },
        )
    })

  clusterTest('passes on after the work, and not earlier, at leave()', async (cluster) => {
    const on = await start(cluster, machines)
    await hold(on(2), finishAfter(cluster, 50))
    const leftAt = cluster.time.now
    await Promise.all([hold(on(3)), cluster.node(2).leave()])
    expect(cluster.time.now - leftAt).toSatisfy((ms: number) => ms >= 50 && ms < 2000)
  })

  async function outlastStop(
    cluster: NodeCluster,
    [holder, other]: MachineClients<typeof machines>[],
    stop: () => Promise<void>,
  ) {
    let isWorking = true
    await hold(holder!, () => cluster.sleep(20_000).then(() => (isWorking = false)))
    const overlaps = hold(other!).then(() => isWorking)
    await stop()
    expect([isWorking, await overlaps]).toEqual([false, false])
  }

  callerTest('is renewed while a stop waits for longer than the lease', async (cluster, startCallers) => {
    const [holder, other] = await startCallers(machines)
    await outlastStop(cluster, [holder.machines, other.machines], () => holder.stop({ timeoutMs: 30_000 }))
  })

  clusterTest('is renewed while leave() waits for longer than the lease', async (cluster) => {
    const on = await start(cluster, machines)
    await outlastStop(cluster, [on(2), on(3)], () => cluster.node(2).leave({ timeoutMs: 30_000 }))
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

  clusterTest('is kept if leave() is refused', async (cluster) => {
    const on = await start(cluster, machines)
    const lock = await on(1).locks.acquire('a')
    for (const id of [2, 3]) await cluster.node(id).leave()
    await expect(cluster.node(1).leave()).rejects.toMatchObject({ reason: 'no-voters-left' })
    expect(lock.signal.aborted).toBe(false)
  })
})

clusterTest(
  'tokens keep increasing after a restart, but start again if all disks are empty',
  async (cluster) => {
    const on = await start(cluster, { locks: locks() })
    const nextToken = () => on(1).locks.request('a', ({ token }) => token)
    const first = await nextToken()

    await Promise.all(cluster.ids.map((id) => cluster.restart(id)))
    expect(await nextToken()).toBeGreaterThan(first)

    for (const id of [1, 2, 3]) cluster.wipe(id)
    await start(cluster, { locks: locks() })
    expect(await nextToken()).toBe(first)
  },
)

clusterTest('an election has a leader within two leases after all members were down', async (cluster) => {
  const on = await start(cluster, { locks: locks() })
  const join = (id: number) => {
    const election = on(id).locks.election('a')
    void election.run()
    return election
  }
  const ids = [1, 2, 3]
  for (const id of ids) join(id)
  await cluster.sleep(5200)

  for (const id of ids) cluster.crash(id)
  await cluster.sleep(60_000)
  await Promise.all(ids.map((id) => cluster.start(id)))
  const elections = ids.map(join)
  const hasLeader = () => elections.some((election) => election.isLeader())
  await cluster.leader()

  // The leases of the dead waiters restart once, because the Raft leader has changed.
  await cluster.sleep(15_000)
  expect(hasLeader()).toBe(false)
  await cluster.until(hasLeader, 6000)
})
