/**
 * The key-value state machine, implemented identically in TypeScript, Go and Rust. It keeps a count and a running checksum of
 * the applied commands, so that a lost, duplicated or reordered command is detected.
 */

import type { StateMachine } from 'quorate'

/** Sets a key. The Go and Rust nodes use `id` to match an applied entry to its pending proposal. */
export interface Command {
  readonly id: string
  readonly key: string
  readonly value: string
}

/** Identifies the sequence of applied commands. */
export interface Fingerprint {
  readonly count: number
  readonly checksum: number
}

/** The full state, as stored in a snapshot. */
export interface Dump extends Fingerprint {
  /** Sorted by key. */
  readonly values: readonly (readonly [string, string])[]
}

const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { fatal: true })

export function encodeCommand({ id, key, value }: Command): Uint8Array {
  return encoder.encode(JSON.stringify({ id, key, value }))
}

/** Takes commands as raw bytes, because the checksum covers their exact encoding. */
export class InteropMachine implements StateMachine<Uint8Array, number, string, string> {
  readonly #values = new Map<string, string>()
  /** The ids applied by this instance. Every attempt has a new id, so a repeat means that forwarding duplicated it. */
  readonly #ids = new Set<string>()
  #count = 0
  #checksum = 0x811c9dc5

  apply(command: Uint8Array): number {
    const { id, key, value } = JSON.parse(decoder.decode(command)) as Command
    if (this.#ids.has(id)) throw new Error(`Command ${id} was applied twice`)
    this.#ids.add(id)
    this.#values.set(key, value)
    this.#count++
    // 32-bit FNV-1a.
    for (const byte of command) this.#checksum = Math.imul(this.#checksum ^ byte, 0x01000193) >>> 0
    return this.#count
  }

  query(key: string): string {
    return this.#values.get(key) ?? ''
  }

  fingerprint(): Fingerprint {
    return { count: this.#count, checksum: this.#checksum }
  }

  dump(): Dump {
    const values = [...this.#values].toSorted(([a], [b]) => (a < b ? -1 : 1))
    return { ...this.fingerprint(), values }
  }

  snapshot(): Uint8Array {
    return encoder.encode(JSON.stringify(this.dump()))
  }

  restore(snapshot: Uint8Array): void {
    const { count, checksum, values } = JSON.parse(decoder.decode(snapshot)) as Dump
    this.#values.clear()
    for (const [key, value] of values) this.#values.set(key, value)
    this.#count = count
    this.#checksum = checksum
  }
}
