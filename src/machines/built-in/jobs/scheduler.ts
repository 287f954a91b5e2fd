/**
 * Defines the machine that runs jobs on a schedule, and its methods. Each call of `schedule` starts a runner
 * (runner.ts) that registers (stores) the schedule and waits for the next slot, a time at which the job is
 * due. The first runner to claim the slot runs the job. The replicated part is in table.ts.
 */

import { argumentError } from '../../../base/errors.ts'
import { CommandRejectedError } from '../../../common/api/errors.ts'
import { type BuiltInNeeds, defineBuiltIn } from '../../api/built-in.ts'
import type { Machine } from '../../api/definition.ts'
import { table } from '../../data/table.ts'
import { checkCallback } from '../shared/callback.ts'
import { checkOptions, leaseTime, positiveInteger } from '../shared/schemas.ts'
import { guardWrite, refuseOptions, secondArgumentFix } from '../shared/writes.ts'
import type { JobRun } from './attempt.ts'
import { type JobInfo, jobInfo, jobMetrics, jobsPerPage, listAllJobs } from './info.ts'
import type { Calendar } from './plan.ts'
import { JobRunner, maxTimeoutMs, type ScheduleOptions } from './runner.ts'
import { isJobName, jobSchemas } from './schemas.ts'
import { expireAttempt, jobCommands, type JobTable } from './table.ts'

/**
 * A scheduler as `node.machines` exposes it. The methods that change a job apply to all members, and reject
 * with a `CommandRejectedError` (`unknown-job`) if there is no such job. If this process's `schedule` is
 * still storing the job, they wait for it.
 *
 * Of these methods, only `remove` ends a run. A run that hangs blocks neither other jobs, nor `stop()` or
 * `close()`.
 */
export interface SchedulerClient {
  /**
   * Runs `job` for each slot after this call, on one of the members that have scheduled this name. A slot is
   * a time at which the job is due. It has completed when `job` returns, and is attempted again if `job`
   * throws, so a slot may run more than once.
   * @param name - 1 to 256 characters
   * @returns a function after which this member starts no further run of the job. It does not end a run
   * @throws OptionsError if the schedule is invalid, or is a `Cron` without a time zone
   * @throws UsageError if this member has already scheduled the name, and has not cancelled it, or if `job`
   * is a generator or has a second parameter such as `done`
   *
   * @remarks
   * The slots count from this call, even if the cluster has no quorum until later. A run normally starts
   * after a random delay of up to 250 ms, which spreads the runs over the processes. Slots run in order and
   * one at a time, unless a run outlasts its timeout or its lease.
   *
   * An attempt has also failed if `job` has taken its `signal`, and returns after that was aborted, or if
   * `job` returns an Observable, to which nothing would subscribe. Await its end instead.
   *
   * If the stored schedule differs, the new schedule replaces it and starts from the present, and a warning
   * is logged. During a rollout, only the processes with the new schedule run the job. If they are rolled
   * back or are all down, the old schedule takes effect again within about ten seconds.
   */
  schedule(name: string, options: ScheduleOptions, job: (run: JobRun) => unknown): () => void
  /** Returns all jobs, in the order of their names. The method reads 100 jobs at a time. */
  list(): Promise<JobInfo[]>
  /**
   * Starts no further attempt until `resume` or `trigger`, also across restarts. A running attempt continues.
   * A triggered run that has not started is cancelled.
   *
   * @remarks
   * A slot or a triggered run counts as started once the leader has granted it to a process. Neither `missed`
   * nor `resume` skips it, and `pause` does not withdraw the grant. A process returns the grant without a run
   * if it is stopping, or if the grant took more than ten seconds to arrive. The slot can then be skipped
   * again, and a triggered run of a paused job waits for `resume` or `trigger`. If the lease expires first,
   * the cluster cannot know whether the slot has run, and repeats it, however late that is.
   */
  pause(name: string): Promise<void>
  /**
   * Continues a paused job. If a slot has fallen in the pause, every due slot that has not started is
   * recorded as skipped, unless the job has `missed: 'all'`. Such a job runs all those slots, so a long pause
   * means a long catch-up. A slot that has started gets its remaining attempts.
   */
  resume(name: string): Promise<void>
  /**
   * Requests one extra run, also of a paused job. The run starts within about a second, or after the slots
   * that are due. Resolves once the request is stored. Further requests before the run starts have no effect.
   *
   * In a paused job, the run does not wait for the slots that `resume` would skip, or for those that
   * `missed: 'all'` keeps until `resume`. A slot that has started first gets its remaining attempts.
   */
  trigger(name: string): Promise<void>
  /**
   * Deletes a job with its history, and withdraws this process from the job. The next call to `schedule`
   * creates the job anew, and the other members that have scheduled the name then also run the job again.
   * In those members, a second `schedule` throws until the function that the first returned is called.
   *
   * The `signal` of a running attempt is aborted within a quarter of `ttlMs`. Until that attempt ends, it can
   * overlap with the runs of a new job of that name, which have higher fencing tokens.
   */
  remove(name: string): Promise<void>
}

