/**
 * Appends records and rotates segments. Recovery relies on two rules to distinguish a torn write from corruption:
 * a record is written only after the previous one is durable, and segments are zero-filled before use and never overwritten.
 *
 * A failure is fatal only if it concerns the active segment or leaves the manifest in an unknown state. Any other is
 * reported as a warning, and the operation is tried again later.
 */

import { ByteWriter } from '../../codec/bytes.ts'
import type { FileHandle } from '../fs/file-system.ts'
import {
  bytesPerSync,
  discardFile,
  fillWithZeros,
  ignoreFailure,
  openFile,
  removeIncrementally,
  type Steps,
  syncDirectory,
  writeAll,
} from '../fs/steps.ts'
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
import { isDiskFull, isTransient, mapNoSpace, toWalError, type WalError } from '../fs/wal-error.ts'

export interface SegmentLayout {
  readonly directory: string
  /** The maximum segment size, exceeded only for a single larger record or while rotation fails. */
  readonly segmentSize: number
  /** The size of the segment created at open. */
  readonly firstSegmentSize: number
}

/** Recovery reads a segment in one call, which Node limits to less than 2 GiB. */
const maxGrownSize = 2 ** 31 - 4096

export interface PendingRecord {
  /** Space for the record header, followed by the payload. */
  readonly bytes: ByteWriter
  readonly stateBefore: LogState
  readonly state: LogState
  /** Whether the record may use the reserved space at the end of the segment. */
  readonly mayUseReserve: boolean
}

interface ActiveSegment {
  readonly file: FileHandle
  readonly seed: number
  size: number
  offset: number
  /** Preallocation is tried once per segment, and again if it grows. Retrying on a nearly full disk would keep taking the remaining space. */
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
  /** The number of the record that holds the snapshot. Its segment must be kept. */
  #snapshotRecord: number
  /** Files that could not be deleted. They are tried again with the next deletion or rotation. */
  readonly #undeleted: string[] = []
  readonly #onWarning: (warning: WalError) => void

  constructor(layout: SegmentLayout, recovered: Recovered, onWarning: (warning: WalError) => void) {
    this.#onWarning = onWarning
    this.#layout = layout
    this.#identity = recovered.identity
    this.#segments = recovered.segments
    // The rewritten record takes the chain position of the original.
    this.#lastNumber = (recovered.rewritten?.number ?? 1) - 1
    this.#lastChecksum = recovered.rewritten?.prevChecksum ?? 0
    this.#snapshotRecord = Math.min(recovered.snapshotRecord, this.#lastNumber + 1)
  }

