/**
 * Drives one job in one process, from the call of `schedule` until the job is cancelled or the process stops.
 * A **slot** is a time at which the job is due, and an **attempt** is one call of its function for a slot.
 *
 * The runner registers its schedule, and then polls the local copy of the job's row. Each poll computes a
 * **step**, which may skip slots and start one. One slot takes this course:
 *
 * 1. A poll finds that an attempt is due, and waits for a random **claim delay** (see {@link claimDelayMs}).
 * 2. If the next poll finds that no other runner has been faster, `#claimAndRun` claims the attempt.
 * 3. One runner gets the **grant**, a lease on the attempt. It calls the function, and reports the outcome.
 * 4. The runner polls at once. If another slot is due by now, it continues at 2.
 */

import type { ClusterTime } from '../../../common/api/state-machine.ts'
import { sleep } from '../../../common/time/async.ts'
import type { ClientContext } from '../../api/client.ts'
import { makeFence } from '../../api/fence.ts'
import { defaultLeaseMs, Renewal } from '../shared/renewal.ts'
import { retry, retryMs } from '../shared/waiting.ts'
import { Attempt, type AttemptResult, type JobRun } from './attempt.ts'
import { JobLog } from './log.ts'
import { Planner, type SlotOptions } from './plan.ts'
import { type Grant, isAhead, type Job } from './row.ts'
import { contestMs, type JobMachine, maxClaimAgeMs, type Step } from './table.ts'

/** When and how a job runs. Pass either `everyMs` or `cron`. */
export interface ScheduleOptions extends SlotOptions {
  /**
   * The time in milliseconds after which an attempt is aborted and has failed, at most 24 days. Until then, a
   * run that hangs blocks the later slots of its job. The limit cannot interrupt synchronous work: a function
   * that blocks and then returns has completed.
   *
   * Choose a limit well above the longest normal run. A function that ignores its `signal` continues, and the
   * next attempt starts beside it after `ttlMs`. If such a function takes 25 minutes and has a limit of 5,
   * five attempts overlap, and the slot is recorded as failed. Because a short limit does such harm, the
   * default is the maximum.
   * @defaultValue 2,073,600,000 (24 days)
   */
  readonly timeoutMs?: number | undefined
  /**
   * The number of attempts after which a slot is recorded as failed. An attempt counts however it ends, so a
   * job that crashes its process also runs out of attempts. After an error or a timeout, the next attempt
   * waits for a delay that doubles from one second up to one minute.
   * @defaultValue 5
   */
  readonly maxAttempts?: number | undefined
  /**
   * The time after which another member takes over a run whose member has died or is cut off. A run that
   * blocks the event loop for too long, as `execSync` can, also loses its lease. Prefer asynchronous work, or
   * raise this time as {@link LockOptions.ttlMs} describes.
   * @defaultValue 10,000
   */
  readonly ttlMs?: number | undefined
}

/**
 * The longest time between two polls. A runner cannot sleep until the next slot, because the cluster's
 * timestamp jumps with the wall clocks, and other processes change the row.
 */
const pollMs = 1000
const maxClaimDelayMs = 250
/**
 * A timer cannot wait much longer. This is also the default, because a timeout cannot stop a function that
 * ignores its signal: with a shorter default, a long run would overlap with its own retries.
 */
export const maxTimeoutMs: number = 24 * 86_400_000
/** Up to about this many runners, {@link claimDelayMs} keeps the claims per attempt constant. */
const maxRunners = 256

/**
 * - `registering`: the schedule is not stored yet, so the runner does not poll.
 * - `idle`: the runner polls, and may claim an attempt.
 * - `attempting`: a claim or an attempt is in progress. The runner still polls, but claims no other attempt.
 */
type Phase = 'registering' | 'idle' | 'attempting'

/** Calls `action` once no earlier registration or removal of the job is in flight in this process. */
type InTurn = <T>(action: () => Promise<T>) => Promise<T>

/** Reports the outcome of a granted attempt to the cluster. */
type Finish = (result: AttemptResult) => Promise<void>

