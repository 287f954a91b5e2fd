/**
 * Estimates the memory of rows and events on a 64-bit V8. An estimate depends only on the encoding, so all
 * replicas agree.
 */

import type { Encoded } from '../../common/encoding/encoded.ts'

/**
 * The headers and the padding of a row's two strings, and the row's share of the B+ tree. The measured value
 * is 75 to 90 bytes.
 */
const rowOverhead = 96

/** A Uint8Array, its ArrayBuffer and the record of its allocation. */
const bytesOverhead = 256

/** One character outside Latin-1 makes V8 store every character of the string in two bytes. */
export function textBytes(text: Encoded): number {
  if (typeof text !== 'string') return bytesOverhead + text.length
  return /[\u0100-\uffff]/.test(text) ? 2 * text.length : text.length
}

export function rowBytes(key: string, text: Encoded | null): number {
  return text === null ? 0 : rowOverhead + textBytes(key) + textBytes(text)
}

/**
 * Returns an equal string that keeps no other string in memory. In V8, a result of `slice` or `match` refers
 * to its whole source. To slice a concatenation, V8 first copies the characters into a new string, so the
 * result refers only to that copy.
 */
export function copyText(text: string): string {
  return ` ${text}`.slice(1)
}
