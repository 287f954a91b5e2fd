/**
 * Computes a job's **slots**, the times at which it is due, and its next step. A **runner** drives the job in
 * one process, and sends that step to the cluster. An **attempt** is one call of the job's function, and a
 * slot is **pending** from its first attempt until it completes or fails for good. A **triggered run** is an
 * extra slot that `trigger` requests.
 *
 * A **step** may skip a range of slots, and may then start one slot. For example, an hourly job last ran at
 * 9:00, and it is now 12:30. The step skips 10:00 up to just before 12:00, starts 12:00, and stores a
 * schedule whose next slot is 13:00. With `missed: 'all'`, the step skips nothing and starts 10:00.
 */

import { OptionsError } from '../../../base/errors.ts'
import type { ClusterTime } from '../../../common/api/state-machine.ts'
import { endedPauses, isAhead, type Job, lastSlotOf, returnedSlot, type Schedule } from './row.ts'
import { maxSkewMs, type Step } from './table.ts'

/**
 * A source of slots. A `Cron` of the croner package, from version 11, is one. This is the only interface of
 * the built-in machines that you implement. The others, such as `MapClient`, may gain methods in a minor
 * version.
 */
export interface Calendar {
  /**
   * Returns the first slot that is later than `after`, or `null` if there is none. The result must depend
   * only on `after`.
   */
  nextRun(after: Date): Date | null
  /** Names the calendar in listings. A change of the name counts as a change of the schedule. */
  getPattern?(): string | undefined
}

/** When a job runs. Pass either `everyMs` or `cron`. */
export interface SlotOptions {
  /**
   * The slots are the multiples of this many milliseconds since the epoch, so 3,600,000 is each full hour in
   * UTC.
   */
  readonly everyMs?: number | undefined
  /**
   * For example, `new Cron('0 9 * * MON', { timezone: 'Europe/Paris' })`. A `Cron` needs `timezone` or
   * `utcOffset`, because all processes must compute the same slots. Use croner 11 or later: earlier versions
   * return a past time in the hour that repeats when daylight saving time ends.
   *
   * A calendar may have no next slot, like `0 0 30 2 *` or a single date that has passed. `schedule` still
   * registers the job, so that the service starts, and warns that it `has no next slot`. A job that runs its
   * last slot logs nothing until the next call. Such a job is neither failed nor overdue. If it has finished,
   * delete its call to `schedule`, and remove it.
   */
  readonly cron?: Calendar | undefined
  /**
   * Which slots to run when several are due, after an outage or a slow run. The slots that do not run are
   * recorded as skipped, with a warning in the log.
   * - `recent`: all due slots if the oldest is at most a minute late, as after a failover, and otherwise only
   *   the latest.
   * - `latest`: only the latest.
   * - `all`: all due slots, however many there are, including the slots of a pause.
   * @defaultValue 'recent'
   */
  readonly missed?: 'recent' | 'latest' | 'all' | undefined
}

/** For each value of `missed`, how late the oldest due slot may be before all but the latest are skipped. */
const maxLatenessMs = { recent: 60_000, latest: 0, all: Infinity }

interface Plan {
  readonly step: Step
  /** Whether to request an attempt too. Without `step.slot`, that is a retry or a triggered run. */
  readonly startsAttempt: boolean
}

export class Planner {
  readonly #options: SlotOptions
  readonly #description: string

  constructor(options: SlotOptions) {
    const { everyMs, cron } = options
    if ((everyMs === undefined) === (cron === undefined))
      throw new OptionsError('everyMs', 'set if and only if `cron` is omitted', everyMs)
    const zone = cron === undefined ? undefined : zoneOf(cron)
    const pattern = `${cron?.getPattern?.() ?? 'calendar'}${zone === undefined ? '' : ` (${zone})`}`
    this.#options = options
    this.#description = everyMs === undefined ? pattern : `every ${everyMs} ms`
  }

  /**
   * Returns the schedule with the first slot that is later than `after`.
   * @throws OptionsError if the calendar returns something other than a later date
   */
  scheduleAfter(after: number): Schedule {
    const { everyMs, cron } = this.#options
    const description = this.#description
    if (everyMs !== undefined)
      return { description, after, next: (Math.floor(after / everyMs) + 1) * everyMs }
    const date = cron?.nextRun(new Date(after)) ?? null
    if (date === null) return { description, after, next: null }
    if (date instanceof Date && date.getTime() > after) return { description, after, next: date.getTime() }
    throw new OptionsError(
      'cron.nextRun()',
      `null or a Date after ${new Date(after).toJSON()}`,
      date instanceof Date ? date.toJSON() : date,
      'Correct the calendar. If it is from croner, use version 11 or later: earlier versions ' +
        'return a past time in the hour that repeats when daylight saving time ends',
    )
  }

  /** Returns whether this runner's schedule is the one in effect. */
  matches({ schedule }: Job): boolean {
    return (
      schedule.description === this.#description && this.scheduleAfter(schedule.after).next === schedule.next
    )
  }

