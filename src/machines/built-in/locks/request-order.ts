/**
 * Grants the calls of one process for one lock in the order in which they were made, as the Web Locks API
 * does. A **call** is a call of `request` or `acquire` in client.ts. For each call, this file sends a
 * **request** to the cluster's queue, with a command named **claim** (see table.ts). A request with a `limit`
 * is for a semaphore with that many holders.
 *
 * **Sending.** Concurrent commands may reach the log in any order. A request is therefore held back until the
 * earlier requests of another **kind** (see {@link kindOf}) have been answered. For the calls shared, shared,
 * exclusive, the first two requests are sent at once, and the third when both are in the queue. Each change
 * of the kind thus waits for one command. That is less than the two commands, a release and a claim, that
 * pass the lock on.
 *
 * **Granting.** The order of the queue can still differ from that of the calls: among the requests of one
 * kind, and if a request loses its place, as when its lease expires during a partition. A request that is
 * granted while an earlier, conflicting call still waits has **overtaken** that call. With the calls A, B and
 * C, suppose that the request of B is granted first:
 *
 * 1. If A has the same options as B, the two exchange their requests. A gets the lock, and B waits in the
 *    place of A. No grant is wasted. If A has then overtaken a still earlier call, rule 2 applies from A on.
 * 2. Otherwise the lock is given back, and B and C queue again, in order. If only B queued again, C would
 *    overtake it, and would queue again in turn. That would not end as long as new calls arrived.
 */

import { type Deferred, deferred, nextTurn, onAbort } from '../../../common/time/async.ts'
import { detached } from '../../../common/work/async-context.ts'
import { onStopping, pause } from '../shared/waiting.ts'
import { Blockers, type Kind } from './blockers.ts'
import type { HeldLock } from './lease.ts'
import { acquire, type Parts, type RequestOptions, requeueReason } from './request.ts'
import { maxRequestsPerLock, tooManyWaitersError } from './table.ts'

/**
 * A call that has been neither granted nor given up. A call with `ifAvailable` has `wait: false`.
 *
 * ```text
 * State       `request`  In `#unsent`  Waits for
 * ----------  ---------  ------------  -------------------------------------------------------------
 * unsent      null       yes           its blockers, usually the answers to earlier requests
 * sent        set        no            the outcome of its request
 * giving way  null       no            the earlier calls with `ifAvailable` that it has overtaken
 * ```
 */
interface Call extends RequestOptions {
  readonly outcome: Deferred<HeldLock | null>
  request: SentRequest | null
}

interface SentRequest {
  /** Withdraws the request. */
  readonly controller: AbortController
  /** The call that receives the request's outcome, unless the request has been withdrawn. */
  call: Call
  /** Settles once the cluster has answered the request's latest claim, or the request has ended. */
  answer?: Promise<unknown>
}

export class RequestOrder {
  /** Oldest first. */
  readonly #calls = new Set<Call>()
  /** The calls that wait to send a request, oldest first. A call with `ifAvailable` is never among them. */
  #unsent = new Set<Call>()
  readonly #parts: Parts
  readonly #name: string
  readonly #onEmpty: () => void
  readonly #blockers = new Blockers()
  #isStopping = false
  /**
   * The highest fencing token that an exchange (rule 1) has passed to an earlier call. A grant with a lower
   * token is given back, as under rule 2.
   *
   * For example, the request of A is granted with the token 5, but the response is delayed, and the lock is
   * released by force. The request of B is granted with 7, so A and B exchange their requests. Without
   * `#minToken`, B would then receive the delayed response, and thus a lock that is already lost.
   */
  #minToken = 0

