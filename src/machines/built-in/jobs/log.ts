/**
 * The warnings and errors of a runner, which drives a scheduled job in one process. A slot is a time at which
 * the job is due. Every runner logs the changes of the job's replicated row, because the process that caused
 * a change may have died.
 */

import { describeCause } from '../../../base/errors.ts'
import type { ClientContext } from '../../api/client.ts'
import { jobMetrics, overdueMs } from './info.ts'
import type { Planner } from './plan.ts'
import { type Job, lastSlotOf } from './row.ts'

export class JobLog {
  readonly #context: ClientContext
  readonly #name: string
  readonly #planner: Planner
  /** The row as it was last read, or `undefined` if there was none. */
  #previous: Job | undefined

  constructor(context: ClientContext, name: string, planner: Planner) {
    this.#context = context
    this.#name = name
    this.#planner = planner
  }

  /** Sets the row with which `changes` first compares, so that what happened earlier is not logged. */
  startFrom(job: Job | undefined): void {
    this.#previous = job
  }

  /** Logs how the row has changed since the previous call, and whether a slot is overdue. */
  changes(job: Job | undefined, now: number): void {
    const previous = this.#previous
    this.#previous = job
    if (job === undefined) {
      if (previous !== undefined)
        this.#log('warn', 'has been removed, and runs again only after a call to `schedule`')
      return
    }

    if (previous !== undefined && this.#hasNewSchedule(previous, job)) {
      const slots = `its next slot was ${describeNextSlot(previous)}, and is now ${describeNextSlot(job)}`
      this.#log('warn', `has a new schedule: ${job.schedule.description}; ${slots}`)
    }

    for (const { outcome, from, to, reason } of job.history) {
      // Only the records that the previous row lacked are logged.
      if (previous?.history.some((old) => old.outcome === outcome && old.to === to) === true) continue
      if (outcome === 'failed')
        this.#log('error', `has given up a slot after its last attempt: ${reason}`, { slot: to })
      if (outcome === 'skipped') this.#log('warn', `has skipped slots (${reason})`, { from, to })
    }

    if (jobMetrics(this.#name, job, now).problem !== 'overdue') return
    const cause = job.lease === null ? 'no member has started it' : 'an earlier slot is still running'
    this.#log('warn', `is overdue by more than ${overdueMs / 1000} s, because ${cause}`)
  }

  /**
   * A schedule without a next slot is not an error, because a job for a single date would then fail every
   * start after that date.
   */
  noNextSlot(description: string): void {
    const schedule = `its schedule is: ${description}`
    this.#log('warn', `has no next slot, so it runs only if it is triggered; ${schedule}`)
  }

  /**
   * Logs that the job continues from the present after the clocks have gone back, instead of waiting for them
   * to pass its last slot.
   */
  goesBack(job: Job, now: number): void {
    const slot = lastSlotOf(job)
    const cause = `its last slot is ${Math.round((slot - now) / 1000)} s in the future`
    this.#log('warn', `continues from the present, because ${cause}; slots may run again`, { slot })
  }

  lateGrant(ttlMs: number): void {
    const cause = `the cluster took more than half of its \`ttlMs\` (${ttlMs}) to grant the run`
    this.#context.log('warn', `the job ${this.#name} did not start, because ${cause}; retrying`)
  }

  error(err: unknown): void {
    const job = this.#name
    this.#context.log('error', `cannot schedule the job ${job}: ${describeCause(err)}`, { job, err })
  }

  #log(level: 'warn' | 'error', news: string, fields?: object): void {
    this.#context.log(level, `the job ${this.#name} ${news}`, { job: this.#name, ...fields })
  }

  /**
   * Two calendars can have the same description but different slots, for example if their `utcOffset`
   * differs. A replacement then shows in two ways: the schedule's start time, `since`, has changed, and this
   * runner's calendar matches only one of the two rows.
   */
  #hasNewSchedule(previous: Job, job: Job): boolean {
    if (previous.schedule.description !== job.schedule.description) return true
    return previous.since !== job.since && this.#planner.matches(previous) !== this.#planner.matches(job)
  }
}

function describeNextSlot({ schedule }: Job): string {
  return schedule.next === null ? 'none' : new Date(schedule.next).toJSON()
}
