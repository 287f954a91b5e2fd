/**
 * One request for a lock, on the side of the process that waits. {@link acquire}, which request-order.ts
 * calls, repeats the request's **claim** until the lock is granted, and returns the lock as a {@link Lease}.
 * A claim is the command that queues the request or renews its lease, and grants the lock if the request's
 * turn has come. If the caller gives up first, the request is withdrawn from the queue.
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
 * A grant is late if it arrives after half of its lease. After this many late grants, the lease is too short
 * for the latency of the cluster, and no further grant would help.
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

/** Decides when to claim, and ends either with a lease or by giving up its {@link QueuePlace}. */
class LockRequest {
  readonly #parts: Parts
  readonly #options: RequestOptions
  readonly #place: QueuePlace
  /** For a request that does not wait: resolves once the requests aborted before it are out of its way. */
  readonly #earlierAborts: Promise<void> | undefined
  /** A graceful stop that has aborted this request waits for `#stop.done`. */
  readonly #stop: ReturnType<typeof onStopping>

  /** Aborted when the caller gives up, or the node is about to stop. */
  readonly #givenUp = new AbortController()
  /** Aborted to end the sleep that follows the latest claim, even if that sleep has not begun yet. */
  #wake = new AbortController()

  #lateGrants = 0
  /** Whether the event of a forced release has arrived, or may have been missed. */
  #mayBeLost = false
  /** Set once the request is granted. */
  #lease: Lease | null = null

