/** The application overwrites the bytes that it owns, so the checkers notice if the node still uses them. */

import type { Codec } from '../../../src/common/api/state-machine.ts'

/** Returns a copy of `bytes`, and overwrites their whole ArrayBuffer. */
export function consume(bytes: Uint8Array): Uint8Array {
  const copy = new Uint8Array(bytes)
  new Uint8Array(bytes.buffer).fill(0xdb)
  return copy
}

export async function* consumeChunks(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) yield consume(chunk)
}

/** Returns a codec that overwrites the input of `decode`, and the previous output of `encode`. */
export function overwriting<T>(codec: Codec<T>): Codec<T> {
  let output = new Uint8Array()
  return {
    encode(value) {
      output.fill(0xdb)
      output = new Uint8Array(codec.encode(value))
      return output
    },
    decode: (bytes) => codec.decode(consume(bytes)),
  }
}
