/**
 * One request for a lock, on the side of the process that waits. {@link acquire}, which request-order.ts
 * calls, repeats the request's claim until the lock is granted, and returns it as a {@link Lease}. If the
 * caller gives up first, the request is withdrawn from the queue. table.ts defines the terms.
 */

import { OutcomeUnknownError } from '../../../common/api/errors.ts'
import { deferred, sleep } from '../../../common/time/async.ts'
import type { ClientContext } from '../../api/client.ts'
import { LockLostError } from '../../api/errors.ts'
import { renewalsPerLease } from '../shared/renewal.ts'
import { onStopping, pause, retry, retryUntilStop, settledOrAborted } from '../shared/waiting.ts'
import type { AbortedRequests } from './aborted-requests.ts'
import { eventsMissed, type LockEvents, type RequestEvent } from './events.ts'
import { type HeldLock, Lease } from './lease.ts'
import { type Claim, forcedEvent, type LockMachine, variantOf } from './table.ts'

export interface RequestOptions extends Omit<Claim, 'member'> {
  /** Aborts the request until it is granted. */
  readonly signal: AbortSignal | undefined
  /** Is called for each claim. `answer` settles when that claim, including its retries, has ended. */
  readonly onClaim?: (answer: Promise<unknown>) => void
}

/** What the requests of one process share. */
export interface Parts {
  readonly machine: LockMachine
  readonly events: LockEvents
  readonly aborted: AbortedRequests
  readonly context: ClientContext
}

/**
 * If this many grants arrive too late, the lease is too short for the latency of the cluster, and no further
 * grant would help.
 */
const maxLateGrants = 10

/**
 * The reason with which request-order.ts aborts a request in order to queue it again. Such a request is
 * released with the normal priority. A process may withdraw thousands at once, and their releases would
 * otherwise delay the renewals of the locks that the process holds.
 */
export const requeueReason: unique symbol = Symbol('requeue')

/** Waits for the lock. Returns `null` instead if the lock is taken and `wait` is false. */
export function acquire(parts: Parts, name: string, options: RequestOptions): Promise<HeldLock | null> {
  if (options.signal?.aborted === true) return Promise.reject(options.signal.reason as Error)
  return new LockRequest(parts, name, options).run()
}

class LockRequest {
  readonly #parts: Parts
  readonly #name: string
  readonly #options: RequestOptions
  readonly #id: string

  /** Aborted by the caller's signal, or when the node is about to stop. */
  readonly #controller = new AbortController()
  /** Ends the wait that follows the latest claim, even if that wait has not begun yet. */
  #wake = new AbortController()
  /** A graceful stop that has aborted this request waits for `#stop.done`. */
  readonly #stop: ReturnType<typeof onStopping>

  /** For a request that does not wait: resolves once the requests aborted before it are out of its way. */
  readonly #earlierAborts: Promise<void> | undefined
  /** What later requests wait for if this one is aborted: its first attempt to release, if it needs one. */
  readonly #firstRelease = deferred()

  /** The priority of the claims and of the release. */
  #priority: 'normal' | 'high' = 'normal'
  /** The monotonic time at which the latest claim was sent, or `null` before the first claim. */
  #sentAt: number | null = null
  /** Resolves once the latest claim has settled, with whether any claim may have been applied. */
  #mayBeQueued = Promise.resolve(false)

  #lateGrants = 0
  /** Whether the event of a forced release has arrived, or may have been missed. */
  #mayBeLost = false
  /** Set once the request is granted. */
  #lease: Lease | null = null