  /** Starts a segment with the rewritten record, and deletes unreferenced files. */
  *begin({ rewritten, state, leftovers }: Recovered): Steps {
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
      if (!isDiskFull(mapNoSpace(error, directory)) || dropped.length === 0) throw error
      // On a full disk, deleting them first is the only way to open the log.
      yield* this.remove(dropped.splice(0))
      yield* begin()
    }
    yield* this.remove([...dropped, ...obsolete.map(segmentFileName)])
  }

  /** Returns whether the record does not fit in the active segment. */
  needsSegment(pending: PendingRecord): boolean {
    const { size } = this.#activeSegment()
    // Room for one more header always remains, so that recovery can detect the truncation of a segment that has grown.
    return this.#endOf(pending) > size - (pending.mayUseReserve ? recordHeaderSize : reservedBytes(size))
  }

  /**
   * Writes a record and makes it durable.
   * @throws WalError `ERR_WAL_FULL` if there is no space for it; nothing is written
   */
  *write(pending: PendingRecord): Steps {
    const isWritten = this.needsSegment(pending) && (yield* this.#rotateOrGrow(pending))
    if (!isWritten) yield* this.#append(pending.bytes)
    if (pending.state.snapshot !== pending.stateBefore.snapshot) this.#snapshotRecord = this.#lastNumber
  }

  *#append(bytes: ByteWriter): Steps {
    const active = this.#activeSegment()
    const { record, checksum } = this.#finishRecord(bytes, active.offset, active.seed)
    yield* writeAll(active.file, record, active.offset)
    active.offset += record.length
    this.#lastChecksum = checksum
    this.#lastNumber++
  }

  /** Writes the record to a new segment and returns true, or else makes room for it in the active segment. */
  *#rotateOrGrow(pending: PendingRecord): Steps<boolean> {
    yield* this.remove([])
    const old = this.#activeSegment()
    const bytes = newRecordBuffer()
    writeState(bytes, pending.stateBefore)
    bytes.raw(pending.bytes.view(recordHeaderSize))
    try {
      yield* this.#createSegment(bytes, pending.stateBefore, this.#segments, this.#nextSize())
    } catch (error) {
      // A quarter of a segment is written before the next attempt.
      const size = alignToPage(
        this.#endOf(pending) + reservedBytes(this.#endOf(pending) * 2) + this.#nextSize() / 4,
      )
      if (!isTransient(error) || size > maxGrownSize) throw error
      yield* this.#grow(size, pending)
      this.#warn('Cannot create a segment, so the current one grows', error)
      return false
    }
    yield* ignoreFailure({ op: 'close', file: old.file })
    return true
  }

  /** Extends the active segment with zeros, up to `size` bytes if the disk has the space. This needs no new descriptor. */
  *#grow(size: number, pending: PendingRecord): Steps {
    const active = this.#activeSegment()
    try {
      while (active.size < size) {
        const end = Math.min(size, active.size + Math.min(bytesPerSync, alignToPage(active.size / 16)))
        yield* fillWithZeros(active.file, active.size, end)
        active.size = end
      }
      active.preallocationStarted = false
    } catch (error) {
      const mapped = mapNoSpace(error, this.#layout.directory)
      if (!isDiskFull(mapped) || this.needsSegment(pending)) throw mapped
    }
  }

  #endOf({ bytes }: PendingRecord): number {
    return this.#activeSegment().offset + recordSize(bytes.length - recordHeaderSize)
  }

  get shouldPreallocate(): boolean {
    const active = this.#activeSegment()
    return this.#preallocated === null && !active.preallocationStarted && active.offset > active.size / 2
  }

  /** Preallocates the next segment. After a transient failure, it is allocated when it is needed. */
  *preallocate(): Steps {
    this.#activeSegment().preallocationStarted = true
    try {
      this.#preallocated = yield* this.#allocate('next.tmp', this.#nextSize())
    } catch (error) {
      if (!isTransient(error)) throw error
      this.#warn('Cannot preallocate a segment', error)
    }
  }

  /** Deletes unreferenced segments, including those that could not be deleted earlier. */
  *remove(names: readonly string[]): Steps {
    for (const name of [...this.#undeleted.splice(0), ...names]) {
      // A new segment may have replaced a leftover of the same name.
      if (this.#segments.some((segment) => segmentFileName(segment) === name)) continue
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
    const minSize = alignToPage(needed + reservedBytes(targetSize))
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
      yield* syncDirectory(directory)
      yield* this.#writeManifest([...kept, { ...name, firstNumber, baseIndex: stateBefore.lastIndex }])
    } catch (error) {
      yield* ignoreFailure({ op: 'close', file })
      // After a transient error the manifest is unchanged. Recovery ignores the segment if it cannot be deleted.
      if (isTransient(error))
        for (const leftover of [segment.path, path]) yield* ignoreFailure({ op: 'remove', path: leftover })
      throw error
    }
    const offset = segmentHeaderSize + record.length
    this.#active = { file, size: segment.size, seed, offset, preallocationStarted: false }
    this.#lastChecksum = checksum
    this.#lastNumber++
  }

  /** Reopens the file so that each write is durable when it completes. */
  *#reopen(segment: PreallocatedSegment): Steps<FileHandle> {
    const file = yield* discardOnError(segment, () => openFile(segment.path, 'dsync'))
    yield* ignoreFailure({ op: 'close', file: segment.file })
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
    const file = yield* openFile(path, 'create')
    const segment = { file, path, size }
    yield* discardOnError(segment, () => fillWithZeros(file, 0, size))
    return segment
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

/** Returns the space kept at the end of a segment, so that a node with a full disk can vote and compact. */
function reservedBytes(size: number): number {
  return Math.min(64 * 1024, size / 8)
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
    throw error
  }
}
