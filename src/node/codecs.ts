/** Built-in codecs for commands and results. */

import { decodeText, encodeText } from '../codec/bytes.ts'
import { unexpectedArgumentError } from '../core/errors.ts'
import type { Codec } from './state-machine.ts'

/** Passes bytes through unchanged. `decode` returns a copy, so a state machine cannot modify the log. */
export const bytesCodec: Codec<Uint8Array> = {
  encode: (bytes) => bytes,
  decode: (bytes) => bytes.slice(),
}

/**
 * Returns a codec that encodes values as UTF-8 JSON, and `undefined` as zero bytes. This is the default codec.
 * It does not support values that JSON cannot represent, such as `Date`, `Map`, `BigInt` and `Uint8Array`.
 */
export function jsonCodec<T>(): Codec<T> {
  return {
    encode(value) {
      // Bytes would come out as an object with numbers for names, a function as nothing, and either stops every node that applies it.
      const text = ArrayBuffer.isView(value) ? undefined : (JSON.stringify(value) as string | undefined)
      if (value !== undefined && text === undefined)
        throw unexpectedArgumentError('value', 'JSON', 'Pass `bytesCodec` or your own', value)
      // Of `undefined` there is nothing to encode.
      return encodeText(text as string)
    },
    decode(bytes) {
      return (bytes.length === 0 ? undefined : JSON.parse(decodeText(bytes))) as T
    },
  }
}
