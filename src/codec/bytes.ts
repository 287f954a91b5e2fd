/**
 * The byte reader and writer shared by the wire format, the WAL and `RaftNode`.
 * Varints are those of protobuf: seven bits per byte, least significant group first.
 */

import { invariant } from '../base/errors.ts'
import { isBytes, isUint } from '../base/validate.ts'
import { varintSize } from '../core/entry-size.ts'
import { decodeError, describeDecodeFailure, encodeError } from './codec-error.ts'

/**
 * Protobuf wire types. A field's tag is `fieldNumber * 8 + wireType`, so 0x22 is field 4, length-prefixed.
 */
export const wireType = { varint: 0, fixed64: 1, bytes: 2, fixed32: 5 } as const

const textEncoder = /* @__PURE__ */ new TextEncoder()
const textDecoder = /* @__PURE__ */ new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

export function encodeText(text: string): Uint8Array {
  return textEncoder.encode(text)
}

/** @throws TypeError if `bytes` is not valid UTF-8 */
export function decodeText(bytes: Uint8Array): string {
  return textDecoder.decode(bytes)
}

/**
 * Reads untrusted bytes, checking every length against the remaining input.
 * Byte strings are returned as plain `Uint8Array` views of the input, even if the input is a `Buffer`.
 */
export class ByteReader {
  readonly source: Uint8Array
  // These two properties of `source` are cached, because the getters of a typed array are slow.
  readonly buffer: ArrayBufferLike
  readonly byteOffset: number
  /** Position of the next byte in `source`. */
  offset = 0
  /** End of the input, or of the nested message that is being read. */
  end: number
  /** Configuration changes decoded so far. The entry decoder limits their total per input. */
  confChangeCount = 0
  readonly #errorClass: (new (message: string) => Error) | undefined

  /** @param errorClass - thrown for malformed input in place of `CodecError` */
  constructor(source: Uint8Array, errorClass?: new (message: string) => Error) {
    this.#errorClass = errorClass
    // `isBytes` also accepts an array from another realm, which fails `instanceof`.
    if (!(source instanceof Uint8Array) && !isBytes(source)) throw this.#error('a Uint8Array', 0, source)
    this.source = source
    this.buffer = source.buffer
    this.byteOffset = source.byteOffset
    this.end = source.length
  }

  get isAtEnd(): boolean {
    return this.offset >= this.end
  }

