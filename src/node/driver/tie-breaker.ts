/**
 * Avoids split votes in the first election after a leader is lost.
 *
 * Two followers whose pre-votes cross grant each other's, and then both vote for themselves. That is rare in one group
 * (§9.3), but when a host fails it is certain in some of its groups, and costs them another election timeout. The
 * tie-breaker only drops messages, which is always safe, and at most once per rule until a leader is elected, so that it
 * cannot prevent an election.
 */

import type { MsgPreVote } from '../../core/messages.ts'
import type { Status } from '../../core/status.ts'
import type { ResolvedNodeOptions } from '../api/options.ts'

export class TieBreaker {
  readonly #options: ResolvedNodeOptions
  #hasContested = false
  /** The time until which this node leaves the election to a peer whose pre-vote it has granted. */
  #yieldsUntil: number | null = null

  constructor(options: ResolvedNodeOptions) {
    this.#options = options
  }

  /** Whether this node should ignore the responses to its own pre-vote. */
  get isYielding(): boolean {
    return this.#yieldsUntil !== null && this.#options.clock.now() < this.#yieldsUntil
  }

  /** Returns whether this node should repeat its own pre-vote instead of responding to that of an equal peer. */
  contests({ from, term, lastLogIndex }: MsgPreVote, own: Status): boolean {
    const isTie = own.role === 'pre-candidate' && term === own.term + 1 && lastLogIndex === own.lastIndex
    if (!isTie || from < own.id || this.#hasContested || this.isYielding) return false
    this.#hasContested = true
    return true
  }

  recordGrant(): void {
    const { clock, electionTimeoutMs } = this.#options
    this.#yieldsUntil ??= clock.now() + electionTimeoutMs
  }

  recordLeader(): void {
    this.#hasContested = false
    this.#yieldsUntil = null
  }
}
