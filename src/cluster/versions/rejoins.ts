/**
 * Delays the activation of a version while a member is rejoining: it has lost its disk, and its old id has
 * been removed, but its new id has not been added yet.
 *
 * Suppose that the last member on version 1 loses its disk. Once its old id is removed, the whole
 * configuration runs version 2. An activation would lock that member out, and prevent a rollback.
 *
 * If the member stops while rejoining, the leader normally still adds its new id, and the member then blocks
 * the activation like any dead member. If the id is never added, each process stops waiting `rejoinTimeouts`
 * after it first sees the rejoin. In both cases, removing the member unblocks the activation.
 */

import type { NodeId } from '../../core/types.ts'
import type { Config } from '../runtime/config.ts'
import type { Applier } from '../state/applier.ts'

type Options = Config<'clock' | 'electionTimeoutMs'>

/** The longest wait for a rejoining member, in election timeouts. */
const rejoinTimeouts = 60

export class Rejoins {
  readonly #options: Options
  readonly #applier: Applier
  /** The end of each wait. The key is the member's old id, so a later rejoin has its own deadline. */
  readonly #deadlines = new Map<NodeId, number>()

  constructor(options: Options, applier: Applier) {
    this.#options = options
    this.#applier = applier
  }

  /** Returns the names of the rejoining members whose wait has not ended. */
  awaited(): readonly string[] {
    const now = this.#options.clock.now()
    return [...this.#applier.membership.rejoining]
      .filter(([id]) => now < (this.#deadlines.get(id) ?? Infinity))
      .map(([, name]) => name)
  }

  /** Starts the wait for each new rejoin in the membership, and forgets the rejoins that have ended. */
  update(): void {
    const { clock, electionTimeoutMs } = this.#options
    const { rejoining } = this.#applier.membership
    const deadlines = this.#deadlines
    for (const id of deadlines.keys()) if (!rejoining.has(id)) deadlines.delete(id)
    for (const id of rejoining.keys())
      deadlines.getOrInsert(id, clock.now() + rejoinTimeouts * electionTimeoutMs)
  }
}
