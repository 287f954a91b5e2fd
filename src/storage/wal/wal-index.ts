/**
 * What the segments contain: the durable state of each log, where its live data is, and how much of each segment is live.
 * Recovery and the writer update it with the same operations.
 *
 * Any segment without live data can be deleted, so replay must not depend on the operations in it. The latest write of each
 * entry and snapshot counts, and a log's state is complete in the latest segment that changed it.
 */

import { invariant } from '../../core/errors.ts'
import type { ByteCount, EntryId } from '../../core/types.ts'
import type { WalError } from '../fs/wal-error.ts'
import { ExtentList, type ReleaseExtent } from './extent-list.ts'
import {
  type ChainPosition,
  type ListedSegment,
  maskAt,
  recordHeaderSize,
  segmentHeaderSize,
} from './format.ts'
import { emptyState, type EntryRun, type LogState, type PlacedOperation, stateAfter } from './operations.ts'
import type { SegmentFile } from './segment-scanner.ts'

export class Segment implements SegmentFile, ListedSegment {
  readonly sequence: number
  readonly path: string
  readonly seed: number
  /** The position of the first record. */
  readonly start: ChainPosition
  end: ChainPosition | null = null
  copies: Uint8Array | null
  /** The offset after the last record. */
  size: ByteCount = segmentHeaderSize
  /** The size of the states, snapshots and extents that the logs need. */
  liveBytes: ByteCount = 0
  /** The part of `liveBytes` that is in extents. */
  entryBytes: ByteCount = 0
  /** The numbers of the logs with an operation in this segment, live or not. */
  readonly logs: Set<number> = new Set()
  /** Set while relocation reads the file, which must not be deleted meanwhile. */
  isPinned = false
  /** The numbers of the damaged logs for which this segment is neither deleted, relocated nor rewritten. */
  readonly keptFor: Set<number> = new Set()

  constructor(sequence: number, { path, seed, copies }: SegmentFile, start: ChainPosition) {
    this.sequence = sequence
    this.path = path
    this.seed = seed
    this.copies = copies
    this.start = start
  }
}

export interface RecordLocation {
  readonly segment: Segment
  readonly offset: number
  readonly mask: number
}

/** The location of a live state or snapshot. */
interface Placement {
  readonly segment: Segment
  readonly length: ByteCount
}

export interface IndexedLog {
  /** Identifies the log in records. It is not reused while a segment refers to it. */
  readonly number: number
  /** Empty for the log of a `WalStorage`. */
  name: string
  /** The durable state, plus the compactions that the next record will hold. */
  state: LogState
  readonly extents: ExtentList
  /** The latest `state` operation. All later changes of the state are in the same segment. */
  statePlacement: Placement | null
  snapshotPlacement: Placement | null
  /** Set if recovery found that the log may have lost a write. It can then only be deleted. */
  damage: WalError | null
}

export class WalIndex {
  /** By sequence number, oldest first. */
  readonly segments: Map<number, Segment> = new Map()
  /** By number. */
  readonly logs: Map<number, IndexedLog> = new Map()
  /** The newest segment. */
  active: Segment | null = null
  /** The total `size` of the segments. */
  size: ByteCount = 0
  liveBytes: ByteCount = 0
  /** Changes when a segment is added or removed, or a log is deleted. */
  version = 0
  /** The numbers of the deleted logs. */
  readonly #tombstones: Set<number>
  /** The segments without live data. */
  readonly #unused = new Set<Segment>()
  #lastNumber: number

  constructor(tombstones: readonly number[]) {
    this.#tombstones = new Set(tombstones)
    this.#lastNumber = tombstones.reduce((max, number) => Math.max(max, number), 0)
  }

