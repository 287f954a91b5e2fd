/** What the application and its operators see of a job. The scheduler's queries compute it from the row. */

import type { JobMetrics } from '../../../common/api/job-metrics.ts'
import type { DeepReadonly } from '../../api/handler-types.ts'
import type { Job, SlotRecord } from './row.ts'

/** A job, as {@link SchedulerClient.list} returns it. Times are in milliseconds since the epoch. */
export interface JobInfo extends Omit<JobMetrics, 'machine'> {
  /** Describes the schedule in effect, such as `every 60000 ms` or `0 9 * * MON (Europe/Paris)`. */
  readonly schedule: string
  /** Whether `pause` is in effect. */
  readonly isPaused: boolean
  /** The next slot (a time at which the job is due) to start, or `null` if the calendar has no more. */
  readonly nextSlot: number | null
  /**
   * The slot that is running or waits for another attempt, with the attempts so far and the error of the last
   * attempt that ended.
   */
  readonly current: {
    readonly slot: number
    readonly attempts: number
    /** The name of the member or client that is running an attempt, or `null` between attempts. */
    readonly member: string | null
    readonly error: string | null
  } | null
  /** The latest 20 records, in the order of recording. Consecutive completed slots share a record. */
  readonly history: readonly SlotRecord[]
}

/**
 * A job is overdue if an attempt has been due for this long. With the default lease, another process takes
 * over from a dead one much sooner.
 */
export const overdueMs = 30_000

export function jobMetrics(name: string, job: DeepReadonly<Job>, now: number): Omit<JobMetrics, 'machine'> {
  const { completed, failed, history, isPaused } = job
  // Of the slots that have run, only a failed one has a reason, which is its error.
  const error = history.findLast(({ outcome }) => outcome !== 'skipped')?.reason ?? null
  const problem = error !== null ? 'failed' : isOverdue(job, now) ? 'overdue' : null
  return { name, completed, failed, problem: isPaused ? null : problem, error }
}

function isOverdue(job: DeepReadonly<Job>, now: number): boolean {
  const retryAt = job.lease === null ? job.pending?.retryAt.timestamp : null
  const dueAt = Math.min(job.schedule.next ?? Infinity, job.triggeredAt ?? Infinity, retryAt ?? Infinity)
  // The time in a pause does not count.
  return now - Math.max(dueAt, job.resumedAt ?? -Infinity) > overdueMs
}

export function jobInfo(name: string, job: DeepReadonly<Job>, now: number): JobInfo {
  const { schedule, isPaused, pending, lease, history } = job
  return {
    ...jobMetrics(name, job, now),
    schedule: schedule.description,
    isPaused,
    nextSlot: schedule.next,
    current: pending && {
      slot: pending.slot,
      attempts: pending.attempts,
      member: lease?.member ?? null,
      error: pending.error,
    },
    history,
  }
}

export const jobsPerPage = 100

/** @param readPage - runs the query `list` */
export async function listAllJobs(readPage: (after?: string) => Promise<JobInfo[]>): Promise<JobInfo[]> {
  const all: JobInfo[] = []
  for (;;) {
    const page = await readPage(all.at(-1)?.name)
    all.push(...page)
    if (page.length < jobsPerPage) return all
  }
}
