/**
 * Membership changes and leadership transfers, on the member that is called. That member passes each
 * operation to the current leader (`leader-admin.ts`, `leader-transfer.ts`), and repeats or resumes the
 * operation if leadership changes.
 */

import { argumentError, describeValue } from '../../base/errors.ts'
import {
  IncompleteChangeError,
  isRetryable,
  OutcomeUnknownError,
  RefusedError,
} from '../../common/api/errors.ts'
import { type Cancellation, type RequestContext, unknownOutcomeError } from '../../common/time/waiters.ts'
import { isMember } from '../../core/conf-state.ts'
import type { LogIndex, NodeId, Term } from '../../core/types.ts'
import { isMemberName, type Member, withKnownRole } from '../api/members.ts'
import { LostRequestError } from '../peers/rpc/rpc-client.ts'
import type { RpcRequest, RpcResponses } from '../peers/rpc/rpc.ts'
import type { RequestedChange } from '../state/membership-change.ts'
import { anyConfIndex, type ChangeResult, errorAfter, type LeaderAdmin } from './leader-admin.ts'
import { waitOrRefuse } from './leader-checks.ts'
import { transferAsLeader } from './leader-transfer.ts'
import type { NodeParts } from './node-parts.ts'

/** The part of a request's remaining time that the leader gets, so that its response arrives in time. */
const leaderTimeShare = 0.9
/** Keeps the leader's timeout finite, because JSON cannot represent Infinity. */
const maxLeaderTimeoutMs = 1e9

/** An operation in its two forms: a call if this node is the leader, and otherwise a request. */
interface LeaderOperation<Request extends RpcRequest> {
  /** Whether the operation may be sent to a new leader while the old leader has not responded. */
  readonly isIdempotent: boolean
  readonly local: () => Promise<Result<Request>>
  readonly request: (term: Term, timeoutMs: number) => Request
}

type Result<Request extends RpcRequest> = RpcResponses[Request['type']]

/**
 * Why an attempt must be repeated:
 *
 * - `refused`: the node that was asked cannot carry out the operation now, as during an election.
 * - `lost`: the request has not reached the leader.
 * - `unanswered`: the leader was replaced before it responded, and may have carried out the operation. Only a
 *   transfer is repeated then, because a membership change is not idempotent.
 */
type Setback = 'refused' | 'lost' | 'unanswered'

/** Throws the error again if another attempt would not help. */
function toSetback(error: unknown): Setback {
  if (error instanceof LostRequestError) return 'lost'
  if (error instanceof RefusedError && isRetryable(error)) return 'refused'
  throw error
}

export class Admin {
  readonly #parts: NodeParts
  readonly #leaderAdmin: LeaderAdmin

  constructor(parts: NodeParts, leaderAdmin: LeaderAdmin) {
    this.#parts = parts
    this.#leaderAdmin = leaderAdmin
  }