  /** @param onEmpty - is called when the last call has ended */
  constructor(parts: Parts, name: string, onEmpty: () => void) {
    this.#parts = parts
    this.#name = name

    // Once the node is stopping, every new request fails before its first claim, so no call needs to wait for
    // another.
    const stop = onStopping(parts.context, () => {
      this.#isStopping = true
      this.#sendUnblocked()
    })
    // A graceful stop already waits for each request (request.ts), and need not wait for this object too.
    stop.done()
    this.#onEmpty = () => {
      stop.unsubscribe()
      onEmpty()
    }
  }

  /** Adds a call, and resolves with its lock, or with `null` if the lock is taken and `wait` is false. */
  async acquire(options: RequestOptions): Promise<HeldLock | null> {
    const { signal, wait } = options
    const { size } = this.#calls
    // The cluster enforces the limit of the queue, but cannot count the calls that have sent no request.
    if (wait && this.#unsent.size > 0 && size >= maxRequestsPerLock) {
      await pause(this.#parts.context)
      throw tooManyWaitersError(this.#name, size)
    }

    const call: Call = { ...options, outcome: deferred(), request: null }
    const abort = (): void => {
      withdrawRequest(call, signal?.reason)
      this.#remove(call).reject(signal?.reason)
    }
    const unsubscribe = onAbort(signal, abort)

    this.#calls.add(call)
    if (signal?.aborted === true) abort()
    else if (wait) this.#unsent.add(call)
    else this.#sendOutOfTurn(call)
    this.#sendUnblocked()
    return call.outcome.promise.finally(unsubscribe)
  }

  /** Sends the requests of the unsent calls in order, up to the first that is held back. */
  #sendUnblocked(): void {
    for (const call of this.#unsent) {
      const kind = kindOf(call)
      if (this.#blockers.holdBack(kind) && !this.#isStopping) return
      this.#unsent.delete(call)
      this.#holdBackUntil(this.#send(call), kind)
    }
  }

  /**
   * Sends the request of a call with `ifAvailable` at once. Such a call must fail in an outage, whereas the
   * earlier requests would wait through it.
   */
  #sendOutOfTurn(call: Call): void {
    const answer = this.#send(call)
    // A blocker would also hold back the earlier calls that are still unsent, and a series of calls with
    // `ifAvailable` could starve them.
    if (this.#unsent.size === 0) this.#holdBackUntil(answer, kindOf(call))
  }

  /** Adds a blocker. If it is the answer to a request, `kind` is the kind of that request. */
  #holdBackUntil(blocker: Promise<unknown>, kind?: Kind): void {
    this.#blockers.add(blocker, kind, () => this.#sendUnblocked())
  }

  /** Sends a request for `call`, and returns its first `answer`. */
  #send(call: Call): Promise<unknown> {
    const request: SentRequest = { controller: new AbortController(), call }
    const { signal } = request.controller
    const onClaim = (answer: Promise<unknown>): void => void (request.answer = answer)
    call.request = request

    // The request may pass to another call, so its lock must not abort in the async context of this call.
    return detached(() => {
      const outcome = acquire(this.#parts, this.#name, { ...call, signal, onClaim })
      void this.#settle(request, outcome)
      // `acquire` has already called `onClaim`, unless it has failed or first waits for aborted requests.
      return (request.answer ??= outcome)
    })
  }

  /** Passes the outcome of a request to its call. A withdrawn request no longer has a call to settle. */
  async #settle(request: SentRequest, outcome: Promise<HeldLock | null>): Promise<void> {
    try {
      const lock = await outcome
      if (lock !== null) await this.#onGrant(request, lock)
      else if (!isWithdrawn(request)) this.#remove(request.call).resolve(null)
    } catch (error) {
      if (!isWithdrawn(request)) this.#remove(request.call).reject(error)
    }
  }

  /** Hands the lock to a call, or gives the lock back if that would break the order. */
  async #onGrant(request: SentRequest, lock: HeldLock): Promise<void> {
    const hasOvertaken = (): boolean => !isWithdrawn(request) && this.#overtakenBy(request.call).length > 0

    // Rule 1, which may change `request.call`.
    if (hasOvertaken()) this.#exchangeWithEarliestCall(request, lock.token)

    // An overtaken call may have been answered at the same moment, and be about to end. One turn of the event
    // loop lets it do so.
    if (hasOvertaken()) await nextTurn(this.#parts.context.clock)
    if (isWithdrawn(request)) return lock.release()

    const { call } = request
    const overtaken = this.#overtakenBy(call)
    const isInOrder = overtaken.length === 0 && lock.token >= this.#minToken
    if (isInOrder) return this.#remove(call).resolve(lock)

    // Rule 2.
    const released = lock.release().catch(() => {})
    if (call.wait) this.#requeueFrom(call, overtaken)
    else await this.#giveWay(call, overtaken, released)
  }

  /** Exchanges a granted request for that of the earliest call with the same options, if there is one. */
  #exchangeWithEarliestCall(granted: SentRequest, token: number): void {
    const later = granted.call
    const earlier = this.#callsBefore(later)
    const earliest = earlier.find((call) => call.request !== null && isInterchangeable(call, later))
    if (earliest === undefined) return

    assign(later, earliest.request as SentRequest)
    assign(earliest, granted)
    // The tokens of requests that hold the lock together have no order.
    if (earliest.limit === undefined) this.#minToken = Math.max(this.#minToken, token)
  }

  /** Withdraws the requests of `first` and all later waiting calls, and has those calls send new ones. */
  #requeueFrom(first: Call, overtaken: readonly Call[]): void {
    const { context, aborted } = this.#parts
    // A call with `ifAvailable` has no place in the queue, and ends by itself.
    const calls = [...this.#calls].filter(({ wait }) => wait)
    for (const call of calls.slice(calls.indexOf(first))) withdrawRequest(call, requeueReason)
    this.#unsent = new Set(calls.filter(({ request }) => request === null))

    // The old requests must leave the queue first, because each call would otherwise count twice towards the
    // queue's limit. The pause prevents a tight loop until an overtaken request notices that it has lost its
    // place in the queue.
    const answers = overtaken.map(({ request }) => request?.answer)
    this.#holdBackUntil(Promise.allSettled([aborted.settled(this.#name), pause(context), ...answers]))
  }

  /** Replaces rule 2 for a call with `ifAvailable`, which cannot queue again. */
  async #giveWay(call: Call, overtaken: readonly Call[], released: Promise<void>): Promise<void> {
    // If an earlier call is waiting for the lock, the lock is not available.
    if (overtaken.some(({ wait }) => wait)) {
      const outcome = this.#remove(call)
      await released
      return outcome.resolve(null)
    }

    // Calls with `ifAvailable` never wait for a holder, so this call can try again after the earlier ones.
    call.request = null
    await Promise.allSettled([released, ...overtaken.map(({ outcome }) => outcome.promise)])
    if (this.#calls.has(call)) void this.#send(call)
  }

  /** Returns the earlier calls that must be granted before `later`. */
  #overtakenBy(later: Call): Call[] {
    return this.#callsBefore(later).filter((call) => mustKeepOrder(call, later))
  }

  #callsBefore(later: Call): Call[] {
    const earlier: Call[] = []
    for (const call of this.#calls) {
      if (call === later) break
      earlier.push(call)
    }
    return earlier
  }

  /** The caller must settle the returned outcome. */
  #remove(call: Call): Call['outcome'] {
    this.#unsent.delete(call)
    const wasPending = this.#calls.delete(call)
    if (wasPending && this.#calls.size === 0) this.#onEmpty()
    return call.outcome
  }
}

