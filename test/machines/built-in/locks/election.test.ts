import { getEventListeners } from 'node:events'
import { type Election, type Lock, locks, map, RefusedError, scheduler } from 'quorate-raft/machines'
import { describe, expect, onTestFinished, vi } from 'vitest'
import { clusterTest, type NodeCluster } from '../../../support/node-cluster.ts'
import { callerTest, type StartCallers } from '../../callers.ts'
import { aborted, start as startMembers } from '../../cluster.ts'

type Callback = NonNullable<Parameters<Election['run']>[0]>

/** Fails at the abort, as the functions of Node.js do. */
const work: Callback = async ({ signal }) => {
  await aborted({ signal })
  throw new Error('aborted', { cause: signal.reason })
}

/** Also checks that the tokens increase, and that no two leaderships overlap. */
async function setUp(cluster: NodeCluster, start: StartCallers) {
  const callers = await start({ locks: locks(), jobs: scheduler() })
  const granted: Pick<Lock, 'token' | 'signal'>[] = []
  let overlaps = 0

  /** Runs an election in a caller, and gives the caller the time to request the lock. */
  async function join(index: 0 | 1, callback = work, ttlMs?: number) {
    const caller = callers[index]
    const shutdown = new AbortController()
    const election = caller.machines.locks.election('leader', { signal: shutdown.signal, ttlMs })
    const instance = {
      caller,
      shutdown,
      calls: 0,
      outcome: 'pending' as unknown,
      isLeader: () => election.isLeader(),
      errors: () => caller.warnings.filter((message) => message.includes('"leader"')),
    }
    void election
      .run((leadership) => {
        overlaps += granted.filter(({ signal }) => !signal.aborted).length
        granted.push(leadership)
        instance.calls++
        return callback(leadership)
      })
      .then(
        () => (instance.outcome = 'resolved'),
        (error: unknown) => (instance.outcome = error),
      )
    await cluster.sleep(300)
    return instance
  }

  onTestFinished(() => {
    const tokens = granted.map(({ token }) => token)
    expect(tokens).toEqual([...new Set(tokens)].toSorted((a, b) => a - b))
    expect(overlaps).toBe(0)
  })
  return { join, granted, observer: callers[2].machines.locks }
}

callerTest('another instance takes over one lease after a kill', async (cluster, start) => {
  const { join, observer } = await setUp(cluster, start)
  const [first, second] = [await join(0, work, 20_000), await join(1)]
  expect([first.isLeader(), second.isLeader()]).toEqual([true, false])

  first.caller.crash()
  await cluster.sleep(18_000)
  expect(second.isLeader()).toBe(false)
  await cluster.until(second.isLeader, 3000)
  expect((await observer.query('leader')).held).toMatchObject([{ member: second.caller.name }])
})

callerTest(
  'a leader that is cut off ends before its successor starts, and takes part again',
  async (cluster, start) => {
    const { join } = await setUp(cluster, start)
    const [first, second] = [await join(0), await join(1)]
    first.caller.isolate()
    await cluster.sleep(15_000)
    expect([first.isLeader(), second.isLeader()]).toEqual([false, true])
    expect(first.errors()).toEqual([expect.stringContaining('Lost the lock')])

    first.caller.heal()
    second.shutdown.abort()
    await cluster.until(first.isLeader, 15_000)
  },
)

callerTest('the first code after a long pause finds the signal aborted', async (cluster, start) => {
  const { join, granted } = await setUp(cluster, start)
  const { clock } = (await join(0)).caller
  const isAborted = new Promise((resolve) => clock.setTimer(1, () => resolve(granted[0]?.signal.aborted)))
  clock.pause(11_000)
  expect(await isAborted).toBe(true)
})

callerTest('there is no leader until a majority is back', async (cluster, start) => {
  const first = await (await setUp(cluster, start)).join(0)
  const others = cluster.ids.filter((id) => id !== first.caller.host)
  for (const id of others) cluster.crash(id)
  await cluster.sleep(25_000)
  expect([first.isLeader(), first.outcome]).toEqual([false, 'pending'])
  await Promise.all(others.map((id) => cluster.start(id)))
  await cluster.until(first.isLeader, 15_000)
})

