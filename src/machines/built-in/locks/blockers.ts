/**
 * Decides whether request-order.ts may send its next request. A **blocker** is a promise that must settle
 * first, usually the answer to an earlier request. If all blockers are answers to requests of one kind, they
 * do not hold back further requests of that kind, because the order among those does not matter.
 */

/** Identifies the requests that may reach the log in any order. Is only compared with `===`. */
export type Kind = string | object

export class Blockers {
  #count = 0
  /** The kind that all blockers have in common, if there is one. */
  #commonKind: Kind | undefined

  holdBack(kind: Kind): boolean {
    return this.#count > 0 && kind !== this.#commonKind
  }

  /** @param kind - if the blocker is the answer to a request, the kind of that request */
  add(blocker: Promise<unknown>, kind: Kind | undefined, onRemoved: () => void): void {
    this.#commonKind = this.#count === 0 || this.#commonKind === kind ? kind : undefined
    this.#count++
    const remove = (): void => {
      this.#count--
      onRemoved()
    }
    blocker.then(remove, remove)
  }
}
