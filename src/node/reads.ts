/** Reads that wait for a leader's word of which index they have to see (thesis §6.4). */

import type { LogIndex } from '../core/types.ts'

/** Asks the leader about a context. @returns whether the question was taken */
type Ask = (context: Uint8Array) => boolean

interface Asked {
  readonly context: Uint8Array
  readonly ask: Ask
  readonly resolve: (index: LogIndex | null) => void
  readonly since: number
  last: number
}

/** Contexts that the leader was asked about. */
export class Reads {
  readonly #asked = new Map<string, Asked>()
  /** Differs from one life of the node to the next: a late answer to an earlier one is nobody's. */
  readonly #nonce = Math.random()
  #count = 0

  /** Asks with a new context. @returns the index, or null if nobody has said it: then it takes a new one */
  open(now: number, ask: Ask): Promise<LogIndex | null> {
    const context = new Uint8Array(Float64Array.of(this.#nonce, ++this.#count).buffer)
    return new Promise((resolve) => {
      this.#asked.set(context.join(), { context, ask, resolve, since: now, last: now })
      if (!ask(context)) this.settle(context, null)
    })
  }

  /** @param index - what the leader has said; null if the question was dropped */
  settle(context: Uint8Array, index: LogIndex | null): void {
    const key = context.join()
    this.#asked.get(key)?.resolve(index)
    this.#asked.delete(key)
  }

  /**
   * Where no answer has come for `patience`, a message may have been lost, or may need that long. So it is asked again with the same
   * context: whichever answer comes first is right, since the leader was asked for each after the read had begun.
   * @param most - after which nobody waits any more for whom it was asked
   */
  askAgain(now: number, patience: number, most: number): void {
    for (const one of this.#asked.values()) {
      if (now - one.last < patience) continue
      one.last = now
      if (now - one.since >= most || !one.ask(one.context)) this.settle(one.context, null)
    }
  }

  /** Whoever was asked may be nobody any more. */
  dropAll(): void {
    for (const { context } of this.#asked.values()) this.settle(context, null)
  }
}