interface Definition {
  readonly name: string
  readonly options: ScheduleOptions
  readonly run: (run: JobRun) => unknown
}

export class JobRunner {
  readonly #machine: JobMachine
  readonly #context: ClientContext
  readonly #definition: Definition
  readonly #planner: Planner
  readonly #log: JobLog
  readonly #inTurn: InTurn
  readonly #cancelled = new AbortController()
  /** Ends the sleep between two polls, even if that sleep has not begun yet. */
  #wake = new AbortController()
  #phase: Phase = 'registering'
  /**
   * Whether the next poll may claim without a claim delay. It may after such a delay, or after an attempt.
   */
  #nextClaim: 'delayed' | 'at-once' = 'delayed'
  /** The monotonic time before which the runner does not repeat `contest`. */
  #nextContestAt = -Infinity

  constructor(machine: JobMachine, context: ClientContext, definition: Definition, inTurn: InTurn) {
    this.#machine = machine
    this.#context = context
    this.#definition = definition
    this.#planner = new Planner(definition.options)
    this.#log = new JobLog(context, definition.name, this.#planner)
    this.#inTurn = inTurn
    // An invalid calendar throws here, where the application sees it.
    this.#planner.scheduleAfter(context.clock.wallTime())

    const loop = this.#loop()
    const unsubscribe = context.onStop(() => this.cancel())
    void loop.finally(unsubscribe)
  }

  /** Starts no further attempt. A running attempt continues. */
  cancel(): void {
    this.#cancelled.abort()
    this.wake()
  }

  /** Polls now, because the row may have changed. */
  wake(): void {
    this.#wake.abort()
  }

