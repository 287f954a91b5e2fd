/** The replicated state machine: a string map and a list of texts, with no knowledge of Raft (§2). */

import type { StateMachine } from 'quorate-raft/cluster'
import { type Command, CommandError, decodeCommand } from './command.ts'

/** The stored value or text (`null` after a delete), or the reason the command was rejected. */
export type ApplyResult =
  | { readonly value: string | null; readonly error?: undefined }
  | { readonly error: string; readonly value?: undefined }

export class KvStore implements StateMachine<Uint8Array, ApplyResult> {
  #pairs = new Map<string, string>()
  #texts: string[] = []

  /**
   * Applies a committed command. An invalid command returns an error. Throwing would crash every node,
   * and crash it again on restart, because the entry stays in the log.
   */
  apply(bytes: Uint8Array): ApplyResult {
    try {
      return this.#run(decodeCommand(bytes))
    } catch (error) {
      if (error instanceof CommandError) return { error: error.message }
      throw error
    }
  }

  get(key: string): string | null {
    return this.#pairs.get(key) ?? null
  }

  /** Returns all pairs, sorted by key. */
  pairs(): readonly (readonly [key: string, value: string])[] {
    return [...this.#pairs].sort(([a], [b]) => (a < b ? -1 : 1))
  }

  /** Returns the appended texts, oldest first. */
  texts(): readonly string[] {
    return this.#texts
  }

  /** Serializes the store. Equal stores produce identical bytes. */
  snapshot(): Uint8Array {
    return new TextEncoder().encode(JSON.stringify({ pairs: this.pairs(), texts: this.#texts }))
  }

  /** Replaces the contents. A new cluster starts from a zero-length snapshot. */
  restore(snapshot: Uint8Array): void {
    const { pairs, texts } = snapshot.length === 0 ? { pairs: [], texts: [] } : parseSnapshot(snapshot)
    this.#pairs = new Map(pairs)
    this.#texts = texts
  }

  #run(command: Command): ApplyResult {
    if (command.op === 'append') {
      this.#texts.push(command.text)
      return { value: command.text }
    }
    const { key } = command
    if (command.op === 'delete') {
      this.#pairs.delete(key)
      return { value: null }
    }
    if (command.op === 'put') return this.#set(key, command.value)
    const before = Number(this.#pairs.get(key) ?? '0')
    if (!Number.isSafeInteger(before + command.by))
      return { error: `Cannot increment ${key}: the result is not a safe integer` }
    return this.#set(key, String(before + command.by))
  }

  #set(key: string, value: string): ApplyResult {
    this.#pairs.set(key, value)
    return { value }
  }
}

/** The bytes come from `KvStore.snapshot` on this node or a peer, so they need no validation. */
function parseSnapshot(snapshot: Uint8Array): { pairs: [string, string][]; texts: string[] } {
  return JSON.parse(new TextDecoder().decode(snapshot)) as ReturnType<typeof parseSnapshot>
}