/**
 * Returns a machine that runs jobs on a schedule, each slot on one member, by the cluster's time. A slot may
 * run more than once, so make each job safe to repeat.
 *
 * @remarks
 * Each process reads the state of each of its jobs about once per second, to notice a trigger, a pause or a
 * jump of the clocks. These reads write nothing. A member reads its own memory, but a client with 300 daily
 * jobs sends 300 queries per second.
 *
 * Jobs follow the majority of the voters' clocks, so one wrong clock of three does not affect them. If most
 * clocks jump ahead, the slots in between count as missed (see {@link ScheduleOptions.missed}). If most
 * clocks jump back a little, the job waits for its next slot. If its last slot then lies more than a minute
 * in the future, the job logs a warning, and runs slots again that have already run. Their idempotency keys
 * may have expired by then.
 *
 * @example
 * ```ts
 * import { scheduler } from 'quorate-raft/machines'
 * import { openNode } from 'quorate-raft/node'
 *
 * const node = await openNode({
 *   name: 'app-0',
 *   directory: 'data/jobs',
 *   machines: { jobs: scheduler() },
 * })
 * const options = { everyMs: 60_000, timeoutMs: 30_000 }
 * node.machines.jobs.schedule('report', options, ({ slot }) => console.log(new Date(slot)))
 * await node.stop()
 * ```
 */
export function scheduler(): Machine<SchedulerClient> {
  const needs: BuiltInNeeds = {
    // A command with a `JobRun` as its `fence` runs only while that run's token is the job's current one.
    tokenOf: ({ jobs }: JobTable, name: string) => jobs.get(name)?.lease?.token,
    // Jobs must run even if the data exceeds its quota, because a job may be what deletes old data.
    exemptFromQuota: Object.keys(jobCommands),
    jobMetricsQuery: 'metrics',
  }
  return defineBuiltIn(needs, {
    kind: 'scheduler',
    state: (): JobTable => ({ jobs: table() }),
    commands: jobCommands,
    queries: {
      get: ({ state }, name: string) => state.jobs.get(name),
      list: ({ state }, now: number, after?: string) =>
        Array.from(state.jobs.entries({ after, limit: jobsPerPage }), ([name, job]) =>
          jobInfo(name, job, now),
        ),
      metrics: ({ state }, now: number) =>
        Array.from(state.jobs, ([name, job]) => jobMetrics(name, job, now)),
    },
    onTimer: expireAttempt,
    schemas: jobSchemas(),
    client(machine, context): SchedulerClient {
      const runners = new Map<string, JobRunner>()
      /**
       * Concurrent commands may be applied in any order, so the registrations and removals of a job take
       * turns. For each job, this promise resolves when the last of them has ended.
       */
      const turns = new Map<string, Promise<void>>()

      /** Calls `action` once the job's pending registrations and removals have ended. */
      function afterTurns<T>(name: string, action: () => Promise<T>): Promise<T> {
        return turns.get(name)?.then(action) ?? action()
      }

      /** Like `afterTurns`, for a registration or a removal, for which later actions wait in turn. */
      function inTurn<T>(name: string, action: () => Promise<T>): Promise<T> {
        const result = afterTurns(name, action)
        const end = (): void => {
          if (turns.get(name) === ended) turns.delete(name)
        }
        const ended = result.then(end, end)
        turns.set(name, ended)
        return result
      }

      /** Cancels `runner`. The name may have a newer runner by now, which stays. */
      function withdraw(name: string, runner: JobRunner | undefined): void {
        runner?.cancel()
        if (runners.get(name) === runner) runners.delete(name)
      }

      async function control(command: 'pause' | 'resume' | 'trigger', name: string): Promise<void> {
        await afterTurns(name, () => machine[command](name))
        if (command !== 'pause') runners.get(name)?.wake()
      }

      function remove(name: string): Promise<void> {
        const runner = runners.get(name)
        return inTurn(name, async () => {
          try {
            await machine.remove(name)
          } catch (error) {
            // The job is unknown if its registration has failed so far, and a retry would create the job.
            if (error instanceof CommandRejectedError) withdraw(name, runner)
            throw error
          }
          withdraw(name, runner)
        })
      }

      // `refuseOptions` and `guardWrite` refuse options that follow the given number of parameters.
      const fix = 'Pass only the name. The options of a job belong in schedule()'
      return {
        schedule(...args) {
          refuseOptions(['schedule', 3, secondArgumentFix], args)
          const [name, options, run] = args
          checkArguments(name, options, run)
          if (runners.has(name)) {
            const summary = `Cannot schedule the job ${JSON.stringify(name)} twice on one member`
            const advice = 'Choose another name, or call the function that the first `schedule` returned'
            throw argumentError(summary, advice, name)
          }
          const definition = { name, options: { ...options }, run }
          const runner = new JobRunner(machine, context, definition, (action) => inTurn(name, action))
          runners.set(name, runner)
          return () => withdraw(name, runner)
        },
        list: () => listAllJobs((after) => machine.list(context.time().timestamp, after)),
        pause: guardWrite(machine, ['pause', 1, fix], (name) => control('pause', name)),
        resume: guardWrite(machine, ['resume', 1, fix], (name) => control('resume', name)),
        trigger: guardWrite(machine, ['trigger', 1, fix], (name) => control('trigger', name)),
        remove: guardWrite(machine, ['remove', 1, fix], remove),
      }
    },
  })
}

function checkArguments(name: string, options: ScheduleOptions, run: unknown): void {
  if (!isJobName(name))
    throw argumentError('Cannot schedule a job without a name of 1 to 256 characters', '', name)
  checkCallback(`schedule the job ${JSON.stringify(name)}`, run)
  checkOptions(options, {
    everyMs: positiveInteger,
    cron: {
      expected: 'an object with a method nextRun(), such as a `Cron` of the croner package',
      accepts: (value) => typeof (value as Calendar | null)?.nextRun === 'function',
    },
    missed: {
      expected: '"recent", "latest" or "all"',
      accepts: (value) => ['recent', 'latest', 'all'].includes(value as string),
    },
    timeoutMs: {
      expected: 'a number from 1 to 2,073,600,000',
      accepts: (value) => typeof value === 'number' && value >= 1 && value <= maxTimeoutMs,
    },
    maxAttempts: positiveInteger,
    ttlMs: leaseTime,
  })
}