  async waitForLeader(context: RequestContext): Promise<NodeId> {
    const { lifecycle, liveness } = this.#parts
    const hasLeader = (): boolean => {
      lifecycle.assertServing()
      return liveness.activeLeader !== null
    }
    for (;;) {
      await waitOrRefuse(this.#parts, hasLeader, context, 'No leader has been elected')
      const leader = liveness.activeLeader
      if (leader !== null) return leader
    }
  }

  /**
   * Carries out a change on the leader, and resumes it on the next leader if leadership changes between two
   * steps.
   */
  async changeMembership(
    change: RequestedChange,
    expectedConfIndex: LogIndex | null,
    context: RequestContext,
  ): Promise<readonly Member[]> {
    let earlierEffect: 'none' | IncompleteChangeError = 'none'
    for (;;) {
      // A resumed change expects the configuration of its last completed step. Otherwise it could undo the
      // change of another caller, who may have removed the learner that the first step added.
      const expected = earlierEffect === 'none' ? expectedConfIndex : earlierEffect.confIndex
      try {
        const result = await this.#onLeader(context, {
          isIdempotent: false,
          local: () => this.#leaderAdmin.change(change, expected, context),
          request: (term, timeoutMs) =>
            ({ type: 'changeMembership', term, change, expectedConfIndex: expected, timeoutMs }) as const,
        })
        await this.#awaitLocally(result, context)
        return result.members.map(withKnownRole)
      } catch (error) {
        if (error instanceof IncompleteChangeError && isRetryable(error)) earlierEffect = error
        else throw errorAfter(earlierEffect, error)
      }
    }
  }

  /**
   * Waits until this node has applied a change, since the caller may go on to stop the members that the
   * change removed. If the change has removed this node for good, marks the node as removed instead.
   */
  async #awaitLocally({ confState, index }: ChangeResult, context: RequestContext): Promise<void> {
    const { lifecycle, tasks, applier } = this.#parts
    const { id } = this.#parts.config
    if (!isMember(confState, id)) {
      // A named node that has called `leave` meanwhile was evicted, and not removed for good: it may rejoin.
      const { evicted, names } = applier.membership
      const hasLeft = evicted.has(id) || (lifecycle.departure === 'leaving' && names.has(id))
      if (!hasLeft) lifecycle.markRemoved()
      return
    }
    const toError = ({ message, cause }: Cancellation): Error =>
      new OutcomeUnknownError(`The change is committed, but this node has not applied it: ${message}`, cause)
    await tasks.waitAsRequest(() => applier.index >= index, context, toError)
  }

  /** Bans a name from the cluster forever, and removes the member that has it. */
  async revoke(name: string, context: RequestContext): Promise<void> {
    const { applier } = this.#parts
    if (!isMemberName(name)) {
      throw argumentError(
        `Cannot revoke ${describeValue(name)}, which is not a name`,
        'Pass the `name` of a member',
        name,
      )
    }
    await this.changeMembership({ revoke: name }, anyConfIndex, context).catch((error: unknown) => {
      // If the leader had that name, this node has closed the connection on which the response would have
      // arrived. The repeated request gets the response from the next leader.
      if (!applier.membership.revoked.has(name)) throw error
      return this.changeMembership({ revoke: name }, anyConfIndex, context).catch((retryError: unknown) => {
        // A refusal promises that nothing has changed, but the first attempt may have revoked the name.
        throw retryError instanceof RefusedError ? error : retryError
      })
    })
  }

  transferLeadership(target: NodeId | null, context: RequestContext): Promise<NodeId> {
    return this.#onLeader(context, {
      // Without a target, a repeated request would transfer leadership a second time.
      isIdempotent: target !== null,
      local: () => transferAsLeader(this.#parts, target, context),
      request: (term, timeoutMs) => ({ type: 'transferLeadership', term, target, timeoutMs }) as const,
    })
  }

  /** Runs an operation on the leader, which may be this node, and repeats it after each {@link Setback}. */
  async #onLeader<R extends RpcRequest>(
    context: RequestContext,
    operation: LeaderOperation<R>,
  ): Promise<Result<R>> {
    let earlierEffect: 'none' | 'unknown' = 'none'
    let resends = 0
    try {
      for (;;) {
        const leader = await this.waitForLeader(context)
        const outcome = await this.#attempt(leader, operation, context).catch(toSetback)
        if (typeof outcome === 'object') return outcome.value
        if (outcome === 'unanswered') earlierEffect = 'unknown'
        const resendDelayMs = outcome === 'lost' ? this.#parts.rpc.resendDelayMs(resends++) : 0
        await this.#pauseBeforeRetry(leader, resendDelayMs, context)
      }
    } catch (error) {
      throw errorAfter(earlierEffect, error)
    }
  }

  /** Waits for a tick, and also for `resendDelayMs` unless `leader` is replaced. */
  #pauseBeforeRetry(leader: NodeId, resendDelayMs: number, context: RequestContext): Promise<void> {
    const { config, core } = this.#parts
    const start = config.clock.now()
    const hasWaited = (ms: number): boolean => config.clock.now() >= start + ms
    const mayRetry = (): boolean =>
      hasWaited(config.tickMs) && (hasWaited(resendDelayMs) || core.leader !== leader)
    return waitOrRefuse(this.#parts, mayRetry, context, 'No leader has accepted the request')
  }

  /** Returns `unanswered` if the leader was replaced before it responded to an idempotent operation. */
  async #attempt<R extends RpcRequest>(
    leader: NodeId,
    operation: LeaderOperation<R>,
    context: RequestContext,
  ): Promise<{ readonly value: Result<R> } | 'unanswered'> {
    const { id, clock } = this.#parts.config
    const { tasks, core, peers, rpc } = this.#parts
    if (leader === id) return { value: await operation.local() }

    const timeoutMs = Math.min(
      Math.max(1, leaderTimeShare * (context.deadline - clock.now())),
      maxLeaderTimeoutMs,
    )
    const request = operation.request(core.status().term, timeoutMs)
    let hasResponded = false
    const response = rpc.request(leader, request, context.timeoutMs).finally(() => {
      hasResponded = true
      tasks.wake()
    })
    // The wait below may end first, and a later rejection must not be unhandled.
    response.catch(() => {})

    const isReplaced = (): boolean => operation.isIdempotent && (core.leader ?? leader) !== leader
    const forwarded = `The request was forwarded to node ${peers.nameOf(leader)}`
    const hasEnded = (): boolean => hasResponded || isReplaced()
    await tasks.waitAsRequest(hasEnded, context, (cancellation) =>
      unknownOutcomeError(forwarded, cancellation),
    )
    // TypeScript's narrowing ignores the assignment in the callback.
    return (hasResponded as boolean) ? { value: await response } : 'unanswered'
  }
}