  byte(): number {
    return this.source[this.#advance(1)] as number
  }

  /** Reads a uint64 varint, which must be a safe integer. */
  uvarint(): number {
    const start = this.offset
    const value = this.#varint()
    if (value > Number.MAX_SAFE_INTEGER) throw this.#error('a number up to 2^53 - 1', start, value)
    return value
  }

  /** Reads an int64 varint (two's complement), which must be a safe integer. */
  int(): number {
    const start = this.offset
    const value = this.#varint()
    if (value <= Number.MAX_SAFE_INTEGER) return value
    // A negative number uses all 64 bits, so `value` has lost precision. Decode the bytes again as a bigint.
    let exact = 0n
    for (let i = this.offset - 1; i >= start; i--)
      exact = (exact << 7n) | BigInt((this.source[i] as number) & 0x7f)
    const signed = Number(BigInt.asIntN(64, exact))
    if (!Number.isSafeInteger(signed))
      throw this.#error('a number from -(2^53 - 1) to 2^53 - 1', start, signed)
    return signed
  }

  /** Reads a little-endian fixed64, which must be a safe integer. */
  fixed64(): number {
    const start = this.#advance(8)
    const value = uint32At(this.source, start) + uint32At(this.source, start + 4) * 0x1_0000_0000
    if (value > Number.MAX_SAFE_INTEGER) throw this.#error('a number up to 2^53 - 1', start, value)
    return value
  }

  bool(): boolean {
    return this.#varint() !== 0
  }

  /** Reads an index into `values` and returns that value. `expected` describes it in the error. */
  enum<T>(values: readonly T[], expected: string): T {
    const start = this.offset
    const number = this.#varint()
    const value = values[number]
    if (value === undefined) throw this.#error(expected, start, number)
    return value
  }

  /** Reads `length` bytes. */
  raw(length: number): Uint8Array {
    return new Uint8Array(this.buffer, this.byteOffset + this.#advance(length), length)
  }

  /** Reads length-prefixed bytes. */
  bytes(): Uint8Array {
    return this.raw(this.#length())
  }

  /** Reads a length-prefixed UTF-8 string. */
  text(): string {
    return decodeText(this.bytes())
  }

  /** Reads all remaining bytes. */
  rest(): Uint8Array {
    return this.raw(this.end - this.offset)
  }

  /** Reads the tag of a protobuf field. Field numbers start at 1, so the lowest valid tag is 8. */
  tag(): number {
    const start = this.offset
    const tag = this.#varint()
    if (tag > 0xffff_ffff || tag < 8) throw this.#error('a field tag', start, tag)
    return tag
  }

  /** Restricts the reader to a length-prefixed nested message. Returns the previous end, for `leave`. */
  enter(): number {
    const length = this.#length()
    const outerEnd = this.end
    this.end = this.offset + length
    return outerEnd
  }

  /** Continues after the nested message. */
  leave(outerEnd: number): void {
    this.offset = this.end
    this.end = outerEnd
  }

  /** Reads the nested message whose length prefix is at `start`, without changing the reader's position. */
  readNestedAt<T>(start: number, read: (reader: ByteReader) => T): T {
    const { offset, end } = this
    this.offset = start
    this.enter()
    const result = read(this)
    this.end = end
    this.offset = offset
    return result
  }

  /**
   * Skips a field whose tag the caller did not recognize. If its number is in `knownFields`, the tag has the
   * wrong wire type, and this method throws.
   */
  skip(tag: number, knownFields: ReadonlySet<number>): void {
    const field = tag >>> 3
    const type = tag & 7
    if (knownFields.has(field))
      throw this.#error(`a wire type other than ${type} for field ${field}`, this.offset)
    if (type === wireType.varint) this.#varint()
    else if (type === wireType.fixed64) this.#advance(8)
    else if (type === wireType.bytes) this.#advance(this.#length())
    else if (type === wireType.fixed32) this.#advance(4)
    // Groups (3 and 4) are deprecated, and raftpb has never used them.
    else throw this.#error(`a wire type of 0, 1, 2 or 5 for field ${field}`, this.offset, type)
  }

  #length(): number {
    const start = this.offset
    const length = this.#varint()
    const remaining = this.end - this.offset
    if (length > remaining)
      throw this.#error(`a length within the remaining ${remaining} bytes`, start, length)
    return length
  }

  /** Consumes `count` bytes and returns their offset. */
  #advance(count: number): number {
    const start = this.offset
    if (count > this.end - start) throw this.#error(`${count} more bytes`, start)
    this.offset += count
    return start
  }

  /** Reads up to 64 bits. A value above 2^53 loses precision but still exceeds `Number.MAX_SAFE_INTEGER`. */
  #varint(): number {
    const byte = this.source[this.offset] as number
    if (byte >= 0x80 || this.isAtEnd) return this.#multiByteVarint()
    this.offset++
    return byte
  }

  #multiByteVarint(): number {
    const { source, end, offset: start } = this
    let value = 0
    for (let i = start, scale = 1; i < end; i++, scale *= 0x80) {
      const byte = source[i] as number
      // The tenth byte holds only the 64th bit.
      if (i - start === 9 && byte > 1)
        throw this.#error(byte < 0x80 ? 'a varint of 64 bits' : 'a varint of at most ten bytes', start)
      value += (byte & 0x7f) * scale
      if (byte < 0x80) {
        this.offset = i + 1
        return value
      }
    }
    throw this.#error('a complete varint', start)
  }

  #error(expected: string, offset: number, value?: unknown): Error {
    if (this.#errorClass === undefined) return decodeError(expected, offset, value)
    return new this.#errorClass(describeDecodeFailure(expected, offset, value))
  }
}

