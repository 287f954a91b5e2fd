/**
 * Avoids split votes in the first election after a leader is lost.
 *
 * Two followers whose pre-votes cross grant each other's, and then both vote for themselves. That is rare in one group
 * (§9.3), but when a host fails it is certain in some of its groups, and costs them another election timeout. Two rules
 * prevent it:
 *
 * 1. A pre-candidate that receives the pre-vote of an equal peer with a higher id ignores it, and repeats its own.
 * 2. A node that has granted a pre-vote ignores the grants for its own for one election timeout.
 *
 * Dropping a message and repeating a pre-vote are always safe. Each rule applies at most once until a leader is elected, so
 * that it cannot prevent an election.
 */

import type { MsgPreVote } from '../core/messages.ts'
import type { Status } from '../core/status.ts'
import type { Config } from '../node/embedding.ts'

export class TieBreaker {
  readonly #options: Config<'clock' | 'electionTimeoutMs'>
  #hasContested = false
  /** The time until which this node leaves the election to a peer whose pre-vote it has granted. */
  #yieldsUntil: number | null = null

  constructor(options: Config<'clock' | 'electionTimeoutMs'>) {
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
