/** Reading and writing the driver's own bytes: whole numbers and pieces of known length. */

import { assertInteger } from '../core/check-option.ts'

const encoder = new TextEncoder()
// What is no UTF-8 is an error, not a question mark.
const decoder = new TextDecoder('utf-8', { fatal: true })

export function encodeText(text: string): Uint8Array {
  return encoder.encode(text)
}

/** Throws where the bytes are no text. */
export function decodeText(bytes: Uint8Array): string {
  return decoder.decode(bytes)
}

/**
 * A part of the bytes, as a plain Uint8Array: `slice` and `toString` of a Buffer do something else, and what comes to one node from its
 * network and to another from its disk must look the same to a state machine.
 */
export function plainPart(bytes: Uint8Array, from = 0, length: number = bytes.length): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset + from, length)
}

/** As large as the pool of Node's Buffers. */
const slabSize = 8192
let slab = new Uint8Array()
let used = 0

/** So many zeros. Few of them share their memory with others: to get it for each, and to free it, takes longer than to propose them. */
export function allocate(length: number): Uint8Array {
  if (length > slabSize / 4) return new Uint8Array(length)
  // One that somebody has transferred to another thread has no length any more.
  if (used + length >= slab.length) {
    slab = new Uint8Array(slabSize)
    used = 0
  }
  used += length
  return slab.subarray(used - length, used)
}

/** Collects parts, one behind the other. */
export class Parts {
  #bytes: Uint8Array
  #length = 0

  /** @param capacity - bytes that there is room for from the beginning */
  constructor(capacity = 64) {
    this.#bytes = new Uint8Array(capacity)
  }

  /**
   * A whole number from 0 to 2^53 - 1, seven bits a byte.
   * @throws OptionsError if it is none: what a caller says of a session is checked here, before it can get into a log
   */
  number(value: number): this {
    assertInteger('session', value, 0)
    this.#reserve(8)
    let rest = value
    for (; rest >= 128; rest = Math.floor(rest / 128)) this.#bytes[this.#length++] = (rest % 128) | 128
    this.#bytes[this.#length++] = rest
    return this
  }

  /** Bytes with their length before them. */
  bytes(value: Uint8Array): this {
    return this.number(value.length).raw(value)
  }

  text(value: string): this {
    return this.bytes(encodeText(value))
  }

  /** Bytes as they are: what follows must tell where they end. */
  raw(value: Uint8Array): this {
    this.#reserve(value.length)
    this.#bytes.set(value, this.#length)
    this.#length += value.length
    return this
  }

  /** All of it: a view of what may be longer. */
  done(): Uint8Array {
    return this.#bytes.subarray(0, this.#length)
  }

  #reserve(more: number): void {
    const least = this.#length + more
    if (least <= this.#bytes.length) return
    const grown = new Uint8Array(Math.max(least, 2 * this.#bytes.length))
    grown.set(this.#bytes.subarray(0, this.#length))
    this.#bytes = grown
  }
}

/** Reads what {@link Parts} has written. Throws RangeError where the bytes end too early or say what cannot be. */
export class Cursor {
  readonly #bytes: Uint8Array
  #at = 0

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  get isAtEnd(): boolean {
    return this.#at === this.#bytes.length
  }

  number(): number {
    let value = 0
    for (let factor = 1; ; factor *= 128) {
      const byte = this.#bytes[this.#at++]
      if (byte === undefined) throw new RangeError('the bytes end too early')
      value += (byte & 127) * factor
      if (!Number.isSafeInteger(value)) throw new RangeError('a number is no safe integer')
      if (byte < 128) return value
    }
  }

  /** @param length - where none is given, it is read first */
  bytes(length: number = this.number()): Uint8Array {
    if (length > this.#bytes.length - this.#at) throw new RangeError('the bytes end too early')
    this.#at += length
    return plainPart(this.#bytes, this.#at - length, length)
  }

  text(): string {
    return decodeText(this.bytes())
  }

  /** All that is left. */
  rest(): Uint8Array {
    return this.bytes(this.#bytes.length - this.#at)
  }
}