/**
 * The requests of one kind may reach the log in any order, because they are shared or interchangeable. The
 * `candidate` object of an election is a kind of its own, since its value belongs to that election.
 */
function kindOf({ mode, ttlMs, wait, limit, candidate }: Call): Kind {
  return mode === 'shared' ? mode : (candidate ?? `${ttlMs} ${wait} ${limit}`)
}

function isInterchangeable(a: Call, b: Call): boolean {
  const hasSameVariant = a.limit === b.limit && a.candidate === b.candidate
  return a.mode === b.mode && a.ttlMs === b.ttlMs && a.wait === b.wait && hasSameVariant
}

/**
 * Two shared requests have no order. When a writer releases the lock, a reader that happens to renew its
 * lease is granted before the earlier readers. If that reader queued again, a later writer would overtake it.
 * The same holds for requests with a limit, so they keep their order only where an exchange can restore it.
 */
function mustKeepOrder(a: Call, b: Call): boolean {
  if (a.limit !== undefined && b.limit !== undefined) return isInterchangeable(a, b)
  return a.mode === 'exclusive' || b.mode === 'exclusive'
}

function assign(call: Call, request: SentRequest): void {
  call.request = request
  request.call = call
}

function withdrawRequest(call: Call, reason: unknown): void {
  call.request?.controller.abort(reason)
  call.request = null
}

function isWithdrawn({ controller }: SentRequest): boolean {
  return controller.signal.aborted
}
