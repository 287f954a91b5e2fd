/**
 * The commands that change the rows of jobs. A **slot** is a time at which a job is due, and is **pending**
 * from its first attempt until it completes or fails for good. A **runner** drives a job in one process. It
 * sends `register` once. For each attempt, it sends a **claim** with `advance`, and one runner receives the
 * **grant**, a lease that it keeps with `renew` until `finish`. The application sends `pause`, `resume`,
 * `trigger` (for an extra run) and `remove`.
 *
 * Commands cannot compute slots, because a calendar is code of the application. A runner therefore computes
 * the next **step** from the row, and `advance` carries it out if the row has not changed since.
 */

import { CommandRejectedError } from '../../../common/api/errors.ts'
import type { MachineClient } from '../../api/client.ts'
import type { CommandContext, QueryContext } from '../../api/definition.ts'
import type { Table } from '../../data/table.ts'
import {
  type Claim,
  endedPauses,
  type Grant,
  isAhead,
  type Job,
  lastSlotOf,
  maxHistory,
  type PendingSlot,
  record,
  returnedSlot,
  type Schedule,
  type SlotRecord,
} from './row.ts'

export interface JobTable {
  readonly jobs: Table<Job>
}

/** A move of a job along its schedule, which may skip some slots and start one. */
export interface Step {
  /** The revision of the row from which the step was computed. */
  readonly revision: number
  readonly skipped: SlotRecord | null
  /** The scheduled slot to start, if any. With `null`, a claim gets the pending slot or the triggered run. */
  readonly slot: number | null
  /** The schedule after the step. Its `next` is the slot that follows the step. */
  readonly schedule: Schedule
}

/**
 * How an attempt has ended. A `failed` attempt is repeated after a delay, and an `interrupted` one at once.
 * `not-started` returns the grant unused, so the attempt does not count.
 */
export type Outcome = 'completed' | 'failed' | 'interrupted' | 'not-started'

type Context = CommandContext<JobTable>

/** How long a contest, a runner's request to replace the stored schedule, must go unanswered to succeed. */
export const contestMs = 5000
export const maxErrorLength = 500
const maxRetryDelayMs = 60_000
export const maxSkewMs = 5000
/**
 * Limits the age at which a claim is still granted. Below this limit, the age may reach the claim's `ttlMs`,
 * so that a slow cluster still grants runs. Without the limit, a claim with a long `ttlMs` could be granted
 * after an outage, and start a slot that the option `missed` should skip.
 */
export const maxClaimAgeMs = 10_000

/** The commands, and the one query that a runner uses, as a process calls them. */
export type JobMachine = MachineClient<typeof jobCommands & { get: GetJob }>
type GetJob = (context: QueryContext<JobTable>, name: string) => Job | undefined

