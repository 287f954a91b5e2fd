/** Utilities for streams of byte chunks. */

import { ByteWriter } from '../../codec/bytes.ts'

export type Chunks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>

/** Reads exact numbers of bytes from a stream. It never closes the stream. */
export class ChunkReader {
  readonly #source: AsyncIterator<Uint8Array> | Iterator<Uint8Array>
  #unread: Uint8Array = new Uint8Array()

  constructor(chunks: Chunks) {
    this.#source = Symbol.asyncIterator in chunks ? chunks[Symbol.asyncIterator]() : chunks[Symbol.iterator]()
  }

  /** Returns a copy of the next `length` bytes, or `null` if the stream ends first. */
  async read(length: number): Promise<Uint8Array | null> {
    // The buffer grows as data arrives, because `length` may come from a corrupt stream.
    const buffer = new ByteWriter(Math.min(length, 2 ** 20))
    while (buffer.length < length) {
      if (this.#unread.length === 0) {
        const next = await this.#source.next()
        if (next.done === true) return null
        this.#unread = next.value
      }
      const missing = length - buffer.length
      buffer.raw(this.#unread.subarray(0, missing))
      this.#unread = this.#unread.subarray(missing)
    }
    return buffer.view()
  }

  /** Returns the next big-endian uint32, or `null` if the stream ends first. */
  async readUint32(): Promise<number | null> {
    const bytes = await this.read(4)
    return bytes && new DataView(bytes.buffer, bytes.byteOffset).getUint32(0)
  }

  /** Yields all remaining bytes, in copies that each have their own ArrayBuffer. */
  async *rest(): AsyncGenerator<Uint8Array> {
    if (this.#unread.length > 0) yield new Uint8Array(this.#unread)
    for (;;) {
      const next = await this.#source.next()
      if (next.done === true) return
      yield new Uint8Array(next.value)
    }
  }
}

export function encodeUint32(value: number): Uint8Array {
  return Uint8Array.of(value >>> 24, value >>> 16, value >>> 8, value)
}

/**
 * Copies chunks into one array. Each chunk is copied before the next is read, so the source may reuse its
 * buffer.
 */
export async function concatChunks(chunks: Chunks): Promise<Uint8Array> {
  const writer = new ByteWriter()
  for await (const chunk of chunks) writer.raw(chunk)
  return writer.view().slice()
}