callerTest('a callback that throws is logged, and retried once a second', async (cluster, start) => {
  const { join } = await setUp(cluster, start)
  // This error would end the election if it came from the node.
  const first = await join(0, () => Promise.reject(new RefusedError('stopped', 'Another node has stopped')))
  await cluster.sleep(20_000)
  expect(first.calls).toSatisfy((calls: number) => calls > 15 && calls <= 21)
  expect(first.errors()[0]).toContain('Another node has stopped')
  expect(getEventListeners(first.shutdown.signal, 'abort')).toHaveLength(1)

  const second = await join(1)
  expect([first.isLeader(), second.isLeader()]).toEqual([false, true])
})

callerTest('an instance whose callback returns remains the leader', async (cluster, start) => {
  const { join } = await setUp(cluster, start)
  const [first, second] = [await join(0, () => {}), await join(1)]
  await cluster.sleep(15_000)
  expect([first.isLeader(), first.calls, second.calls]).toEqual([true, 1, 0])

  first.shutdown.abort()
  await cluster.sleep(300)
  expect([first.outcome, second.isLeader()]).toEqual(['resolved', true])
})

callerTest(
  'a shutdown keeps the lock until the callback has finished, and logs its failure',
  async (cluster, start) => {
    const { join } = await setUp(cluster, start)
    const first = await join(0, async () => {
      await cluster.sleep(20_000)
      throw new Error('the cleanup has failed')
    })
    const second = await join(1)
    first.shutdown.abort()
    await cluster.sleep(15_000)
    expect([first.outcome, first.isLeader(), second.isLeader()]).toEqual(['pending', false, false])

    await cluster.sleep(5000)
    expect([first.outcome, second.isLeader()]).toEqual(['resolved', true])
    expect(first.errors()).toEqual([expect.stringContaining('the cleanup has failed')])
  },
)

callerTest('a callback that ignores a lost lock does not run twice at once', async (cluster, start) => {
  const { join, observer } = await setUp(cluster, start)
  const first = await join(0, () => cluster.sleep(20_000))
  await observer.forceRelease('leader')
  await cluster.sleep(15_000)
  expect([first.isLeader(), first.calls]).toEqual([false, 1])
  await cluster.sleep(7000)
  expect([first.isLeader(), first.calls]).toEqual([true, 2])
})

callerTest(
  'a lost lock is logged at once, and not again when the callback finishes',
  async (cluster, start) => {
    const { join, observer } = await setUp(cluster, start)
    // The logger would suppress a repetition within a minute.
    const first = await join(0, () => cluster.sleep(62_000))
    await observer.forceRelease('leader')
    for (const ms of [100, 63_000]) {
      await cluster.sleep(ms)
      expect(first.errors()).toEqual([expect.stringContaining('Lost the lock')])
    }
  },
)

callerTest('an instance whose stop waits for a job does not start to lead', async (cluster, start) => {
  const { join } = await setUp(cluster, start)
  const [leader, stopping, staying] = [await join(1), await join(0), await join(1)]
  const job = vi.fn<() => Promise<void>>(() => cluster.sleep(4000))
  stopping.caller.machines.jobs.schedule('report', { everyMs: 1000 }, job)
  await cluster.until(() => job.mock.calls.length > 0)

  const stopped = stopping.caller.stop()
  leader.shutdown.abort()
  await cluster.until(staying.isLeader, 500)
  await stopped
  expect([stopping.calls, stopping.outcome]).toEqual([0, 'resolved'])
})

callerTest('an AbortError is a failure only before the signal is aborted', async (cluster, start) => {
  const { join } = await setUp(cluster, start)
  const fail = () => Promise.reject(new DOMException('Request aborted', 'AbortError'))
  const first = await join(0, (leadership) => aborted(leadership).then(fail))
  first.shutdown.abort()
  const second = await join(1, fail)
  expect([first.outcome, first.errors()]).toEqual(['resolved', []])
  expect(second.errors()).toEqual([expect.stringContaining('Request aborted')])
})

