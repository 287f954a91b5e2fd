/** Runs that take long or hang, and the ways to end them that docs/guide/operating-jobs.md describes. */

import { type JobRun, type ScheduleOptions, scheduler } from 'quorate-raft/machines'
import { startTestCluster } from 'quorate-raft/testing'
import { describe, expect, test } from 'vitest'
import { wallEpoch } from '../../tools/sim/common/env/virtual-clock.ts'
import { connectTo } from '../client/cluster.ts'
import { clusterTest, type NodeCluster } from '../support/node-cluster.ts'
import { aborted, start } from './cluster.ts'

const machines = { jobs: scheduler() }
const minute = 60_000
const never = () => new Promise(() => {})

type Kind = 'member' | 'client'

/** Returns the process in which a run hangs. */
async function startWorker(cluster: NodeCluster, kind: Kind) {
  const on = await start(cluster, machines)
  if (kind === 'member') {
    const warnings = () => cluster.host(2).warnings
    return {
      on,
      jobs: on(2).jobs,
      warnings,
      stop: () => cluster.node(2).stop(),
      kill: () => cluster.crash(2),
    }
  }

  const { client, network, reach, warnings } = await connectTo(cluster, machines)
  const kill = (): void => {
    reach.ids = []
    network.route = () => 'cut'
  }
  return { on, jobs: client.machines.jobs, warnings: () => warnings, stop: () => client.close(), kill }
}

/**
 * Starts a job with a slot every 10 seconds, and returns at second 12, when its first run hangs in the worker.
 * Later runs return at once.
 */
async function hang(
  cluster: NodeCluster,
  kind: Kind,
  body: (run: JobRun) => unknown,
  limit?: ScheduleOptions,
) {
  const worker = await startWorker(cluster, kind)
  const options = { everyMs: 10_000, ...limit }
  const runs: string[] = []
  const signals: AbortSignal[] = []
  const job = (place: string) => (run: JobRun) => {
    runs.push(`slot ${(run.slot - wallEpoch) / 1000}, attempt ${run.attempt}, ${place}`)
    signals.push(run.signal)
    return runs.length === 1 && body(run)
  }
  const scheduleOnOther = () => worker.on(3).jobs.schedule('a', options, job('other'))
  const until = (second: number) => cluster.sleep(1000 * second - cluster.time.now)

  const cancel = worker.jobs.schedule('a', options, job('worker'))
  await until(12)
  expect(runs).toEqual(['slot 10, attempt 1, worker'])
  return {
    worker,
    operator: worker.on(1).jobs,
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

  clusterTest('a hung run blocks its job, which is overdue 30 s after the next slot', async (cluster) => {
    const { worker, operator, laterRuns, scheduleOnOther, until } = await hang(cluster, kind, never)
    scheduleOnOther()
    await until(49)
    expect(await operator.list()).toMatchObject([{ problem: null }])

    await until(52)
    const member = kind === 'member' ? 'n2' : 'script'
    expect(await operator.list()).toMatchObject([{ problem: 'overdue', current: { member } }])
    expect(laterRuns()).toEqual([])
    expect(worker.warnings()).toContainEqual(
      expect.stringContaining(
        'the job a is overdue by more than 30 s, because an earlier slot is still running',
      ),
    )
  })

  // The lease takes up to 10 seconds to expire, and a stop first waits 6 seconds for the run.
  for (const [method, seconds] of [
    ['stop', 16],
    ['kill', 10],
  ] as const)
    clusterTest(`a ${method} of the process ends a hung run, and its slot is repeated`, async (cluster) => {
      const { worker, operator, laterRuns, scheduleOnOther, until } = await hang(cluster, kind, never)
      scheduleOnOther()
      await worker[method]()
      await until(12 + seconds + 1.5)
      expect(laterRuns()).toEqual(['slot 10, attempt 2, other', 'slot 20, attempt 1, other'])
      expect(await operator.list()).toMatchObject([{ completed: 2, problem: null, current: null }])
    })

  clusterTest('timeoutMs ends a hung run, and its slot is repeated', async (cluster) => {
    const { signal, laterRuns, until } = await hang(cluster, kind, never, { timeoutMs: 5000 })
    await until(29)
    expect(signal.reason).toMatchObject({ name: 'TimeoutError' })
    expect(laterRuns()).toEqual(['slot 10, attempt 2, worker', 'slot 20, attempt 1, worker'])
  })

  for (const [behavior, body, expected] of [
    ['obeys its signal runs the job again', aborted, ['slot 30, attempt 1, worker']],
    ['ignores its signal does not run the job again', never, []],
  ] as const)
    clusterTest(`remove aborts a hung run, and a process whose function ${behavior}`, async (cluster) => {
      const { operator, signal, laterRuns, scheduleOnOther, until } = await hang(cluster, kind, body)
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
    })

  clusterTest('pause, resume, trigger and cancelling do not end a hung run', async (cluster) => {
    const { operator, signal, laterRuns, cancel, scheduleOnOther, until } = await hang(cluster, kind, aborted)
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
