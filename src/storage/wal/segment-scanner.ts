/**
 * Reads and verifies the records of a segment, holding only a window of the file in memory. Records form a
 * chain: each header has the number of its record and the checksum of the previous one. See format.ts for the
 * layout.
 */

import type { FileHandle } from '../fs/file-system.ts'
import { readInto, type FileSteps, withFile } from '../fs/steps.ts'
import { WalError } from '../fs/wal-error.ts'
import {
  type ChainPosition,
  checksumSeed,
  decodeSegmentHeader,
  endOfContent,
  hasZeroSector,
  readPayload,
  readRecordHeader,
  type RecordHeader,
  recordHeaderSize,
  recordSize,
  type SegmentHeader,
  segmentHeaderSize,
} from './format.ts'

export interface SegmentFile {
  readonly path: string
  /** The checksum of the segment header, which seeds the checksum of each record header. */
  readonly seed: number
}

/** The bytes `[offset, end)` of a segment, which start with the record at the given chain position. */
export interface RecordSpan extends ChainPosition {
  readonly segment: SegmentFile
  readonly offset: number
  readonly end: number
}

export interface ValidRecord {
  readonly span: RecordSpan
  /** A view of the scanner's window. Copy the parts that are kept for long. */
  readonly payload: Uint8Array
  /** The XOR mask that prevents all-zero sectors, which would look unwritten. `payload` is unmasked. */
  readonly mask: number
}

/**
 * Classifies the bytes after the last valid record:
 *
 * - `clean`: only zeros.
 * - `torn`: a final record with an unwritten sector.
 * - `ambiguous`: a damaged final record with all sectors written. Either a write was torn within a sector, or
 *   durable data was corrupted.
 * - `corrupt`: a truncated file, a misplaced record, or a damaged one that later data proves was durable.
 * - `growing`: a valid record that appeared during the scan, so another process is writing.
 */
export type TailState = 'clean' | 'torn' | 'ambiguous' | 'corrupt' | 'growing'

/** A segment's header, and the span from its first record to the end of the file. */
export interface SegmentOutline {
  readonly header: SegmentHeader
  readonly span: RecordSpan
}

/** @throws WalError if the header is damaged or its version is unsupported */
export function* readOutline(path: string): FileSteps<SegmentOutline> {
  const end = (yield { op: 'size', path }) as number
  const bytes = new Uint8Array(segmentHeaderSize)
  const length = yield* withFile(path, (file) => readInto(file, bytes, 0))
  const header = decodeSegmentHeader(bytes.subarray(0, length), path)
  const { firstNumber: number, prevChecksum } = header
  const segment = { path, seed: checksumSeed(bytes) }
  return { header, span: { segment, offset: segmentHeaderSize, end, number, prevChecksum } }
}

const windowSize = 256 * 1024
const recordAlignment = 8

export class SegmentScanner {
  readonly #file: FileHandle
  readonly #segment: SegmentFile
  readonly #end: number
  /** The bytes from `#windowOffset` on. The buffer is never reused, because payloads are views of it. */
  #window = new Uint8Array()
  #view = new DataView(this.#window.buffer)
  #windowOffset: number
  /** The offset of the next record. */
  offset: number
  /** The chain position that the next record must have. */
  next: ChainPosition

  constructor(file: FileHandle, span: RecordSpan) {
    this.#file = file
    this.#segment = span.segment
    this.#end = span.end
    this.#windowOffset = span.offset
    this.offset = span.offset
    this.next = { number: span.number, prevChecksum: span.prevChecksum }
  }

