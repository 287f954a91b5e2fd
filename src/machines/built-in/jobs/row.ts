/**
 * The stored row of a job, and the functions that interpret it. The files on jobs use these terms:
 *
 * - A **slot** is a time at which a job is due, and the **schedule** determines the slots. A **triggered
 *   run** is an extra slot, at the time of a call of `trigger`.
 * - An **attempt** is one call of the application's function for a slot. A slot is **pending** from its first
 *   attempt until it has completed or has failed for good.
 * - A **runner** (runner.ts) drives a job in one process. To start an attempt, it sends a **claim**. One
 *   runner receives the **grant**, and keeps it by renewing a **lease**.
 * - A **step** moves a job along its schedule, and may skip slots and start one. Runners compute the steps.
 * - A runner **returns** a grant if it does not start the attempt after all, as when its process is stopping.
 * - A runner whose schedule differs from the stored one **contests** the stored schedule, and replaces it
 *   unless another runner shows that it still has that schedule.
 *
 * Times are timestamps of the cluster, in milliseconds since the epoch, except `elapsed`, its monotonic
 * running time. A **revision** is a command's unique, increasing number.
 */

/**
 * The outcome of the slots of a job from `from` to `to`, both inclusive and in milliseconds since the epoch.
 */
export interface SlotRecord {
  /** A failed slot has a record of its own. */
  readonly outcome: 'completed' | 'failed' | 'skipped'
  /** The first slot. */
  readonly from: number
  /** The last slot, or for skipped slots a time before the next slot. */
  readonly to: number
  /**
   * For a failed slot, the error of its last attempt. For skipped slots, one of these:
   *
   * - `missed`: The slots did not start in time. Check the option `missed`.
   * - `paused`: The job was paused.
   * - `schedule-changed`: A new schedule replaced the due slots.
   */
  readonly reason: string | null
}

/**
 * A schedule as the cluster stores it. A calendar is code and cannot be stored, so the schedule holds one
 * sample of its slots. Two calendars with the same description differ if they disagree about that sample.
 */
export interface Schedule {
  readonly description: string
  readonly after: number
  /** The first slot that is later than `after`, if there is one. */
  readonly next: number | null
}

/** A slot that has been started, and has neither completed nor failed. */
export interface PendingSlot {
  readonly slot: number
  /**
   * The token of the first attempt. The token distinguishes this run of the slot from an earlier run of the
   * same slot.
   */
  readonly token: number
  /** Whether the slot was triggered after the latest `pause`, so that it runs even if the job is paused. */
  isTriggered: boolean
  /** The attempts that have been granted, without those whose grant was returned. */
  attempts: number
  /** The error of the last attempt that ended. */
  error: string | null
  /** The earliest time of the next attempt. Runners wait for `elapsed`, and metrics use `timestamp`. */
  retryAt: { readonly elapsed: number; readonly timestamp: number }
}

/** An attempt that a runner may start. `token` is the revision of the command that granted it. */
export interface Grant {
  readonly slot: number
  readonly attempt: number
  readonly token: number
}

/** A runner's request for the next attempt. `id` makes the request safe to repeat. */
export interface Claim {
  readonly id: string
  readonly member: string
  readonly ttlMs: number
  readonly maxAttempts: number
}

/** The timestamps of `pause` and `resume`. */
interface Pause {
  /** `null` if the start is unknown, because the older log format 4 did not store it. */
  readonly from: number | null
  readonly to: number
}

/**
 * The row of a job. A pause takes it through three states, because `resume` cannot skip the slots of the
 * pause itself. Only a runner knows the calendar and the option `missed`.
 *
 * ```text
 * State     Entered by            isPaused  resumedAt
 * --------  --------------------  --------  ---------------------------------------
 * paused    `pause`               true      unchanged
 * resuming  `resume`              false     set, and the pause is added to `pauses`
 * active    a runner's next step  false     null, and `pauses` is deleted
 * ```
 */
export interface Job {
  /** The revision of the last command that may have changed the next step. Older steps are refused. */
  revision: number

