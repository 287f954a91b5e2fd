import { type JobRun, scheduler } from 'quorate-raft/machines'
import { describe, expect } from 'vitest'
import { restoreBackup } from '../../../../src/cluster/operations/restore.ts'
import { concatChunks } from '../../../../src/common/encoding/chunks.ts'
import { range } from '../../../cluster/helpers.ts'
import { clusterTest, type NodeCluster } from '../../../support/node-cluster.ts'
import { callerTest, clientLatencyMs, leaseTimes } from '../../callers.ts'
import { aborted, start as startMembers } from '../../cluster.ts'
import { all, at, calendar, seconds, setUp } from './jobs.ts'

const hour = 3_600_000
const never = () => new Promise(() => {})

function setClocks(cluster: NodeCluster, offsetMs: number, ms: number): Promise<void> {
  for (const id of cluster.ids) cluster.host(id).clock.wallOffsetMs = offsetMs
  return cluster.sleep(ms)
}

callerTest('runs each slot once and on time, and writes nothing in between', async (cluster, start, kind) => {
  const { schedule, runs, until, history } = await setUp(cluster, start)
  schedule([2, 3], { everyMs: 5000 })
  await until(15.5)
  const { lastIndex } = cluster.node(1).status()
  await until(19.9)
  expect(cluster.node(1).status().lastIndex).toBe(lastIndex)
  // A client learns the time one trip late, and needs round trips for two reads and the claim.
  const maxDelay = 0.3 + (kind === 'client' ? (7 * clientLatencyMs) / 1000 : 0)
  expect(runs.map((run) => [run.slot, run.at - run.slot < maxDelay])).toEqual(
    [5, 10, 15].map((s) => [s, true]),
  )
  expect(await history()).toEqual(['completed 5 15'])
})

clusterTest('does not renew the lease of a run that has ended', async (cluster) => {
  const { schedule, until, history } = await setUp(cluster)
  let lastIndex = NaN
  schedule([1], { cron: calendar(5), ttlMs: 300 }, async () => {
    await cluster.sleep(60)
    lastIndex = cluster.node(1).status().lastIndex
    // The first renewal falls due while the outcome is being committed.
    for (const id of all) cluster.host(id).diskLatencyMs = 60
  })
  await until(7)
  expect(await history()).toEqual(['completed 5 5'])
  expect(cluster.node(1).status().lastIndex).toBe(lastIndex + 1)
})

callerTest('refuses bad input before anything is proposed', async (cluster, start) => {
  const { jobs } = (await setUp(cluster, start)).on(2)
  // A client opens its session with its first command.
  await expect(jobs.pause('a')).rejects.toMatchObject({ reason: 'unknown-job' })
  const { lastIndex } = cluster.node(1).status()
  const everyMs = 1000
  for (const options of [
    {},
    { cron: '* * * * *' },
    { cron: { nextRun: (after: Date) => after } },
    { everyMs, timeoutMs: Infinity },
    { everyMs, maxAttempts: 0 },
    { everyMs, missed: 'none' },
  ])
    expect(() => jobs.schedule('a', options as never, never)).toThrow(
      expect.objectContaining({ code: 'ERR_INVALID_OPTION' }),
    )
  expect(() => jobs.schedule('', { everyMs }, never)).toThrow('without a name')
  await expect(jobs.pause(1 as never)).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT' })
  await cluster.sleep(100)
  expect(cluster.node(1).status().lastIndex).toBe(lastIndex)
  for (const method of ['pause', 'resume', 'trigger', 'remove'] as const)
    await expect(jobs[method]('a')).rejects.toMatchObject({ reason: 'unknown-job' })
  jobs.schedule('a', { everyMs }, never)
  expect(() => jobs.schedule('a', { everyMs }, never)).toThrow('twice')
})

