/**
 * Appends records and rotates segments. Recovery relies on two rules to distinguish a torn write from corruption:
 * a record is written only after the previous one is durable, and all bytes after the last record read as zeros.
 *
 * Segments are sparse files. Syncing is slower when a write allocates blocks, so a small record that reaches the end of the
 * allocated part also writes zeros for the records after it. A large record does not, or each byte would be written twice.
 *
 * A failure is fatal only if it concerns the active segment or leaves the manifest in an unknown state. Any other is
 * reported as a warning, and the operation is tried again later.
 */

import { ByteWriter } from '../../codec/bytes.ts'
import type { FileHandle } from '../fs/file-system.ts'
import {
  discardFile,
  ignoreFailure,
  openFile,
  readInto,
  removeIncrementally,
  type Steps,
  syncDirectory,
  writeAll,
} from '../fs/steps.ts'
import { beginsWithBase, type LogState, operationsFor, writeOperation } from './operations.ts'
import {
  encodeSegmentHeader,
  endOfContent,
  segmentFileName,
  type LogIdentity,
  recordHeaderSize,
  recordSize,
  finishRecord,
  checksumSeed,
  segmentHeaderSize,
  unmaskRecord,
  writeManifest,
} from './format.ts'
import type { SegmentInfo, Recovered } from './recovery.ts'
import type { SegmentReader } from './segment-reader.ts'
import type { RecordSpan, SegmentFile } from './segment-scanner.ts'
import { isDiskFull, isTransient, mapNoSpace, toWalError, type WalError } from '../fs/wal-error.ts'

export interface SegmentLayout {
  readonly directory: string
  /** The maximum segment size, exceeded only for a single larger record or while rotation fails. */
  readonly segmentSize: number
  /** The size of the segment created at open. */
  readonly firstSegmentSize: number
}

/** Keeps offsets and reads within the limits of 32-bit integers. */
const maxGrownSize = 2 ** 31 - 4096

export interface PendingRecord {
  /** Space for the record header, followed by the payload. */
  readonly bytes: ByteWriter
  readonly stateBefore: LogState
  readonly state: LogState
  /** Whether the record may use the space that is reserved for a full disk. */
  readonly mayUseReserve: boolean
}

interface ActiveSegment {
  readonly file: FileHandle
  readonly segment: SegmentFile
  /** The size of the file. */
  size: number
  /** The end of the part that has been written, and so has disk space. */
  allocated: number
  /** The end of the last record. */
  offset: number
}

export class SegmentWriter {
  readonly #layout: SegmentLayout
  readonly #identity: LogIdentity
  #segments: readonly SegmentInfo[]
  #active: ActiveSegment | null = null
  readonly #reader: SegmentReader
  /** The space kept allocated after the last record, so that a node with a full disk can vote and compact. */
  readonly #reserve: number
  readonly #maxZerosAhead: number
  /** The zeros to write after the reserve: the size of the small records since the last large one, up to the maximum. */
  #zerosAhead: number
  #lastNumber: number
  #lastChecksum: number
  /** The number of the record that holds the snapshot. Its segment must be kept. */
  #snapshotRecord: number
  /** Files that could not be deleted. They are tried again with the next deletion or rotation. */
  readonly #undeleted: string[] = []
  readonly #onWarning: (warning: WalError) => void

  constructor(
    layout: SegmentLayout,
    recovered: Recovered,
    reader: SegmentReader,
    onWarning: (warning: WalError) => void,
  ) {
    this.#reader = reader
    this.#reserve = Math.min(16 * 1024, Math.floor(layout.segmentSize / 8))
    this.#maxZerosAhead = Math.min(256 * 1024, Math.floor(layout.segmentSize / 4))
    this.#zerosAhead = this.#maxZerosAhead
    this.#onWarning = onWarning
    this.#layout = layout
    this.#identity = recovered.identity
    this.#segments = recovered.segments
    // The rewritten record takes the chain position of the original.
    this.#lastNumber = (recovered.rewritten?.number ?? 1) - 1
    this.#lastChecksum = recovered.rewritten?.prevChecksum ?? 0
    this.#snapshotRecord = Math.min(recovered.snapshotRecord, this.#lastNumber + 1)
  }

