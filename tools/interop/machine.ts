/**
 * The replicated state, the same in all three languages: values by key, how many commands were applied, and a checksum of all of
 * them in their order. Two machines are equal only if they have applied the same commands, in the same order, once each.
 */

import { bytesCodec, type Codec, type StateMachine } from 'quorate'

/** Sets a value. The id tells whose command it is, to who waits for it. */
export interface Command {
  readonly id: string
  readonly set: string
  readonly to: string
}

/** How far a machine is: those that have this in common are equal. */
export interface Progress {
  readonly count: number
  readonly digest: number
}

/** The machine as it stands in a snapshot. */
export interface Image extends Progress {
  /** By key, in order. */
  readonly values: readonly (readonly [string, string])[]
}

const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { fatal: true })

/** A command as the bytes that are replicated. */
export function encodeCommand({ id, set, to }: Command): Uint8Array {
  return encoder.encode(JSON.stringify({ id, set, to }))
}

/** Commands are applied as bytes, since the checksum is one of bytes. */
export const commandCodec: Codec<Uint8Array> = bytesCodec

export class InteropMachine implements StateMachine<Uint8Array, number, string, string> {
  readonly #values = new Map<string, string>()
  #count = 0
  #digest = 0x811c9dc5

  apply(command: Uint8Array): number {
    const { set, to } = JSON.parse(decoder.decode(command)) as Command
    this.#values.set(set, to)
    this.#count++
    // FNV-1a, since it takes one line in each language.
    for (const byte of command) this.#digest = Math.imul(this.#digest ^ byte, 0x01000193) >>> 0
    return this.#count
  }

  query(key: string): string {
    return this.#values.get(key) ?? ''
  }

  progress(): Progress {
    return { count: this.#count, digest: this.#digest }
  }

  image(): Image {
    const values = [...this.#values].toSorted(([a], [b]) => (a < b ? -1 : 1))
    return { ...this.progress(), values }
  }

  snapshot(): Uint8Array {
    return encoder.encode(JSON.stringify(this.image()))
  }

  restore(snapshot: Uint8Array): void {
    const { count, digest, values } = JSON.parse(decoder.decode(snapshot)) as Image
    this.#values.clear()
    for (const [key, value] of values) this.#values.set(key, value)
    this.#count = count
    this.#digest = digest
  }
}
