/** `pause`, `resume` and `trigger`, together with slow runs, failing runs and restarts. */

import * as fc from 'fast-check'
import type { JobInfo, ScheduleOptions } from 'quorate-raft/machines'
import { expect, test } from 'vitest'
import { range } from '../../../cluster/helpers.ts'
import { clusterTest, NodeCluster } from '../../../support/node-cluster.ts'
import { callerTest } from '../../callers.ts'
import { all, at, calendar, seconds, setUp } from './jobs.ts'

callerTest('a pause stops the attempts of a triggered run until the job resumes', async (cluster, start) => {
  const { on, schedule, runs, until } = await setUp(cluster, start)
  schedule([2], { cron: calendar() }, async ({ attempt }) => {
    if (attempt > 1) return
    await on(2).jobs.pause('a')
    throw new Error('no')
  })
  await until(5)
  await on(2).jobs.trigger('a')
  await until(10)
  expect(runs).toHaveLength(1)

  await on(2).jobs.resume('a')
  await until(13)
  expect(runs.map(({ attempt }) => attempt)).toEqual([1, 2])
})

for (const state of ['unclaimed', 'claimed and returned'])
  callerTest(`a pause cancels a trigger that is ${state}`, async (cluster, start) => {
    const { on, schedule, runs, until } = await setUp(cluster, start)
    const cancel = schedule([2], { cron: calendar() })
    await until(5)
    cluster.latencyMs = 50
    await on(2).jobs.trigger('a')
    const { lastIndex } = cluster.node(1).status()
    if (state !== 'unclaimed') {
      while (cluster.node(1).status().lastIndex === lastIndex) await cluster.sleep(5)
    }
    cancel()
    await until(7)

    await on(2).jobs.pause('a')
    schedule([2], { cron: calendar() })
    await until(9)
    await on(2).jobs.resume('a')
    await until(12)
    expect(runs).toEqual([])
  })

for (const [isPaused, timeoutMs] of [
  [false, 10_000],
  [true, 10_000],
  [true, 300_000],
] as const)
  callerTest(
    `a slot whose grant an outage has delayed is skipped by ${isPaused ? 'resume' : 'missed'}, with timeoutMs: ${timeoutMs}`,
    async (cluster, start) => {
      const { caller, on, schedule, slots, until, history } = await setUp(cluster, start, { timeoutMs })
      schedule([2], { cron: calendar(10, 20, 50), missed: 'latest', ttlMs: 600_000 })
      await until(9.9)
      cluster.latencyMs = 50
      const { lastIndex } = cluster.node(1).status()
      // A follower has the claim, and the leader has not yet committed it.
      while (cluster.node(3).status().lastIndex === lastIndex) await cluster.sleep(5)
      caller(2).isolate()
      await until(19)
      if (isPaused) await on(3).jobs.pause('a')
      await until(35)
      caller(2).heal()
      await until(45)
      await on(3).jobs.resume('a')
      await until(53)
      expect(slots()).toEqual(isPaused ? [50] : [20, 50])
      expect((await history())[0]).toMatch(/^skipped 10 /)
    },
  )

const skipping = ['skipped 10 22 paused', 'completed 25 25']
for (const [missed, expectedSlots, expectedHistory] of [
  ['all', [5, 10, 15, 20, 25], ['completed 5 25']],
  ['recent', [5, 25], ['completed 5 5', ...skipping]],
  ['latest', [5, 25], ['completed 5 5', ...skipping]],
] as const)
  callerTest(
    `with missed: ${missed}, resume handles the slots from before and during the pause`,
    async (cluster, start) => {
      const { on, schedule, slots, until, history } = await setUp(cluster, start)
      schedule([2], { everyMs: 5000, missed }, ({ slot }) => slot === at(5) && until(13))
      await until(12)
      await on(2).jobs.pause('a')
      await until(22)
      await on(2).jobs.resume('a')
      await until(26)
      expect([slots(), await history()]).toEqual([expectedSlots, expectedHistory])
    },
  )

// No process has the job between the seconds 5 and 45, and the steps give their times in seconds.
for (const [title, missed, steps, expected] of [
  ['a pause without a slot keeps an overdue slot', 'recent', 'pause 11, resume 12', [10, 20, 30]],
  [
    'two such pauses keep the slot between them',
    'recent',
    'pause 11, resume 12, pause 21, resume 22',
    [10, 20, 30],
  ],
  [
    'such a pause does not undo an earlier one',
    'recent',
    'pause 9, resume 12, pause 21, resume 22',
    [20, 30],
  ],
  ['a repeated pause keeps its start', 'recent', 'pause 19, pause 21, resume 22', [30]],
  ['a triggered run has its place among the due slots', 'recent', 'trigger 25', [10, 20, 25, 30]],
  ['a triggered run follows the latest slot before it', 'latest', 'trigger 25', [20, 25, 30]],
  ['a triggered run follows the slots that a pause keeps', 'recent', 'pause 11, trigger 12', [10, 12]],
  ['a triggered run does not start the slots of a pause', 'recent', 'pause 11, trigger 25', [25]],
  ['a triggered run does not continue a paused catch-up', 'all', 'pause 21, trigger 25', [25]],
] as const)
  clusterTest(title, async (cluster) => {
    const { on, schedule, slots, until } = await setUp(cluster)
    const options = { cron: calendar(10, 20, 30), missed }
    const cancel = schedule([2], options)
    await until(5)
    cancel()
    for (const [action, second] of steps.split(', ').map((step) => step.split(' '))) {
      await until(Number(second))
      await on(1).jobs[action as 'pause' | 'resume' | 'trigger']('a')
    }
    await until(45)
    schedule([2], options)
    await until(55)
    expect(slots().map(Math.round)).toEqual(expected)
  })