  /** @param canRun - whether this runner may start an attempt now */
  plan(job: Job, time: ClusterTime, canRun: boolean): Plan {
    const { timestamp } = time
    const schedule = this.scheduleAfter(lastSlotOf(job))
    /** The step that neither skips nor starts a scheduled slot. The other steps are variations of it. */
    const stay = { revision: job.revision, skipped: null, slot: null, schedule }

    // Two steps precede any attempt: the return to the present if the clocks have gone back, and the first
    // step after `resume`.
    if (isAhead(job, timestamp))
      return { step: { ...stay, schedule: this.scheduleAfter(timestamp) }, startsAttempt: false }
    if (job.resumedAt !== null)
      return { step: this.#stepAfterResume(job, stay, timestamp), startsAttempt: false }

    if (!canRun || job.lease !== null) return { step: stay, startsAttempt: false }
    return this.#planAttempt(job, stay, time)
  }

  /** Skips the slots up to the end of the latest pause that contains a slot, unless `missed` is `all`. */
  #stepAfterResume(job: Job, stay: Step, timestamp: number): Step {
    const pause = endedPauses(job).findLast(({ from, to }) => this.#mayHaveSlot(from, to))
    if (pause === undefined || this.#options.missed === 'all') return stay

    const from = skippablePendingSlot(job) ?? stay.schedule.next ?? Infinity
    const to = Math.min(pause.to, timestamp)
    if (from > to) return stay
    const skipped = { outcome: 'skipped', from, to, reason: 'paused' } as const
    return { ...stay, skipped, schedule: this.scheduleAfter(to) }
  }

  /** Chooses among the pending slot, the due slots and a triggered run, in that order. */
  #planAttempt(job: Job, stay: Step, { timestamp, elapsed }: ClusterTime): Plan {
    const { pending } = job
    const hasTrigger = job.triggeredAt !== null
    const nextSlot = stay.schedule.next ?? Infinity
    const skippablePending = skippablePendingSlot(job)
    /** The oldest slot that has not run. If it is too late, only the latest of the due slots runs. */
    const oldestSlot = skippablePending ?? nextSlot
    const isTooLate = timestamp - oldestSlot > maxLatenessMs[this.#options.missed ?? 'recent']

    // The pending slot comes first, unless it has never run and a later slot is due in its place. A triggered
    // run cannot start while a slot is pending, so a trigger makes that slot run, even in a pause.
    const skipsPending = skippablePending !== null && isTooLate && nextSlot <= timestamp && !hasTrigger
    if (pending !== null && !skipsPending) {
      const isHeldByPause = job.isPaused && !pending.isTriggered && !hasTrigger
      return { step: stay, startsAttempt: !isHeldByPause && pending.retryAt.elapsed <= elapsed }
    }

    // If no slot is due, a triggered run starts, even if the job is paused.
    const dueBy = this.#dueBy(job, timestamp)
    if (nextSlot > dueBy) return { step: stay, startsAttempt: hasTrigger }

    const slot = isTooLate ? this.#latestSlot(nextSlot, dueBy) : nextSlot
    const missed = { outcome: 'skipped', from: oldestSlot, to: slot - 1, reason: 'missed' } as const
    const skipped = slot > oldestSlot ? missed : null
    return { step: { ...stay, skipped, slot, schedule: this.scheduleAfter(slot) }, startsAttempt: true }
  }

  /**
   * Returns the time up to which slots count as due, or `-Infinity` if none does. A triggered run has its
   * place among the slots at the time of its trigger, so the slots after that time wait for it.
   */
  #dueBy({ isPaused, pausedAt, triggeredAt }: Job, timestamp: number): number {
    if (triggeredAt === null) return isPaused ? -Infinity : timestamp

    // In a paused job, the triggered run overtakes the slots that `resume` would skip. With `all`, it
    // overtakes every slot, because a pause must be able to stop a catch-up of any length.
    if (isPaused && (this.#options.missed === 'all' || this.#mayHaveSlot(pausedAt ?? null, triggeredAt)))
      return -Infinity

    // `timestamp` is an estimate, and may be slightly behind `triggeredAt`. If it is far behind, the clocks
    // have gone back, and the slots up to `triggeredAt` are not due yet.
    return Math.min(triggeredAt, timestamp + maxSkewMs)
  }

  /**
   * Returns whether a slot may have fallen in the pause from `from` to `to`. That cannot be ruled out if the
   * start is unknown, or if the clocks went back during the pause.
   */
  #mayHaveSlot(from: number | null, to: number): boolean {
    return from === null || from > to || (this.scheduleAfter(from).next ?? Infinity) <= to
  }

  /**
   * Returns the last slot from the slot `first` up to the time `dueBy`. The search is binary, because a long
   * outage may have left millions of slots.
   */
  #latestSlot(first: number, dueBy: number): number {
    let slot = first
    for (let end = dueBy; slot < end;) {
      const middle = Math.floor((slot + end) / 2)
      const next = this.scheduleAfter(middle).next ?? Infinity
      if (next <= dueBy) slot = next
      else end = middle
    }
    return slot
  }
}

/**
 * Returns the pending slot if it can be skipped in one range with the slots that follow it. That requires
 * that the slot has never run (its runner gave up before starting), and that it is still the job's
 * `lastSlot`.
 */
function skippablePendingSlot(job: Job): number | null {
  const slot = returnedSlot(job)
  return slot === lastSlotOf(job) ? slot : null
}

/** The properties by which a `Cron` of the croner package is recognized. */
interface Croner {
  readonly nextRuns?: unknown
  readonly options?: { readonly timezone?: string; readonly utcOffset?: number }
}

/**
 * Returns the name of a calendar's time zone, if it has one.
 * @throws OptionsError if a `Cron` uses the zone of its host, so that two hosts can disagree about the slots
 */
function zoneOf(cron: Calendar): string | undefined {
  const { nextRuns, options } = cron as Croner
  const zone = options?.timezone ?? options?.utcOffset ?? ''
  const isCroner = options !== undefined && nextRuns !== undefined
  if (zone !== '' || !isCroner) return options?.timezone
  throw new OptionsError(
    'cron.options.timezone',
    'a time zone',
    options.timezone,
    "Pass the zone, as in `new Cron('0 9 * * *', { timezone: 'Europe/Paris' })`",
  )
}
