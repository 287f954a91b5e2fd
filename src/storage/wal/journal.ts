/**
 * Writing the log. One record at a time: the next one is written only when the one before is durable, which is what recovery
 * relies on to tell a write that was torn from damage. Segments are filled with zeros before they are used and never rewritten.
 */

import { ByteWriter } from './bytes.ts'
import {
  abandon,
  asFull,
  create,
  type FileHandle,
  fillWithZeros,
  type Steps,
  writeAll,
} from './file-system.ts'
import { type LogState, operationsFor } from './log-state.ts'
import { writeManifest } from './manifest.ts'
import { beginsWithBase, writeOperation } from './operation.ts'
import { recordHeaderSize, recordSize, sealRecord } from './record.ts'
import type { KnownSegment, Recovered } from './recovery.ts'
import { encodeSegmentHeader, fileOf, type Identity, seedOf, segmentHeaderSize } from './segment.ts'
import { isFull } from './wal-error.ts'

/** Where and how to write. */
export interface JournalPlace {
  readonly directory: string
  /** What segments grow to, unless one record needs more. */
  readonly segmentSize: number
  /** Of the segment that is begun when the log is opened: it need not be large, and opening does not take long. */
  readonly firstSegmentSize: number
}

/** What is written as one record. */
export interface JournalRecord {
  /** Room for the record's header, then the payload. */
  readonly bytes: ByteWriter
  /** Where the log stood before. */
  readonly before: LogState
  /** Terms and votes only: they may use the room that others must leave. */
  readonly isVital: boolean
}

/** The segment that is written to. */
interface OpenSegment {
  readonly file: FileHandle
  readonly size: number
  readonly seed: number
  offset: number
  /** Was the next one begun to be made? Where there was no room, to try again with each write would take it from everybody else. */
  isFollowed: boolean
}

/** A file of zeros, to become the next segment. */
interface BlankFile {
  readonly file: FileHandle
  readonly path: string
  readonly size: number
}

/** The files of one log. */
export class Journal {
  readonly #place: JournalPlace
  readonly #identity: Identity
  #segments: readonly KnownSegment[]
  #open: OpenSegment | null = null
  #blank: BlankFile | null = null
  /** The number of the last record, and its checksum. */
  #number: number
  #checksum: number

  constructor(place: JournalPlace, recovered: Recovered) {
    this.#place = place
    this.#identity = recovered.identity
    this.#segments = recovered.segments
    // What is written again takes the place of what was found.
    this.#number = (recovered.rewritten?.number ?? 1) - 1
    this.#checksum = recovered.rewritten?.previous ?? 0
  }

