/**
 * This node's pending proposals.
 *
 * A proposal completes when this node applies its entry, whichever node appended it. Each submission is valid for one
 * term only. Terms never decrease along the log (§5.3), so once an entry of a later term is applied, an earlier
 * submission will never commit and the proposal can safely be submitted again.
 */

import type { EntryId, LogIndex, NodeId, Term } from '../../core/types.ts'
import { OutcomeUnknownError, RefusedError, withoutFix } from '../api/errors.ts'
import type { Peers } from '../cluster/peers.ts'
import type { Config } from '../runtime/config.ts'
import {
  type Cancellation,
  refusalError,
  type RequestContext,
  unknownOutcomeError,
  type Waiter,
  type Waiters,
} from '../runtime/waiters.ts'
import type { Applied, Completion } from '../state/applier.ts'
import { encodeEnvelope, type Operation } from '../state/envelope.ts'

type Options = Config<'maxPendingEntries' | 'maxPendingBytes' | 'proposalQuota'>

/** One attempt to append a batch of proposals at consecutive indexes. */
export interface Submission {
  readonly proposals: readonly Proposal[]
  readonly leader: NodeId
  readonly term: Term
  /** The index of the first entry, once the leader has reported it. */
  index: LogIndex | null
  /** The index of a snapshot that was restored while `index` was unknown. It may include the entries. */
  snapshotIndex: LogIndex
}

interface Proposal extends Waiter {
  readonly id: number
  data: Uint8Array
  /** Whether applying it twice is harmless, so that it may be resubmitted while an earlier submission is unresolved. */
  readonly isIdempotent: boolean
  /** `null` while it is queued. */
  submission: Submission | null
  /** Whether an earlier submission may have been applied. */
  isInDoubt: boolean
  readonly resolve: (applied: Applied<unknown>) => void
  readonly reject: (error: Error) => void
}

const maxBatchEntries = 1024

export class Proposals {
  readonly #options: Options
  readonly #incarnation: number
  readonly #waiters: Waiters
  readonly #peers: Pick<Peers, 'nameOf'>
  readonly #pending = new Map<number, Proposal>()
  /** The pending proposals that are waiting to be submitted. */
  readonly #queue = new Set<Proposal>()
  #pendingBytes = 0
  #nextId = 1
  #appliedTerm: Term = 0

  constructor(options: Options, incarnation: number, waiters: Waiters, peers: Pick<Peers, 'nameOf'>) {
    this.#peers = peers
    this.#options = options
    this.#incarnation = incarnation
    this.#waiters = waiters
  }

  /** The number of proposals that are not settled. */
  get size(): number {
    return this.#pending.size
  }

  /** The number of proposals that are waiting to be submitted. */
  get queued(): number {
    return this.#queue.size
  }

