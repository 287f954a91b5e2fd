/** Who waits for an entry to be applied here. */

import type { LogIndex, Term } from '../core/types.ts'

/** What came of an entry: `lost` if another one stands in its place, `null` if a snapshot does, and nobody can tell. */
type Fate<Outcome> = Outcome | 'lost' | null

interface Waiting<Outcome> {
  readonly term: Term
  /** Is told once. */
  readonly tell: (fate: Fate<Outcome>) => void
  /** Who waited for this index before, for an entry of an earlier term. */
  readonly older: Waiting<Outcome> | null
}

/** Proposals that were appended here and are not applied yet. */
export class Proposals<Outcome> {
  readonly #waiting = new Map<LogIndex, Waiting<Outcome>>()
  /** Of the last entry that was applied. */
  #term: Term = 0

  /**
   * The entry was appended as `index` in `term`. An earlier one that stood there was overwritten here since, but that does not tell
   * that it is lost: it may stand in another log, and be committed yet by a leader to come (§5.4.2, figure 8).
   */
  await(index: LogIndex, term: Term, tell: (fate: Fate<Outcome>) => void): void {
    this.#waiting.set(index, { term, tell, older: this.#waiting.get(index) ?? null })
  }

  /** The entry at `index` is applied: what stood there of another term is lost. */
  applied(index: LogIndex, term: Term, outcome: Outcome): void {
    if (this.#waiting.size > 0) this.#end(index, (waited) => (waited === term ? outcome : 'lost'))
    if (term > this.#term) this.replacedTo(index, term)
  }

  /** A snapshot stands in for everything up to `index`, which was of `term`. */
  replacedTo(index: LogIndex, term: Term): void {
    this.#term = term
    // Terms only grow along a log (§5.3): behind this entry none of an earlier one can follow.
    const indexes = [...this.#waiting.keys()]
    for (const at of indexes)
      this.#end(at, (waited) => (at <= index ? null : waited < term ? 'lost' : undefined))
  }

  /** @param fateOf - answers `undefined` for what still waits */
  #end(index: LogIndex, fateOf: (term: Term) => Fate<Outcome> | undefined): void {
    let one = this.#waiting.get(index) ?? null
    this.#waiting.delete(index)
    for (; one !== null; one = one.older) {
      const fate = fateOf(one.term)
      if (fate === undefined) this.await(index, one.term, one.tell)
      else one.tell(fate)
    }
  }
}
