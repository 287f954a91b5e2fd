/**
 * A granted lock, in the process that holds it. The cluster ends a grant unless it is renewed within `ttlMs`.
 * A `Lease`, which request.ts creates, renews it, tells the application when to stop using the lock, and
 * releases it.
 */

import { argumentError } from '../../../base/errors.ts'
import { settlesWithin } from '../../../common/time/async.ts'
import type { ClientContext } from '../../api/client.ts'
import { LockLostError } from '../../api/errors.ts'
import { type Fence, makeFence } from '../../api/fence.ts'
import { checkOnRead, Renewal } from '../shared/renewal.ts'
import { onStopping, retryUntilStop, type StopSubscription } from '../shared/waiting.ts'
import { type LockMachine, type LockMode, requestKey } from './table.ts'

/** A granted lock. Pass it as the `fence` of a command that must run only while the lock is held. */
export interface Lock extends Fence {
  readonly name: string
  readonly mode: LockMode
  /**
   * The fencing token, which is higher for each later grant. A paused process cannot notice that its lease
   * has ended, so have the protected resource refuse a token lower than the highest token that the resource
   * has seen. Store it as a 64-bit integer, because the tokens of a cluster from `openNode` start from the
   * time in microseconds. They therefore keep increasing if you restore a backup or create the cluster again,
   * provided that the clocks are correct.
   */
  readonly token: number
  /**
   * Aborted with a {@link LockLostError} before the lease can pass to another request, by this process's
   * monotonic clock. The signal is also aborted when the lock is released. After a forced release, it is
   * aborted once this member learns of the release.
   *
   * A node that is about to stop or leave the cluster aborts the signal too, and keeps renewing the lease
   * while it waits for the release. A holder that takes too long keeps the lock until its lease expires.
   */
  readonly signal: AbortSignal
}

/** A lock that its holder must release. */
export interface HeldLock extends Lock, AsyncDisposable {
  /**
   * Aborts the signal and passes the lock on. If the cluster is unreachable, the promise resolves after
   * `ttlMs`, and the lease expires instead.
   * @throws LockLostError if the lock had been lost before
   * @throws UsageError if the lock was already released. The repeated call has no effect on the
   * present holder
   */
  release(): Promise<void>
}

interface Grant extends Pick<Lock, 'name' | 'mode' | 'token'> {
  /** The id of the request. */
  readonly id: string
  readonly ttlMs: number
  /** The monotonic time at which the command that obtained the grant was sent. The lease counts from then. */
  readonly sentAt: number
  /** Is called when the lock is released or lost. */
  readonly onEnd: () => void
}

export class Lease implements HeldLock {
  /** The brand of {@link Fence}, which exists only for the compiler. */
  declare readonly '~fence': unknown
  readonly name: string
  readonly mode: LockMode
  readonly token: number
  /** Aborted together with the renewal's signal, or earlier if the node is about to stop. */
  readonly signal: AbortSignal
  readonly #machine: LockMachine
  readonly #context: ClientContext
  readonly #grant: Grant
  readonly #renewal: Renewal
  readonly #stop: StopSubscription
  #isReleased = false

  constructor(machine: LockMachine, context: ClientContext, grant: Grant) {
    const { name, id, token, ttlMs, sentAt } = grant
    const controller = new AbortController()
    this.name = name
    this.mode = grant.mode
    this.token = token
    this.signal = controller.signal
    this.#machine = machine
    this.#context = context
    this.#grant = grant
    // Lets commands take this object as their `fence`.
    makeFence(this, machine, requestKey(name, id), token)

    this.#renewal = new Renewal(context, { name, ttlMs, sentAt }, (signal) =>
      machine.with({ signal, priority: 'high' }).renew(name, id, token),
    )

    // A stop only asks the holder to finish, and the renewals continue. If the lease ended now, the next
    // holder would run at the same time as this one.
    this.#stop = onStopping(context, (error) =>
      controller.abort(new LockLostError(name, 'the node is stopping or has left the cluster', error)),
    )

    const leaseEnded = this.#renewal.signal
    leaseEnded.addEventListener('abort', () => {
      grant.onEnd()
      this.#stop.unsubscribe()
      controller.abort(leaseEnded.reason)
    })
    // Reading `leaseEnded.aborted` compares the lease with the clock, and may run the listener above.
    checkOnRead(this.signal, () => leaseEnded.aborted)
  }

  /** Asks the cluster whether the lock is still held, and aborts the signal if it is not. */
  verify(): void {
    this.#renewal.renewNow()
  }

  /** Gives up a lock that the cluster has taken away. */
  lose(problem: string): void {
    this.#renewal.end(new LockLostError(this.name, problem))
  }

  async release(): Promise<void> {
    const { name, id, ttlMs } = this.#grant
    if (this.#isReleased)
      throw argumentError(`Cannot release the lock ${JSON.stringify(name)} twice`, '', name)
    this.#isReleased = true
    const leaseEnded = this.#renewal.signal
    const wasLost = leaseEnded.aborted
    this.#renewal.end()

    // A lost lock is released too, because the cluster may not have ended its lease yet.
    const machine = this.#machine.with({ priority: 'high' })
    const send = (): Promise<void> => machine.release(name, id)
    const released = retryUntilStop(this.#context, `the release of ${name}`, send).then(this.#stop.done)
    if (wasLost) throw leaseEnded.reason as Error
    await settlesWithin(this.#context.clock, ttlMs, released)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (!this.#isReleased) await this.release()
  }
}