  /**
   * Queues an operation. Resolves when this node has applied it.
   * @throws RefusedError if too many proposals are pending
   */
  add(operation: Operation, context: RequestContext): Promise<Applied<unknown>> {
    const { maxPendingEntries, maxPendingBytes, proposalQuota } = this.#options
    const id = this.#nextId++
    const data = encodeEnvelope({ incarnation: this.#incarnation, proposal: id, operation })
    const { size } = this.#pending
    if (size >= maxPendingEntries || (size > 0 && this.#pendingBytes + data.length > maxPendingBytes))
      throw new RefusedError(
        'overloaded',
        `Cannot accept the proposal: ${size} proposals of ${this.#pendingBytes} bytes are pending`,
      )
    proposalQuota.reserve(this.#pendingBytes, data.length)
    return new Promise((resolve, reject) => {
      const proposal: Proposal = {
        id,
        data,
        // Opening a session twice only leaves an unused one, which is eventually evicted. A command with an idempotency key
        // does not qualify. If the key were evicted between two copies of the command, the second would count as new and be
        // applied again. The second copy of a session command is refused instead, because its session is gone.
        isIdempotent: operation.type !== 'command' || operation.requestId !== null,
        submission: null,
        isInDoubt: false,
        context,
        resolve,
        reject,
        cancel: (cancellation) => this.#cancel(proposal, cancellation),
      }
      this.#pending.set(id, proposal)
      this.#pendingBytes += data.length
      this.#queue.add(proposal)
      this.#waiters.add(proposal)
    })
  }

  /** Removes a batch from the queue, for submission to `leader`. It has at least one proposal if any is queued. */
  submit(leader: NodeId, term: Term, maxEntries: number, maxBytes: number): Submission {
    const proposals: Proposal[] = []
    const submission: Submission = { proposals, leader, term, index: null, snapshotIndex: 0 }
    const limit = Math.min(maxEntries, maxBatchEntries)
    let bytes = 0
    for (const proposal of this.#queue) {
      bytes += proposal.data.length
      if (proposals.length > 0 && (proposals.length >= limit || bytes > maxBytes)) break
      this.#queue.delete(proposal)
      proposal.submission = submission
      proposals.push(proposal)
    }
    return submission
  }

  /** Records that the leader appended the submission at `index`. */
  appended(submission: Submission, index: LogIndex): void {
    submission.index = index
    const { snapshotIndex } = submission
    submission.snapshotIndex = 0
    if (snapshotIndex >= index) this.#coveredBySnapshot(submission, snapshotIndex - index + 1)
  }

  /** Queues the proposals again, after the leader refused them. */
  retry(submission: Submission): void {
    for (const proposal of currentProposals(submission)) this.#requeue(proposal)
  }

  /** Rejects the proposals, after the leader refused them. */
  refuse(submission: Submission, error: RefusedError): void {
    for (const proposal of currentProposals(submission)) this.#refuse(proposal, error)
  }

  /** Rejects the proposal at one position of a submission that the leader did not append. */
  refuseOne(submission: Submission, position: number, error: RefusedError): void {
    const proposal = submission.proposals[position]
    if (proposal?.submission === submission) this.#refuse(proposal, error)
  }

  /** Rejects all queued proposals. */
  refuseQueued(error: RefusedError): void {
    for (const proposal of this.#queue) this.#refuse(proposal, error)
  }

  /**
   * Handles a submission that received no response. The leader may have appended it, and only the response may be lost, so
   * submitting it again could apply a command twice. A proposal that is not idempotent therefore waits until this node
   * applies either its entry or an entry of a later term.
   */
  unanswered(submission: Submission): void {
    for (const proposal of currentProposals(submission)) if (proposal.isIdempotent) this.#resubmit(proposal)
  }

  /** Queues the idempotent proposals that were submitted before `term` again, without waiting for their outcome. */
  leaderElected(term: Term): void {
    for (const proposal of this.#pending.values())
      if (proposal.isIdempotent && (proposal.submission?.term ?? term) < term) this.#resubmit(proposal)
  }

  /** Settles the proposals in a batch of applied entries, the last of which has `term`. */
  applied(completions: readonly Completion[], term: Term): void {
    for (const { proposal: id, outcome } of completions) {
      const proposal = this.#pending.get(id)
      if (proposal !== undefined) this.#settle(proposal, outcome)
    }
    if (term <= this.#appliedTerm) return
    this.#appliedTerm = term
    for (const proposal of this.#pending.values()) {
      const { submission } = proposal
      if (submission === null || submission.term >= term) continue
      if (submission.snapshotIndex === 0) this.#requeue(proposal)
      else this.#replacedBySnapshot(proposal)
    }
  }

  /**
   * Handles a restored snapshot. This node never applies the entries that the snapshot includes, so it would not see its
   * own proposals among them. At the next term it would take them for lost and submit them again, and they would be applied
   * twice. Their outcome is reported as unknown instead.
   */
  restored({ index, term }: EntryId): void {
    for (const submission of new Set([...this.#pending.values()].map((proposal) => proposal.submission))) {
      if (submission === null || submission.term > term) continue
      if (submission.index === null) submission.snapshotIndex = index
      else if (submission.index <= index) this.#coveredBySnapshot(submission, index - submission.index + 1)
    }
    this.applied([], term)
  }

  cancelAll(cancellation: Cancellation): void {
    for (const proposal of this.#pending.values()) this.#cancel(proposal, cancellation)
  }

  /** Handles the first `count` proposals of a submission, whose indexes are within a restored snapshot. */
  #coveredBySnapshot(submission: Submission, count: number): void {
    for (const proposal of submission.proposals.slice(0, count))
      if (proposal.submission === submission) this.#replacedBySnapshot(proposal)
  }

  #replacedBySnapshot(proposal: Proposal): void {
    if (proposal.isIdempotent) return this.#resubmit(proposal)
    const problem =
      'The outcome is unknown, because this node received a snapshot that may include the command'
    this.#settle(proposal, new OutcomeUnknownError(problem))
  }

  #resubmit(proposal: Proposal): void {
    proposal.isInDoubt = true
    this.#requeue(proposal)
  }

  #requeue(proposal: Proposal): void {
    // The log and messages in flight may still refer to the bytes, and the next leader sets its own timestamp in them.
    proposal.data = proposal.data.slice()
    proposal.submission = null
    this.#queue.add(proposal)
  }

  #refuse(proposal: Proposal, error: RefusedError): void {
    if (!proposal.isInDoubt) return this.#settle(proposal, error)
    const problem = `The command was submitted with an unknown outcome, and a retry was refused: ${withoutFix(error)}`
    this.#settle(proposal, new OutcomeUnknownError(problem, error))
  }

  #cancel(proposal: Proposal, cancellation: Cancellation): void {
    const { submission, isInDoubt } = proposal
    if (submission === null && !isInDoubt)
      return this.#settle(proposal, refusalError('No leader has accepted the request', cancellation))
    const recipient =
      submission === null ? 'an earlier leader' : `node ${this.#peers.nameOf(submission.leader)}`
    this.#settle(proposal, unknownOutcomeError(`The command was submitted to ${recipient}`, cancellation))
  }

  #settle(proposal: Proposal, outcome: Completion['outcome']): void {
    proposal.submission = null
    this.#pending.delete(proposal.id)
    this.#options.proposalQuota.release(this.#pendingBytes, proposal.data.length)
    this.#pendingBytes -= proposal.data.length
    this.#queue.delete(proposal)
    this.#waiters.delete(proposal)
    if (outcome instanceof Error) proposal.reject(outcome)
    else proposal.resolve(outcome)
  }
}

/** Returns the proposals of a submission that have not been settled or submitted again. */
function currentProposals(submission: Submission): readonly Proposal[] {
  return submission.proposals.filter((proposal) => proposal.submission === submission)
}
