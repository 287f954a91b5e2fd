/** One entry that somebody wants in the log: where it is on its way, and what its owner hears in the end. */

import type { LogIndex, NodeId, Term } from '../core/types.ts'
import type { Call, Pending } from './call.ts'
import { OutcomeUnknownError } from './errors.ts'

/** An entry that was applied, and what came of it. */
export interface Done<Outcome> {
  readonly outcome: Outcome
  readonly index: LogIndex
  readonly term: Term
}

/** Whoever wants the entry. Is told once. */
export interface ProposalOwner<Outcome> {
  readonly done: (done: Done<Outcome>) => void
  readonly failed: (error: Error) => void
  /** It was not taken, or is in no log that lasts: nothing has happened. `null` for who wants it tried again. */
  readonly lost: (() => void) | null
}

/** Waits until it is applied, its time is over, its signal is aborted, or the node stops. */
export class Proposal<Outcome> implements Pending {
  readonly data: Uint8Array
  readonly deadline: number
  readonly #call: Call
  readonly #owner: ProposalOwner<Outcome>
  /** Where it stands in the log of this node. */
  index: LogIndex | null = null
  /** Who was asked to propose it. */
  asked: NodeId | null = null
  #isSettled = false

  constructor(data: Uint8Array, call: Call, owner: ProposalOwner<Outcome>) {
    this.data = data
    this.deadline = call.deadline
    this.#call = call
    this.#owner = owner
    call.calls.add(this, call.signal)
  }

  /** Has its owner heard? Then nothing need be done for it any more. */
  get isSettled(): boolean {
    return this.#isSettled
  }

  /** Does its owner want it tried again, here or elsewhere, as long as nothing has happened? */
  get isOwn(): boolean {
    return this.#owner.lost === null
  }

  /** It is in no log, as far as anybody knows. */
  nothingHappened(): void {
    this.index = null
    this.asked = null
    if (this.#owner.lost !== null && this.#settle()) this.#owner.lost()
  }

  done(done: Done<Outcome>): void {
    if (this.#settle()) this.#owner.done(done)
  }

  fail(error: Error): void {
    if (this.#settle()) this.#owner.failed(error)
  }

  /** A snapshot has replaced the log where it stood: nobody can tell any more. */
  overtaken(): void {
    this.fail(
      new OutcomeUnknownError(`The outcome is unknown because a snapshot replaced entry ${this.index}`),
    )
  }

  giveUp(why: unknown): void {
    if (this.index !== null)
      this.fail(this.#call.unknown(why, `The command was appended at index ${this.index}`))
    else if (this.asked !== null)
      this.fail(this.#call.unknown(why, `The request was forwarded to node ${this.asked}`))
    else this.fail(this.#call.refusal(why, 'No leader has accepted the request'))
  }

  #settle(): boolean {
    if (this.#isSettled) return false
    this.#isSettled = true
    this.#call.calls.remove(this)
    return true
  }
}
