/** Keeps track of the linearizable reads in progress. A real service must also give each read a timeout. */

import type { RawNode, Ready } from 'quorate-raft'
import { decode, encode } from './raw-cluster.ts'

type Callback = (outcome: 'confirmed' | 'dropped') => void

export class PendingReads {
  readonly #reads = new Map<string, { index: number; callback: Callback }>()

  start(raw: RawNode, callback: Callback): void {
    const id = crypto.randomUUID()
    if (raw.readIndex(encode(id)).dropped) callback('dropped')
    else this.#reads.set(id, { index: Infinity, callback })
  }

  /**
   * Call this for each Ready, after applying its entries. In a service, call it in `afterReady`, and pass
   * `raw.status().applied`.
   */
  update(ready: Ready, applied: number): void {
    for (const { context, index } of ready.readStates) {
      const read = this.#reads.get(decode(context))
      if (read !== undefined) read.index = index
    }
    for (const context of ready.droppedReads) this.#finish(decode(context), 'dropped')
    for (const [id, { index }] of this.#reads) if (index <= applied) this.#finish(id, 'confirmed')
  }

  #finish(id: string, outcome: 'confirmed' | 'dropped'): void {
    const read = this.#reads.get(id)
    this.#reads.delete(id)
    read?.callback(outcome)
  }
}
