/**
 * The phase of a client, from its first connection to its teardown.
 *
 * ```text
 * Phase       Event                                                      Next phase
 * ──────────  ─────────────────────────────────────────────────────────  ──────────
 * connecting  a member serves the client                                 serving
 *             the timeout passes                                         stopped
 * serving     `close` has waited for the jobs, and given up the locks    draining
 *             `createMachineClients` throws                              stopped
 * draining    the pending calls have ended, or their time is over        stopped
 * any         a permanent failure, such as a revoked name                stopped
 * ```
 *
 * A client that has lost its member is still `serving` while the link looks for another member.
 */

import { type RefusedError, withoutFix } from '../common/api/errors.ts'
import { deferred, settlesWithin } from '../common/time/async.ts'
import { type StopBudget, stopBudget } from '../common/time/stop-budget.ts'
import type { Cancellation } from '../common/time/waiters.ts'
import { StopHooks } from '../common/work/stop-hooks.ts'
import type { Calls } from './calls.ts'
import type { Link } from './link.ts'
import type { SearchOptions } from './member-search.ts'

type Phase = 'connecting' | 'serving' | 'draining' | 'stopped'
type Options = Pick<SearchOptions, 'clock' | 'log'>

export class ClientLifecycle {
  readonly stopHooks: StopHooks
  /** Required by `StopHooks`. Unlike a member, a client never announces that it leaves. */
  readonly departure = null
  readonly #options: Options
  readonly #link: Link
  readonly #calls: Calls
  readonly #stopped = deferred()
  readonly stopped: Promise<void> = this.#stopped.promise
  readonly #stopListeners = new Set<() => void>()
  #phase: Phase = 'connecting'
  #failure: RefusedError | null = null
  /** The promise of the latest `#shutDown`. */
  #closed: Promise<void> | undefined
  /** Overlapping shutdowns share this promise, because the session is closed only once. */
  #callsFinished: Promise<void> | undefined

  constructor(options: Options, link: Link, calls: Calls) {
    this.#options = options
    this.#link = link
    this.#calls = calls
    this.stopHooks = new StopHooks(options, this)
  }

  get isServing(): boolean {
    return this.#phase === 'serving'
  }

  /**
   * Calls `listener` once the phase is not `serving`, with the permanent failure if there is one. Returns a
   * function that removes the listener.
   */
  onStop(listener: (failure: RefusedError | null) => void): () => void {
    const notify = (): void => {
      // The listener is called at most once, and not after its removal.
      if (this.#stopListeners.delete(notify)) listener(this.#failure)
    }
    this.#stopListeners.add(notify)
    if (!this.isServing) void Promise.resolve().then(notify)
    return () => void this.#stopListeners.delete(notify)
  }

  /** Records that the link has found its first member. */
  connected(): void {
    if (this.#phase === 'connecting') this.#phase = 'serving'
  }

  /** Stops the client because it can never work again. */
  fail(error: RefusedError): void {
    // While the client is connecting, `startClient` reports the error to the caller.
    if (this.#phase !== 'connecting')
      this.#options.log('error', `this client has stopped: ${error.message}`, { err: error })
    this.stop(error)
  }

  /** Stops the client after its jobs, locks and pending calls. */
  close(timeoutMs: number | undefined): Promise<void> {
    // A call with a timeout cannot share an earlier shutdown, which might take longer than that timeout.
    if (this.#closed === undefined || timeoutMs !== undefined)
      this.#closed = this.#shutDown(stopBudget(this.#options.clock, timeoutMs))
    return this.#closed
  }

  async #shutDown(budget: StopBudget): Promise<void> {
    // Waits for the running jobs and gives up the locks.
    await this.stopHooks.run(budget)
    if (this.#phase === 'stopped') return

    this.#phase = 'draining'
    for (const notify of this.#stopListeners) notify()
    // The share of the shutdown's time for pending calls.
    const waitMs = budget('requests')
    if (waitMs > 0) {
      this.#callsFinished ??= this.#calls.finish()
      await settlesWithin(this.#options.clock, waitMs, Promise.race([this.#callsFinished, this.stopped]))
    }

    this.stop()
  }

  /** Disconnects at once, and ends the remaining calls, watchers, locks and jobs. */
  stop(failure: RefusedError | null = null): void {
    if (this.#phase === 'stopped') return
    this.#phase = 'stopped'
    this.#failure = failure

    this.#link.stop()
    this.#calls.stop(cancellationFor(failure))
    for (const notify of this.#stopListeners) notify()

    if (failure === null) this.#stopped.resolve()
    else this.#stopped.reject(failure)
  }
}

function cancellationFor(failure: RefusedError | null): Cancellation {
  if (failure === null) return { reason: 'stopped', message: 'the client is closed' }
  return { reason: failure.reason as Cancellation['reason'], message: withoutFix(failure), cause: failure }
}
