/** Virtual time for asynchronous code: one timeline, and one clock for each simulated process. */

import { type Micros, Scheduler } from './scheduler.ts'

/** The number of events after which the run loop lets real timers and I/O run. */
const eventsPerTurn = 20_000

/** The wall time at which virtual time starts: January 1, 2030. */
export const wallEpoch = 1_893_456_000_000

/**
 * A timeline that advances only while `run`, `runUntil` or `settle` is pending. All promise callbacks run
 * between two events, so code that takes its timers and I/O from here is deterministic. An exception in an
 * event rejects the pending call.
 */
export class VirtualTime {
  readonly scheduler: Scheduler = new Scheduler()

  /** Milliseconds since the start. */
  get now(): number {
    return this.scheduler.now / 1000
  }

  /** Returns the clock of a new process. */
  createClock(): VirtualClock {
    return new VirtualClock(this.scheduler)
  }

  /** Runs all events of the next `ms` milliseconds. */
  async run(ms: number): Promise<void> {
    await this.runUntil(() => false, ms)
  }

  /** Runs until `condition` holds, testing it after each event. Returns false after `limitMs` otherwise. */
  runUntil(condition: () => boolean, limitMs = 60_000): Promise<boolean> {
    const { scheduler } = this
    const deadline = scheduler.now + Math.round(limitMs * 1000)
    return new Promise((resolve, reject) => {
      // A tick that is queued from a microtask runs once the microtask queue is empty.
      const drained = Promise.resolve()
      const queueStep = (): void => process.nextTick(step)
      const drain = (): void => void drained.then(queueStep)
      const step = (): void => {
        try {
          if (condition()) resolve(true)
          else if (!scheduler.runNext(deadline)) resolve(false)
          else if (scheduler.steps % eventsPerTurn === 0) setImmediate(drain)
          else drain()
        } catch (error) {
          // oxlint-disable-next-line typescript/prefer-promise-reject-errors -- passes on what the event threw
          reject(error)
        }
      }
      drain()
    })
  }

  /** Runs until `promise` settles and returns its outcome. Rejects if it is still pending after `limitMs`. */
  async settle<T>(promise: Promise<T>, limitMs = 60_000): Promise<T> {
    let isSettled = false
    const onSettled = (): void => {
      isSettled = true
    }
    promise.then(onSettled, onSettled)
    if (await this.runUntil(() => isSettled, limitMs)) return promise
    throw new Error(`settle: the promise is still pending after ${limitMs} ms of virtual time`)
  }
}