  constructor(parts: Parts, name: string, options: RequestOptions) {
    this.#parts = parts
    this.#options = options
    this.#earlierAborts = options.wait ? undefined : parts.aborted.settled(name)
    this.#stop = onStopping(parts.context, (error) => this.#giveUp(error))
    options.signal?.addEventListener('abort', this.#onCallerAbort)
    const id = parts.events.add((event) => this.#onEvent(event))
    this.#place = new QueuePlace(parts, name, id)
  }

  /** Claims until the lock is granted. After an abort, a stop or an error, withdraws the request. */
  async run(): Promise<HeldLock | null> {
    const { context, events } = this.#parts
    const { wait, ttlMs, onClaim } = this.#options
    const { signal } = this.#givenUp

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
        this.#place.priority = 'high'

        if (token === null && !wait) return null
        // The next claim follows an event, or renews the lease.
        if (token === null) await sleep(context.clock, ttlMs / renewalsPerLease, this.#wake.signal)
        else if (this.#isInTime()) return this.#hold(token)
        else this.#countLateGrant()
      }
    } catch (error) {
      this.#withdraw()

      // A node that is about to stop fails the request before its first claim. Without a pause, a caller's
      // retry loop would then run in microtasks only, and would prevent the stop.
      if (this.#place.claimedAt === null && this.#options.signal?.aborted !== true) await pause(context)
      throw signal.aborted ? signal.reason : error
    } finally {
      // A granted request keeps receiving its events until its lease ends.
      if (this.#lease === null) events.delete(this.#place.id)
      this.#stop.unsubscribe()
      this.#options.signal?.removeEventListener('abort', this.#onCallerAbort)
    }
  }

  /** Resolves with the fencing token if the lock is granted. A request that waits retries a failed claim. */
  #claim(): Promise<number | null> {
    this.#wake = new AbortController()
    const { signal } = this.#givenUp
    const send = (): Promise<number | null> => this.#place.claim(this.#options, signal)
    if (!this.#options.wait) return send()
    return retry(this.#parts.context, `the lock ${this.#place.name}`, signal, send)
  }

  /** Returns whether the grant that has just arrived leaves enough time for the first renewal. */
  #isInTime(): boolean {
    return this.#parts.context.clock.now() < (this.#place.claimedAt as number) + this.#options.ttlMs / 2
  }

  /** A late grant is not used. The next claim returns it again, with a fresh lease. */
  #countLateGrant(): void {
    this.#lateGrants++
    if (this.#lateGrants < maxLateGrants) return
    const problem = `each of ${this.#lateGrants} grants took more than half of its lease of ${this.#options.ttlMs} ms to arrive; raise \`ttlMs\``
    throw new LockLostError(this.#place.name, problem)
  }

  #hold(token: number): Lease {
    const { machine, events, context } = this.#parts
    const { mode, ttlMs } = this.#options
    const { name, id, claimedAt } = this.#place
    const grant = {
      name,
      mode,
      id,
      token,
      ttlMs,
      sentAt: claimedAt as number,
      onEnd: () => events.delete(id),
    }
    this.#lease = new Lease(machine, context, grant)
    // The event of a forced release can arrive before the grant, as after the failover of a client.
    if (this.#mayBeLost) this.#lease.verify()
    return this.#lease
  }

  /**
   * Removes the request from the queue in the background, so that the caller gets its error at once. A
   * graceful stop waits for the removal, whether the stop has begun already (`#stop`) or begins later.
   */
  #withdraw(): void {
    if (this.#givenUp.signal.reason === requeueReason) this.#place.priority = 'normal'
    const left = this.#place.leave().then(this.#stop.done)
    const unsubscribe = this.#parts.context.beforeStop(() => left)
    void left.then(unsubscribe)
  }

  #onEvent(event: RequestEvent): void {
    const isTurn = event === this.#place.id
    if (!isTurn) this.#mayBeLost = true

    // A waiter claims again after any event, and the response tells it where it stands.
    const lease = this.#lease
    if (lease === null) this.#wake.abort()
    else if (event === eventsMissed) lease.verify()
    else if (event === forcedEvent(this.#place.id, lease.token)) lease.lose('it was released by force')
  }

  readonly #onCallerAbort = (): void => {
    // Later requests with `wait: false` could find the lock taken, so they await the release of this one,
    // unless this one has itself waited for aborted requests. That wait may have made it time out, and each
    // request would then make the next one time out.
    const { name, firstRelease } = this.#place
    if (this.#earlierAborts === undefined) this.#parts.aborted.add(name, firstRelease.promise)
    this.#giveUp(this.#options.signal?.reason)
  }

  /** Ends whichever wait `run` is in, so that `run` withdraws the request. */
  #giveUp(reason: unknown): void {
    this.#givenUp.abort(reason)
    this.#wake.abort()
  }
}

/** A request's place in the cluster's queue. Sends the claims, and after them the release. */
class QueuePlace {
  readonly #parts: Parts
  readonly name: string
  readonly id: string
  /**
   * Raised once a claim is answered, because later claims renew a lease. The first claim is not urgent, so
   * that many new requests cannot delay the renewals of others.
   */
  priority: 'normal' | 'high' = 'normal'
  /** The monotonic time at which the latest claim was sent, or `null` before the first claim. */
  claimedAt: number | null = null
  /** Resolves once `leave` has made its first attempt to release the request, or needs none. */
  readonly firstRelease = deferred()
  /** Resolves once the latest claim has settled, with whether any claim may have been applied. */
  #mayBeQueued = Promise.resolve(false)

  constructor(parts: Parts, name: string, id: string) {
    this.#parts = parts
    this.name = name
    this.id = id
  }

  /**
   * Adds the request to the queue, or renews its lease. `signal` ends the wait for the response, but the
   * command itself gets no signal, because `leave` must know when the claim has settled.
   */
  async claim(options: RequestOptions, signal: AbortSignal): Promise<number | null> {
    const { machine, context } = this.#parts
    const { mode, ttlMs, wait } = options
    const claim = { mode, member: context.name, ttlMs, wait, ...variantOf(options) }
    this.claimedAt = context.clock.now()
    const token = machine.with({ priority: this.priority }).claim(this.name, this.id, claim)

    const mayHaveBeenQueued = this.#mayBeQueued
    this.#mayBeQueued = token.then(
      () => true,
      (error: unknown) => error instanceof OutcomeUnknownError || mayHaveBeenQueued,
    )

    await settledOrAborted(token, signal)
    signal.throwIfAborted()
    return token
  }

  /**
   * Releases the request, but only after the latest claim has settled. Concurrent commands may be applied in
   * any order, because the Raft leader evaluates a batch first if the batch includes a command of high
   * priority. A claim that was applied after its release would block the lock for the length of a lease.
   */
  async leave(): Promise<void> {
    const { machine, context } = this.#parts
    const { name, id, priority, firstRelease } = this
    const release = (): Promise<void> =>
      machine.with({ priority }).release(name, id).finally(firstRelease.resolve)

    const mayBeQueued = await this.#mayBeQueued
    if (mayBeQueued) await retryUntilStop(context, `the release of ${name}`, release)
    firstRelease.resolve()
  }
}
