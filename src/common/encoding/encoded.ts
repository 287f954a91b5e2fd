/**
 * Encoded values, and the container in which they travel. A large value is bytes, which are copied without
 * escaping or conversion. A small value is a string, which takes less memory.
 *
 * An attachment is a byte array that accompanies a text, which refers to it. A container is the byte `ff`,
 * and then a text and its attachments, each preceded by its length in bytes as a varint. A value counts as
 * large if it has attachments, or at least 2,048 characters (`largeLength` in `codecs.ts`).
 */

import { allocateBody, withHead } from '../../base/headroom.ts'
import { createAllocator } from '../../base/slab.ts'
import { ByteReader, decodeText, encodeText, putBytes, putVarint } from '../../codec/bytes.ts'
import { varintSize } from '../../core/entry-size.ts'

/** A text without attachments, as UTF-8. */
export type Utf8 = Uint8Array & { readonly form?: 'utf8' }

/** `containerMark`, followed by a text and its attachments, each with its length. */
export type Container = Uint8Array & { readonly form?: 'container' }

/**
 * A text with its attachments, in one of three forms. `form` exists only in the types; at run time,
 * {@link detach} tells the forms apart. The bytes may be shared, so they must not be changed.
 */
export type Encoded = string | Utf8 | Container

/** Stands for an encoded value in JSON: the text itself, or the index of an attachment. */
export type Reference = string | number

/** The first byte of a container. It never occurs in UTF-8. */
const containerMark = 0xff

const allocate = /* @__PURE__ */ createAllocator()
const textEncoder = /* @__PURE__ */ new TextEncoder()

/** Converts a string to UTF-8. The other forms are returned as they are. */
export function toBytes(encoded: Encoded): Utf8 | Container {
  if (typeof encoded !== 'string') return encoded
  // Tries pooled memory first, because `encodeText` allocates a buffer each time. `bytes` has one byte for
  // each character, so only ASCII text fits.
  const bytes = allocateBody(encoded.length, allocate)
  return textEncoder.encodeInto(encoded, bytes).read === encoded.length ? bytes : encodeText(encoded)
}

export function prefixed(prefix: string, encoded: Encoded): Encoded {
  if (typeof encoded === 'string') return prefix + encoded
  const head = toBytes(prefix)
  const bytes = withHead(head.length, encoded)
  bytes.set(head)
  return bytes
}

export function isSameEncoding(a: Encoded | undefined, b: Encoded | undefined): boolean {
  if (typeof a !== 'object' || typeof b !== 'object') return a === b
  let i = 0
  while (i < a.length && a[i] === b[i]) i++
  return i === a.length && i === b.length
}

/** Returns a string as it is. Appends bytes to `attachments`, and returns their index. */
export function toReference(encoded: Encoded, attachments: Uint8Array[]): Reference {
  return typeof encoded === 'string' ? encoded : attachments.push(encoded) - 1
}

/** Reverses `toReference`. It copies the attachment, because a view would keep the container in memory. */
export function fromReference(reference: Reference, attachments: readonly Uint8Array[]): Encoded {
  return typeof reference === 'string' ? reference : (attachments[reference] as Uint8Array).slice()
}

/** Returns a container, or the text itself if there are no attachments. */
export function attach(text: string, attachments: readonly Uint8Array[]): string | Container {
  if (attachments.length === 0) return text
  const bytes = joinParts([toBytes(text), ...attachments], 1)
  bytes[0] = containerMark
  return bytes
}

/**
 * Returns `start` zeros, followed by each part with its length as a varint. The result may share its memory
 * with the last part (base/headroom.ts).
 * @param parts - at least one
 */
export function joinParts(parts: readonly Uint8Array[], start = 0): Uint8Array {
  const last = parts.at(-1) as Uint8Array
  const size = parts.reduce((sum, { length }) => sum + varintSize(length) + length, start)
  const bytes = withHead(size - last.length, last, allocate)
  let offset = start
  for (const part of parts.slice(0, -1)) offset = putBytes(bytes, offset, part)
  putVarint(bytes, offset, last.length)
  return bytes
}

/**
 * Reverses {@link attach}. The attachments are views of the input.
 * @throws if the input is malformed
 */
export function detach(encoded: Encoded): [text: string, attachments: Uint8Array[]] {
  if (typeof encoded === 'string') return [encoded, []]
  if (encoded[0] !== containerMark) return [decodeText(encoded), []]
  const reader = new ByteReader(encoded.subarray(1), RangeError)
  const text = reader.text()
  const attachments: Uint8Array[] = []
  while (!reader.isAtEnd) {
    attachments.push(reader.bytes())
    // Allows one attachment for every 8 bytes of input. Otherwise each byte could allocate an object.
    if (attachments.length > encoded.length / 8) refuse('too many attachments')
  }
  return [text, attachments]
}

export function refuse(problem: string): never {
  throw new RangeError(`the encoded value has ${problem}`)
}
