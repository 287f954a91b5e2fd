/**
 * Tracks the aborted lock requests of one process that may still be in the queue of their lock.
 *
 * An aborted request rejects at once, but request.ts releases it only after its claim, the command that adds
 * it to the queue, has settled. Until then, the aborted request merely delays a later request that waits for
 * its turn. A request with `ifAvailable`, however, would find the lock taken although nobody uses it, and
 * therefore first waits for the aborted requests.
 */

export class AbortedRequests {
  /** By lock name, one promise for all its aborted requests. */
  readonly #settled = new Map<string, Promise<void>>()

  /** @param released - resolves once the claim and the first attempt to release the request have settled */
  add(name: string, released: Promise<void>): void {
    const earlier = this.#settled.get(name)
    // The new promise includes the earlier one, and replaces it.
    const settled = released.then(() => earlier)
    this.#settled.set(name, settled)

    void settled.finally(() => {
      if (this.#settled.get(name) === settled) this.#settled.delete(name)
    })
  }

  /**
   * Returns a promise for the release of the requests aborted so far, or `undefined` if there are none. Each
   * command has a timeout, so the promise also resolves without a quorum.
   */
  settled(name: string): Promise<void> | undefined {
    return this.#settled.get(name)
  }
}