/** A command has no effect if `now`, the sender's estimate of the timestamp, fails {@link isCurrent}. */
export const jobCommands = {
  /**
   * Puts a schedule into effect from its `after`, unless the schedule is already in effect. Returns false if
   * `now` is too far off.
   * @param isDifferent - whether the runner's calendar disagrees with the stored schedule
   */
  register(context: Context, name: string, schedule: Schedule, now: number, isDifferent: boolean): boolean {
    if (!isCurrent(context, now)) return false
    const job = context.state.jobs.get(name)
    if (job === undefined) {
      context.state.jobs.set(name, createJob(context, schedule))
      return true
    }

    const hasChanged = isDifferent || schedule.description !== job.schedule.description
    if (hasChanged) replaceSchedule(context, job, schedule)
    else backdateSchedule(context, job, schedule)
    job.contested = null
    return true
  },

  /**
   * Asks to replace the stored schedule, whose runners may all be gone after a rollback. A repeat after
   * `contestMs` in the same term stores `schedule`, unless one of those runners has called `advance` since.
   */
  contest(context: Context, name: string, schedule: Schedule, now: number): void {
    const { state, elapsed, term } = context
    const job = state.jobs.get(name)
    if (job === undefined || !isCurrent(context, now)) return
    // The wait restarts in a new term, because no runner could call `advance` during the election.
    if (job.contested?.term !== term) job.contested = { elapsed, term }
    else if (elapsed - job.contested.elapsed >= contestMs) replaceSchedule(context, job, schedule)
  },

  /** Carries out a step. With a claim, also grants an attempt at the slot that is then pending. */
  advance(context: Context, name: string, step: Step, now: number, claim: Claim | null): Grant | null {
    const job = context.state.jobs.get(name)
    if (job === undefined) return null
    // A repeated claim receives the same grant, and restarts its lease.
    if (claim !== null && job.lease?.id === claim.id) return startLease(context, name, job.lease)
    const maxAgeMs = Math.min(claim?.ttlMs ?? 0, maxClaimAgeMs)
    if (job.revision !== step.revision || !isCurrent(context, now, maxAgeMs)) return null

    applyStep(context, job, step)
    if (claim === null) return null

    job.pending ??= startSlot(context, job, step.slot)
    job.pending.attempts++
    job.lease = { ...claim, slot: job.pending.slot, attempt: job.pending.attempts, token: context.revision }
    return startLease(context, name, job.lease)
  },

  /** Returns false if the attempt has lost its lease. */
  renew(context: Context, name: string, token: number): boolean {
    const lease = context.state.jobs.get(name)?.lease
    if (lease?.token !== token) return false
    startLease(context, name, lease)
    return true
  },

  /** Records the end of an attempt. The command is safe to repeat. */
  finish(context: Context, name: string, grant: Grant, outcome: Outcome, error: string): void {
    const job = context.state.jobs.get(name)
    if (job === undefined) return
    if (outcome === 'completed') complete(context, job, grant)
    if (job.lease?.token === grant.token) endAttempt(context, name, outcome, error)
  },

  pause(context: Context, name: string): void {
    const job = markChanged(context, name)
    if (!job.isPaused) job.pausedAt = context.timestamp
    job.isPaused = true
    job.triggeredAt = null
    if (job.pending?.isTriggered !== true) return

    // A triggered run whose only grant was returned has not started, so it is cancelled too. One that has
    // started stays pending, and its further attempts wait like those of any slot.
    if (job.pending.attempts === 0) job.pending = null
    else job.pending.isTriggered = false
  },

  resume(context: Context, name: string): void {
    const job = markChanged(context, name)
    if (!job.isPaused) return
    const pause = { from: job.pausedAt ?? null, to: context.timestamp }
    job.pauses = [...endedPauses(job), pause].slice(-maxHistory)
    job.resumedAt = context.timestamp
    job.isPaused = false
  },

  trigger(context: Context, name: string): void {
    markChanged(context, name).triggeredAt ??= context.timestamp
  },

  remove(context: Context, name: string): void {
    // This rejects the command if there is no such job.
    markChanged(context, name)
    context.state.jobs.delete(name)
    context.clearTimer(name)
  },
}

/** Handles the timer of a lease. */
export function expireAttempt(context: Context, name: string): void {
  const member = context.state.jobs.get(name)?.lease?.member
  const error = `its lease expired, because ${member} died, was cut off or was blocked`
  endAttempt(context, name, 'interrupted', error)
}

function createJob(context: Context, schedule: Schedule): Job {
  return {
    revision: context.revision,
    schedule,
    since: schedule.after,
    contested: null,
    isPaused: false,
    resumedAt: null,
    triggeredAt: null,
    pending: null,
    lease: null,
    completed: 0,
    failed: 0,
    history: [],
  }
}

/** Returns the job with a new `revision`, so that `advance` refuses the steps that were computed earlier. */
function markChanged({ state, revision }: Context, name: string): Job {
  const job = state.jobs.get(name)
  if (job === undefined)
    throw new CommandRejectedError('unknown-job', { message: `No job is named ${JSON.stringify(name)}` })
  job.revision = revision
  return job
}

/**
 * Returns whether `now`, the sender's estimate of the time, is close enough to the command's timestamp. The
 * estimate is wrong while the sender replays its log, and is outdated if an outage has delayed the command.
 */
function isCurrent({ timestamp }: Context, now: number, maxAgeMs = 0): boolean {
  return now <= timestamp + maxSkewMs && now >= timestamp - Math.max(maxSkewMs, maxAgeMs)
}

function continueAfter({ revision }: Context, job: Job, schedule: Schedule, lastSlot: number): void {
  job.revision = revision
  job.schedule = schedule
  job.lastSlot = lastSlot
}

/** Any step also ends a contest, and completes a `resume` by handling the slots of the pause. */
function applyStep(context: Context, job: Job, { skipped, schedule }: Step): void {
  // If wrong clocks have left the last slot far in the future (`isAhead`), the job goes back to the present.
  // `since`, the schedule's start, may then lie in the future too. Clearing it disables `backdateSchedule`.
  if (schedule.after < lastSlotOf(job)) job.since = null
  continueAfter(context, job, schedule, schedule.after)
  job.contested = null
  job.resumedAt = null
  delete job.pauses

  if (skipped === null) return
  // The skipped slots may begin with the pending slot, if its grant was returned.
  if (skipped.from === returnedSlot(job)) job.pending = null
  record(job, skipped)
}

