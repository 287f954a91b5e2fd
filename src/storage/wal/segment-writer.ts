/**
 * Appends records and rotates segments. Recovery relies on two rules to distinguish a torn write from corruption:
 * a record is written only after the previous one is durable, and segments are zero-filled before use and never overwritten.
 */

import { ByteWriter } from '../../codec/bytes.ts'
import {
  discardFile,
  mapNoSpace,
  createFile,
  type FileHandle,
  fillWithZeros,
  type Steps,
  writeAll,
} from '../fs/file-system.ts'
import { beginsWithBase, type LogState, operationsFor, writeOperation } from './operations.ts'
import {
  encodeSegmentHeader,
  segmentFileName,
  type LogIdentity,
  recordHeaderSize,
  recordSize,
  finishRecord,
  checksumSeed,
  segmentHeaderSize,
  writeManifest,
} from './format.ts'
import type { SegmentInfo, Recovered } from './recovery.ts'
import { isDiskFull } from '../fs/wal-error.ts'

export interface SegmentLayout {
  readonly directory: string
  /** The maximum segment size, exceeded only for a single larger record. */
  readonly segmentSize: number
  /** The size of the segment created at open. */
  readonly firstSegmentSize: number
}

export interface PendingRecord {
  /** Space for the record header, followed by the payload. */
  readonly bytes: ByteWriter
  readonly stateBefore: LogState
  /** Whether the record may use the reserved space at the end of the segment. */
  readonly mayUseReserve: boolean
}

interface ActiveSegment {
  readonly file: FileHandle
  readonly size: number
  readonly seed: number
  offset: number
  /** Preallocation is tried once per segment. Retrying on a nearly full disk would keep taking the remaining space. */
  preallocationStarted: boolean
}

/** A zero-filled temporary file that will become a segment. */
interface PreallocatedSegment {
  readonly file: FileHandle
  readonly path: string
  readonly size: number
}

export class SegmentWriter {
  readonly #layout: SegmentLayout
  readonly #identity: LogIdentity
  #segments: readonly SegmentInfo[]
  #active: ActiveSegment | null = null
  #preallocated: PreallocatedSegment | null = null
  #lastNumber: number
  #lastChecksum: number

  constructor(layout: SegmentLayout, recovered: Recovered) {
    this.#layout = layout
    this.#identity = recovered.identity
    this.#segments = recovered.segments
    // The rewritten record takes the chain position of the original.
    this.#lastNumber = (recovered.rewritten?.number ?? 1) - 1
    this.#lastChecksum = recovered.rewritten?.prevChecksum ?? 0
  }

