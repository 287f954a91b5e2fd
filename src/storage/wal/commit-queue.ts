/**
 * The changes that are not durable yet, encoded and grouped into records.
 *
 * The reserve is disk space that stays allocated after the last record, for essential writes on a full disk.
 */

import { InvariantError } from '../../base/errors.ts'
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

/**
 * A group stops accepting changes at this size, because recovery reads a whole record at once. A larger
 * change gets its own group.
 */
const maxGroupBytes = 4 * 2 ** 20
/** A new buffer is sized like the previous record plus this margin. */
const bufferMargin = 512
const maxReusedCapacity = maxGroupBytes
/** Admits a reference to a snapshot file (40 bytes), but no snapshot data that could exhaust the reserve. */
const maxReserveSnapshotBytes = 128

/** The states of a change, each with the states that may follow it. */
const nextStates = {
  /**
   * The caller's promise is pending, and reads do not see the change. It becomes buffered if it needs no
   * fsync and no earlier change is waiting. It is rejected if the WAL fails or the disk is full.
   */
  waiting: ['durable', 'buffered', 'rejected'],
  /** The promise has resolved and reads see the change, so it is kept if its record cannot be written. */
  buffered: ['durable'],
  /** Its record has been written. */
  durable: [],
  rejected: [],
} as const

type ChangeState = keyof typeof nextStates

/** The effect of one write call. */
export class Change implements QueuedChange {
  readonly operations: readonly WalOperation[]
  /** Estimated size of the encoded operations. */
  readonly size: ByteCount
  mustSync: boolean
  resolve: (() => void) | null = null
  reject: ((error: unknown) => void) | null = null
  #state: ChangeState = 'waiting'

  constructor(operations: readonly WalOperation[], size: ByteCount, mustSync: boolean) {
    this.operations = operations
    this.size = size
    this.mustSync = mustSync
  }

  get state(): ChangeState {
    return this.#state
  }

  moveTo(next: ChangeState): void {
    const allowed: readonly ChangeState[] = nextStates[this.#state]
    if (!allowed.includes(next))
      throw new InvariantError(`a change that is ${this.#state} does not become ${next}`)
    this.#state = next
  }

  get mayUseReserve(): boolean {
    return this.operations.every(mayUseReserve)
  }
}

/** A node with a full disk must be able to vote, and to free space by recording a snapshot. */
function mayUseReserve(operation: WalOperation): boolean {
  if (operation.type === 'snapshot') return operation.snapshot.data.length <= maxReserveSnapshotBytes
  return operation.type === 'hardState'
}

/** Changes that are written as one record and become durable together. */
export class WriteGroup implements PendingRecord {
  /** Space for the record header, followed by the encoded operations. */
  readonly bytes: ByteWriter
  readonly changes: Change[] = []
  readonly placed: PlacedOperation[] = []
  mayUseReserve = true
  hasCompaction = false
  /** The segments that the record drops. */
  dropped: readonly Segment[] = []
  readonly #log: StoredLog
  /** The state after the last change that affects it, or `null` if none does. */
  #changedState: LogState | null = null
  #hasStateOperation = false

  constructor(log: StoredLog, bytes: ByteWriter = newRecordBuffer()) {
    this.#log = log
    this.bytes = bytes
  }

  /** @param state - the state of the log after the change */
  add(change: Change, state: LogState): void {
    this.changes.push(change)
    for (const operation of change.operations) this.#write(operation)
    if (change.operations.some(changesState)) this.#changedState = state
    this.mayUseReserve &&= change.mayUseReserve
  }

  /**
   * Call this just before writing. Adds the latest compaction, and a `drop` for each obsolete segment file,
   * so that recovery does not treat it as lost.
   */
  seal(hasCompaction: boolean, dropped: readonly Segment[]): void {
    const { walIndex, compacted } = this.#log
    this.hasCompaction = hasCompaction
    this.dropped = dropped
    if (hasCompaction) this.#write({ type: 'compact', upTo: compacted })
    for (const { sequence } of dropped) this.#write({ type: 'drop', sequence })
    // Like a new segment, the active one may not have a `state` operation yet.
    if (walIndex.statePlacement?.segment !== walIndex.active) this.prepareForNewSegment()
  }

  /**
   * Adds a `state` operation (the log's hard state, bounds, configuration and metadata), if the record
   * changes that state. The segment then does not depend on earlier ones.
   */
  prepareForNewSegment(): void {
    const { walIndex, compacted } = this.#log
    const state = this.#changedState ?? (this.hasCompaction ? walIndex.state : null)
    if (state === null || this.#hasStateOperation) return
    this.#hasStateOperation = true
    // Include the compactions made since the change was queued. This record may drop the segments that they
    // freed, and a state without them would make recovery look for the entries in those segments.
    this.#write({ type: 'state', state: stateAfter(state, { type: 'compact', upTo: compacted }) })
  }

  #write(operation: WalOperation): void {
    this.placed.push(writeOperation(this.bytes, recordHeaderSize, operation))
  }
}

/** The groups that wait to be written. New changes go into the last one. */
export class CommitQueue {
  readonly #log: StoredLog
  /** Groups that reached the size limit, oldest first. */
  #full: WriteGroup[] = []
  #current: WriteGroup
  /** The buffer of a written group, kept for reuse. */
  #spare: ByteWriter | null = null

  constructor(log: StoredLog) {
    this.#log = log
    this.#current = new WriteGroup(log)
  }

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
      this.#current = new WriteGroup(this.#log)
    }
    // Grow once instead of doubling repeatedly.
    this.#current.bytes.grow(change.size)
    const { pending } = this.#log
    pending.add(change)
    if (change.state === 'buffered') pending.visibleCount++
    this.#current.add(change, pending.state)
  }

  /** Removes and returns the oldest group. */
  take(): WriteGroup {
    const first = this.#full.shift()
    if (first !== undefined) return first
    const group = this.#current
    this.#current = new WriteGroup(
      this.#log,
      this.#spare ?? newRecordBuffer(group.bytes.length + bufferMargin),
    )
    this.#spare = null
    return group
  }

  reuse({ bytes }: WriteGroup): void {
    if (bytes.capacity > maxReusedCapacity) return
    bytes.clear(recordHeaderSize)
    this.#spare = bytes
  }

  /** Removes and returns all changes, oldest first. */
  drain(): Change[] {
    const changes = [...this.#full, this.#current].flatMap((group) => group.changes)
    this.#full = []
    this.#current = new WriteGroup(this.#log)
    return changes
  }
}
