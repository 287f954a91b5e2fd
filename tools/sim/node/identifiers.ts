/** Checks that no index, revision, term or session id is used twice, across all clusters of a run. */

import type { EntryId } from '../../../src/core/types.ts'

/** The services of the run that owns this object. */
interface World {
  cover(point: string): void
  violated(invariant: 'UniqueIdentifiers', message: string): never
}

export class Identifiers {
  readonly #world: World
  readonly #sessions = new Set<number>()
  /** The highest index or revision, and the highest term, that any cluster has committed. */
  highest: EntryId = { index: 0, term: 0 }

  constructor(world: World) {
    this.#world = world
  }

  committed({ index, term }: EntryId): void {
    this.highest = { index: Math.max(this.highest.index, index), term: Math.max(this.highest.term, term) }
  }

  /**
   * Records a revision. An index above 10^9 shows that its cluster has skipped ahead, so the revision must
   * have too.
   */
  applied(revision: number, index: number): void {
    if (index > 1e9 && revision <= 1e9)
      this.#world.violated('UniqueIdentifiers', `the revision is ${revision} at index ${index}`)
    this.committed({ index: revision, term: 0 })
  }

  /**
   * Checks the position at which a restore or a recovery continues. `used` is the value of `highest` before
   * it began.
   */
  skipped({ index, term }: EntryId, used: EntryId): void {
    if (index <= used.index || term <= used.term)
      this.#world.violated(
        'UniqueIdentifiers',
        `a new cluster continues at index ${index} and term ${term}, but index ${used.index} and term ${used.term} were used`,
      )
    if (used.index > 1e9) this.#world.cover('identifiers skipped past an earlier restore or recovery')
  }

  sessionOpened(id: number): void {
    if (this.#sessions.has(id))
      this.#world.violated('UniqueIdentifiers', `two clients have the session ${id}`)
    this.#sessions.add(id)
  }
}
