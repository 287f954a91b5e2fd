/**
 * Holds back a process's requests for a lock, so that they reach the log in the order of its calls. A
 * **blocker** is a promise that must settle first, usually the answer to an earlier request. Requests of one
 * **kind**, such as shared requests, may reach the log in any order, so a request need not wait if all
 * blockers are answers to requests of its kind.
 */

/** An opaque value, which is only compared with `===`. */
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