/** The `Clock` and event loop of one simulated process. */
export class VirtualClock {
  readonly #scheduler: Scheduler
  /** Callbacks that became due while the process was blocked, oldest first. */
  readonly #backlog: (() => void)[] = []
  #rate = 1
  /** The local time is `#offset + #rate * virtual time`. */
  #offset: Micros = 0
  #busyUntil: Micros = 0
  #pausedUntil: Micros = 0
  /** The end of the latest {@link VirtualClock.slowDown}, or 0. */
  #slowUntil: Micros = 0
  /** The time that the local clock has lost in completed slowdowns, which the wall clock makes up for. */
  #lostMs = 0
  #isCrashed = false
  /** The error of `wallTime()` in milliseconds. Changing it simulates a step of the system clock. */
  wallOffsetMs = 0

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler
  }

  /** Whether the process is paused or busy. */
  get isBlocked(): boolean {
    return this.#blockedFor > 0
  }

  /** The virtual time that the process has reached, which is ahead of the scheduler during `advance`. */
  get reached(): Micros {
    return Math.max(this.#scheduler.now, this.#busyUntil)
  }

  /**
   * Returns whether the local time has been slowed down during the last `ms` milliseconds of virtual time.
   */
  wasSlowWithin(ms: number): boolean {
    return this.#slowUntil > 0 && this.#slowUntil >= this.#scheduler.now - 1000 * ms
  }

  /** Returns the local time in milliseconds. It never decreases. */
  now(): number {
    return (this.#offset + this.#rate * this.reached) / 1000
  }

  /** Returns the local wall time in whole milliseconds since the Unix epoch. */
  wallTime(): number {
    return wallEpoch + Math.floor(this.now() + this.#lostMs + this.wallOffsetMs)
  }

  /** Calls `callback` after `ms` local milliseconds. Returns a function that cancels the timer. */
  setTimer(ms: number, callback: () => void): () => void {
    // Node.js prints a warning for such a delay.
    if (ms < 0) throw new RangeError(`Cannot set a timer with the negative delay ${ms} ms`)
    let pending: (() => void) | null = callback
    const dueAt = this.now() + ms
    const wait = (remainingMs: number): void => {
      const rate = this.#rate
      const slowFor = this.#slowUntil - this.reached
      const delay = Math.min(Math.ceil((remainingMs * 1000) / rate), slowFor > 0 ? slowFor : Infinity)
      this.schedule(Math.max(1, delay), () => {
        const mayBeEarly = this.#slowUntil > 0 || this.#rate < rate
        if (pending !== null && mayBeEarly && this.now() < dueAt) wait(dueAt - this.now())
        else pending?.()
      })
    }
    wait(ms)
    return () => {
      pending = null
    }
  }

  /** Calls `callback` in a later event. It takes a microsecond, so that a polling loop cannot stop time. */
  defer(callback: () => void): void {
    this.schedule(1, callback)
  }

  /** Calls `callback` in this process after `delay` of virtual time, for example to complete I/O. */
  schedule(delay: Micros, callback: () => void): void {
    if (this.#isCrashed) return
    this.#scheduler.after(this.reached - this.#scheduler.now + delay, () => this.dispatch(callback))
  }

  /** Calls `callback` now, or as soon as the process is no longer blocked. Call it from an event. */
  dispatch(callback: () => void): void {
    if (this.#isCrashed) return
    if (this.#backlog.length === 0 && !this.isBlocked) callback()
    else if (this.#backlog.push(callback) === 1) this.#scheduleBacklog()
  }

  /** Simulates `ms` of synchronous work: `now()` advances at once, and other callbacks have to wait. */
  advance(ms: number): void {
    this.#busyUntil = this.reached + Math.round(ms * 1000)
  }

  /** Suspends the process for `ms` milliseconds, like SIGSTOP. Its time keeps passing. */
  pause(ms: number): void {
    this.#pausedUntil = Math.max(this.#pausedUntil, this.#scheduler.now + Math.round(ms * 1000))
  }

  /**
   * Sets the speed of the local time: 1.1 is 10% fast. Timers that are already set may then be late, but
   * never early.
   */
  setRate(rate: number): void {
    this.#offset += (this.#rate - rate) * this.reached
    this.#rate = rate
  }

  /**
   * Multiplies the speed of the local time by `factor` for `ms` milliseconds, as on a starved virtual
   * machine. Timers follow the local time, and the wall clock is corrected at the end. Has no effect during
   * another slowdown.
   */
  slowDown(factor: number, ms: number): void {
    if (this.wasSlowWithin(0)) return
    const rate = this.#rate
    const delay = Math.round(ms * 1000)
    const since = this.reached
    this.#slowUntil = this.#scheduler.now + delay
    this.setRate(rate * factor)
    this.#scheduler.after(delay, () => {
      this.#lostMs += (rate * (1 - factor) * (this.reached - since)) / 1000
      this.setRate(rate)
    })
  }

  /** Discards all pending and future callbacks. */
  crash(): void {
    this.#isCrashed = true
    this.#backlog.length = 0
  }

  get #blockedFor(): Micros {
    return Math.max(0, Math.max(this.#busyUntil, this.#pausedUntil) - this.#scheduler.now)
  }

  /** Runs one callback per event, so that promise callbacks run between them. */
  #scheduleBacklog(): void {
    this.#scheduler.after(this.#blockedFor, () => {
      const callback = this.isBlocked ? undefined : this.#backlog.shift()
      if (this.#backlog.length > 0) this.#scheduleBacklog()
      callback?.()
    })
  }
}