  constructor(parts: Parts, name: string, options: RequestOptions) {
    this.#parts = parts
    this.#name = name
    this.#options = options
    this.#earlierAborts = options.wait ? undefined : parts.aborted.settled(name)

    this.#stop = onStopping(parts.context, (error) => this.#controller.abort(error))
    options.signal?.addEventListener('abort', this.#onCallerAbort)
    this.#controller.signal.addEventListener('abort', () => this.#wake.abort())
    this.#id = parts.events.add((event) => this.#onEvent(event))
  }

  /** Claims until the lock is granted. After an abort, a stop or an error, withdraws the request. */
  async run(): Promise<HeldLock | null> {
    const { context } = this.#parts
    const { wait, ttlMs, onClaim } = this.#options
    const { signal } = this.#controller

    try {
      if (this.#earlierAborts !== undefined) await settledOrAborted(this.#earlierAborts, signal)

      for (;;) {
        signal.throwIfAborted()
        const answer = this.#claim()
        onClaim?.(answer)
        const token = await answer
        // No `await` may come between this check and the return of a lease. An abort in between would neither
        // reject the request nor release the lock.
        signal.throwIfAborted()
        // Later claims renew a lease, and are urgent. The first is not, so that many new requests cannot
        // delay the renewals of others.
        this.#priority = 'high'

        if (token !== null) {
          const lease = this.#acceptGrant(token)
          if (lease !== null) return lease
        } else {
          if (!wait) return null
          // The next claim follows an event, or renews the lease.
          await sleep(context.clock, ttlMs / renewalsPerLease, this.#wake.signal)
        }
      }
    } catch (error) {
      this.#withdraw()

      // A node that is about to stop fails the request before its first claim. Without a pause, a caller's
      // retry loop would then run in microtasks only, and would prevent the stop.
      if (this.#sentAt === null && this.#options.signal?.aborted !== true) await pause(context)
      throw signal.aborted ? signal.reason : error
    } finally {
      // A granted request keeps receiving its events until its lease ends.
      if (this.#lease === null) this.#parts.events.delete(this.#id)
      this.#stop.unsubscribe()
      this.#options.signal?.removeEventListener('abort', this.#onCallerAbort)
    }
  }

  /** Adds the request to the queue, or renews its lease. Resolves with the token if the lock is granted. */
  #claim(): Promise<number | null> {
    this.#wake = new AbortController()
    const send = (): Promise<number | null> => this.#sendClaim()
    if (!this.#options.wait) return send()
    return retry(this.#parts.context, `the lock ${this.#name}`, this.#controller.signal, send)
  }

  /**
   * Sends one claim. An abort ends the wait for the response, but the command itself gets no signal, because
   * `#leaveQueue` must know when the claim has settled.
   */
  async #sendClaim(): Promise<number | null> {
    const { machine, context } = this.#parts
    const { mode, ttlMs, wait } = this.#options
    const claim = { mode, member: context.name, ttlMs, wait, ...variantOf(this.#options) }
    this.#sentAt = context.clock.now()
    const token = machine.with({ priority: this.#priority }).claim(this.#name, this.#id, claim)

    const mayHaveBeenQueued = this.#mayBeQueued
    this.#mayBeQueued = token.then(
      () => true,
      (error: unknown) => error instanceof OutcomeUnknownError || mayHaveBeenQueued,
    )

    await settledOrAborted(token, this.#controller.signal)
    this.#controller.signal.throwIfAborted()
    return token
  }

  /**
   * Turns a grant into a held lock. Returns `null` if the grant is late: it took so long to arrive that too
   * little time is left for the first renewal. The next claim then returns the grant with a fresh lease.
   * @throws LockLostError if too many grants were late
   */
  #acceptGrant(token: number): Lease | null {
    const { machine, events, context } = this.#parts
    const { mode, ttlMs } = this.#options
    const name = this.#name
    const id = this.#id
    const sentAt = this.#sentAt as number

    if (context.clock.now() < sentAt + ttlMs / 2) {
      const grant = { name, mode, id, token, ttlMs, sentAt, onEnd: () => events.delete(id) }
      this.#lease = new Lease(machine, context, grant)
      // The event of a forced release can arrive before the grant, as after the failover of a client.
      if (this.#mayBeLost) this.#lease.verify()
      return this.#lease
    }

    this.#lateGrants++
    if (this.#lateGrants < maxLateGrants) return null
    throw new LockLostError(
      name,
      `each of ${this.#lateGrants} grants took more than half of its lease of ${ttlMs} ms to arrive; raise \`ttlMs\``,
    )
  }

  /**
   * Removes the request from the queue in the background, so that the caller gets its error at once. A
   * graceful stop waits for the removal, whether the stop has begun already (`#stop`) or begins later.
   */
  #withdraw(): void {
    const left = this.#leaveQueue().then(this.#stop.done)
    const unsubscribe = this.#parts.context.beforeStop(() => left)
    void left.then(unsubscribe)
  }

  /**
   * Releases the request, but only after the latest claim has settled. Concurrent commands may be applied in
   * any order, because a leader evaluates a batch first if the batch includes a command of high priority. A
   * claim that was applied after its release would block the lock for the length of a lease.
   */
  async #leaveQueue(): Promise<void> {
    const { machine, context } = this.#parts
    const priority = this.#controller.signal.reason === requeueReason ? 'normal' : this.#priority
    const release = (): Promise<void> =>
      machine.with({ priority }).release(this.#name, this.#id).finally(this.#firstRelease.resolve)

    const mayBeQueued = await this.#mayBeQueued
    if (mayBeQueued) await retryUntilStop(context, `the release of ${this.#name}`, release)
    this.#firstRelease.resolve()
  }

  #onEvent(event: RequestEvent): void {
    const isTurn = event === this.#id
    if (!isTurn) this.#mayBeLost = true

    // A waiter claims again after any event, and the response tells it where it stands.
    const lease = this.#lease
    if (lease === null) this.#wake.abort()
    else if (event === eventsMissed) lease.verify()
    else if (event === forcedEvent(this.#id, lease.token)) lease.lose('it was released by force')
  }

  readonly #onCallerAbort = (): void => {
    // Later requests wait for this one, unless this one has itself waited for earlier aborts. That wait may
    // be why it timed out, and the next request would then time out in turn, and so on without end.
    if (this.#earlierAborts === undefined) this.#parts.aborted.add(this.#name, this.#firstRelease.promise)
    this.#controller.abort(this.#options.signal?.reason)
  }
}
