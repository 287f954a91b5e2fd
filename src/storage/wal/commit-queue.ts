/** The changes that are not durable yet, encoded and grouped into records. */

import type { ByteWriter } from '../../codec/bytes.ts'
import type { ByteCount } from '../../core/types.ts'
import { recordHeaderSize } from './format.ts'
import {
  changesState,
  type LogState,
  type WalOperation,
  type PlacedOperation,
  stateAfter,
  writeOperation,
} from './operations.ts'
import { newRecordBuffer, type PendingRecord } from './segment-writer.ts'
import type { QueuedChange, StoredLog } from './stored-log.ts'
import type { Segment } from './wal-index.ts'

/** A group stops accepting changes at this size, because recovery reads a whole record at once. A larger change gets its own. */
const maxGroupBytes = 4 * 2 ** 20
/** A new buffer is sized like the previous record plus this margin. */
const bufferMargin = 512
const maxReusedCapacity = maxGroupBytes

/** The effect of one write call on a log, or of one step of relocation. */
export class Change implements QueuedChange {
  readonly log: StoredLog
  readonly operations: readonly WalOperation[]
  /** Estimated size of the encoded operations. */
  readonly size: ByteCount
  mustSync: boolean
  /** Whether the segment of this change must hold the state of the log. */
  needsState: boolean
  /** A relocation only repeats live data, so the log does not see it. */
  isRelocation = false
  /** Whether the change is visible to reads, and so is kept if its record cannot be written. */
  isApplied = false
  /** The state of the log after this change. Set when it is queued. */
  state: LogState
  resolve: (() => void) | null = null
  reject: ((error: unknown) => void) | null = null

  constructor(log: StoredLog, operations: readonly WalOperation[], size: ByteCount, mustSync: boolean) {
    this.log = log
    this.operations = operations
    this.size = size
    this.mustSync = mustSync
    // The first write stores the name of a log.
    this.needsState = !log.exists || operations.some(changesState)
    this.state = log.pending.state
  }

  get isDeletion(): boolean {
    return this.operations[0]?.type === 'delete'
  }

  /** Whether the change may use the space that is reserved for a full disk. */
  get mayUseReserve(): boolean {
    return !this.isRelocation && this.operations.every(mayUseReserve)
  }
}

/** A node with a full disk must be able to vote, and to free space by recording a snapshot reference or deleting a log. */
function mayUseReserve(operation: WalOperation): boolean {
  if (operation.type === 'snapshot') return operation.snapshot.data.length <= 128
  return operation.type === 'hardState' || operation.type === 'delete'
}

/** Changes that are written as one record and become durable together. */
export class WriteGroup implements PendingRecord {
  /** Space for the record header, followed by the encoded operations. */
  readonly bytes: ByteWriter
  readonly changes: Change[] = []
  readonly placed: PlacedOperation[] = []
  mayUseReserve = true
  /** The logs whose compaction the record holds. */
  compacted: ReadonlySet<StoredLog> | null = null
  /** The segments that the record drops. */
  dropped: readonly Segment[] = []
  /** The logs whose state the record holds. */
  #withState: Set<StoredLog> | null = null

  constructor(bytes: ByteWriter = newRecordBuffer()) {
    this.bytes = bytes
  }

  add(change: Change): void {
    this.changes.push(change)
    for (const operation of change.operations) this.#write(change.log.indexed.number, operation)
    this.mayUseReserve &&= change.mayUseReserve
  }

  /** Adds the operations that depend on the moment of writing. `active` is the segment that the record is meant for. */
  seal(active: Segment, compacted: ReadonlySet<StoredLog> | null, dropped: readonly Segment[]): void {
    this.compacted = compacted
    this.dropped = dropped
    for (const { indexed, compacted: upTo } of compacted ?? [])
      this.#write(indexed.number, { type: 'compact', upTo })
    for (const { sequence } of dropped) this.#write(0, { type: 'drop', sequence })
    this.#addStates(active)
  }

  prepareForNewSegment(): void {
    this.#addStates(null)
  }

  /** Adds the state of each log that the record changes, unless `segment` already holds it. */
  #addStates(segment: Segment | null): void {
    // The last change of each log has its final state.
    for (let i = this.changes.length - 1; i >= 0; i--) {
      const { log, state, needsState } = this.changes[i] as Change
      if (needsState) this.#addState(log, state, segment)
    }
    for (const log of this.compacted ?? []) this.#addState(log, log.indexed.state, segment)
  }

  #addState(log: StoredLog, state: LogState, segment: Segment | null): void {
    const { number, name, statePlacement } = log.indexed
    if (statePlacement?.segment === segment || this.#withState?.has(log) === true) return
    this.#withState ??= new Set()
    this.#withState.add(log)
    // Include the compactions made since the change was queued. This record may drop the segments that they freed, and
    // a state without them would make recovery look for the entries in those segments.
    this.#write(number, {
      type: 'state',
      name,
      state: stateAfter(state, { type: 'compact', upTo: log.compacted }),
    })
  }

  #write(log: number, operation: WalOperation): void {
    this.placed.push(writeOperation(this.bytes, recordHeaderSize, log, operation))
  }
}

/** The groups that wait to be written. New changes go into the last one. */
export class CommitQueue {
  /** Groups that reached the size limit, oldest first. */
  #full: WriteGroup[] = []
  #current = new WriteGroup()
  /** The buffer of a written group, kept for reuse. */
  #spare: ByteWriter | null = null

  /** The group that accepts new changes. */
  get current(): WriteGroup {
    return this.#current
  }

  get isEmpty(): boolean {
    return this.#full.length === 0 && this.#current.changes.length === 0
  }

  add(change: Change): void {
    const { length } = this.#current.bytes
    if (length > recordHeaderSize && length + change.size > maxGroupBytes) {
      this.#full.push(this.#current)
      this.#current = new WriteGroup()
    }
    // Grow once instead of doubling repeatedly.
    this.#current.bytes.grow(change.size)
    const { pending } = change.log
    if (!change.isRelocation) pending.add(change)
    if (change.isApplied) pending.visibleCount++
    change.state = pending.state
    this.#current.add(change)
  }

  /** Removes and returns the oldest group. */
  take(): WriteGroup {
    const first = this.#full.shift()
    if (first !== undefined) return first
    const group = this.#current
    this.#current = new WriteGroup(this.#spare ?? newRecordBuffer(group.bytes.length + bufferMargin))
    this.#spare = null
    return group
  }

  /** Keeps the buffer of a written group for the next one. */
  reuse({ bytes }: WriteGroup): void {
    if (bytes.capacity > maxReusedCapacity) return
    bytes.clear(recordHeaderSize)
    this.#spare = bytes
  }

  /** Removes and returns all changes, oldest first. */
  drain(): Change[] {
    const changes = [...this.#full, this.#current].flatMap((group) => group.changes)
    this.#full = []
    this.#current = new WriteGroup()
    return changes
  }
}
