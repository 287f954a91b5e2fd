/**
 * Proposals on their way to the log of the leader: all that have come in since the last pass are handed over together, to the core if this
 * node leads, else to the leader in one message.
 */

import type { RawNode } from '../core/raw-node.ts'
import type { DropReason } from '../core/trace.ts'
import type { NodeId } from '../core/types.ts'
import type { Transport } from '../transport/transport.ts'
import type { Outcome } from './applier.ts'
import { type AnsweredProposal, decodeProposed, encodeProposals, mostProposals } from './batch-question.ts'
import type { Calls } from './call.ts'
import { OutcomeUnknownError, RefusedError } from './errors.ts'
import { isPassing } from './passing.ts'
import type { Proposal } from './proposal.ts'
import type { Proposals } from './proposals.ts'
import type { Signal } from './signal.ts'
import type { Codec } from './state-machine.ts'

/** Most of a question, unless it is a single proposal, as a part of the longest message: 256 KiB over TCP. */
const questionPart = 1 / 64

/** What the queue needs of its node. */
export interface QueueOwner<Result> {
  readonly options: {
    readonly id: NodeId
    readonly codecs: { readonly result: Codec<Result> }
    readonly forward: boolean
    readonly transport: Transport
    readonly maxPendingBytes: number
    readonly maxMessageBytes: number
  }
  readonly calls: Calls
  readonly raw: RawNode
  readonly proposals: Proposals<Outcome<Result>>
  readonly leader: NodeId | null
  readonly leaderChange: Signal
  wake(): void
}

type One<Result> = Proposal<Outcome<Result>>

export class ProposalQueue<Result> {
  readonly #node: QueueOwner<Result>
  #waiting: One<Result>[] = []
  #bytes = 0

  constructor(node: QueueOwner<Result>) {
    this.#node = node
  }

  /** Is anything to be handed over? */
  get isEmpty(): boolean {
    return this.#waiting.length === 0
  }

  /** It is handed over with the next pass. */
  add(proposal: One<Result>): void {
    if (proposal.isSettled) return
    const { maxPendingBytes } = this.#node.options
    if (this.#bytes > 0 && this.#bytes + proposal.data.length > maxPendingBytes)
      return this.#dropped(proposal, 'overloaded')
    this.#bytes += proposal.data.length
    this.#waiting.push(proposal)
    this.#node.wake()
  }

  /** Hands over all that waits, of which there must be some. */
  handOver(): void {
    const batch = this.#waiting
    this.#waiting = []
    this.#bytes = 0
    const { options, leader } = this.#node
    if (leader === options.id) for (const proposal of batch) this.#append(proposal)
    else this.#pass(batch, leader)
  }

  #append(proposal: One<Result>): void {
    if (proposal.isSettled) return
    const { index, term, dropped } = this.#node.raw.propose(proposal.data)
    if (index === undefined) return this.#dropped(proposal, dropped)
    proposal.index = index
    this.#node.proposals.await(index, term, (outcome) => {
      if (outcome === 'lost') this.#untakenBy(proposal)
      else if (outcome === null) proposal.overtaken()
      else proposal.done({ outcome, index, term })
    })
  }

  #dropped(proposal: One<Result>, why: DropReason | undefined): void {
    if (why !== 'overloaded' && why !== 'index-overflow') return this.#untakenBy(proposal)
    proposal.fail(
      new RefusedError('overloaded', `The log cannot accept more proposals: ${why}`, this.#node.leader),
    )
  }

  /** Nothing has happened. It is tried again when somebody else leads, or after a moment. */
  #untakenBy(proposal: One<Result>): void {
    proposal.nothingHappened()
    if (proposal.isSettled) return
    void this.#node.leaderChange.next().then(() => this.add(proposal))
  }

  /** To another node, or to nobody. What comes from another node is not passed on once more. */
  #pass(batch: readonly One<Result>[], leader: NodeId | null): void {
    const { id, forward, transport, maxMessageBytes } = this.#node.options
    let own: One<Result>[] = []
    let size = 0
    for (const proposal of batch) {
      if (proposal.isSettled) continue
      if (leader === null || !proposal.isOwn) this.#untakenBy(proposal)
      else if (!forward || transport.request === undefined)
        proposal.fail(new RefusedError('not-leader', `Node ${id} is not the leader`, leader))
      else {
        const { length } = proposal.data
        if (own.length === mostProposals || size + length > maxMessageBytes * questionPart) {
          void this.#ask(leader, own)
          own = []
          size = 0
        }
        own.push(proposal)
        size += length
      }
    }
    if (leader !== null) void this.#ask(leader, own)
  }

  async #ask(leader: NodeId, batch: readonly One<Result>[]): Promise<void> {
    if (batch.length === 0) return
    for (const proposal of batch) proposal.asked = leader
    let last = 0
    for (const { deadline } of batch) last = Math.max(last, deadline)
    let answers: readonly AnsweredProposal[]
    try {
      const answer = await this.#node.calls.ask(
        this.#node.options.transport,
        leader,
        encodeProposals(batch),
        last,
      )
      answers = decodeProposed(answer, leader)
    } catch (error) {
      const isTold = isPassing(error) || error instanceof RefusedError
      const known = isTold ? (error as Error) : unanswered(leader, error)
      for (const proposal of batch) this.#failed(proposal, known)
      return
    }
    for (const [at, proposal] of batch.entries()) this.#answered(proposal, answers[at], leader)
  }

  /** Who was told that nothing has happened is handed over again. */
  #failed(proposal: One<Result>, error: Error): void {
    if (isPassing(error)) this.#untakenBy(proposal)
    else proposal.fail(error)
  }

  #answered(proposal: One<Result>, answer: AnsweredProposal | undefined, leader: NodeId): void {
    if (proposal.isSettled) return
    if (answer === undefined) proposal.fail(unanswered(leader))
    else if (answer instanceof Error) this.#failed(proposal, answer)
    else {
      const { outcome, index, term } = answer
      try {
        const read: Outcome<Result> =
          outcome.type === 'result'
            ? { type: 'result', result: this.#node.options.codecs.result.decode(outcome.result) }
            : outcome
        proposal.done({ outcome: read, index, term })
      } catch (error) {
        proposal.fail(unanswered(leader, error))
      }
    }
  }
}

function unanswered(leader: NodeId, cause?: unknown): OutcomeUnknownError {
  return new OutcomeUnknownError(
    `The request was forwarded to node ${leader}, but no valid response arrived`,
    cause,
  )
}