describe('every run ends', () => {
  callerTest(
    'a slot fails after its last attempt, is reported, and later slots run',
    async (cluster, start) => {
      const { schedule, runs, until, history, warnings } = await setUp(cluster, start)
      schedule(
        all,
        { cron: calendar(5, 25) },
        ({ slot }) => slot === at(5) && Promise.reject(new Error('no')),
      )
      await until(24)
      expect(runs.map((run, i) => [run.attempt, Math.floor(run.at - (runs[i - 1]?.at ?? 0))])).toEqual(
        [5, 1, 2, 4, 8].map((delay, i) => [i + 1, delay]),
      )
      expect(warnings()).toContain('the job a has given up a slot after its last attempt: no')
      const failed = { machine: 'jobs', name: 'a', completed: 0, failed: 1, problem: 'failed', error: 'no' }
      for (const id of all)
        expect([cluster.node(id).metrics().jobs, cluster.node(id).health()]).toEqual([[failed], 'ready'])
      await until(26)
      expect(await history()).toEqual(['failed 5 5 no', 'completed 25 25'])
      expect(cluster.node(1).metrics().jobs).toEqual([
        { ...failed, completed: 1, problem: null, error: null },
      ])
    },
  )

  clusterTest('the delay between attempts doubles up to one minute', async (cluster) => {
    const { schedule, runs, until } = await setUp(cluster)
    schedule([1], { cron: calendar(5), maxAttempts: 8 }, () => Promise.reject(new Error('no')))
    await until(135)
    expect(runs.slice(1).map((run, i) => Math.round(run.at - runs[i]!.at))).toEqual([1, 2, 4, 8, 16, 32, 60])
  })

  callerTest(
    'the delays between attempts apply after all members have restarted',
    async (cluster, start, kind) => {
      const { schedule, runs, until } = await setUp(cluster, start)
      const scheduleJob = () => schedule([2], { cron: calendar(30) }, () => Promise.reject(new Error('no')))
      scheduleJob()
      await until(20)
      for (const id of all) cluster.crash(id)
      await Promise.all(all.map((id) => cluster.restart(id)))
      if (kind !== 'client') scheduleJob()
      await until(36)
      expect(runs.slice(1).map((run, i) => Math.floor(run.at - runs[i]!.at))).toEqual([1, 2])
    },
  )

  clusterTest('the history keeps the latest 20 records', async (cluster) => {
    const { schedule, until, history } = await setUp(cluster)
    const slots = range(21).map((i) => 5 + i)
    schedule([1], { cron: calendar(...slots), maxAttempts: 1 }, () => Promise.reject(new Error('no')))
    await until(26)
    expect(await history()).toEqual(slots.slice(1).map((slot) => `failed ${slot} ${slot} no`))
  })

  for (const [behavior, job, nextAt] of [
    ['returns once it is aborted', aborted, 8],
    ['ignores its signal', never, 11],
  ] as const)
    callerTest(`a run that ${behavior} fails at its timeout`, async (cluster, start) => {
      const { schedule, runs, until, history } = await setUp(cluster, start)
      const options = { cron: calendar(5, 6), timeoutMs: 3000, ttlMs: 3000, maxAttempts: 1 }
      let reason: unknown
      schedule([2], options, (run) => {
        void aborted(run).then(() => (reason ??= run.signal.reason as unknown))
        return run.slot === at(5) && job(run)
      })
      await until(12)
      expect([reason, Math.floor(runs[1]?.at ?? 0)]).toMatchObject([{ name: 'TimeoutError' }, nextAt])
      expect(await history()).toEqual([expect.stringMatching(/^failed 5 5 .*timeoutMs/), 'completed 6 6'])
    })

  clusterTest('an attempt that kills its process counts', async (cluster) => {
    const { schedule, runs, until, history, warnings } = await setUp(cluster)
    const options = { cron: calendar(5), maxAttempts: 2, ttlMs: 3000 }
    const job = (_: JobRun, id: number) => {
      void cluster.sleep(10).then(async () => {
        cluster.crash(id)
        await cluster.restart(id)
        return schedule([id], options, job)
      })
      return never()
    }
    schedule(all, options, job)
    await until(20)
    expect(runs.map(({ attempt }) => attempt)).toEqual([1, 2])
    expect(await history()).toEqual([expect.stringMatching(/^failed 5 5 its lease expired/)])
    expect(warnings()).toContain('has given up a slot')
  })

  for (const maxAttempts of [1, 5])
    callerTest(
      `a success counts after its lease has ended, with ${maxAttempts} attempts`,
      async (cluster, start) => {
        const { caller, schedule, runs, until, info, history, warnings } = await setUp(cluster, start)
        schedule(all, { cron: calendar(5), maxAttempts }, (_, id) => {
          caller(id).clock.pause(13_000)
          return new Promise<void>((resolve) => caller(id).clock.setTimer(1, resolve))
        })
        await until(40)
        expect([runs.length, await history()]).toEqual([Math.min(maxAttempts, 2), ['completed 5 5']])
        expect(await info()).toMatchObject({ completed: 1, failed: 0, problem: null, current: null })
        expect(warnings()).toContain('the job a has lost its lease')
      },
    )

  callerTest(
    'a run that is cut off is aborted, and repeated before the later slots',
    async (cluster, start) => {
      const { caller, schedule, slots, until } = await setUp(cluster, start)
      schedule(all, { cron: calendar(5, 6), ttlMs: 3000 }, async (run, id) => {
        if (slots().length > 1) return
        caller(id).isolate()
        await aborted(run)
        caller(id).heal()
        run.signal.throwIfAborted()
      })
      await until(12)
      expect(slots()).toEqual([5, 5, 6])
    },
  )

  callerTest('a job is overdue behind a hung run, or without any member', async (cluster, start) => {
    const { on, schedule, until, warnings } = await setUp(cluster, start)
    schedule([2], { everyMs: 5000 }, never)
    const cancel = on(3).jobs.schedule('b', { everyMs: 10_000 }, never)
    await until(4).then(cancel)
    const problems = () =>
      cluster
        .node(1)
        .metrics()
        .jobs.map(({ problem }) => problem)
    await until(39)
    expect(problems()).toEqual([null, null])
    await until(42)
    expect([problems(), cluster.node(2).health()]).toEqual([['overdue', 'overdue'], 'ready'])
    expect(warnings()).toContain(
      'the job a is overdue by more than 30 s, because an earlier slot is still running',
    )
  })
})

