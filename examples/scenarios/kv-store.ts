/** The replicated state machine: a string map with no knowledge of Raft (§2). */

import type { StateMachine } from 'quorate'

import { type Command, CommandError, decodeCommand } from './command.ts'

/** The key's new value (`null` if deleted), or the reason the command was rejected. */
export type ApplyResult =
  | { readonly value: string | null; readonly error?: undefined }
  | { readonly error: string; readonly value?: undefined }

export class KvStore implements StateMachine<Uint8Array, ApplyResult> {
  #pairs = new Map<string, string>()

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

  /** Serializes the store. Equal stores produce identical bytes. */
  snapshot(): Uint8Array {
    return new TextEncoder().encode(JSON.stringify(this.pairs()))
  }

  /** Replaces the contents. A new cluster starts from a zero-length snapshot. */
  restore(snapshot: Uint8Array): void {
    this.#pairs = snapshot.length === 0 ? new Map<string, string>() : new Map(readPairs(snapshot))
  }

  #run(command: Command): ApplyResult {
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

function readPairs(snapshot: Uint8Array): (readonly [string, string])[] {
  const pairs: unknown = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(snapshot))
  if (!Array.isArray(pairs) || !pairs.every(isPair))
    throw new Error('Invalid snapshot: expected an array of string pairs')
  return pairs
}

function isPair(value: unknown): value is readonly [string, string] {
  return Array.isArray(value) && value.length === 2 && value.every((part) => typeof part === 'string')
}