  /** Starts a segment with the rewritten record, and deletes unreferenced files. */
  *begin({ rewritten, state, leftovers }: Recovered): Steps {
    const { directory, firstSegmentSize } = this.#layout
    const unfinished = leftovers.filter((name) => name.endsWith('.tmp'))
    yield* removeAll(directory, unfinished)
    if (this.#segments.length === 0) yield* this.#writeManifest([])
    const stateBefore = rewritten?.stateBefore ?? state
    // Segments whose records are all rewritten are replaced by the new one.
    const isObsolete = ({ firstNumber }: SegmentInfo): boolean => firstNumber > this.#lastNumber
    const obsolete = this.#segments.filter(isObsolete)
    const kept = this.#segments.filter((segment) => !isObsolete(segment))
    const lastIndex = obsolete[0]?.baseIndex ?? stateBefore.lastIndex
    const begin = (): Steps => {
      const bytes = newRecordBuffer()
      if (rewritten === null || !beginsWithBase(rewritten.payload)) writeState(bytes, stateBefore)
      if (rewritten !== null) bytes.raw(rewritten.payload)
      return this.#createSegment(bytes, { ...stateBefore, lastIndex }, kept, firstSegmentSize)
    }
    // Delete these only after the rewrite, because the record that made them obsolete may not be durable yet.
    const dropped = leftovers.filter((name) => !unfinished.includes(name))
    try {
      yield* begin()
    } catch (error) {
      if (!isDiskFull(error) || dropped.length === 0) throw error
      // On a full disk, deleting them first is the only way to open the log.
      yield* removeAll(directory, dropped.splice(0))
      yield* begin()
    }
    const current = segmentFileName(this.#segments.at(-1) as SegmentInfo)
    yield* removeAll(
      directory,
      [...dropped, ...obsolete.map(segmentFileName)].filter((name) => name !== current),
    )
  }

  /** Returns whether the record requires a new segment. */
  needsSegment({ bytes, mayUseReserve }: PendingRecord): boolean {
    const active = this.#activeSegment()
    const reserve = mayUseReserve ? 0 : reservedBytes(active.size)
    return active.offset + recordSize(bytes.length - recordHeaderSize) > active.size - reserve
  }

  /**
   * Writes a record and makes it durable.
   * @throws WalError `ERR_WAL_FULL` if a new segment cannot be allocated; nothing is written
   */
  *write(pending: PendingRecord): Steps {
    if (this.needsSegment(pending)) {
      const bytes = newRecordBuffer()
      writeState(bytes, pending.stateBefore)
      bytes.raw(pending.bytes.view(recordHeaderSize))
      const old = this.#activeSegment()
      yield* this.#createSegment(bytes, pending.stateBefore, this.#segments, this.#nextSize())
      yield { op: 'close', file: old.file }
      return
    }
    const active = this.#activeSegment()
    const { record, checksum } = this.#finishRecord(pending.bytes, active.offset, active.seed)
    yield* writeAll(active.file, record, active.offset, 'writeThrough')
    active.offset += record.length
    this.#lastChecksum = checksum
    this.#lastNumber++
  }

  get shouldPreallocate(): boolean {
    const active = this.#activeSegment()
    return this.#preallocated === null && !active.preallocationStarted && active.offset > active.size / 2
  }

  /** Preallocates the next segment. A lack of space or descriptors is ignored until the segment is needed. */
  *preallocate(): Steps {
    this.#activeSegment().preallocationStarted = true
    try {
      this.#preallocated = yield* this.#allocate('next.tmp', this.#nextSize())
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (!isDiskFull(error) && code !== 'EMFILE' && code !== 'ENFILE') throw error
    }
  }

  /** Stops tracking fully compacted segments and returns their file names. */
  dropCompacted({ compacted }: LogState): readonly string[] {
    let count = 0
    // A segment's live entries end at the next segment's base index.
    while ((this.#segments[count + 1]?.baseIndex ?? Infinity) <= compacted.index) count++
    const dropped = this.#segments.slice(0, count)
    // The manifest is not rewritten until the next rotation, because the disk may be full.
    this.#segments = this.#segments.slice(count)
    return dropped.map(segmentFileName)
  }

  *close(): Steps {
    const segment = this.#preallocated
    const active = this.#active
    this.#preallocated = null
    this.#active = null
    if (segment !== null) yield* discardFile(segment.file, segment.path)
    if (active !== null) yield { op: 'close', file: active.file }
  }

  /** Grows segments gradually. Otherwise the small first segment would fill up before a full-size one was preallocated. */
  #nextSize(): number {
    return Math.min(this.#layout.segmentSize, 4 * this.#activeSegment().size)
  }

  #activeSegment(): ActiveSegment {
    return this.#active as ActiveSegment
  }

  #finishRecord(bytes: ByteWriter, offset: number, seed: number): { record: Uint8Array; checksum: number } {
    const length = bytes.length - recordHeaderSize
    bytes.reserve(recordSize(length) - bytes.length)
    const record = bytes.view()
    const position = { number: this.#lastNumber + 1, offset, prevChecksum: this.#lastChecksum, seed }
    return { record, checksum: finishRecord(record, length, position) }
  }

  /** Atomically creates a segment with its first record and adds it to the manifest. */
  *#createSegment(
    bytes: ByteWriter,
    stateBefore: LogState,
    kept: readonly SegmentInfo[],
    targetSize: number,
  ): Steps {
    const { directory } = this.#layout
    const needed = segmentHeaderSize + recordSize(bytes.length - recordHeaderSize)
    const minSize = (needed + reservedBytes(targetSize) + 4095) & ~4095
    const segment = yield* this.#takeOrAllocate(minSize, Math.max(targetSize, minSize))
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
      size: segment.size,
    })
    const seed = checksumSeed(header)
    const { record, checksum } = this.#finishRecord(bytes, segmentHeaderSize, seed)
    yield* discardOnError(segment, function* () {
      yield* writeAll(segment.file, header, 0)
      yield* writeAll(segment.file, record, segmentHeaderSize)
      yield { op: 'sync', file: segment.file }
    })
    const file = yield* this.#reopen(segment)
    const path = `${directory}/${segmentFileName(name)}`
    try {
      yield { op: 'rename', from: segment.path, to: path }
      yield { op: 'syncDirectory', path: directory }
      yield* this.#writeManifest([...kept, { ...name, firstNumber, baseIndex: stateBefore.lastIndex }])
    } catch (error) {
      // On a full disk the manifest is known to be unchanged, so the segment can be deleted.
      if (isDiskFull(error)) yield* discardFile(file, path)
      else yield* closeQuietly(file)
      throw error
    }
    const offset = segmentHeaderSize + record.length
    this.#active = { file, size: segment.size, seed, offset, preallocationStarted: false }
    this.#lastChecksum = checksum
    this.#lastNumber++
  }