  #isCancelled(): boolean {
    return this.#cancelled.signal.aborted
  }

  /** Registers the schedule, and then polls until the runner is cancelled. Errors do not end the loop. */
  async #loop(): Promise<void> {
    const context = this.#context
    const calledAt = context.clock.now()
    while (!this.#isCancelled()) {
      if (this.#wake.signal.aborted) this.#wake = new AbortController()
      let sleepMs = pollMs
      try {
        if (this.#phase === 'registering' && (await this.#register(calledAt))) this.#phase = 'idle'
        if (this.#phase !== 'registering') sleepMs = Math.min(pollMs, await this.#poll())
      } catch (err) {
        if (this.#isCancelled()) return
        this.#log.error(err)
      }
      await sleep(context.clock, sleepMs, this.#wake.signal)
    }
  }

  /**
   * Stores the schedule. Returns false if this process's estimate of the time is still too far off.
   * @param calledAt - the monotonic time of the call of `schedule`. The schedule applies from then, and not
   * from the registration, which may have to wait for a quorum
   */
  #register(calledAt: number): Promise<boolean> {
    const context = this.#context
    const { name } = this.#definition
    const { signal } = this.#cancelled
    const register = async (): Promise<boolean> => {
      const job = await this.#machine.with({ signal }).get(name)
      signal.throwIfAborted()
      this.#log.startFrom(job)
      const now = context.time().timestamp
      const schedule = this.#planner.scheduleAfter(now - Math.floor(context.clock.now() - calledAt))
      const isDifferent = job !== undefined && !this.#planner.matches(job)
      // The command gets no signal. If an abort ended the wait for it, a `remove` could be sent while the
      // command is in flight, and the command could then create the job again.
      const machine = this.#machine.with({ priority: 'high' })
      const isRegistered = await machine.register(name, schedule, now, isDifferent)

      // A slot that became due while no process had the job still runs, even if it is the calendar's
      // last slot.
      const hasStoredSlot = job !== undefined && !isDifferent && job.schedule.next !== null
      if (isRegistered && schedule.next === null && !hasStoredSlot) this.#log.noNextSlot(schedule.description)
      return isRegistered
    }
    return this.#retry(signal, () => this.#inTurn(register))
  }

  #retry<T>(signal: AbortSignal, request: () => Promise<T>): Promise<T> {
    return retry(this.#context, `the job ${this.#definition.name}`, signal, request)
  }

  /**
   * Takes the next step, if there is one, and returns the milliseconds until the next poll. A poll that has
   * nothing to do sends no command.
   */
  async #poll(): Promise<number> {
    const context = this.#context
    const { name } = this.#definition
    const { signal } = this.#cancelled
    const machine = this.#machine.with({ signal, consistency: 'local', priority: 'high' })

    const job = await this.#retry(signal, () => machine.get(name))
    const time = context.time()
    const now = time.timestamp
    // The permission to claim at once lasts for one poll, whether or not that poll finds an attempt.
    const needsClaimDelay = this.#nextClaim === 'delayed'
    this.#nextClaim = 'delayed'
    this.#log.changes(job, now)
    if (job === undefined) return pollMs

    // The row has another schedule, so this runner must not run the job. The runners with that schedule may
    // all be gone, as after a rollback, and the job would then never run again. This runner therefore
    // contests it: its own schedule replaces the stored one unless another runner sends a step within
    // `contestMs`.
    if (!this.#planner.matches(job)) {
      if (context.clock.now() < this.#nextContestAt || context.isStopping()) return pollMs
      const schedule = this.#planner.scheduleAfter(now)
      await this.#retry(signal, () => machine.contest(name, schedule, now))
      this.#nextContestAt = context.clock.now() + contestMs
      return retryMs
    }

    const canRun = this.#phase === 'idle' && !context.isStopping()
    const { step, startsAttempt } = this.#planner.plan(job, time, canRun)
    if (isAhead(job, now)) this.#log.goesBack(job, now)

    if (startsAttempt && needsClaimDelay) {
      this.#nextClaim = 'at-once'
      return claimDelayMs(step, context.random())
    }
    if (startsAttempt) this.#startAttempt(step, now)
    else if (changesRow(step, job, now))
      await this.#retry(signal, () => machine.advance(name, step, now, null))
    return msUntilDue(step, job, time)
  }

  /** The loop continues during the attempt, to notice a jump of the clocks, a contest or an overdue slot. */
  #startAttempt(step: Step, now: number): void {
    const context = this.#context
    const stopped = new AbortController()
    const attempt = this.#claimAndRun(step, now, stopped.signal).catch((error: unknown) => {
      if (stopped.signal.aborted) return undefined
      this.#log.error(error)
      return sleep(context.clock, pollMs, stopped.signal)
    })
    // A stop also waits for a claim that is in flight, so that its grant is returned instead of expiring.
    const subscriptions = [context.onStop((error) => stopped.abort(error)), context.beforeStop(() => attempt)]
    this.#phase = 'attempting'
    void attempt.finally(() => {
      for (const unsubscribe of subscriptions) unsubscribe()
      this.#phase = 'idle'
      this.wake()
    })
  }

  /**
   * Claims an attempt. If it is granted, runs it or returns the grant.
   * @param stopped - aborted when the node no longer serves requests. A cancellation does not end an attempt
   */
  async #claimAndRun(step: Step, now: number, stopped: AbortSignal): Promise<void> {
    const context = this.#context
    const { clock, random } = context
    const { name, options } = this.#definition
    const { ttlMs = defaultLeaseMs, maxAttempts = 5 } = options
    const machine = this.#machine.with({ signal: stopped, priority: 'high' })

    const claim = { id: `${random()} ${random()}`, member: context.name, ttlMs, maxAttempts }
    const firstSentAt = clock.now()
    let sentAt = firstSentAt
    const grant = await this.#retry(stopped, () => {
      sentAt = clock.now()
      return machine.advance(name, step, now, claim)
    })
    // Another runner was faster, or the step is outdated. The sleep lets the local copy of the row catch up.
    if (grant === null) return sleep(context.clock, retryMs, stopped)

    // The outcome is sent only after the grant has arrived, so the outcome cannot overtake the claim. A copy
    // of the claim that arrives later is refused, because the revision of its step is outdated.
    const finish: Finish = ({ outcome, error }) =>
      this.#retry(stopped, () => machine.finish(name, grant, outcome, error))

    if (this.#mustReturnGrant(firstSentAt, sentAt, ttlMs))
      return finish({ outcome: 'not-started', error: '' })
    await this.#runUnderLease(grant, sentAt, finish)
    this.#nextClaim = 'at-once'
  }

  /**
   * Returns whether a grant that has just arrived must be returned without a run.
   * @param firstSentAt - when the claim was first sent
   * @param sentAt - when it was last sent
   */
  #mustReturnGrant(firstSentAt: number, sentAt: number, ttlMs: number): boolean {
    const { clock } = this.#context
    // A grant that took long to arrive leaves too little time for the first renewal.
    const isLate = clock.now() >= sentAt + ttlMs / 2
    if (isLate) this.#log.lateGrant(ttlMs)
    // If the claim has waited through an outage, the job may be paused or the slot missed by now.
    const isOutdated = clock.now() - firstSentAt > maxClaimAgeMs
    return isLate || isOutdated || this.#isCancelled() || this.#context.isStopping()
  }

  /**
   * Renews the lease of a grant while the function runs, and then reports the outcome.
   * @param sentAt - the monotonic time at which the granted claim was sent, from which the lease counts
   */
  #runUnderLease(grant: Grant, sentAt: number, finish: Finish): Promise<void> {
    const context = this.#context
    const { name, options, run } = this.#definition
    const { ttlMs = defaultLeaseMs, timeoutMs = maxTimeoutMs } = options
    const renewal = new Renewal(context, { name, ttlMs, sentAt }, (signal) =>
      this.#machine.with({ signal, priority: 'high' }).renew(name, grant.token),
    )
    const fence = makeFence({ ...grant }, this.#machine, name, grant.token)
    const attempt = { name, grant: fence, run, timeoutMs, graceMs: ttlMs, leaseEnded: renewal.signal }

    const task = context.runTask(async (stopDeadline) => {
      const result = await new Attempt(context, attempt).run(stopDeadline)
      // On a leader that is near its `maxPendingBytes`, further renewals could starve the command `finish`.
      renewal.end()
      await finish(result)
    })
    return task.finally(() => renewal.end())
  }
}