describe('a deployment', () => {
  for (const [id, method, timeoutMs, runMs] of [
    [1, 'stop', undefined, 3000],
    [2, 'stop', undefined, 3000],
    [2, 'stop', 30_000, 20_000],
    [1, 'leave', undefined, 3000],
    [2, 'leave', 30_000, 20_000],
  ] as const)
    clusterTest(
      `${method}() of node ${id} lets a run of ${runMs} ms finish, and starts no other`,
      async (cluster) => {
        const { on, schedule, runs, until, history } = await setUp(cluster)
        const options = { cron: calendar(5, 6) }
        const wasAborted: boolean[] = []
        schedule([id], options, ({ signal }) =>
          on(id).locks.request('x', async (lock) => {
            await cluster.sleep(runMs)
            wasAborted.push(signal.aborted, lock.signal.aborted)
          }),
        )
        await until(5.4)
        schedule([3], options)
        await cluster.node(id)[method]({ timeoutMs })
        await cluster.sleep(1500)
        expect([runs.map((run) => run.id), wasAborted]).toEqual([
          [id, 3],
          [false, false],
        ])
        expect(await history(3)).toEqual(['completed 5 6'])
      },
    )

  for (const ttlMs of leaseTimes)
    callerTest(
      `a run that outlasts the stop is aborted, and repeated at once, with ttlMs ${ttlMs}`,
      async (cluster, start) => {
        const { caller, schedule, runs, until } = await setUp(cluster, start)
        schedule([2], { cron: calendar(5), ttlMs }, aborted)
        await until(6)
        schedule([3], { cron: calendar(5), ttlMs })
        await caller(2).stop({ timeoutMs: 3000 })
        await until(9.5)
        expect(runs).toMatchObject([
          { id: 2 },
          { id: 3, attempt: 2, at: expect.toSatisfy((s) => s > 8) as number },
        ])
      },
    )

  clusterTest('a leader that waits for its run keeps firing timers', async (cluster) => {
    const { on, schedule, until } = await setUp(cluster)
    schedule([1], { cron: calendar(5) }, () => cluster.sleep(20_000))
    await until(6)
    await on(3).locks.acquire('a', { ttlMs: 2000 })
    cluster.network.cut(3, 1)
    const stopped = cluster.node(1).stop({ timeoutMs: 30_000 })
    await on(2).locks.acquire('a')
    expect(cluster.time.now).toBeLessThan(9000)
    await stopped
  })

  for (const ttlMs of leaseTimes)
    for (const action of ['stop', 'cancellation'])
      callerTest(
        `a ${action} during a claim costs no attempt, and leaves no lease of ${ttlMs} ms`,
        async (cluster, start) => {
          const { caller, schedule, runs, until } = await setUp(cluster, start)
          const options = { cron: calendar(5), maxAttempts: 1, ttlMs }
          const cancel = schedule([2], options)
          await until(4.9)
          cluster.latencyMs = 50
          const { lastIndex } = cluster.node(1).status()
          while (cluster.node(1).status().lastIndex === lastIndex) await cluster.sleep(5)

          if (action === 'stop') await caller(2).stop()
          else cancel()
          schedule([3], options)
          await until(9)
          expect(runs).toMatchObject([{ id: 3, attempt: 1 }])
        },
      )

  clusterTest(
    'a member starts no run while it waits to leave, and resumes if that is refused',
    async (cluster) => {
      const { schedule, runs, until } = await setUp(cluster)
      for (const id of [2, 3]) await cluster.node(id).leave()
      schedule([1], { cron: calendar(10) })
      await until(9)
      await expect(cluster.node(1).leave({ timeoutMs: 4000 })).rejects.toThrow('only voter')
      expect(runs).toEqual([])
      await until(15)
      expect(runs).toHaveLength(1)
    },
  )

  callerTest('a cancelled job finishes its run', async (cluster, start) => {
    const { schedule, until, history } = await setUp(cluster, start)
    const cancel = schedule([2], { everyMs: 5000 }, ({ signal }) =>
      cluster.sleep(2000).then(() => signal.throwIfAborted()),
    )
    await until(6).then(cancel)
    await until(12)
    expect(await history()).toEqual(['completed 5 5'])
  })
})