  /** Reopens the file for write-through. */
  *#reopen(segment: PreallocatedSegment): Steps<FileHandle> {
    const file = yield* discardOnError(segment, function* () {
      return (yield { op: 'open', path: segment.path, mode: 'dsync' }) as FileHandle
    })
    try {
      yield { op: 'close', file: segment.file }
    } catch (error) {
      yield* closeQuietly(file)
      throw error
    }
    return file
  }

  /** Returns the preallocated file if it has at least `minSize` bytes, and otherwise allocates `size` bytes. */
  *#takeOrAllocate(minSize: number, size: number): Steps<PreallocatedSegment> {
    const segment = this.#preallocated
    this.#preallocated = null
    if (segment === null) return yield* this.#allocate('segment.tmp', size)
    if (segment.size >= minSize) return segment
    yield* discardFile(segment.file, segment.path)
    return yield* this.#allocate('segment.tmp', size)
  }

  *#allocate(name: string, size: number): Steps<PreallocatedSegment> {
    const path = `${this.#layout.directory}/${name}`
    const file = yield* createFile(path)
    const segment = { file, path, size }
    yield* discardOnError(segment, () => fillWithZeros(file, size))
    return segment
  }

  *#writeManifest(segments: readonly SegmentInfo[]): Steps {
    yield* writeManifest(this.#layout.directory, { identity: this.#identity, segments })
    this.#segments = segments
  }
}

function* removeAll(directory: string, names: readonly string[]): Steps {
  for (const name of names) yield { op: 'remove', path: `${directory}/${name}` }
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

/** Returns the space kept for hard states and compactions at the end of a segment, so that a node with a full disk can vote. */
function reservedBytes(size: number): number {
  return Math.min(64 * 1024, size / 8)
}

function* closeQuietly(file: FileHandle): Steps {
  try {
    yield { op: 'close', file }
  } catch {
    // The caller is already handling an earlier error.
  }
}

/** Runs `steps`, and deletes the file if they fail. */
function* discardOnError<Result>(
  { file, path }: Omit<PreallocatedSegment, 'size'>,
  steps: () => Steps<Result>,
): Steps<Result> {
  try {
    return yield* steps()
  } catch (error) {
    yield* discardFile(file, path)
    throw mapNoSpace(error, path)
  }
}
