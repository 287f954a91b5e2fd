/** Tracks linearizable reads until the leader confirms them and the store catches up (thesis §6.4). */

import type { DropReason, LogIndex, NodeId, ReadIndexResult, ReadState } from 'quorate-raft'
import type { KvStore } from './kv-store.ts'

/**
 * `result` is set when the read completes. If a message is lost, it stays `null` and the caller must retry.
 */
export interface Read {
  readonly key: string
  readonly dropped: DropReason | null
  result: { readonly value: string | null; readonly index: LogIndex } | null
}

export class PendingReads {
  readonly #unconfirmed = new Map<string, Read>()
  readonly #confirmed: { readonly read: Read; readonly index: LogIndex }[] = []
  readonly #incarnation: number
  #lastId = 0

  /** @param incarnation - Keeps a response from before a restart from matching a new read. */
  constructor(incarnation: number) {
    this.#incarnation = incarnation
  }

  /** Starts a read. Raft returns the unique `context` in the matching ReadState. */
  begin(node: NodeId, key: string, readIndex: (context: Uint8Array) => ReadIndexResult): Read {
    const requestId = `node ${node}, incarnation ${this.#incarnation}, read ${++this.#lastId}`
    const dropped = readIndex(new TextEncoder().encode(requestId)).dropped ?? null
    const read: Read = { key, dropped, result: null }
    if (dropped === null) this.#unconfirmed.set(requestId, read)
    return read
  }

  /** Records the commit index that each confirmed read must wait for. */
  confirm(readStates: readonly ReadState[]): void {
    for (const { index, context } of readStates) {
      const requestId = new TextDecoder().decode(context)
      const read = this.#unconfirmed.get(requestId)
      if (read !== undefined) this.#confirmed.push({ read, index })
      this.#unconfirmed.delete(requestId)
    }
  }

  /** Completes the reads whose index has been applied. */
  complete(applied: LogIndex, store: KvStore): void {
    for (const waiting of this.#confirmed.splice(0)) {
      const { read, index } = waiting
      if (index > applied) this.#confirmed.push(waiting)
      else read.result = { value: store.get(read.key), index }
    }
  }
}