for (const isNew of [false, true])
  callerTest(
    `${isNew ? 'a new' : 'a known'} job that is removed directly after schedule stays removed`,
    async (cluster, start) => {
      const { on, schedule, runs } = await setUp(cluster, start)
      for (const delayMs of [null, 1, 3, 25]) {
        const cancel = schedule(isNew ? [] : [3], { everyMs: 500 })
        await cluster.sleep(200)
        const cancelOwn = schedule([2], { everyMs: 500 })
        if (delayMs !== null) await cluster.sleep(delayMs)
        if (!isNew) cancelOwn()
        await on(2).jobs.remove('a')
        await cluster.sleep(100)
        runs.length = 0
        await cluster.sleep(2000)
        expect([runs, await on(1).jobs.list()]).toEqual([[], []])
        cancel()
      }
    },
  )

callerTest('a job can be triggered directly after schedule', async (cluster, start) => {
  const { on, schedule, runs } = await setUp(cluster, start)
  schedule([2], { cron: calendar() })
  await on(2).jobs.trigger('a')
  await cluster.until(() => runs.length === 1, 2000)
})

callerTest('a run that spans a pause shares no record with the slots around it', async (cluster, start) => {
  const { on, schedule, until, history } = await setUp(cluster, start)
  schedule([2], { everyMs: 5000 }, ({ slot }) => slot === at(10) && until(19))
  for (const second of [4, 14]) {
    await until(second)
    await on(2).jobs.pause('a')
    await until(second + 2)
    await on(2).jobs.resume('a')
  }
  await until(26)
  expect(await history()).toEqual([
    'skipped 5 6 paused',
    'skipped 15 16 paused',
    'completed 10 10',
    'completed 20 25',
  ])
})

const scenarios = fc.record({
  steps: fc.array(
    fc.record({
      action: fc.constantFrom('pause', 'pause', 'resume', 'resume', 'trigger', 'trigger', 'restart'),
      waitMs: fc.constantFrom(0, 300, 1700, 4300),
    }),
    // With the 12 slots, this many triggers still fit into the 20 records of the history.
    { minLength: 4, maxLength: 8 },
  ),
  /** The behavior of the first attempts. Later attempts succeed at once. */
  attempts: fc.array(fc.record({ durationMs: fc.constantFrom(0, 500, 5000), fails: fc.boolean() }), {
    maxLength: 6,
  }),
})
type Scenario = typeof scenarios extends fc.Arbitrary<infer T> ? T : never

async function checkScenario(
  cluster: NodeCluster,
  missed: ScheduleOptions['missed'],
  { steps, attempts }: Scenario,
) {
  const { caller, on, schedule, runs, slots, until, info } = await setUp(cluster)
  const scheduled = range(12).map((i) => 4 + 2 * i)
  const succeeded = new Set<number>()
  const scheduleJob = () =>
    schedule(
      [2, 3],
      { cron: calendar(...scheduled), missed, maxAttempts: 2, ttlMs: 2000 },
      async ({ slot }, id) => {
        // If a crash has lost an earlier success, this attempt decides the outcome.
        succeeded.delete(seconds(slot))
        const { durationMs = 0, fails = false } = attempts[runs.length - 1] ?? {}
        await new Promise<void>((resolve) => caller(id).clock.setTimer(durationMs, resolve))
        if (fails) throw new Error('no')
        succeeded.add(seconds(slot))
      },
    )
  scheduleJob()
  await until(4.5)

  /** Set while no attempt may be granted. */
  let pause: { runCount: number; current: JobInfo['current'] } | null = null
  for (const { action, waitMs } of steps) {
    if (action === 'restart') {
      for (const id of all) cluster.crash(id)
      await Promise.all(all.map((id) => cluster.restart(id)))
      scheduleJob()
      await info()
    } else {
      // A trigger at the very time of a slot could not be told from that slot.
      if ((cluster.time.now + 50) % 2000 < 100) await cluster.sleep(100)
      await on(1).jobs[action]('a')
      const { current } = await info()
      pause = action === 'pause' ? { runCount: runs.length, current } : null
    }
    await cluster.sleep(waitMs)
    if (pause === null) continue

    // An attempt that was granted before the pause may have been on its way to the worker.
    for (const { slot, attempt } of runs.slice(pause.runCount))
      expect(pause.current, 'an attempt during a pause').toMatchObject({ slot: at(slot), attempts: attempt })
  }

  await on(1).jobs.resume('a')
  let job
  do {
    await cluster.sleep(2000)
    job = await info()
  } while (job.nextSlot !== null || job.current !== null)

  for (const slot of scheduled) {
    const records = job.history.filter(({ from, to }) => from <= at(slot) && at(slot) <= to)
    expect(records, `slot ${slot}`).toHaveLength(1)
    const { outcome, reason } = records[0]!
    // A crash can lose the grant or the success of the last attempt.
    if (reason?.startsWith('its lease expired') === true) continue
    const unsuccessful = missed === 'all' || slots().includes(slot) ? 'failed' : 'skipped'
    expect(outcome, `slot ${slot}`).toBe(succeeded.has(slot) ? 'completed' : unsuccessful)
  }
}

test.each(['recent', 'latest', 'all'] as const)('with missed: %s, the history matches the runs', (missed) =>
  fc.assert(
    fc.property(scenarios, (scenario) => {
      const cluster = new NodeCluster()
      return cluster.run(() => checkScenario(cluster, missed, scenario))
    }),
    { numRuns: 6 },
  ),
)