/**
 * Returns whether a step without an attempt is worth a command. Any step completes a `resume`, by handling
 * the slots of the pause, and ends a contest, by showing that a runner still uses the stored schedule. If the
 * last slot is far in the future (`isAhead`), the step returns the job to the present.
 */
function changesRow({ schedule }: Step, job: Job, now: number): boolean {
  const awaitsAnyStep = job.contested !== null || job.resumedAt !== null
  return awaitsAnyStep || isAhead(job, now) || schedule.next !== job.schedule.next
}

/** Returns the time until the next slot or the next retry, or `Infinity` if neither is in the future. */
function msUntilDue({ schedule }: Step, { pending }: Job, { timestamp, elapsed }: ClusterTime): number {
  const waits = [(schedule.next ?? Infinity) - timestamp, (pending?.retryAt.elapsed ?? 0) - elapsed]
  return Math.min(...waits.filter((ms) => ms > 0))
}

/**
 * Returns the time for which a runner waits before it reads the row again and claims the attempt. Without the
 * delay, every runner would write a claim for every slot, and the fastest would get all slots. Short delays
 * are exponentially less likely than long delays, so the shortest delay ends well before the second shortest
 * for any number of runners, as in the Sift protocol (Jamieson et al., 2006).
 */
function claimDelayMs({ schedule }: Step, random: number): number {
  const slotIntervalMs = (schedule.next ?? Infinity) - schedule.after
  // A frequent job gets a shorter window, so that the delay does not make it fall behind.
  const windowMs = Math.min(maxClaimDelayMs, slotIntervalMs / 2)
  return (windowMs * Math.log(1 + random * (maxRunners - 1))) / Math.log(maxRunners)
}