  /** Begins a segment with what has to be written again. */
  *begin({ rewritten, state, leftovers }: Recovered): Steps {
    const { directory, firstSegmentSize } = this.#place
    const unfinished = leftovers.filter((name) => name.endsWith('.tmp'))
    yield* removeAll(directory, unfinished)
    if (this.#segments.length === 0) yield* this.#writeManifest([])
    const before = rewritten?.before ?? state
    // Segments that have nothing else in them give way to the new one.
    const isObsolete = ({ firstNumber }: KnownSegment): boolean => firstNumber > this.#number
    const obsolete = this.#segments.filter(isObsolete)
    const kept = this.#segments.filter((segment) => !isObsolete(segment))
    // Where the log ended when the first of them was begun.
    const last = obsolete[0]?.base ?? before.last
    const begin = (): Steps => {
      const bytes = newPayload()
      if (rewritten === null || !beginsWithBase(rewritten.payload)) writeState(bytes, before)
      if (rewritten !== null) bytes.raw(rewritten.payload)
      return this.#beginSegment(bytes, { ...before, last }, kept, firstSegmentSize)
    }
    // What nothing refers to, as far as can be read, goes only now: that it can be read does not say that it is on the disk.
    const dropped = leftovers.filter((name) => !unfinished.includes(name))
    try {
      yield* begin()
    } catch (error) {
      if (!isFull(error) || dropped.length === 0) throw error
      // Unless there is no room without.
      yield* removeAll(directory, dropped.splice(0))
      yield* begin()
    }
    const current = fileOf(this.#segments.at(-1) as KnownSegment)
    yield* removeAll(
      directory,
      [...dropped, ...obsolete.map(fileOf)].filter((name) => name !== current),
    )
  }

  /** Does it need another segment for that? */
  needsSegment({ bytes, isVital }: JournalRecord): boolean {
    const open = this.#openSegment()
    const reserve = isVital ? 0 : reserveOf(open.size)
    return open.offset + recordSize(bytes.length - recordHeaderSize) > open.size - reserve
  }

  /**
   * Writes a record and makes it durable.
   * @throws WalError `ERR_WAL_FULL` if there is no room for another segment; then nothing has changed
   */
  *write(entry: JournalRecord): Steps {
    if (this.needsSegment(entry)) {
      const bytes = newPayload()
      writeState(bytes, entry.before)
      bytes.raw(entry.bytes.written.subarray(recordHeaderSize))
      const old = this.#openSegment()
      yield* this.#beginSegment(bytes, entry.before, this.#segments, this.#nextSize())
      yield { op: 'close', file: old.file }
      return
    }
    const open = this.#openSegment()
    const { record, checksum } = this.#seal(entry.bytes, open.offset, open.seed)
    yield* writeAll(open.file, record, open.offset, 'writeThrough')
    open.offset += record.length
    this.#checksum = checksum
    this.#number++
  }

  /** Is it time to make the next segment? */
  get wantsBlank(): boolean {
    const open = this.#openSegment()
    return this.#blank === null && !open.isFollowed && open.offset > open.size / 2
  }

  /**
   * Makes the next segment before it is needed. That there is no room for it, or no descriptor, is told when it is needed; a disk that
   * fails is told now.
   */
  *prepareBlank(): Steps {
    this.#openSegment().isFollowed = true
    try {
      this.#blank = yield* this.#makeBlank('next.tmp', this.#nextSize())
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (!isFull(error) && code !== 'EMFILE' && code !== 'ENFILE') throw error
    }
  }

  /** Forgets the segments of which nothing is left in the log. @returns their files */
  drop({ compacted }: LogState): readonly string[] {
    let count = 0
    // What is in one lies before the beginning of the next one.
    while ((this.#segments[count + 1]?.base ?? Infinity) <= compacted.index) count++
    const dropped = this.#segments.slice(0, count)
    // The manifest still names them until the next segment is begun: there may be no room to write it.
    this.#segments = this.#segments.slice(count)
    return dropped.map(fileOf)
  }

  /** Closes the files. */
  *close(): Steps {
    const blank = this.#blank
    const open = this.#open
    this.#blank = null
    this.#open = null
    if (blank !== null) yield* abandon(blank.file, blank.path)
    if (open !== null) yield { op: 'close', file: open.file }
  }

  /** By steps: the small first segment would be used up long before one of full size is filled, and writes would wait for that. */
  #nextSize(): number {
    return Math.min(this.#place.segmentSize, 4 * this.#openSegment().size)
  }

  #openSegment(): OpenSegment {
    return this.#open as OpenSegment
  }

  #seal(bytes: ByteWriter, offset: number, seed: number): { record: Uint8Array; checksum: number } {
    const length = bytes.length - recordHeaderSize
    bytes.length = recordSize(length)
    const record = bytes.written
    const place = { number: this.#number + 1, offset, previous: this.#checksum, seed }
    return { record, checksum: sealRecord(record, length, place) }
  }

  /** The segment is durable, and known, with its first record in it, or there is none. */
  *#beginSegment(bytes: ByteWriter, before: LogState, kept: readonly KnownSegment[], wanted: number): Steps {
    const { directory } = this.#place
    const needed = segmentHeaderSize + recordSize(bytes.length - recordHeaderSize)
    const least = (needed + reserveOf(wanted) + 4095) & ~4095
    const blank = yield* this.#takeBlank(least, Math.max(wanted, least))
    const name = { sequence: (this.#segments.at(-1)?.sequence ?? 0) + 1, firstIndex: before.last + 1 }
    const firstNumber = this.#number + 1
    const header = encodeSegmentHeader({
      identity: this.#identity,
      sequence: name.sequence,
      firstNumber,
      previous: this.#checksum,
      size: blank.size,
    })
    const seed = seedOf(header)
    const { record, checksum } = this.#seal(bytes, segmentHeaderSize, seed)
    yield* orAbandon(blank, function* () {
      yield* writeAll(blank.file, header, 0)
      yield* writeAll(blank.file, record, segmentHeaderSize)
      yield { op: 'sync', file: blank.file }
    })
    const file = yield* this.#reopen(blank)
    const path = `${directory}/${fileOf(name)}`
    try {
      yield { op: 'rename', from: blank.path, to: path }
      yield { op: 'syncDirectory', path: directory }
      yield* this.#writeManifest([...kept, { ...name, firstNumber, base: before.last }])
    } catch (error) {
      // Without room for the manifest nobody knows of the segment, and it can go again.
      if (isFull(error)) yield* abandon(file, path)
      else yield* closeAnyway(file)
      throw error
    }
    const offset = segmentHeaderSize + record.length
    this.#open = { file, size: blank.size, seed, offset, isFollowed: false }
    this.#checksum = checksum
    this.#number++
  }

  /** For the records to come, each of which is durable when it is written. */
  *#reopen(blank: BlankFile): Steps<FileHandle> {
    const file = yield* orAbandon(blank, function* () {
      return (yield { op: 'open', path: blank.path, how: 'through' }) as FileHandle
    })
    try {
      yield { op: 'close', file: blank.file }
    } catch (error) {
      yield* closeAnyway(file)
      throw error
    }
    return file
  }

  /** The one that was made beforehand, if it has `least` bytes; else a new one of `size`. */
  *#takeBlank(least: number, size: number): Steps<BlankFile> {
    const blank = this.#blank
    this.#blank = null
    if (blank === null) return yield* this.#makeBlank('segment.tmp', size)
    if (blank.size >= least) return blank
    yield* abandon(blank.file, blank.path)
    return yield* this.#makeBlank('segment.tmp', size)
  }

  *#makeBlank(name: string, size: number): Steps<BlankFile> {
    const path = `${this.#place.directory}/${name}`
    const file = yield* create(path)
    const blank = { file, path, size }
    yield* orAbandon(blank, () => fillWithZeros(file, size))
    return blank
  }

  *#writeManifest(segments: readonly KnownSegment[]): Steps {
    yield* writeManifest(this.#place.directory, { identity: this.#identity, segments })
    this.#segments = segments
  }
}

function* removeAll(directory: string, names: readonly string[]): Steps {
  for (const name of names) yield { op: 'remove', path: `${directory}/${name}` }
}

/** What an empty payload looks like: the record's header is put before it in the end. */
export function newPayload(capacity = 1024): ByteWriter {
  const bytes = new ByteWriter(capacity)
  bytes.length = recordHeaderSize
  return bytes
}

function writeState(bytes: ByteWriter, state: LogState): void {
  for (const operation of operationsFor(state)) writeOperation(bytes, operation)
}

/** Room at the end of a segment that only terms and votes may use: with a full disk a node can still vote. */
function reserveOf(size: number): number {
  return Math.min(64 * 1024, size / 8)
}

/** The log has ended: that this fails too is no news. */
function* closeAnyway(file: FileHandle): Steps {
  try {
    yield { op: 'close', file }
  } catch {
    // Nothing can be done about it.
  }
}

/** Gives a file up if it cannot be finished. If it was for lack of room, nothing else has happened. */
function* orAbandon<Result>(
  { file, path }: Omit<BlankFile, 'size'>,
  steps: () => Steps<Result>,
): Steps<Result> {
  try {
    return yield* steps()
  } catch (error) {
    yield* abandon(file, path)
    throw asFull(error, path)
  }
}