  /** Adds an empty log. */
  createLog(name: string, number: number = this.#lastNumber + 1): IndexedLog {
    const extents = new ExtentList(this.#releaseExtent)
    const placements = { statePlacement: null, snapshotPlacement: null }
    const log = { number, name, state: emptyState, extents, ...placements, damage: null }
    this.logs.set(number, log)
    this.#lastNumber = Math.max(this.#lastNumber, number)
    return log
  }

  addSegment(segment: Segment): void {
    this.segments.set(segment.sequence, segment)
    this.#unused.add(segment)
    this.active = segment
    this.size += segment.size
    this.version++
  }

  resize(segment: Segment, size: ByteCount): void {
    this.size += size - segment.size
    segment.size = size
  }

  removeSegment(segment: Segment): void {
    invariant(this.#unused.delete(segment), 'a segment with live data is kept')
    this.segments.delete(segment.sequence)
    this.size -= segment.size
    this.version++
  }

  /** Returns the segments that can be deleted once all compactions so far are durable. */
  obsoleteSegments(): Segment[] {
    const obsolete: Segment[] = []
    for (const segment of this.#unused)
      if (segment !== this.active && !segment.isPinned && segment.keptFor.size === 0) obsolete.push(segment)
    return obsolete
  }

  /**
   * Returns the deleted logs that still have operations in a segment, and forgets the others. The segment with the
   * tombstone may be dropped before an older one with the log's data. Replay would then bring the log back, unless the
   * manifest lists it.
   */
  neededTombstones(): number[] {
    const segments = [...this.segments.values()]
    for (const number of this.#tombstones)
      if (!segments.some(({ logs }) => logs.has(number))) this.#tombstones.delete(number)
    return [...this.#tombstones]
  }

  /** Records that a segment has an operation of a log, and returns that log unless it is deleted. */
  mention(segment: Segment, number: number): IndexedLog | null {
    segment.logs.add(number)
    return this.#tombstones.has(number) ? null : (this.logs.get(number) ?? this.createLog('', number))
  }

  /** Returns the segments with live data of a log. */
  segmentsOf({ extents, statePlacement, snapshotPlacement }: IndexedLog): Segment[] {
    const sequences = new Set([statePlacement?.segment.sequence, snapshotPlacement?.segment.sequence])
    for (let position = 0; position < extents.length; position++) sequences.add(extents.at(position).sequence)
    return [...this.segments.values()].filter(({ sequence }) => sequences.has(sequence))
  }

  /** Applies an operation of a durable record. */
  apply(record: RecordLocation, placed: PlacedOperation): void {
    const { log: number, operation, length } = placed
    const { segment } = record
    const log = operation.type === 'drop' ? null : this.mention(segment, number)
    if (log === null) return
    log.state = stateAfter(log.state, operation)
    switch (operation.type) {
      case 'state':
        log.name = operation.name
        // The table and its copies repeat the name. If all counted as garbage, a segment of idle logs with long names
        // would be less than half live, and would be relocated again and again.
        log.statePlacement = this.#move(log.statePlacement, { segment, length: length + log.name.length })
        log.extents.dropBefore(log.state.compacted.index + 1)
        log.extents.dropFrom(log.state.lastIndex + 1)
        return
      case 'entries':
      case 'copy':
        this.#addExtent(log, operation, record, placed)
        return
      case 'install':
      case 'snapshot':
        if (operation.type === 'install') log.extents.dropFrom(0)
        log.snapshotPlacement = this.#move(log.snapshotPlacement, { segment, length })
        return
      case 'compact':
        log.extents.dropBefore(log.state.compacted.index + 1)
        return
      case 'delete':
        this.#delete(log)
        break
      case 'hardState':
      case 'confState':
      case 'metadata':
      case 'drop':
    }
  }

  /** Applies a compaction ahead of its record, so that the same record can drop the segments that it frees. */
  compact(log: IndexedLog, upTo: EntryId): void {
    log.state = stateAfter(log.state, { type: 'compact', upTo })
    log.extents.dropBefore(log.state.compacted.index + 1)
  }

  #addExtent(log: IndexedLog, run: EntryRun, record: RecordLocation, placed: PlacedOperation): void {
    const first = Math.max(run.first, log.state.compacted.index + 1)
    const count = run.first + run.count - first
    if (count <= 0) return
    const { segment } = record
    const { length, checksum } = placed
    const offset = record.offset + recordHeaderSize + placed.offset
    const mask = maskAt(record.mask, placed.offset)
    if (run.type === 'entries') log.extents.dropFrom(first)
    log.extents.insert({
      first,
      count,
      term: run.term,
      sequence: segment.sequence,
      offset,
      length,
      mask,
      checksum,
    })
    segment.entryBytes += length
    this.#addLive(segment, length)
  }

  readonly #releaseExtent: ReleaseExtent = (sequence, length) => {
    const segment = this.segments.get(sequence) as Segment
    segment.entryBytes -= length
    this.#removeLive(segment, length)
  }

  #delete(log: IndexedLog): void {
    log.extents.dropFrom(0)
    log.statePlacement = this.#move(log.statePlacement, null)
    log.snapshotPlacement = this.#move(log.snapshotPlacement, null)
    if (log.damage !== null) for (const { keptFor } of this.segments.values()) keptFor.delete(log.number)
    this.logs.delete(log.number)
    this.#tombstones.add(log.number)
    this.version++
  }

  #move(from: Placement | null, to: Placement | null): Placement | null {
    if (to !== null) this.#addLive(to.segment, to.length)
    if (from !== null) this.#removeLive(from.segment, from.length)
    return to
  }

  #addLive(segment: Segment, bytes: ByteCount): void {
    if (segment.liveBytes === 0) this.#unused.delete(segment)
    segment.liveBytes += bytes
    this.liveBytes += bytes
  }

  #removeLive(segment: Segment, bytes: ByteCount): void {
    segment.liveBytes -= bytes
    this.liveBytes -= bytes
    if (segment.liveBytes === 0) this.#unused.add(segment)
  }
}