  /** Starts a segment with the rewritten record, and deletes unreferenced files. Returns the new record. */
  *begin({ rewritten, state, leftovers }: Recovered): Steps<RecordSpan> {
    const { directory, firstSegmentSize } = this.#layout
    const unfinished = leftovers.filter((name) => name.endsWith('.tmp'))
    for (const name of unfinished) yield* ignoreFailure({ op: 'remove', path: `${directory}/${name}` })
    if (this.#segments.length === 0) yield* this.#writeManifest([])
    const stateBefore = rewritten?.stateBefore ?? state
    // Segments whose records are all rewritten are replaced by the new one.
    const isObsolete = ({ firstNumber }: SegmentInfo): boolean => firstNumber > this.#lastNumber
    const obsolete = this.#segments.filter(isObsolete)
    const kept = this.#segments.filter((segment) => !isObsolete(segment))
    const lastIndex = obsolete[0]?.baseIndex ?? stateBefore.lastIndex
    yield* this.#reader.open(kept.map((name) => `${directory}/${segmentFileName(name)}`))
    const begin = (): Steps<RecordSpan> => {
      const bytes = newRecordBuffer()
      if (rewritten === null || !beginsWithBase(rewritten.payload)) writeState(bytes, stateBefore)
      if (rewritten !== null) bytes.raw(rewritten.payload)
      return this.#createSegment(bytes, { ...stateBefore, lastIndex }, kept, firstSegmentSize)
    }
    // Delete these only after the rewrite, because the record that made them obsolete may not be durable yet.
    const dropped = leftovers.filter((name) => !unfinished.includes(name))
    let record: RecordSpan
    try {
      record = yield* begin()
    } catch (error) {
      if (!isDiskFull(mapNoSpace(error, directory)) || dropped.length === 0) throw error
      // On a full disk, deleting them first is the only way to open the log.
      yield* this.remove(dropped.splice(0))
      record = yield* begin()
    }
    yield* this.remove([...dropped, ...obsolete.map(segmentFileName)])
    return record
  }

  /**
   * Writes a record and makes it durable.
   * @throws WalError `ERR_WAL_FULL` if there is no space for it; the log and `pending` are unchanged
   */
  *write(pending: PendingRecord): Steps<RecordSpan> {
    const length = pending.bytes.length
    const isLarge = length >= this.#maxZerosAhead / 4
    this.#zerosAhead = isLarge ? 0 : Math.min(this.#maxZerosAhead, this.#zerosAhead + length)
    // Room for one more header always remains, so that recovery can detect the truncation of a segment that has grown.
    const margin = pending.mayUseReserve ? recordHeaderSize : this.#reserve
    const { offset, size } = this.#activeSegment()
    const end = offset + recordSize(length - recordHeaderSize) + margin
    const record =
      (end > size ? yield* this.#rotateOrGrow(pending, end) : null) ??
      (yield* this.#append(pending.bytes, end))
    if (pending.state.snapshot !== pending.stateBefore.snapshot) this.#snapshotRecord = record.number
    return record
  }

  /** Appends a record to the active segment, which must be allocated up to `minAllocated` afterwards. */
  *#append(bytes: ByteWriter, minAllocated: number): Steps<RecordSpan> {
    const active = this.#activeSegment()
    const { length } = bytes
    const { span, checksum } = this.#finishRecord(bytes, active)
    if (minAllocated <= active.allocated) yield* writeAll(active.file, bytes.view(), active.offset)
    else {
      try {
        yield* this.#writeWithZeros(bytes, active, minAllocated)
      } catch (error) {
        const mapped = mapNoSpace(error, this.#layout.directory)
        if (!isDiskFull(mapped)) throw error
        yield* erase(active, bytes.length)
        unmaskRecord(bytes.view())
        bytes.clear(length)
        throw mapped
      }
    }
    return this.#advance(span, checksum)
  }

  /** Writes a finished record and the zeros after it. On a nearly full disk, the zeros may end at `minAllocated`. */
  *#writeWithZeros(bytes: ByteWriter, target: ActiveSegment, minAllocated: number): Steps {
    const { file, offset, size } = target
    bytes.reserve(Math.min(this.#reserve + this.#zerosAhead, size - offset - bytes.length))
    target.allocated = offset + (yield* writeAll(file, bytes.view(), offset, minAllocated - offset))
  }

  #advance(span: RecordSpan, checksum: number): RecordSpan {
    this.#activeSegment().offset = span.end
    this.#lastChecksum = checksum
    this.#lastNumber = span.number
    return span
  }

  /** Writes the record to a new segment, or else extends the active segment beyond `minSize` and returns `null`. */
  *#rotateOrGrow(pending: PendingRecord, minSize: number): Steps<RecordSpan | null> {
    yield* this.remove([])
    const bytes = newRecordBuffer()
    writeState(bytes, pending.stateBefore)
    bytes.raw(pending.bytes.view(recordHeaderSize))
    try {
      return yield* this.#createSegment(bytes, pending.stateBefore, this.#segments, this.#nextSize())
    } catch (error) {
      // A quarter of a segment is written before the next attempt.
      const size = alignToPage(minSize + this.#nextSize() / 4)
      if (!isTransient(error) || size > maxGrownSize) throw error
      yield* this.#grow(size)
      this.#warn('Cannot create a segment, so the current one grows', error)
      return null
    }
  }

  /** Extends the active segment. This needs no new descriptor. */
  *#grow(size: number): Steps {
    const active = this.#activeSegment()
    try {
      yield { op: 'truncate', file: active.file, size }
      // Otherwise a torn write could end beyond the end of the file, which looks like truncation.
      yield { op: 'sync', file: active.file }
    } catch (error) {
      throw mapNoSpace(error, this.#layout.directory)
    }
    active.size = size
  }

  /** Deletes unreferenced segments, including those that could not be deleted earlier. */
  *remove(names: readonly string[]): Steps {
    for (const name of [...this.#undeleted.splice(0), ...names]) {
      // A new segment may have replaced a leftover of the same name.
      if (this.#segments.some((segment) => segmentFileName(segment) === name)) continue
      yield* this.#reader.release(`${this.#layout.directory}/${name}`)
      try {
        yield* removeIncrementally(this.#layout.directory, name)
      } catch (error) {
        if (!isTransient(error)) throw error
        this.#undeleted.push(name)
        this.#warn(`Cannot delete the segment ${name}`, error)
      }
    }
  }

  #warn(operation: string, error: unknown): void {
    this.#onWarning(toWalError(operation, error, this.#layout.directory))
  }

  /** Stops tracking fully compacted segments and returns their file names. */
  dropCompacted({ compacted, snapshot }: LogState): readonly string[] {
    // A segment's records and live entries end where the next segment starts.
    const isObsolete = (next: SegmentInfo | undefined): boolean =>
      next !== undefined &&
      next.baseIndex <= compacted.index &&
      (snapshot === null || next.firstNumber <= this.#snapshotRecord)
    let count = 0
    while (isObsolete(this.#segments[count + 1])) count++
    const dropped = this.#segments.slice(0, count)
    // The manifest is not rewritten until the next rotation, because the disk may be full.
    this.#segments = this.#segments.slice(count)
    return dropped.map(segmentFileName)
  }

  /** Grows segments gradually, because recovery reads the unused part of the last one. */
  #nextSize(): number {
    return Math.min(this.#layout.segmentSize, 4 * this.#activeSegment().size)
  }

  #activeSegment(): ActiveSegment {
    return this.#active as ActiveSegment
  }

  #finishRecord(
    bytes: ByteWriter,
    { segment, offset }: ActiveSegment,
  ): { span: RecordSpan; checksum: number } {
    const length = bytes.length - recordHeaderSize
    bytes.reserve(recordSize(length) - bytes.length)
    const [number, prevChecksum] = [this.#lastNumber + 1, this.#lastChecksum]
    const checksum = finishRecord(bytes.view(), length, { number, offset, prevChecksum, seed: segment.seed })
    return { span: { segment, offset, end: offset + bytes.length, number, prevChecksum }, checksum }
  }

  /** Atomically creates a segment with its first record and adds it to the manifest. */
  *#createSegment(
    bytes: ByteWriter,
    stateBefore: LogState,
    kept: readonly SegmentInfo[],
    targetSize: number,
  ): Steps<RecordSpan> {
    const { directory } = this.#layout
    const minAllocated = segmentHeaderSize + recordSize(bytes.length - recordHeaderSize) + this.#reserve
    const size = Math.max(targetSize, alignToPage(minAllocated))
    const name = {
      sequence: (this.#segments.at(-1)?.sequence ?? 0) + 1,
      firstIndex: stateBefore.lastIndex + 1,
    }
    const firstNumber = this.#lastNumber + 1
    const header = encodeSegmentHeader({
      identity: this.#identity,
      sequence: name.sequence,
      firstNumber,
      prevChecksum: this.#lastChecksum,
      size,
    })
    const path = `${directory}/${segmentFileName(name)}`
    const tempPath = `${directory}/segment.tmp`
    const segment = { path, seed: checksumSeed(header) }
    const draft = {
      file: yield* openFile(tempPath, 'create'),
      segment,
      size,
      allocated: 0,
      offset: segmentHeaderSize,
    }
    const { span, checksum } = this.#finishRecord(bytes, draft)
    let file: FileHandle
    try {
      yield { op: 'truncate', file: draft.file, size }
      yield* writeAll(draft.file, header, 0)
      yield* this.#writeWithZeros(bytes, draft, minAllocated)
      yield { op: 'sync', file: draft.file }
      // Reopen the file so that each write is durable when it completes.
      file = yield* openFile(tempPath, 'dsync')
    } catch (error) {
      yield* discardFile(draft.file, tempPath)
      throw error
    }
    yield* ignoreFailure({ op: 'close', file: draft.file })
    try {
      yield { op: 'rename', from: tempPath, to: path }
      yield* syncDirectory(directory)
      yield* this.#writeManifest([...kept, { ...name, firstNumber, baseIndex: stateBefore.lastIndex }])
    } catch (error) {
      yield* ignoreFailure({ op: 'close', file })
      // After a transient error the manifest is unchanged. Recovery ignores the segment if it cannot be deleted.
      if (isTransient(error))
        for (const leftover of [tempPath, path]) yield* ignoreFailure({ op: 'remove', path: leftover })
      throw error
    }
    this.#active = { ...draft, file }
    yield* this.#reader.addActive(path, file)
    return this.#advance(span, checksum)
  }

  *#writeManifest(segments: readonly SegmentInfo[]): Steps {
    yield* writeManifest(this.#layout.directory, { identity: this.#identity, segments })
    this.#segments = segments
  }
}

function alignToPage(size: number): number {
  return Math.ceil(size / 4096) * 4096
}

/** Returns a buffer with space reserved for the record header. */
export function newRecordBuffer(capacity = 1024): ByteWriter {
  const bytes = new ByteWriter(capacity)
  bytes.reserve(recordHeaderSize)
  return bytes
}

function writeState(bytes: ByteWriter, state: LogState): void {
  for (const operation of operationsFor(state)) writeOperation(bytes, operation)
}

/** Restores the zeros after a write of `length` bytes ran out of space. A crash meanwhile leaves a torn record. */
function* erase({ file, offset }: ActiveSegment, length: number): Steps {
  // A failed write does not report how much it wrote, and writing zeros beyond that part would need space.
  const bytes = new Uint8Array(length)
  yield* readInto(file, bytes, offset)
  yield* writeAll(file, bytes.subarray(0, endOfContent(bytes)).fill(0), offset)
}