describe('a schedule', () => {
  for (const [kind, before, after] of [
    ['interval', { everyMs: hour }, { everyMs: 2000 }],
    ['calendar', { cron: calendar(3600) }, { cron: calendar(...range(20).map((i) => 2 * i)) }],
  ] as const)
    callerTest(
      `starts from the present if its ${kind} has changed, while old code still runs`,
      async (cluster, start) => {
        const { schedule, slots, runs, until } = await setUp(cluster, start)
        schedule([1, 2], before)
        await until(11)
        schedule([3], { ...after, missed: 'all' })
        await until(31)
        expect([slots(), runs.every(({ id }) => id === 3)]).toEqual([range(10).map((i) => 12 + 2 * i), true])
      },
    )

  callerTest('is not changed by a restart, which finds the missed slots', async (cluster, start) => {
    const { schedule, slots, until } = await setUp(cluster, start)
    await until(6)
    const cancel = schedule([2], { cron: calendar(5, 7, 10, 12) })
    await until(8).then(cancel)
    await until(13)
    schedule([3], { cron: calendar(5, 7, 10, 12) })
    await until(14)
    expect(slots()).toEqual([7, 10, 12])
  })

  callerTest(
    'returns to the remaining members if those with the new one are gone',
    async (cluster, start) => {
      const { caller, schedule, slots, until, info } = await setUp(cluster, start)
      schedule([1, 2], { everyMs: 5000 })
      await until(6)
      schedule([3], { everyMs: hour })
      await until(21)
      expect([slots(), (await info()).schedule]).toEqual([[5], 'every 3600000 ms'])
      caller(3).crash()
      await until(41)
      expect(slots().slice(-2)).toEqual([35, 40])
      expect(slots()[1]).toBeGreaterThan(21)
    },
  )

  callerTest('records the due slots of the schedule that it replaces', async (cluster, start) => {
    const { schedule, until, history } = await setUp(cluster, start)
    const cancel = schedule([2], { everyMs: 5000 })
    await until(6).then(cancel)
    await until(16.5)
    schedule([3], { everyMs: 6000 })
    await until(19)
    expect(await history()).toEqual(['completed 5 5', 'skipped 10 16 schedule-changed', 'completed 18 18'])
  })

  callerTest('applies from the call, although there is no quorum until later', async (cluster, start) => {
    const { schedule, slots, until } = await setUp(cluster, start)
    for (const id of all) cluster.network.isolate(id)
    await until(4)
    schedule([2], { everyMs: 5000 })
    await until(18)
    cluster.network.heal()
    await until(24)
    expect(slots()).toEqual([5, 10, 15, 20])
  })

  for (const [everyMs, expected] of [
    [15_000, ['completed 15 15']],
    [10_000, ['completed 20 20', 'skipped 10 16 missed']],
  ] as const)
    callerTest(
      `accounts for an earlier call that is registered later, every ${everyMs} ms`,
      async (cluster, start) => {
        const { caller, schedule, until, history } = await setUp(cluster, start)
        caller(2).isolate()
        await until(4)
        schedule([2], { everyMs })
        await until(16.5)
        schedule([3], { everyMs })
        await until(21)
        caller(2).heal()
        await until(28)
        expect(await history()).toEqual(expected)
      },
    )

  for (const [missed, resumeAt, expected] of [
    [undefined, 42, ['completed 10 40']],
    [undefined, 92, ['completed 10 10', 'skipped 20 89 missed', 'completed 90 90']],
    ['latest', 42, ['completed 10 10', 'skipped 20 39 missed', 'completed 40 40']],
    ['all', 92, ['completed 10 90']],
  ] as const)
    callerTest(
      `with missed: ${missed}, handles an outage until second ${resumeAt}`,
      async (cluster, start, kind) => {
        const { schedule, until, history, info, runs, warnings } = await setUp(cluster, start)
        schedule(all, { everyMs: 10_000, missed })
        await until(11)
        for (const id of all) cluster.crash(id)
        await until(resumeAt)
        await Promise.all(all.map((id) => cluster.restart(id)))
        if (kind !== 'client') schedule(all, { everyMs: 10_000, missed })
        await until(resumeAt + 7)
        const isSkipping = expected.length > 1
        expect([await history(), warnings().includes('has skipped slots')]).toEqual([expected, isSkipping])
        expect([(await info()).completed, runs.length]).toEqual(
          Array(2).fill(isSkipping ? 2 : (resumeAt - 2) / 10),
        )
      },
    )

  for (const missed of ['recent', 'latest'] as const)
    callerTest(
      `with missed: ${missed} and a long lease, runs no stale slot once the quorum returns`,
      async (cluster, start) => {
        const { schedule, slots, until } = await setUp(cluster, start)
        schedule([2], { cron: calendar(10, 40, 70), missed, ttlMs: 600_000 })
        await until(5)
        for (const id of all) cluster.network.isolate(id)
        await until(72)
        cluster.network.heal()
        await until(82)
        expect(slots()).toEqual([70])
      },
    )

  callerTest('can be paused, triggered and resumed', async (cluster, start) => {
    const { on, schedule, slots, until, info, history } = await setUp(cluster, start)
    const cancel = schedule([2], { everyMs: 5000 })
    await until(6)
    await on(1).jobs.pause('a')
    cancel()
    schedule([2], { everyMs: 5000 })
    await until(42)
    expect(await info()).toMatchObject({ isPaused: true, problem: null })
    await Promise.all([on(1).jobs.trigger('a'), on(1).jobs.trigger('a')])
    await until(47)
    await on(3).jobs.resume('a')
    expect(await info()).toMatchObject({ isPaused: false, problem: null })
    await until(51)
    expect(slots().map(Math.floor)).toEqual([5, 42, 50])
    expect(await history()).toEqual([
      'completed 5 5',
      expect.stringMatching(/^completed 42\S* 42$/),
      'skipped 10 47 paused',
      'completed 50 50',
    ])
  })

  callerTest('can be removed, which aborts its run, and be scheduled again', async (cluster, start) => {
    const { on, schedule, slots, until } = await setUp(cluster, start)
    let signal: AbortSignal | undefined
    schedule([2], { everyMs: 5000 }, (run) => {
      signal = run.signal
      return aborted(run)
    })
    await until(6)
    await on(1).jobs.remove('a')
    await until(21)
    expect([slots(), signal?.aborted, await on(1).jobs.list()]).toEqual([[5], true, []])
    schedule([3], { everyMs: 5000 })
    await until(26)
    expect(slots()).toEqual([5, 25])
  })

  callerTest('is listed with any number of others', async (cluster, start) => {
    const { jobs } = (await setUp(cluster, start)).on(1)
    for (const i of range(201)) jobs.schedule(`job ${i}`, { everyMs: hour }, never)
    await cluster.sleep(500)
    expect(new Set((await jobs.list()).map(({ name }) => name)).size).toBe(201)
  })
})

