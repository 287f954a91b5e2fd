/** Runs that take long or hang, and the ways to end them that docs/guide/jobs.md describes. */

import { type JobRun, type ScheduleOptions, scheduler } from 'quorate-raft/machines'
import { startTestCluster } from 'quorate-raft/testing'
import { describe, expect, test } from 'vitest'
import { wallEpoch } from '../../../../tools/sim/common/env/virtual-clock.ts'
import type { NodeCluster } from '../../../support/node-cluster.ts'
import { callerTest, type StartCallers } from '../../callers.ts'
import { aborted } from '../../cluster.ts'

const machines = { jobs: scheduler() }
const minute = 60_000
const never = () => new Promise(() => {})

/**
 * Starts a job with a slot every 10 seconds, and returns at second 12, when its first run hangs in the
 * worker. Later runs return at once.
 */
async function hang(
  cluster: NodeCluster,
  start: StartCallers,
  body: (run: JobRun) => unknown,
  limit?: ScheduleOptions,
) {
  const [worker, other, operator] = await start(machines)
  const options = { everyMs: 10_000, ...limit }
  const runs: string[] = []
  const signals: AbortSignal[] = []
  const job = (place: string) => (run: JobRun) => {
    runs.push(`slot ${(run.slot - wallEpoch) / 1000}, attempt ${run.attempt}, ${place}`)
    signals.push(run.signal)
    return runs.length === 1 && body(run)
  }
  const scheduleOnOther = () => other.machines.jobs.schedule('a', options, job('other'))
  const until = (second: number) => cluster.sleep(1000 * second - cluster.time.now)

  const cancel = worker.machines.jobs.schedule('a', options, job('worker'))
  await until(12)
  expect(runs).toEqual(['slot 10, attempt 1, worker'])
  return {
    worker,
    operator: operator.machines.jobs,
    signal: signals[0]!,
    laterRuns: () => runs.slice(1),
    cancel,
    scheduleOnOther,
    until,
  }
}

describe.each(['member', 'client'] as const)('in a %s', (kind) => {
  test('a run of 25 minutes that ignores its signal runs once by default', async () => {
    await using cluster = await startTestCluster({ seed: 1, size: 1, machines })
    const { jobs } = (kind === 'member' ? await cluster.leader() : await cluster.connect()).machines
    const signals: AbortSignal[] = []
    let finish = (): void => {}
    jobs.schedule('a', { everyMs: 365 * 24 * 60 * minute }, ({ signal }) => {
      signals.push(signal)
      return new Promise<void>((resolve) => (finish = resolve))
    })
    await cluster.advance(1000)
    await jobs.trigger('a')

    await cluster.advance(25 * minute)
    expect(signals.map((signal) => signal.aborted)).toEqual([false])
    expect(await jobs.list()).toMatchObject([{ problem: null, current: { attempts: 1 } }])

    finish()
    await cluster.advance(minute)
    expect(signals).toHaveLength(1)
    expect(await jobs.list()).toMatchObject([{ completed: 1, failed: 0, current: null }])
  })
})

describe('with a hung run', () => {
  callerTest(
    'a hung run blocks its job, which is overdue 30 s after the next slot',
    async (cluster, start) => {
      const { worker, operator, laterRuns, scheduleOnOther, until } = await hang(cluster, start, never)
      scheduleOnOther()
      await until(49)
      expect(await operator.list()).toMatchObject([{ problem: null }])

      await until(52)
      const member = worker.name
      expect(await operator.list()).toMatchObject([{ problem: 'overdue', current: { member } }])
      expect(laterRuns()).toEqual([])
      expect(worker.warnings).toContainEqual(
        expect.stringContaining(
          'the job a is overdue by more than 30 s, because an earlier slot is still running',
        ),
      )
    },
  )

  // The lease takes up to 10 seconds to expire, and a stop first waits 6 seconds for the run.
  for (const [method, seconds] of [
    ['stop', 16],
    ['crash', 10],
  ] as const)
    callerTest(
      `a ${method} of the process ends a hung run, and its slot is repeated`,
      async (cluster, start) => {
        const { worker, operator, laterRuns, scheduleOnOther, until } = await hang(cluster, start, never)
        scheduleOnOther()
        await worker[method]()
        await until(12 + seconds + 1.5)
        expect(laterRuns()).toEqual(['slot 10, attempt 2, other', 'slot 20, attempt 1, other'])
        expect(await operator.list()).toMatchObject([{ completed: 2, problem: null, current: null }])
      },
    )

  callerTest('timeoutMs ends a hung run, and its slot is repeated', async (cluster, start) => {
    const { signal, laterRuns, until } = await hang(cluster, start, never, { timeoutMs: 5000 })
    await until(29)
    expect(signal.reason).toMatchObject({ name: 'TimeoutError' })
    expect(laterRuns()).toEqual(['slot 10, attempt 2, worker', 'slot 20, attempt 1, worker'])
  })

  for (const [behavior, body, expected] of [
    ['obeys its signal runs the job again', aborted, ['slot 30, attempt 1, worker']],
    ['ignores its signal does not run the job again', never, []],
  ] as const)
    callerTest(
      `remove aborts a hung run, and a process whose function ${behavior}`,
      async (cluster, start) => {
        const { operator, signal, laterRuns, scheduleOnOther, until } = await hang(cluster, start, body)
        await operator.remove('a')
        await until(15)
        expect(signal.aborted).toBe(true)

        await until(22)
        expect([laterRuns(), await operator.list()]).toEqual([[], []])
        const cancelOther = scheduleOnOther()
        await until(23).then(cancelOther)
        await until(32)
        expect(laterRuns()).toEqual(expected)

        scheduleOnOther()
        await until(42)
        expect(await operator.list()).toMatchObject([{ completed: 2, problem: null }])
      },
    )

  callerTest('pause, resume, trigger and cancelling do not end a hung run', async (cluster, start) => {
    const { operator, signal, laterRuns, cancel, scheduleOnOther, until } = await hang(
      cluster,
      start,
      aborted,
    )
    scheduleOnOther()
    await operator.pause('a')
    await until(25)
    await operator.resume('a')
    await operator.trigger('a')
    cancel()
    await until(45)
    expect([signal.aborted, laterRuns()]).toEqual([false, []])
  })
})