function uint32At(bytes: Uint8Array, start: number): number {
  let value = 0
  for (let i = 3; i >= 0; i--) value = (value << 8) | (bytes[start + i] as number)
  return value >>> 0
}

/**
 * A growable byte buffer. Its capacity doubles when it is full.
 * Methods throw `CodecError` if a count, offset or varint is out of range.
 */
export class ByteWriter {
  #buffer: Uint8Array
  #length = 0

  /** @param capacity - initial capacity in bytes; 64 by default */
  constructor(capacity = 64) {
    this.#buffer = new Uint8Array(capacity)
  }

  /** The number of bytes written or reserved. */
  get length(): number {
    return this.#length
  }

  /** The number of bytes that the writer can hold without growing. */
  get capacity(): number {
    return this.#buffer.length
  }

  /** Appends one byte. */
  byte(value: number): this {
    this.grow(1)
    this.#buffer[this.#length++] = value
    return this
  }

  /** Appends an integer from 0 to 2^53 - 1 as a varint. */
  uvarint(value: number): this {
    this.grow(8) // 53 bits, at seven per byte.
    this.#length = putVarint(this.#buffer, this.#length, value)
    return this
  }

  /** Appends bytes without a length prefix. */
  raw(value: Uint8Array): this {
    this.grow(value.length)
    this.#buffer.set(value, this.#length)
    this.#length += value.length
    return this
  }

  /** Appends bytes, prefixed with their length as a varint. */
  bytes(value: Uint8Array): this {
    return this.uvarint(value.length).raw(value)
  }

  /** Appends a string as length-prefixed UTF-8. */
  text(value: string): this {
    // An ASCII string whose length fits in a one-byte varint is copied directly. `TextEncoder` would allocate
    // a buffer, which takes much longer.
    const { length } = value
    if (length > 0x7f) return this.bytes(encodeText(value))
    this.grow(1 + length)
    const buffer = this.#buffer
    let offset = this.#length
    buffer[offset++] = length
    for (let i = 0; i < length; i++) {
      const code = value.charCodeAt(i)
      if (code > 0x7f) return this.bytes(encodeText(value))
      buffer[offset++] = code
    }
    this.#length = offset
    return this
  }

  /** Appends `count` zero bytes and returns their offset, so that they can be set later. */
  reserve(count: number): number {
    if (!isUint(count)) throw encodeError('a byte count', count)
    const offset = this.#length
    this.grow(count)
    this.#length += count
    this.#buffer.fill(0, offset, this.#length)
    return offset
  }