describe('wrong clocks', () => {
  const everyMs = 10_000

  for (const [title, offsets, expected, hasGoneBack] of [
    ['a little ahead run slots early, and only once', [30], [40, 50, 60, 70, 80], false],
    ['far ahead do not delay the job once they are corrected', [3600], [3630, 40, 50, 60, 70, 80], true],
    ['a little behind repeat no slot', [-55], [40, 50, 60, 70, 80], false],
    ['far behind repeat slots', [-3592], [-3560, 30, 40, 50, 60, 70, 80], true],
    ['far ahead and then behind do not stop the job', [3600, -3600], [3630, 30, 40, 50, 60, 70, 80], true],
  ] as const)
    clusterTest(`that are ${title}`, async (cluster) => {
      // The members compare their clocks once per election timeout, and must notice each of these brief
      // steps.
      const { schedule, slots, runs, until, warnings } = await setUp(cluster, undefined, {
        electionTimeoutMs: 500,
      })
      schedule(all, { everyMs })
      await until(30.2)
      for (const offset of offsets) await setClocks(cluster, 1000 * offset, 4000 / offsets.length)
      await setClocks(cluster, 0, 47_000)
      expect(slots()).toEqual([10, 20, 30, ...expected])
      expect(runs.at(-1)?.at).toBeCloseTo(80, 0)
      expect(warnings().includes('the job a continues from the present')).toBe(hasGoneBack)
    })

  callerTest(
    'that were ahead at the registration cause no record of missed slots',
    async (cluster, start) => {
      const { schedule, slots, until, history } = await setUp(cluster, start)
      await until(3)
      await setClocks(cluster, hour, 2000)
      const cancel = schedule([2], { everyMs })
      await until(11).then(cancel)
      await setClocks(cluster, 0, 3000)
      schedule([2], { everyMs })
      await until(21)
      schedule([3], { everyMs })
      await until(22)
      expect(slots()).toEqual([3610, 20])
      expect(await history()).toEqual(['completed 3610 3610', 'completed 20 20'])
    },
  )

  callerTest('that step back do not make a changed schedule repeat slots', async (cluster, start) => {
    const { schedule, slots, until } = await setUp(cluster, start)
    const cancel = schedule([2], { everyMs })
    await until(21).then(cancel)
    await setClocks(cluster, -15_000, 2000)
    schedule([3], { everyMs: 5000 })
    await until(41)
    expect(slots()).toEqual([10, 20, 25])
  })

  callerTest('that were ahead do not keep later slots from sharing a record', async (cluster, start) => {
    const { schedule, until, history } = await setUp(cluster, start)
    schedule([2], { everyMs })
    await until(11)
    await setClocks(cluster, hour, 4000)
    await setClocks(cluster, 0, 27_000)
    expect((await history()).at(-1)).toBe('completed 20 40')
  })

  callerTest('repeat no slot after a small backward step', async (cluster, start) => {
    const { schedule, slots, until } = await setUp(cluster, start)
    await until(3)
    schedule(all, { everyMs: 2000 })
    await until(7)
    await setClocks(cluster, -4000, 10_000)
    expect(slots()).toEqual([4, 6, 8, 10, 12])
  })

  for (const [when, isAheadAtRestart, expected] of [
    ['were ahead at a restart and are corrected later', true, [10, 3620, 30, 40]],
    ['go ahead and are corrected by a restart', false, [10, 3610, 30, 40]],
  ] as const)
    callerTest(`that ${when} do not stop the job`, async (cluster, start, kind) => {
      const { schedule, slots, until } = await setUp(cluster, start)
      schedule(all, { everyMs })
      await until(11)
      if (!isAheadAtRestart) await setClocks(cluster, hour, 3000)
      for (const id of all) cluster.crash(id)
      await until(21)
      await Promise.all(all.map((id) => cluster.restart(id)))
      await setClocks(cluster, isAheadAtRestart ? hour : 0, 3000)
      if (kind !== 'client') schedule(all, { everyMs })
      await until(27)
      await setClocks(cluster, 0, 14_000)
      expect(slots()).toEqual(expected)
    })

  clusterTest('that were ahead from the start do not stop the job after a restore', async (cluster) => {
    const on = await startMembers(cluster, { jobs: scheduler() })
    const run = (id: number) =>
      new Promise<JobRun>((resolve) => on(id).jobs.schedule('a', { everyMs: 500 }, resolve))
    await setClocks(cluster, 1e10, 2000).then(() => run(1))
    await cluster.sleep(100)
    const backup = await concatChunks(cluster.node(1).backup())
    for (const id of cluster.ids) cluster.crash(id)
    const clock = cluster.time.createClock()
    cluster.host(4).clock = clock
    const storage = await cluster.openStorage(4)
    await restoreBackup(storage, { name: 'n4', backup, clock }).then(() => storage.close())
    await cluster.start(4)
    expect(seconds((await run(4)).slot)).toBeLessThan(20)
  })
})
