/**
 * The terms and disk locations of a log's entries. Each write adds an extent, so the extents are packed into
 * one buffer to save memory.
 */

import type { ByteCount, LogIndex, Term } from '../../core/types.ts'

/**
 * The part of a run that is still in the log. A run is a series of consecutive entries of one term that are
 * encoded together. The run's other entries have been compacted or replaced.
 */
export interface Extent {
  readonly first: LogIndex
  readonly count: number
  readonly term: Term
  /** The sequence number of the segment, the log file that holds the run. */
  readonly sequence: number
  /** The offset of the run in the segment. */
  readonly offset: number
  readonly length: ByteCount
  /**
   * The four bytes with which the run is XORed on disk, or 0 for none. They prevent a sector of zeros, which
   * recovery would take for unwritten.
   */
  readonly mask: number
  /** The CRC-32 of the unmasked run. */
  readonly checksum: number
}

/** Notified of each extent that is removed from a list. */
export type ReleaseExtent = (sequence: number, length: ByteCount) => void

/** The byte offset of each field within a packed extent. */
const field = { first: 0, term: 8, count: 16, sequence: 20, offset: 24, length: 28, mask: 32, checksum: 36 }
const extentSize = 40

const empty = new DataView(new ArrayBuffer(0))

/**
 * Extents in index order. A `position` is an extent's place in the list, and an `index` is a log index.
 * Entries can be missing between two extents only during recovery.
 */
export class ExtentList {
  readonly #release: ReleaseExtent
  #view = empty
  #length = 0

  constructor(release: ReleaseExtent) {
    this.#release = release
  }

  get length(): number {
    return this.#length
  }

  at(position: number): Extent {
    const view = this.#view
    const start = position * extentSize
    return {
      first: view.getFloat64(start + field.first, true),
      count: view.getUint32(start + field.count, true),
      term: view.getFloat64(start + field.term, true),
      sequence: view.getUint32(start + field.sequence, true),
      offset: view.getUint32(start + field.offset, true),
      length: view.getUint32(start + field.length, true),
      mask: view.getUint32(start + field.mask, true),
      checksum: view.getUint32(start + field.checksum, true),
    }
  }

  /** Returns the position of the last extent that starts at or before `index`, or -1 if there is none. */
  find(index: LogIndex): number {
    let high = this.#length - 1
    if (high < 0 || this.#first(high) <= index) return high
    let low = -1
    while (low < high) {
      const middle = (low + high + 1) >> 1
      if (this.#first(middle) <= index) low = middle
      else high = middle - 1
    }
    return low
  }

  /** Returns the term of an entry in the list. */
  term(index: LogIndex): Term {
    return this.#view.getFloat64(this.find(index) * extentSize + field.term, true)
  }

  /** Adds an extent in place of the entries from its first index on. */
  append(extent: Extent): void {
    const position = this.#cutAt(extent.first)
    this.#splice(position, this.#length, 1)
    const view = this.#view
    const start = position * extentSize
    this.#setRange(position, extent.first, extent.count)
    view.setFloat64(start + field.term, extent.term, true)
    view.setUint32(start + field.sequence, extent.sequence, true)
    view.setUint32(start + field.offset, extent.offset, true)
    view.setUint32(start + field.length, extent.length, true)
    view.setUint32(start + field.mask, extent.mask, true)
    view.setUint32(start + field.checksum, extent.checksum, true)
  }

  /** Removes the entries from `index` on. */
  dropFrom(index: LogIndex): void {
    const position = this.#cutAt(index)
    if (position < this.#length) this.#splice(position, this.#length, 0)
  }

  /** Removes the entries before `index`. */
  dropBefore(index: LogIndex): void {
    const position = this.find(index - 1)
    if (position < 0) return
    const remaining = this.#endIndex(position) - index
    if (remaining > 0) this.#setRange(position, index, remaining)
    this.#splice(0, remaining > 0 ? position : position + 1, 0)
  }

  /** Returns the first index from `index` on that the list does not contain. */
  firstMissing(index: LogIndex): LogIndex {
    let next = index
    for (let i = 0; i < this.#length && this.#first(i) === next; i++) next = this.#endIndex(i)
    return next
  }

  #first(position: number): LogIndex {
    return this.#view.getFloat64(position * extentSize + field.first, true)
  }

  #endIndex(position: number): LogIndex {
    return this.#first(position) + this.#view.getUint32(position * extentSize + field.count, true)
  }

  #setRange(position: number, first: LogIndex, count: number): void {
    this.#view.setFloat64(position * extentSize + field.first, first, true)
    this.#view.setUint32(position * extentSize + field.count, count, true)
  }

  /**
   * Finds the last extent that starts before `index`, and removes that extent's entries from `index` on.
   * Returns the position after that extent.
   */
  #cutAt(index: LogIndex): number {
    const position = this.find(index - 1)
    if (position >= 0 && this.#endIndex(position) > index)
      this.#setRange(position, this.#first(position), index - this.#first(position))
    return position + 1
  }

  /** Releases the extents at the positions `[from, to)`, and replaces them with `added` slots to fill in. */
  #splice(from: number, to: number, added: number): void {
    const view = this.#view
    for (let start = from * extentSize; start < to * extentSize; start += extentSize)
      this.#release(view.getUint32(start + field.sequence, true), view.getUint32(start + field.length, true))
    const following = this.#length - to
    this.#length = from + added + following
    const size = this.#length * extentSize
    // Shrinking releases memory after a busy period. The spare 50% keeps resizing rare.
    const shouldResize = size > view.byteLength || 4 * size < view.byteLength
    if (shouldResize) {
      const bytes = new Uint8Array(Math.ceil(1.5 * this.#length) * extentSize)
      bytes.set(new Uint8Array(view.buffer, 0, from * extentSize))
      this.#view = size === 0 ? empty : new DataView(bytes.buffer)
    }
    // Move the extents after `to`, unless they are already in place.
    if (following === 0 || (!shouldResize && to === from + added)) return
    const moved = new Uint8Array(view.buffer, to * extentSize, following * extentSize)
    new Uint8Array(this.#view.buffer).set(moved, (from + added) * extentSize)
  }
}