  /** Returns the next record, or `null` if it is absent or invalid. */
  *read(): FileSteps<ValidRecord | null> {
    const { offset } = this
    if (!this.#covers(offset + recordHeaderSize)) yield* this.#load(offset + recordHeaderSize)
    const header = this.#headerAt(offset)
    if (header === null || !this.#continuesChain(header)) return null
    const end = offset + recordSize(header.length)
    if (!this.#covers(end)) yield* this.#load(end + recordHeaderSize)
    const payload = readPayload(this.#window, offset - this.#windowOffset, header)
    if (payload === null) return null
    const span = { segment: this.#segment, offset, end, ...this.next }
    this.offset = end
    this.next = { number: span.number + 1, prevChecksum: header.checksum }
    return { span, payload, mask: header.mask }
  }

  #continuesChain({ number, prevChecksum }: RecordHeader): boolean {
    // A header stores the record number modulo 2^32.
    return number === this.next.number >>> 0 && prevChecksum === this.next.prevChecksum
  }

  /** Classifies the rest of the segment after `read` has returned `null`. */
  *classifyTail(): FileSteps<TailState> {
    const { offset } = this
    // The writer always leaves room for another header, so a file without that room was truncated.
    if (offset + recordHeaderSize > this.#end) return 'corrupt'
    const contentEnd = yield* this.#endOfContent()
    if (contentEnd <= offset) return 'clean'
    // Discard the window: if another process is writing, it is older than the content that was just found.
    this.#window = new Uint8Array()
    yield* this.#load(contentEnd + recordHeaderSize)
    const record = yield* this.read()
    if (record !== null) return 'growing'
    if (this.#hasLaterRecord(contentEnd)) return 'corrupt'
    const header = this.#headerAt(offset)
    if (header === null)
      return this.#hasUnwrittenSector(Math.max(contentEnd, offset + recordHeaderSize)) ? 'torn' : 'ambiguous'
    // A valid header that breaks the chain cannot result from a torn write.
    if (!this.#continuesChain(header)) return 'corrupt'
    const recordEnd = offset + recordSize(header.length)
    if (recordEnd > this.#end || contentEnd > recordEnd) return 'corrupt'
    return this.#hasUnwrittenSector(recordEnd) ? 'torn' : 'ambiguous'
  }

  #headerAt(offset: number): RecordHeader | null {
    return readRecordHeader(this.#view, offset - this.#windowOffset, offset, this.#segment.seed)
  }

  #hasUnwrittenSector(recordEnd: number): boolean {
    const base = this.#windowOffset
    return hasZeroSector(this.#window, this.offset - base, recordEnd - base, base)
  }

  /**
   * Searches for a valid header after the invalid record at `offset`. Such a header proves that the invalid
   * record was once durable, because a record is written only after the previous one is durable.
   */
  #hasLaterRecord(end: number): boolean {
    for (
      let offset = this.offset + recordAlignment;
      offset + recordHeaderSize <= end;
      offset += recordAlignment
    )
      if (this.#headerAt(offset) !== null) return true
    return false
  }

  /** Returns the offset after the last nonzero byte. */
  *#endOfContent(): FileSteps<number> {
    const buffer = new Uint8Array(Math.min(windowSize, this.#end - this.offset))
    for (let end = this.#end; end > this.offset; end -= buffer.length) {
      const start = Math.max(this.offset, end - buffer.length)
      const bytes = buffer.subarray(0, end - start)
      yield* this.#fill(bytes, start)
      const length = endOfContent(bytes)
      if (length > 0) return start + length
    }
    return this.offset
  }

  #covers(end: number): boolean {
    return Math.min(end, this.#end) <= this.#windowOffset + this.#window.length
  }

  /** Moves the window to the next record, and extends it at least to `end` if the span is that long. */
  *#load(end: number): FileSteps {
    const { offset } = this
    const kept = this.#window.subarray(offset - this.#windowOffset)
    const window = new Uint8Array(Math.min(this.#end, Math.max(end, offset + windowSize)) - offset)
    window.set(kept)
    yield* this.#fill(window.subarray(kept.length), offset + kept.length)
    this.#window = window
    this.#view = new DataView(window.buffer)
    this.#windowOffset = offset
  }

  *#fill(buffer: Uint8Array, position: number): FileSteps {
    const length = yield* readInto(this.#file, buffer, position)
    if (length === buffer.length) return
    const location = { file: this.#segment.path, offset: position + length }
    throw new WalError('ERR_WAL_CORRUPT', 'The segment was truncated while it was open', location)
  }
}