/**
 * Makes the job continue with a new schedule, from the present. Slots that were due by either schedule, and
 * that will not run, are recorded as skipped.
 */
function replaceSchedule(context: Context, job: Job, schedule: Schedule): void {
  const firstSlot = Math.min(job.schedule.next ?? Infinity, schedule.next ?? Infinity)
  // A slot that has run must not run again under the new schedule, unless the job has to go back anyway.
  const lastSlot = isAhead(job, context.timestamp)
    ? schedule.after
    : Math.max(lastSlotOf(job), schedule.after)
  if (firstSlot <= lastSlot)
    record(job, { outcome: 'skipped', from: firstSlot, to: lastSlot, reason: 'schedule-changed' })

  continueAfter(context, job, schedule, lastSlot)
  job.since = schedule.after
  job.contested = null
}

/**
 * Moves the start of the schedule in effect back, if another process has asked for it from an earlier time.
 *
 * For example, A schedules an hourly job at 9:59 and B at 10:01, but the registration of B is committed
 * first. The registration of A then adds the slot 10:00. That slot runs if no other has started yet, and is
 * otherwise recorded as skipped, because slots run in order.
 */
function backdateSchedule(context: Context, job: Job, schedule: Schedule): void {
  const { since } = job
  if (since === null || schedule.after >= since || isAhead(job, context.timestamp)) return

  const hasStarted = job.pending !== null || job.history.length > 0
  if (!hasStarted) continueAfter(context, job, schedule, schedule.after)
  else if (schedule.next !== null && schedule.next <= since)
    record(job, { outcome: 'skipped', from: schedule.next, to: since, reason: 'missed' })
  job.since = schedule.after
}

/** Starts `slot`, or the run that `trigger` has requested if `slot` is `null`. */
function startSlot({ revision, timestamp, elapsed }: Context, job: Job, slot: number | null): PendingSlot {
  const pending = {
    slot: slot ?? job.triggeredAt ?? timestamp,
    token: revision,
    isTriggered: slot === null,
    attempts: 0,
    error: null,
    retryAt: { timestamp, elapsed },
  }
  if (slot === null) job.triggeredAt = null
  return pending
}

function startLease(context: Context, name: string, { slot, attempt, token, ttlMs }: Claim & Grant): Grant {
  context.setTimer(name, { afterMs: ttlMs })
  return { slot, attempt, token }
}

/**
 * Records that a slot has completed, if the slot is pending or is recorded as failed.
 *
 * A success counts even if the attempt has lost its lease. Otherwise a job that blocks its process for longer
 * than the lease would never complete. If another attempt is running by now, it keeps its lease, so that the
 * next slot waits for it.
 */
function complete(context: Context, job: Job, { slot, token }: Grant): void {
  // A token below `pending.token` belongs to an earlier run of the same slot.
  const isPending = job.pending?.slot === slot && job.pending.token <= token
  const failureIndex = job.history.findLastIndex(({ outcome, to }) => outcome === 'failed' && to === slot)
  if (!isPending && failureIndex < 0) return

  const completed = { outcome: 'completed', from: slot, to: slot, reason: null } as const
  if (isPending) {
    job.pending = null
    record(job, completed)
  } else {
    // The slot has used up its attempts while this attempt was still running.
    job.history[failureIndex] = completed
    job.failed--
  }
  job.completed++
  job.revision = context.revision
}

/** Ends the lease, which must exist, and decides whether and when the pending slot gets another attempt. */
function endAttempt(context: Context, name: string, outcome: Outcome, error: string): void {
  const job = markChanged(context, name)
  const { attempt, maxAttempts } = job.lease as Claim & Grant
  const { pending } = job
  job.lease = null
  context.clearTimer(name)

  // The slot has completed, by this attempt or by an earlier one.
  if (pending === null) return
  if (outcome === 'not-started') pending.attempts--
  else if (attempt >= maxAttempts) {
    job.pending = null
    job.failed++
    record(job, { outcome: 'failed', from: pending.slot, to: pending.slot, reason: error })
  } else {
    const delayMs = outcome === 'failed' ? Math.min(1000 * 2 ** (attempt - 1), maxRetryDelayMs) : 0
    pending.error = error
    pending.retryAt = { elapsed: context.elapsed + delayMs, timestamp: context.timestamp + delayMs }
  }
}