describe.for(['leading', 'waiting for the lock', 'in the delay'])('while an instance is %s', (state) => {
  const callback = state === 'in the delay' ? () => Promise.reject(new Error('failed')) : work

  for (const cause of ['the signal', 'a stop'])
    callerTest(`${cause} ends its election`, async (cluster, start) => {
      const { join, observer } = await setUp(cluster, start)
      if (state === 'waiting for the lock') await join(1)
      const instance = await join(0, callback)
      const before = [instance.calls, instance.errors()]

      if (cause === 'the signal') instance.shutdown.abort()
      await (cause === 'the signal' ? cluster.sleep(100) : instance.caller.stop())
      expect([instance.outcome, instance.isLeader()]).toEqual(['resolved', false])
      expect([instance.calls, instance.errors()]).toEqual(before)
      expect(getEventListeners(instance.shutdown.signal, 'abort')).toEqual([])
      const { held, pending } = await observer.query()
      expect([held.length, pending.length]).toEqual([state === 'waiting for the lock' ? 1 : 0, 0])
    })

  for (const options of [{}, { timeoutMs: 0 }])
    callerTest(
      `no timer fires after a stop with ${JSON.stringify(options)}`,
      async (cluster, start, kind) => {
        const [caller, other] = await start({ locks: locks() })
        if (state === 'waiting for the lock') await other.machines.locks.acquire('leader')
        const firedDelays: number[] = []
        const setTimer = caller.clock.setTimer.bind(caller.clock)
        vi.spyOn(caller.clock, 'setTimer').mockImplementation((ms, fire) =>
          setTimer(ms, () => {
            firedDelays.push(ms)
            fire()
          }),
        )
        const running = caller.machines.locks.election('leader').run(callback)
        await cluster.sleep(700)

        await caller.stop(options)
        firedDelays.length = 0
        await Promise.all([running, cluster.sleep(11_000)])
        // A simulated connection does not cancel the timer of its last ping.
        expect(firedDelays).toEqual(kind === 'client' ? [500] : [])
      },
    )

  for (const [event, outcome] of [
    ['is removed', 'removed'],
    ['leaves', 'resolved'],
  ])
    clusterTest(`the election ends with "${outcome}" if its member ${event}`, async (cluster) => {
      const on = await startMembers(cluster, { locks: locks() })
      if (state === 'waiting for the lock') await on(1).locks.acquire('leader')
      const ended = on(2)
        .locks.election('leader')
        .run(callback)
        .then(
          () => 'resolved',
          (error: unknown) => (error as RefusedError).reason,
        )
      await cluster.sleep(300)
      await (event === 'leaves'
        ? cluster.node(2).leave()
        : cluster.node(1).changeMembership({ remove: 'n2' }))
      expect(await ended).toBe(outcome)
    })

  clusterTest(
    'a fatal error is the cause of the rejection of each call that lasts until a stop',
    async (cluster) => {
      const on = await startMembers(cluster, { locks: locks(), flags: map() })
      const member = on(2)
      await on(1).locks.acquire('taken')
      if (state === 'waiting for the lock') await on(1).locks.acquire('leader')
      const followed = member.flags.follow()
      await followed.next()
      const outcomes = Promise.allSettled([
        member.locks.election('leader').run(callback),
        member.locks.acquire('taken'),
        member.flags.watch().next(),
        followed.next(),
      ])
      await cluster.sleep(300)

      cluster.host(2).disk.fault = () => 'EIO'
      const failure = cluster.failure(2)
      await on(1).locks.acquire('other')

      const refusal = { reason: 'stopped', cause: await failure }
      for (const outcome of await outcomes) expect(outcome).toMatchObject({ reason: refusal })
      await expect(member.locks.election('later').run()).rejects.toMatchObject(refusal)
    },
  )
})

callerTest('bad input and a second run are refused', async (cluster, start) => {
  const [{ machines }] = await start({ locks: locks() })
  expect(() => machines.locks.election(7 as never)).toThrow('not a string')
  for (const options of [{ ttlMs: 1 }, { signal: 1 }, { mode: 'shared' }])
    expect(() => machines.locks.election('a', options as never)).toThrow(Object.keys(options)[0])

  const election = machines.locks.election('a')
  await expect(election.run(new AbortController().signal as never)).rejects.toThrow('not a function')
  void election.run()
  await expect(election.run()).rejects.toThrow('twice')
  await cluster.until(() => election.isLeader(), 1000)
})

callerTest('an election does not start after its abort or after a stop', async (_, start) => {
  const [caller] = await start({ locks: locks() })
  const callback = vi.fn<Callback>()
  await caller.machines.locks.election('a', { signal: AbortSignal.abort() }).run(callback)
  await caller.stop({ timeoutMs: 0 })
  await caller.machines.locks.election('a').run(callback)
  expect(callback).not.toHaveBeenCalled()
})
