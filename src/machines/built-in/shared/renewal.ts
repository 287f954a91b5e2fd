/**
 * The holder's side of a lease, for a lock, an attempt of a job or registered keys. A `Renewal` renews the
 * lease, and aborts its signal when the lease may have ended. {@link checkOnRead} keeps that signal, and the
 * signals that depend on it, correct after a pause of the process.
 */

import { sleep } from '../../../common/time/async.ts'
import type { ClientContext } from '../../api/client.ts'
import { LockLostError } from '../../api/errors.ts'
import { retry } from './waiting.ts'

/** The share of a lease that its holder relies on. The rest allows for a leader whose clock runs faster. */
const trustedShare = 0.9
export const renewalsPerLease = 4
export const defaultLeaseMs = 10_000

interface LeaseOptions {
  readonly name: string
  readonly ttlMs: number
  /** The monotonic time at which the command that granted the lease was sent. */
  readonly sentAt: number
  /**
   * Whether the lease can pass to another holder, so that this holder must give it up in time. If not, the
   * renewals continue through any outage or split.
   * @defaultValue true
   */
  readonly isExclusive?: boolean
}

/** Resolves with false if the cluster has ended the lease. */
type Renew = (signal: AbortSignal) => Promise<boolean>

export class Renewal {
  /**
   * Aborted with a `LockLostError` before the lease can pass to another holder. `end` also aborts the signal.
   * While a graceful stop waits for the holder, the signal is not aborted and the renewals continue.
   */
  readonly signal: AbortSignal
  readonly #context: ClientContext
  readonly #lease: LeaseOptions
  readonly #controller = new AbortController()
  /** Ends the wait for the next renewal. */
  #wake = new AbortController()
  /** The monotonic time at which the holder gives up the lease. */
  #expiresAt = Infinity
  #cancelTimer = (): void => {}

  constructor(context: ClientContext, lease: LeaseOptions, renew: Renew) {
    this.signal = this.#controller.signal
    this.#context = context
    this.#lease = lease
    const unsubscribe = context.onStop((error) =>
      this.#lose('the node has stopped or has left the cluster', error),
    )
    // In a split, a cluster that this one replaces still has a leader, which may grant the same lease.
    const unsubscribeSplit = context.onSplit(() => {
      if (lease.isExclusive !== false) this.#lose('the cluster is split')
    })
    checkOnRead(this.signal, () => {
      if (context.clock.now() >= this.#expiresAt) this.#expire()
    })
    this.signal.addEventListener('abort', () => {
      unsubscribe()
      unsubscribeSplit()
      this.#cancelTimer()
      this.#wake.abort(this.signal.reason)
    })
    this.#run(renew).catch((error: unknown) => this.#lose('its renewal failed', error))
  }

  /** Renews the lease early, which shows whether the cluster has ended it. */
  renewNow(): void {
    this.#wake.abort()
  }

  end(reason?: Error): void {
    this.#controller.abort(reason)
  }

  /**
   * Renews the lease until the signal is aborted.
   *
   * The holder counts the lease from `sentAt`, just before it sent the latest renewal. The cluster counts
   * from the time at which the leader appended that renewal, which is later. If the holder counted from the
   * response, a slow response would let the holder outlast its lease.
   */
  async #run(renew: Renew): Promise<void> {
    const context = this.#context
    const { clock } = context
    const { name, ttlMs, isExclusive = true } = this.#lease
    const { signal } = this
    let { sentAt } = this.#lease
    const send = (): Promise<boolean> => {
      sentAt = clock.now()
      return renew(signal)
    }

    while (!signal.aborted) {
      if (isExclusive) this.#expireAt(sentAt + trustedShare * ttlMs)

      await sleep(context.clock, sentAt + ttlMs / renewalsPerLease - clock.now(), this.#wake.signal)
      this.#wake = new AbortController()
      const isHeld = await retry(context, `the renewal of ${name}`, signal, send)
      if (!isHeld) this.#lose('the cluster has ended its lease')
    }
  }

  #expireAt(time: number): void {
    const { clock } = this.#context
    this.#expiresAt = time
    this.#cancelTimer()
    this.#cancelTimer = clock.setTimer(Math.max(0, time - clock.now()), () => this.#expire())
  }

  #expire(): void {
    this.#lose(`its lease of ${this.#lease.ttlMs} ms was not renewed in time`)
  }

  #lose(problem: string, cause?: unknown): void {
    this.#controller.abort(new LockLostError(this.#lease.name, problem, cause))
  }
}

/**
 * Calls `check` whenever the state of a signal that is not yet aborted is read, so that `check` can abort the
 * signal first.
 *
 * A timer alone is not enough. After a pause of the process, overdue timers fire in the order of their
 * deadlines. A holder whose own timer was due first would therefore continue, and find its signal not
 * aborted, although its lease has expired.
 */
export function checkOnRead(signal: AbortSignal, check: () => unknown): void {
  const read = (name: string): unknown => Reflect.get(AbortSignal.prototype, name, signal)

  // On Deno, `abort()` reads `signal.aborted` before it aborts the signal. A `check` that calls `abort()`
  // would therefore be called again, until the stack overflows.
  let isChecking = false
  const checkUnlessReentered = (): void => {
    if (isChecking) return
    isChecking = true
    try {
      check()
    } finally {
      isChecking = false
    }
  }

  for (const name of ['aborted', 'reason', 'throwIfAborted']) {
    Object.defineProperty(signal, name, {
      get() {
        if (read('aborted') === false) checkUnlessReentered()
        return read(name)
      },
    })
  }
}
