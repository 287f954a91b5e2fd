/** The client side of a session (thesis §6.3). */

import { UsageError } from '../../core/errors.ts'
import { RefusedError } from '../api/errors.ts'
import type { CallOptions } from '../api/options.ts'
import type { Parts as AllParts } from '../driver/parts.ts'
import { proposalOverhead } from '../requests/proposals.ts'
import type { Config } from '../runtime/config.ts'
import { abortCancellation, refusalError, type RequestContext } from '../runtime/waiters.ts'
import type { Applied } from '../state/applier.ts'
import type { SessionId } from '../state/envelope.ts'

/**
 * Proposes commands exactly once. It numbers them, retries them until they are applied, and acknowledges their results.
 * It belongs to one process; to deduplicate across restarts of the caller, use an idempotency key.
 *
 * @example
 * ```ts
 * const session = await node.openSession()
 * const { result } = await session.propose({ type: 'debit', amount: 5 })
 * await session.close()
 * ```
 */
export interface Session<Command, Result> extends AsyncDisposable {
  /** The id, for a remote client that builds each {@link RequestId} itself. Do not combine that with `propose`. */
  readonly id: SessionId
  /**
   * Like {@link RaftNode.propose}, but by default without a timeout, so that it waits out elections, partitions and
   * overload. Concurrent commands may be applied in any order.
   * @throws OutcomeUnknownError only after a timeout, an abort or a stop, or if the session has expired
   * @throws RefusedError with `overloaded` if it cannot complete within a given timeout, or `maxPendingBytes` are waiting
   * @throws UsageError if the session is closed
   */
  propose(command: Command, options?: CallOptions): Promise<Applied<Result>>
  /**
   * Closes the session and discards its cached results. Call it after all proposals have completed. If it rejects, the
   * session accepts no further commands, and the call may be repeated.
   */
  close(options?: CallOptions): Promise<void>
}

type Options = Config<'maxPendingBytes' | 'limits'>
type Parts = Pick<AllParts, 'tasks' | 'proposals'>

/** Numbers the commands of one session. */
export class SessionClient {
  readonly #options: Options
  readonly #parts: Parts
  readonly #id: SessionId
  /** The sequence numbers of the pending commands, in ascending order. */
  readonly #pending = new Set<number>()
  #nextSequence = 1
  /** A session stays `closing` if the request fails, because the cluster may have closed it nevertheless. */
  #state: 'open' | 'closing' | 'closed' = 'open'
  /** The commands that wait for a sequence number, in order of arrival. */
  readonly #waiting = new Set<(sequence: number) => void>()
  #waitingBytes = 0

  constructor(options: Options, parts: Parts, id: SessionId) {
    this.#options = options
    this.#parts = parts
    this.#id = id
  }

  async propose(encoded: Uint8Array, version: number, context: RequestContext): Promise<Applied<unknown>> {
    if (this.#state !== 'open')
      throw new UsageError('ERR_INVALID_ARGUMENT', `Session ${this.#id} is closed`, 'Open another session')
    const refusal =
      context.deadline < Infinity ? this.#parts.proposals.refusal(context, this.#waiting.size) : null
    if (refusal !== null) return refusal
    // The codec may reuse its buffer for the next command, while this one waits for a sequence number or a retry.
    const command = new Uint8Array(encoded)
    const sequence = this.#takeSequence() ?? (await this.#awaitSequence(context, command.length))
    try {
      return await this.#submit(sequence, command, version, context)
    } finally {
      this.#release(sequence)
    }
  }

  async close(context: RequestContext): Promise<void> {
    if (this.#state === 'closed') return
    this.#state = 'closing'
    await this.#parts.proposals.propose({ type: 'closeSession', session: this.#id }, context)
    this.#state = 'closed'
  }

  /** Repeats a proposal without a timeout while the node is overloaded. The node itself repeats it after any other transient failure. */
  async #submit(
    sequence: number,
    command: Uint8Array,
    version: number,
    context: RequestContext,
  ): Promise<Applied<unknown>> {
    const { proposals } = this.#parts
    const { deadline, signal } = context
    for (;;) {
      const requestId = { session: this.#id, sequence, acknowledged: this.#acknowledged() }
      try {
        // A command with a timeout has passed this check on arrival. A second check would count it as another arrival.
        const refusal = deadline < Infinity ? null : proposals.refusal(context)
        return await (refusal ??
          proposals.propose({ type: 'command', requestId, idempotencyKey: null, command, version }, context))
      } catch (error) {
        // The node delays each refusal, so this loop needs no delay of its own.
        if (!(error instanceof RefusedError) || error.reason !== 'overloaded' || deadline < Infinity)
          throw error
      }
      if (signal?.aborted === true) throw refusalError('The node is overloaded', abortCancellation(signal))
    }
  }

  #acknowledged(): number {
    const [oldest = this.#nextSequence] = this.#pending
    return oldest - 1
  }

  /** Returns `null` if the cluster could not cache another result without discarding one that may be needed. */
  #takeSequence(): number | null {
    if (this.#nextSequence - this.#acknowledged() > this.#options.limits.maxResultsPerSession) return null
    this.#pending.add(this.#nextSequence)
    return this.#nextSequence++
  }

  async #awaitSequence(context: RequestContext, size: number): Promise<number> {
    const bytes = size + proposalOverhead
    if (this.#waitingBytes >= this.#options.maxPendingBytes)
      return this.#parts.proposals.refuse(`Session ${this.#id} has ${this.#waiting.size} commands waiting`)
    this.#waitingBytes += bytes
    let grant!: (sequence: number) => void
    const granted = new Promise<number>((resolve) => (grant = resolve))
    this.#waiting.add(grant)
    try {
      return await this.#parts.tasks.race(granted, context, (cancellation) =>
        refusalError(
          `The session has ${this.#options.limits.maxResultsPerSession} commands in flight`,
          cancellation,
        ),
      )
    } catch (error) {
      if (!this.#waiting.delete(grant)) this.#release(await granted)
      throw error
    } finally {
      this.#waitingBytes -= bytes
    }
  }

  #release(sequence: number): void {
    this.#pending.delete(sequence)
    for (const grant of this.#waiting) {
      const next = this.#takeSequence()
      if (next === null) return
      this.#waiting.delete(grant)
      grant(next)
    }
  }
}
