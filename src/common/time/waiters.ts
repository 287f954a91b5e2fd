/** Timeouts and cancellation of pending requests. */

import { type Link, LinkedList } from '../../base/linked-list.ts'
import { OutcomeUnknownError, RefusedError } from '../api/errors.ts'
import { onAbort } from './async.ts'

/** Limits how long a request waits. */
export interface RequestContext {
  /** Set for a proposal with `priority: 'high'`. */
  readonly isHighPriority?: true
  /** Set if the request is refused during a migration, because its caller waits and retries by itself. */
  readonly failsIfMigrating?: true
  /** A time on the node's clock. */
  readonly deadline: number
  readonly timeoutMs: number
  readonly signal: AbortSignal | null
}

/** The reason that a request stops waiting. */
export interface Cancellation {
  readonly reason:
    | 'timeout'
    | 'aborted'
    | 'stopped'
    | 'removed'
    | 'shut-out'
    | 'split'
    | 'diverged'
    | 'cluster-replaced'
    | 'revoked'
  /** Completes an error message, as in "timed out after 50 ms". */
  readonly message: string
  readonly cause?: unknown
}

/** A pending request. */
export interface Waiter {
  /** The waiter's place in the list of {@link Waiters}, which sets it. Initially `null`. */
  waiterLink: Link<Waiter> | null
  readonly context: RequestContext
  /** Rejects the request. Must delete this waiter from its {@link Waiters}, and no other. */
  cancel(cancellation: Cancellation): void
}

/** Returns the error for a request that was cancelled before it could have any effect. */
export function refusalError(what: string, cancellation: Cancellation): Error {
  const { reason, message, cause } = cancellation
  const problem = `${what}: ${message}`
  return sharedError(cancellation, problem, () => new RefusedError(reason, problem, { cause }))
}

/** Returns the error for a request that was cancelled after submission. */
export function unknownOutcomeError(what: string, cancellation: Cancellation): Error {
  const problem = `${what}, but its outcome is unknown: ${cancellation.message}`
  return sharedError(cancellation, problem, () => new OutcomeUnknownError(problem, cancellation.cause))
}

const errorsByCancellation = new WeakMap<Cancellation, Map<string, Error>>()

/**
 * Returns the same error for all requests with the same cancellation and message. One abort or stop may
 * cancel a whole backlog, and creating an error per request would block for seconds.
 */
function sharedError(cancellation: Cancellation, problem: string, create: () => Error): Error {
  return errorsByCancellation
    .getOrInsertComputed(cancellation, () => new Map())
    .getOrInsertComputed(problem, create)
}

export function abortCancellation(signal: AbortSignal): Cancellation {
  return { reason: 'aborted', message: 'the signal was aborted', cause: signal.reason }
}

/**
 * Cancels requests when they time out or their signal is aborted. Deadlines are polled, which saves a timer
 * per request.
 */
export class Waiters {
  readonly #waiters = new LinkedList<Waiter>()
  /** For each waiter that has a signal, the function that removes its listener. */
  readonly #listeners = new Map<Waiter, () => void>()
  /** The requests that one abort cancels share a cancellation, and thus an error. */
  readonly #aborts = new WeakMap<AbortSignal, Cancellation>()
  /** A lower bound of all deadlines. */
  #earliest = Infinity
  #closed: Cancellation | null = null

  get size(): number {
    return this.#waiters.size
  }

  /** Adds a waiter, or cancels it at once if its signal is aborted or {@link close} was called. */
  add(waiter: Waiter): void {
    const { deadline, signal } = waiter.context
    if (this.#closed !== null) return waiter.cancel(this.#closed)
    if (signal?.aborted === true) return waiter.cancel(abortCancellation(signal))
    waiter.waiterLink = this.#waiters.add(waiter)
    if (deadline < this.#earliest) this.#earliest = deadline
    if (signal === null) return
    const removeListener = onAbort(signal, () => this.#abort(waiter, signal))
    this.#listeners.set(waiter, removeListener)
  }

  delete(waiter: Waiter): void {
    this.#waiters.delete(waiter.waiterLink)
    if (waiter.context.signal === null) return
    this.#listeners.get(waiter)?.()
    this.#listeners.delete(waiter)
  }

  /** Settles like `promise`, or rejects with `toError(cancellation)` if the request is cancelled first. */
  race<T>(
    context: RequestContext,
    promise: Promise<T>,
    toError: (cancellation: Cancellation) => Error,
  ): Promise<T> {
    return new Promise((resolve, reject) => {
      const waiter: Waiter = {
        waiterLink: null,
        context,
        cancel: (cancellation) => {
          this.delete(waiter)
          reject(toError(cancellation))
        },
      }
      this.add(waiter)
      promise.finally(() => this.delete(waiter)).then(resolve, reject)
    })
  }

  /**
   * Cancels up to `limit` of the requests whose deadline has passed. Returns false if some remain.
   * @param explanation - a known cause of delays, to include in the errors
   */
  expire(now: number, explanation: string | null = null, limit: number = Number.MAX_SAFE_INTEGER): boolean {
    if (now < this.#earliest) return true
    const suffix = explanation === null ? '' : ` (${explanation})`
    let expired = 0
    this.#earliest = Infinity
    for (const waiter of this.#waiters) {
      const { deadline, timeoutMs } = waiter.context
      if (deadline > now) this.#earliest = Math.min(this.#earliest, deadline)
      else if (expired < limit) {
        expired++
        waiter.cancel({ reason: 'timeout', message: `timed out after ${Math.round(timeoutMs)} ms${suffix}` })
      } else {
        // The scan is incomplete, so the next call must not skip it.
        this.#earliest = -Infinity
        return false
      }
    }
    return true
  }

  /** Cancels all current and future requests. */
  close(cancellation: Cancellation): void {
    this.#closed = cancellation
    for (const waiter of this.#waiters) waiter.cancel(cancellation)
  }

  #abort(waiter: Waiter, signal: AbortSignal): void {
    waiter.cancel(this.#aborts.getOrInsertComputed(signal, abortCancellation))
  }
}
