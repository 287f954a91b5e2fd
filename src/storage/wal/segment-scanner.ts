/** Reads and verifies the records of a segment, holding only a window of the file in memory. */

import type { ByteCount } from '../../core/types.ts'
import type { FileHandle } from '../fs/file-system.ts'
import { readInto, type FileSteps, withFile } from '../fs/steps.ts'
import { errorCode, WalError } from '../fs/wal-error.ts'
import {
  applyMask,
  blockSize,
  type ChainPosition,
  checksumSeed,
  correctRecordHeader,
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
import { isIntactTable, type Salvaged, salvageOperations } from './operation-table.ts'
import { findCopy, type RecordOutline } from './table-copies.ts'

export interface SegmentFile {
  readonly path: string
  /** The checksum of the segment header. */
  readonly seed: number
  /** See `ListedSegment.copies`. If it is `null`, no damaged record can be salvaged. */
  readonly copies: Uint8Array | null
}

/** The bytes `[offset, end)` of a segment, which start with the record at the given chain position. */
export interface RecordSpan extends ChainPosition {
  readonly segment: SegmentFile
  readonly offset: number
  readonly end: number
}

/** A record that passed verification, as a whole or in parts. */
export interface ValidRecord {
  readonly span: RecordSpan
  /** A view of the scanner's window. Copy the parts that are kept for long. */
  readonly payload: Uint8Array
  readonly outline: RecordOutline
  /** Set if the record is damaged. Only these operations of the payload can then be used. */
  readonly salvaged: Salvaged | null
}

/**
 * Classifies the bytes after the last valid record:
 *
 * - `clean`: only zeros.
 * - `torn`: a final record with an unwritten sector.
 * - `ambiguous`: a damaged final record with all sectors written. Either a write was torn within a sector, or durable data
 *   was corrupted.
 * - `corrupt`: a truncated file, a misplaced record, or a damaged one that later data proves was durable.
 * - `growing`: a valid record that was not there when it was first read.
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
  const segment = { path, seed: checksumSeed(bytes), copies: null }
  return { header, span: { segment, offset: segmentHeaderSize, end, number, prevChecksum } }
}

const defaultWindowSize = 256 * 1024

/** Iterates over the records in a span. */
export class SegmentScanner {
  readonly #file: FileHandle
  readonly #segment: SegmentFile
  readonly #end: number
  readonly #windowSize: ByteCount
  /** The bytes from `#windowOffset` on. The buffer is never reused, because payloads are views of it. */
  #window = new Uint8Array()
  #view = new DataView(this.#window.buffer)
  #windowOffset: number
  /** The offset of the next record. */
  offset: number
  /** The chain position that the next record must have. */
  next: ChainPosition

  constructor(file: FileHandle, span: RecordSpan, windowSize: ByteCount = defaultWindowSize) {
    this.#file = file
    this.#segment = span.segment
    this.#end = span.end
    this.#windowSize = windowSize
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
    return payload === null ? null : this.#advance(this.#outline(header), payload, null)
  }

  /** Returns the record that `read` has rejected, or `null` if no table can tell which operations are intact. */
  *salvage(): FileSteps<ValidRecord | null> {
    if (this.#segment.copies === null) return null
    const outline = (yield* this.#ownOutline()) ?? (yield* this.#searchCopy())
    if (outline === null || !(yield* this.#loadRecord(outline.header))) return null
    const { length, trailerLength, mask } = outline.header
    const payload = this.#rest().slice(recordHeaderSize, recordHeaderSize + length - trailerLength)
    applyMask(payload, mask)
    return this.#advance(outline, payload, salvageOperations(payload, outline.trailer))
  }

  /** Returns the header and table in the damaged record itself, if they can be used. */
  *#ownOutline(): FileSteps<RecordOutline | null> {
    const header = correctRecordHeader(this.#rest(), this.offset, this.#segment.seed)
    if (header === null || !(yield* this.#loadRecord(header))) return null
    const outline = this.#outline(header)
    return isIntactTable(outline.trailer, header.prevChecksum) ? outline : null
  }

  /** Extends the window until it has a copy. The record that holds one may be of any size. */
  *#searchCopy(): FileSteps<RecordOutline | null> {
    for (;;) {
      const copy = this.#findCopy()
      if (copy !== null || this.#covers(this.#end)) return copy
      yield* this.#load(this.#windowOffset + 2 * this.#window.length)
    }
  }

  /** Searches the manifest and the window for a copy of the next record's header and table. */
  #findCopy(): RecordOutline | null {
    const { copies, seed } = this.#segment
    const search = (bytes: Uint8Array): RecordOutline | null =>
      findCopy(bytes, this.offset, this.next.prevChecksum, seed)
    return copies === null ? null : (search(copies) ?? search(this.#rest().subarray(recordHeaderSize)))
  }

  /** Loads the next record, and returns false if it breaks the chain or ends beyond the span. */
  *#loadRecord(header: RecordHeader): FileSteps<boolean> {
    const end = this.offset + recordSize(header.length)
    if (!this.#continuesChain(header) || end > this.#end) return false
    if (!this.#covers(end)) yield* this.#load(end)
    return true
  }

  #outline(header: RecordHeader): RecordOutline {
    const start = this.offset - this.#windowOffset
    const end = start + recordHeaderSize + header.length
    const headerBytes = this.#window.subarray(start, start + recordHeaderSize)
    return { header, headerBytes, trailer: this.#window.subarray(end - header.trailerLength, end) }
  }

  /** Returns the window from the next record on. */
  #rest(): Uint8Array {
    return this.#window.subarray(this.offset - this.#windowOffset)
  }

  #continuesChain({ number, prevChecksum }: RecordHeader): boolean {
    return number === this.next.number >>> 0 && prevChecksum === this.next.prevChecksum
  }

  #advance(outline: RecordOutline, payload: Uint8Array, salvaged: Salvaged | null): ValidRecord {
    const { length, checksum } = outline.header
    const span = {
      segment: this.#segment,
      offset: this.offset,
      end: this.offset + recordSize(length),
      ...this.next,
    }
    this.offset = span.end
    this.next = { number: span.number + 1, prevChecksum: checksum }
    return { span, payload, outline, salvaged }
  }

  /** Classifies the rest of the segment after `read` has returned `null`. */
  *classifyTail(): FileSteps<TailState> {
    const { offset } = this
    // The writer always leaves room for another header, so the file was truncated.
    if (offset + recordHeaderSize > this.#end) return 'corrupt'
    // This only saves reading the rest of the segment again for each record in a damaged block.
    if (this.#findCopy() !== null) return 'corrupt'
    const end = yield* this.#endOfContent()
    if (end <= offset) return 'clean'
    // Discard the window: if another process is writing, it is older than the content that was just found.
    this.#window = new Uint8Array()
    yield* this.#load(end + recordHeaderSize)
    if ((yield* this.read()) !== null) return 'growing'
    // Only durable records are copied.
    if (this.#hasLaterRecord(end) || this.#findCopy() !== null) return 'corrupt'
    const header = this.#headerAt(offset)
    if (header === null)
      return this.#hasUnwrittenSector(Math.max(end, offset + recordHeaderSize)) ? 'torn' : 'ambiguous'
    // A valid header that breaks the chain cannot result from a torn write.
    if (!this.#continuesChain(header)) return 'corrupt'
    const recordEnd = offset + recordSize(header.length)
    if (recordEnd > this.#end || end > recordEnd) return 'corrupt'
    return this.#hasUnwrittenSector(recordEnd) ? 'torn' : 'ambiguous'
  }

  #headerAt(offset: number): RecordHeader | null {
    return readRecordHeader(this.#view, offset - this.#windowOffset, offset, this.#segment.seed)
  }

  #hasUnwrittenSector(recordEnd: number): boolean {
    const base = this.#windowOffset
    return hasZeroSector(this.#window, this.offset - base, recordEnd - base, base)
  }

  /** Searches for a later header. It proves that this record was durable, because records are written one at a time. */
  #hasLaterRecord(end: number): boolean {
    for (let offset = this.offset + 8; offset + recordHeaderSize <= end; offset += 8)
      if (this.#headerAt(offset) !== null) return true
    return false
  }

  /** Returns the offset after the last nonzero byte. */
  *#endOfContent(): FileSteps<number> {
    const buffer = new Uint8Array(Math.min(this.#windowSize, this.#end - this.offset))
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
    const kept = this.#rest()
    const window = new Uint8Array(Math.min(this.#end, Math.max(end, offset + this.#windowSize)) - offset)
    window.set(kept)
    yield* this.#fill(window.subarray(kept.length), offset + kept.length)
    this.#window = window
    this.#view = new DataView(window.buffer)
    this.#windowOffset = offset
  }

  *#fill(buffer: Uint8Array, position: number): FileSteps {
    const read = this.#segment.copies === null ? readInto : readAroundErrors
    const length = yield* read(this.#file, buffer, position)
    if (length === buffer.length) return
    const location = { file: this.#segment.path, offset: position + length }
    throw new WalError('ERR_WAL_CORRUPT', 'The segment was truncated while it was open', location)
  }
}

/** Like `readInto`, but fills each unreadable block with 0xFF. Zeros would be taken for the end of the log. */
function* readAroundErrors(file: FileHandle, buffer: Uint8Array, position: number): FileSteps<number> {
  const firstLength = blockSize - (position % blockSize)
  const isOneBlock = buffer.length <= firstLength
  try {
    const length = yield* readInto(file, buffer, position)
    // Linux ends a read before an unreadable page, and reports EIO only if the read starts there.
    if (length === buffer.length || isOneBlock) return length
  } catch (error) {
    if (errorCode(error) !== 'EIO') throw error
    if (isOneBlock) return buffer.fill(0xff).length
  }
  let length = 0
  for (let start = 0, end = firstLength; start < buffer.length; start = end, end += blockSize)
    length += yield* readAroundErrors(file, buffer.subarray(start, end), position + start)
  return length
}