  /** The schedule in effect. Its `next` is the next slot to start. */
  schedule: Schedule
  /**
   * The time from which the schedule applies, which is usually that of the call of `schedule`. `null` once
   * the job has restarted from the present because the clocks went back (see {@link isAhead}).
   */
  since: number | null
  /**
   * The last slot that was started, or the end of the last skipped slots. A new row lacks it, so read it with
   * {@link lastSlotOf}.
   */
  lastSlot?: number
  /** When the present contest began. It restarts in a new term, since an election blocks all runners. */
  contested: { readonly elapsed: number; readonly term: number } | null

  isPaused: boolean
  /** The start of the latest pause. It is missing if an entry of format 4 paused the job. */
  pausedAt?: number
  /** The time of the latest `resume`, until a runner takes a step. */
  resumedAt: number | null
  /** The pauses that have ended since a runner's last step. Read them with {@link endedPauses}. */
  pauses?: Pause[]

  /** The time of a `trigger` whose run is not pending yet. */
  triggeredAt: number | null
  pending: PendingSlot | null
  /**
   * The attempt that is running. The timer with the name of the job ends the attempt when the lease expires.
   */
  lease: (Claim & Grant) | null

  /** The numbers of slots that have completed, and that have failed for good. */
  completed: number
  failed: number
  history: SlotRecord[]
}

/** The maximum length of a job's `history`, and of its `pauses`. */
export const maxHistory = 20
/**
 * After the clocks have gone back, a job's last slot may lie in the future. Up to this distance, the job
 * waits for its next slot as usual.
 */
const maxAheadMs = 60_000

/** Returns the pauses whose slots no runner has handled yet, for example because the job had no runner. */
export function endedPauses({ pauses, resumedAt }: Job): Pause[] {
  // A row from log format 4 has only `resumedAt`.
  return pauses ?? (resumedAt === null ? [] : [{ from: null, to: resumedAt }])
}

/** Returns the time after which the job continues. */
export function lastSlotOf({ lastSlot, schedule }: Job): number {
  return lastSlot ?? schedule.after
}

/**
 * Returns whether the last slot is so far in the future that the job must continue from the present instead.
 * Otherwise a job that ran once while the clocks were a year ahead would not run for a year. The cost is that
 * a slot may run a second time (ADR 0018).
 */
export function isAhead(job: Job, timestamp: number): boolean {
  return lastSlotOf(job) > timestamp + maxAheadMs
}

/**
 * Returns the pending slot if its only grant was returned, so that it can still be skipped like a slot that
 * has not started. A triggered run is never skipped.
 */
export function returnedSlot({ pending }: Job): number | null {
  return pending?.attempts === 0 && !pending.isTriggered ? pending.slot : null
}

/**
 * Adds a record to the history. Consecutive slots with the same outcome share a record, so that a frequent
 * job does not push its failures out of the history.
 */
export function record(job: Job, next: SlotRecord): void {
  const { history } = job
  const last = history.at(-1)
  const isSame = last?.outcome === next.outcome && last.reason === next.reason && next.outcome !== 'failed'
  if (isSame && areConsecutive(job, last, next)) history[history.length - 1] = { ...last, to: next.to }
  else history.push(next)
  if (history.length > maxHistory) history.shift()
}

/**
 * Returns whether one record can cover `last` and `next`, because no slot between them is still open or has
 * another outcome. Slots do not always end in order. For example, if 10:00 has completed, 11:00 is due but
 * paused, and a run that was triggered at 11:30 completes, then "completed from 10:00 to 11:30" is wrong.
 */
function areConsecutive(job: Job, last: SlotRecord, next: SlotRecord): boolean {
  const { schedule, pending, history } = job
  if (last.to >= next.from) return false

  const overlapsGap = (from: number, to: number): boolean => to > last.to && from < next.from
  const hasUnstartedSlot = schedule.next !== null && schedule.next < next.from
  const hasPendingSlot = pending !== null && overlapsGap(pending.slot, pending.slot)
  // A record that reaches beyond the last slot is left from clocks that were ahead, and its slots run again.
  const others = history.filter(({ outcome, to }) => outcome !== next.outcome && to <= lastSlotOf(job))
  return !hasUnstartedSlot && !hasPendingSlot && !others.some(({ from, to }) => overlapsGap(from, to))
}
