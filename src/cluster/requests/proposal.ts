/**
 * The record and the states of one proposal. `proposals.ts` handles the events below.
 *
 * A proposal begins as `queued`, and is pending until it is `settled`. These events change its state:
 *
 * ```text
 * State               Event                                               Next state
 * ──────────────────  ──────────────────────────────────────────────────  ─────────────────────────────
 * queued              `submit` takes it into a batch                      submitted
 *                     `submit` finds that it would miss its deadline,     settled (failed)
 *                       or has reached `maxSlowEvaluations`
 * submitted           the leader appends it                               submitted
 *                     the leader leaves it out, finds it `too-slow`,      queued
 *                       or refuses the batch with a retryable error
 *                     the leader refuses it with `migrating`, and         awaiting-migration
 *                       `failsIfMigrating` is not set
 *                     the leader refuses it otherwise                     settled (failed)
 *                     the request is lost                                 queued, or delayed
 *                     its entry is applied, but the effect is stale       queued
 *                     an entry of a later term is applied                 queued
 *                     the response is lost, or the leader changes to      idempotent: queued, in doubt
 *                       one of a later term                               otherwise: submitted
 *                     a restored snapshot may include its entry (*)       idempotent: queued, in doubt
 *                                                                         otherwise: settled (unknown)
 * delayed             the delay has passed, or the leader changes         queued
 * awaiting-migration  the migration has ended, as far as this node knows  queued
 * any pending state   its entry from any submission is applied, and is    settled (the entry's outcome)
 *                       not stale
 *                     it is cancelled, for example by its timeout         submitted: settled (unknown)
 *                                                                         otherwise: settled (failed)
 * ```
 *
 * (*) If the entry's index is not known yet, this transition waits until the leader reports an index within
 * the snapshot, or until an entry of a later term is applied. In the second case, this row applies instead of
 * the row "an entry of a later term is applied".
 *
 * The leader leaves a proposal out if it accepts only a part of the batch. For some commands, the leader runs
 * the command and appends its result, the effect. It reports `too-slow` if that run exceeds the time limit.
 * An effect is stale if it was computed from a state other than the state at its entry. Every node skips such
 * an effect.
 *
 * "Failed" tells the caller that the command had no effect, and "unknown" is an `OutcomeUnknownError`. A
 * proposal that is in doubt (`isInDoubt`) stays in doubt, and ends as unknown wherever it would have failed.
 */

import { InvariantError } from '../../base/errors.ts'
import type { Waiter } from '../../common/time/waiters.ts'
import type { LogIndex, NodeId, Term } from '../../core/types.ts'
import type { Applied } from '../state/command-executor.ts'
import type { Queued } from './proposal-queue.ts'
import type { WindowSlot } from './proposal-window.ts'

const nextStates = {
  /** Waits for a leader, and for room under the limit on work in flight (the window). */
  queued: ['submitted', 'settled'],
  /** The leader has appended the proposal, or may have. */
  submitted: ['settled', 'queued', 'delayed', 'awaiting-migration'],
  /** The proposal's requests keep getting lost, so it waits outside the queue before the next request. */
  delayed: ['queued', 'settled'],
  /** The leader has refused the command because the data of its machine is being migrated. */
  'awaiting-migration': ['queued', 'settled'],
  /** The caller has a result or an error. */
  settled: [],
} as const

type ProposalState = keyof typeof nextStates

/** One attempt to append a batch of proposals at consecutive indexes. */
export interface Submission {
  /** The submitted proposals. Once the leader has responded, only the proposals that it has appended. */
  proposals: readonly Proposal[]
  /** The number of proposals in each entry. Empty until the leader has responded. */
  entrySizes: readonly number[]
  readonly leader: NodeId
  readonly term: Term
  /** The index of the first entry, or `null` until the leader has reported the index. */
  index: LogIndex | null
  /**
   * The index of a snapshot that was restored while `index` was unknown. That snapshot may
   * include the entries. `null` if there is no such snapshot.
   */
  snapshotIndex: LogIndex | null
  readonly slot: WindowSlot
}

export interface Proposal extends Waiter, Queued {
  readonly id: number
  /** The operation and its proposer, encoded for the log. */
  data: Uint8Array
  /**
   * Whether applying the proposal twice is harmless, so that the proposal may be resubmitted while an earlier
   * submission is unresolved.
   */
  readonly isIdempotent: boolean
  /** Whether the command has an idempotency key. */
  readonly hasKey: boolean
  /** Only {@link moveTo} changes `state` and `submission`. */
  state: ProposalState
  /** `null` unless the proposal is `submitted`. */
  submission: Submission | null
  /** Whether an earlier submission may have been applied. */
  isInDoubt: boolean
  /**
   * The latest `too-slow` or `migrating` error from a leader. Such a proposal is retried, so the caller gets
   * the error only if the proposal times out between submissions or reaches `maxSlowEvaluations`.
   */
  lastLeaderError: Error | null
  /** How often a leader has refused the command as `too-slow`. */
  slowEvaluations: number
  /** How often the proposal has been sent again because its request was lost. */
  resends: number
  readonly resolve: (applied: Applied<unknown>) => void
  readonly reject: (error: Error) => void
}

/**
 * Changes the state of a proposal. An invalid transition throws. The error cannot recur when a restart
 * replays the log, because proposals exist only in the memory of this process.
 */
export function moveTo(proposal: Proposal, next: ProposalState, submission: Submission | null = null): void {
  const allowed: readonly ProposalState[] = nextStates[proposal.state]
  if (!allowed.includes(next))
    throw new InvariantError(`a proposal that is ${proposal.state} does not become ${next}`)
  proposal.state = next
  proposal.submission = submission
}