  /** Overwrites four bytes that were written or reserved, in big-endian order. */
  setUint32(offset: number, value: number): void {
    if (!(offset >= 0 && offset + 4 <= this.#length))
      throw encodeError(`an offset within the ${this.#length} bytes written`, offset)
    this.#buffer[offset] = value >>> 24
    this.#buffer[offset + 1] = value >>> 16
    this.#buffer[offset + 2] = value >>> 8
    this.#buffer[offset + 3] = value
  }

  /** Returns a view of the contents from `start`. It is valid until the writer is next modified. */
  view(start = 0): Uint8Array {
    return this.#buffer.subarray(start, this.#length)
  }

  /**
   * Copies the contents to the start of `target`. For a few bytes, this is faster than creating a view.
   * @internal
   */
  copyTo(target: Uint8Array): void {
    const buffer = this.#buffer
    for (let i = 0; i < this.#length; i++) target[i] = buffer[i] as number
  }

  /**
   * Returns the contents and switches to a new, empty buffer, so the result stays valid.
   * @param capacity - size of the new buffer; the current capacity by default
   */
  take(capacity: number = this.#buffer.length): Uint8Array {
    const contents = this.view()
    this.#buffer = new Uint8Array(capacity)
    this.#length = 0
    return contents
  }

  /** Discards all but the first `length` bytes and keeps the buffer for reuse. */
  clear(length = 0): void {
    if (!(length >= 0 && length <= this.#length))
      throw encodeError(`a length from 0 to ${this.#length}`, length)
    this.#length = length
  }

  /**
   * Ensures capacity for `count` more bytes.
   * @internal
   */
  grow(count: number): void {
    const needed = this.#length + count
    if (needed <= this.#buffer.length) return
    const larger = new Uint8Array(Math.max(needed, 2 * this.#buffer.length))
    larger.set(this.view())
    this.#buffer = larger
  }

  /**
   * Appends `value`, which `put` encodes in exactly `size` bytes. Appends nothing if `put` throws.
   * @internal
   */
  append<T>(size: number, value: T, put: (bytes: Uint8Array, start: number, value: T) => number): number {
    if (!isUint(size)) throw encodeError('a byte count', size)
    this.grow(size)
    const end = put(this.#buffer, this.#length, value)
    invariant(end === this.#length + size, 'the encoded size equals the computed size')
    this.#length = end
    return size
  }
}

// Throughout the codec, a `put` function encodes a value at `start` and returns the offset after it. It does
// not check bounds, because the caller has already computed the encoded size and made room for it.

/** Encodes a uint64. Throws unless `value` is a safe integer >= 0. */
export function putVarint(bytes: Uint8Array, start: number, value: number): number {
  if (value >>> 0 !== value) return putLargeVarint(bytes, start, value)
  let rest = value
  let offset = start
  for (; rest > 0x7f; rest >>>= 7) bytes[offset++] = (rest & 0x7f) | 0x80
  bytes[offset] = rest
  return offset + 1
}

/** Encodes or rejects a value that is not a uint32, and so does not fit the shift operators. */
function putLargeVarint(bytes: Uint8Array, start: number, value: number): number {
  if (!isUint(value)) throw encodeError('a safe integer >= 0', value)
  // A bitwise operator keeps the low 32 bits, which include the seven that are needed.
  bytes[start] = value | 0x80
  return putVarint(bytes, start + 1, Math.floor(value / 0x80))
}

/** Encodes a little-endian fixed64. Throws unless `value` is a safe integer >= 0. */
export function putFixed64(bytes: Uint8Array, start: number, value: number): number {
  if (!isUint(value)) throw encodeError('a safe integer >= 0', value)
  const low = value >>> 0
  const high = (value / 0x1_0000_0000) >>> 0
  for (let i = 0; i < 4; i++) {
    bytes[start + i] = low >>> (8 * i)
    bytes[start + 4 + i] = high >>> (8 * i)
  }
  return start + 8
}

/** Encodes an int64. Throws unless `value` is a safe integer. */
export function putInt(bytes: Uint8Array, start: number, value: number): number {
  if (!(value < 0)) return putVarint(bytes, start, value)
  if (!Number.isSafeInteger(value)) throw encodeError('a safe integer', value)
  let rest = BigInt.asUintN(64, BigInt(value))
  let offset = start
  for (; rest > 0x7fn; rest >>= 7n) bytes[offset++] = Number(rest & 0x7fn) | 0x80
  bytes[offset] = Number(rest)
  return offset + 1
}

/** Returns the encoded size of an int64. A negative number uses all 64 bits, which take ten bytes. */
export function intSize(value: number): number {
  return value < 0 ? 10 : varintSize(value)
}

/** Encodes length-prefixed bytes. */
export function putBytes(bytes: Uint8Array, start: number, content: Uint8Array): number {
  if (!ArrayBuffer.isView(content) || content.BYTES_PER_ELEMENT !== 1)
    throw encodeError('a Uint8Array', content)
  const offset = putVarint(bytes, start, content.length)
  bytes.set(content, offset)
  return offset + content.length
}

/** Returns the `size` bytes that `put` writes for `value`, in a buffer of their own. */
export function encodeWith<T>(
  size: number,
  value: T,
  put: (bytes: Uint8Array, start: number, value: T) => number,
): Uint8Array {
  const writer = new ByteWriter(size)
  writer.append(size, value, put)
  return writer.view()
}
