/** Group commit. Async writes that arrive during a flush share the next record and fsync. Synchronous writes are flushed inline. */

import { describeCause, UsageError } from '../../core/errors.ts'
import type { Compacted, Unavailable } from '../../core/log/log-reader.ts'
import type { EntryId, LogIndex, Term } from '../../core/types.ts'
import type { FileSystem } from '../fs/file-system.ts'
import { runAsync, runSync, type Steps } from '../fs/steps.ts'
import type { WriteBatch } from '../storage.ts'
import type { LogBounds } from '../validate.ts'
import type { ByteWriter } from '../../codec/bytes.ts'
import { type SegmentWriter, newRecordBuffer } from './segment-writer.ts'
import { type LogState, type Operation, stateAfter, writeOperation } from './operations.ts'
import { recordHeaderSize } from './format.ts'
import type { RecordSpan } from './segment-scanner.ts'
import type { StoredLog } from './stored-log.ts'
import { isDiskFull, WalError } from '../fs/wal-error.ts'

/** Changes that need no fsync stay buffered until the next record, up to this many bytes. */
const maxUnsyncedBytes = 2 ** 20
/** A group stops accepting changes at this size, because a cache miss reads a whole record. A larger change gets its own. */
const maxGroupBytes = 4 * 2 ** 20
/** A new buffer is sized like the previous record plus this margin. */
const bufferMargin = 512
const maxReusedCapacity = maxGroupBytes

/** The effect of one write call on `WalStorage`. */
export interface Change {
  readonly operations: readonly Operation[]
  /** Used to validate later changes while this one is pending. */
  readonly batch: Pick<WriteBatch, 'entries' | 'snapshot'> | null
  /** Estimated size of the encoded operations in bytes. */
  readonly size: number
  readonly mustSync: boolean
}

/** A pending asynchronous change. */
interface Waiter {
  readonly change: Change
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

export interface CommitContext {
  readonly fileSystem: FileSystem
  readonly segments: SegmentWriter
  readonly log: StoredLog
  readonly directory: string
}

/** Orders the writes of one log, and deletes files in the background. */
export class GroupCommitter {
  readonly #context: CommitContext
  readonly #queue: WriteQueue
  #flushing: Promise<void> | null = null
  /** Unreferenced files awaiting deletion. */
  readonly #pendingDelete: string[] = []
  #removing: Promise<void> | null = null
  #failure: WalError | null = null
  #closing: Promise<void> | null = null
  /** The bounds of the log including pending changes, for validating new ones. */
  readonly bounds: LogBounds

  constructor(context: CommitContext) {
    this.#context = context
    const queue = new WriteQueue(context.log.state)
    this.#queue = queue
    this.bounds = {
      get snapshot() {
        return queue.current.state.snapshot
      },
      get compacted() {
        return queue.current.state.compacted
      },
      get lastIndex() {
        return queue.current.state.lastIndex
      },
      term: (index) => queue.term(index) ?? context.log.term(index),
    }
  }

  /** @throws WalError if the log has failed or is closed */
  checkOpen(): void {
    if (this.#failure !== null) throw this.#failure
    if (this.#closing !== null)
      throw new WalError('ERR_WAL_CLOSED', 'The log is closed', { file: this.#context.directory })
  }

  /** Like `checkOpen`, but also throws a UsageError while asynchronous writes are in flight. */
  checkIdle(): void {
    this.checkOpen()
    if (this.#queue.isIdle) return
    throw new UsageError(
      'ERR_WAL_BUSY',
      'Cannot write synchronously while asynchronous writes are in flight',
      'Wait for the pending writes, or use only the asynchronous methods',
    )
  }

  /** Writes and applies a change. One that needs no fsync may only be buffered. */
  writeSync(change: Change): void {
    const group = this.#queue.groupFor(change.size)
    while (this.#queue.hasQueued) this.#commitSync()
    group.add(change.operations)
    if (change.mustSync || group.bytes.length > maxUnsyncedBytes) this.#commitSync(change)
    else this.#applyUnsynced(change)
  }

  /** Queues a change and resolves when it has been applied. */
  enqueue(change: Change): Promise<void> {
    const group = this.#queue.groupFor(change.size)
    group.add(change.operations)
    const mustSync = change.mustSync || group.bytes.length > maxUnsyncedBytes
    if (!mustSync && this.#queue.isIdle) {
      this.#applyUnsynced(change)
      return Promise.resolve()
    }
    if (mustSync) group.mustSync = true
    return new Promise((resolve, reject) => {
      group.waiters.push({ change, resolve, reject })
      // Flush without delay. Writes that arrive meanwhile form the next group.
      this.#flushing ??= this.#flush()
    })
  }

  /** Applies a compaction at once, and adds it to the next record. */
  compact(upTo: EntryId): void {
    const operations = [{ type: 'compact', upTo }] as const
    this.#context.log.apply(operations)
    this.#queue.current.add(operations)
    if (this.#queue.isIdle) this.#queue.current.markApplied()
  }

  /** Flushes pending changes and waits for deletions. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    if (this.#flushing !== null) await this.#flushing
    await this.#removing
    if (this.#failure === null && !this.#queue.current.isEmpty) this.#commitSync()
  }

  #applyUnsynced({ operations }: Change): void {
    this.#context.log.apply(operations)
    this.#queue.current.markApplied()
  }

  /** Writes the oldest group. `change` is the part of it that is not applied yet. */
  #commitSync(change?: Change): void {
    const { fileSystem, segments, log } = this.#context
    const group = this.#queue.take()
    try {
      const record = runSync(fileSystem, this.#commit(group))
      if (change !== undefined) log.apply(change.operations)
      this.#finish(group, record)
      const names = segments.dropCompacted(group.state)
      if (names.length > 0) runSync(fileSystem, segments.remove(names))
    } catch (error) {
      if (!isDiskFull(error)) throw this.#fail(error)
      group.rollBack()
      this.#queue.reset(group)
      throw error
    }
  }

  async #flush(): Promise<void> {
    while (this.#queue.mustSync() && this.#failure === null) {
      const group = this.#queue.take()
      this.#queue.inFlight = group
      try {
        await this.#write(group)
      } catch (error) {
        this.#abort(group, error)
        break
      }
      if (!this.#queue.mustSync()) this.#completeUnsynced()
      this.#startRemoving(group.state)
    }
    if (this.#failure === null && !this.#queue.mustSync()) this.#completeUnsynced()
    this.#flushing = null
  }

  async #write(group: WriteGroup): Promise<void> {
    const { fileSystem } = this.#context
    const removing = this.#removing
    let record: RecordSpan | null
    try {
      record = await runAsync(fileSystem, this.#commit(group))
    } catch (error) {
      if (!isDiskFull(error) || removing === null) throw error
      // Nothing was written. Deletions may free space, so retry once they finish.
      await removing
      record = await runAsync(fileSystem, this.#commit(group))
    }
    this.#queue.inFlight = null
    this.#finish(group, record)
  }

  #finish(group: WriteGroup, record: RecordSpan | null): void {
    this.#complete(group)
    if (record !== null) this.#context.log.markWritten(record)
    this.#queue.reuse(group)
  }

  #complete(group: WriteGroup): void {
    for (const { change, resolve } of group.waiters) {
      this.#context.log.apply(change.operations)
      resolve()
    }
    group.waiters = []
  }

  #completeUnsynced(): void {
    this.#complete(this.#queue.current)
    this.#queue.current.markApplied()
  }

  /** Starts deleting the segments that are obsolete in `state`. */
  #startRemoving(state: LogState): void {
    this.#pendingDelete.push(...this.#context.segments.dropCompacted(state))
    if (this.#pendingDelete.length > 0) this.#removing ??= this.#removePending()
  }

  /** Writes a group atomically, and returns its record. */
  *#commit(group: WriteGroup): Steps<RecordSpan | null> {
    // A deletion may have failed while this group waited for it.
    if (this.#failure !== null) throw this.#failure
    // Skip empty records. A follower submits an empty batch with every heartbeat response.
    if (group.bytes.length === recordHeaderSize) return null
    return yield* this.#context.segments.write(group)
  }

  async #removePending(): Promise<void> {
    try {
      while (this.#pendingDelete.length > 0)
        await runAsync(this.#context.fileSystem, this.#context.segments.remove(this.#pendingDelete.splice(0)))
    } catch (error) {
      this.#fail(error)
    }
    this.#removing = null
  }

  /** Rejects the group and all later changes, which depend on it. Fails the log unless the cause is a full disk. */
  #abort(group: WriteGroup, error: unknown): void {
    this.#queue.inFlight = null
    const waiters = [...group.waiters, ...this.#queue.waiters]
    const reason = isDiskFull(error) ? error : this.#fail(error)
    group.rollBack()
    this.#queue.reset(group)
    // Keep the compaction: it depends only on a durable snapshot, and it frees space.
    const { compacted } = this.#context.log
    if (compacted.index > group.state.compacted.index) this.compact(compacted)
    for (const { reject } of waiters) reject(reason)
  }

  #fail(error: unknown): WalError {
    if (this.#failure !== null) return this.#failure
    const { directory } = this.#context
    const message = `Writing to the log failed: ${describeCause(error)}`
    this.#failure = new WalError('ERR_WAL_FAILED', message, { file: directory }, error)
    const { waiters } = this.#queue
    this.#queue.reset()
    for (const { reject } of waiters) reject(this.#failure)
    return this.#failure
  }
}

/** The groups that are not durable yet. New changes go into the last one. */
export class WriteQueue {
  /** Groups that reached the size limit, oldest first. */
  #full: WriteGroup[] = []
  #current: WriteGroup
  /** The group being written asynchronously. */
  inFlight: WriteGroup | null = null
  /** The buffer of a written group, kept for reuse. */
  #spare: ByteWriter | null = null

  constructor(state: LogState) {
    this.#current = new WriteGroup(state)
  }

  /** The group that accepts new changes. */
  get current(): WriteGroup {
    return this.#current
  }

  /** Returns the group for a change of `size` bytes, starting a new one if necessary. */
  groupFor(size: number): WriteGroup {
    const length = this.#current.bytes.length
    if (length > recordHeaderSize && length + size > maxGroupBytes) {
      this.#full.push(this.#current)
      this.#current = new WriteGroup(this.#current.state)
    }
    // Grow once instead of doubling repeatedly.
    this.#current.bytes.grow(size)
    return this.#current
  }

  mustSync(): boolean {
    return this.#full.length > 0 || this.#current.mustSync
  }

  get isIdle(): boolean {
    return this.inFlight === null && !this.hasQueued
  }

  get hasQueued(): boolean {
    return this.#full.length > 0 || this.#current.waiters.length > 0
  }

  /** The waiters of all queued groups, oldest first. */
  get waiters(): readonly Waiter[] {
    if (this.#full.length === 0) return this.#current.waiters
    return [...this.#full.flatMap(({ waiters }) => waiters), ...this.#current.waiters]
  }

  /** Returns the term at `index` according to pending changes, or `null` if they do not affect it. */
  term(index: LogIndex): Term | Compacted | Unavailable | null {
    if (index > this.#current.state.lastIndex) return 'unavailable'
    return pendingTerm(this.waiters, index) ?? pendingTerm(this.inFlight?.waiters ?? [], index)
  }

  /** Removes and returns the oldest group. */
  take(): WriteGroup {
    const first = this.#full.shift()
    if (first !== undefined) return first
    const group = this.#current
    this.#current = new WriteGroup(
      group.state,
      this.#spare ?? newRecordBuffer(group.bytes.length + bufferMargin),
    )
    this.#spare = null
    return group
  }

  /** Keeps the buffer of a written group for the next one. */
  reuse({ bytes }: WriteGroup): void {
    if (bytes.capacity > maxReusedCapacity) return
    bytes.clear(recordHeaderSize)
    this.#spare = bytes
  }

  /** Drops all waiters and continues with `group` as the only group. */
  reset(group: WriteGroup = this.#current): void {
    this.#full = []
    this.#current = group
    group.waiters = []
  }
}

/** Returns the term at `index` from the latest change that affects it. */
function pendingTerm(waiters: readonly Waiter[], index: LogIndex): Term | Compacted | null {
  for (let i = waiters.length - 1; i >= 0; i--) {
    const batch = waiters[i]?.change.batch ?? null
    if (batch === null) continue
    const entry = batch.entries[index - (batch.entries[0]?.index ?? 0)]
    if (entry !== undefined) return entry.term
    if (batch.snapshot === null) continue
    return index === batch.snapshot.index ? batch.snapshot.term : 'compacted'
  }
  return null
}

/** A node with a full disk must be able to vote, and to free space by recording a snapshot reference and compacting. */
function mayUseReserve(operation: Operation): boolean {
  if (operation.type === 'snapshot') return operation.snapshot.data.length <= 128
  return operation.type === 'hardState' || operation.type === 'compact'
}

/** Changes that are written as one record and become durable together. */
export class WriteGroup {
  /** Space for the record header, followed by the encoded operations. */
  readonly bytes: ByteWriter
  readonly stateBefore: LogState
  #state: LogState
  #mayUseReserve = true
  waiters: Waiter[] = []
  mustSync = false
  /** The prefix of the group that is already visible to reads, and so survives `rollBack`. */
  #applied: { readonly length: number; readonly state: LogState; readonly mayUseReserve: boolean }

  constructor(stateBefore: LogState, bytes: ByteWriter = newRecordBuffer()) {
    this.bytes = bytes
    this.stateBefore = stateBefore
    this.#state = stateBefore
    this.#applied = { length: this.bytes.length, state: stateBefore, mayUseReserve: true }
  }

  /** The log state after this group. */
  get state(): LogState {
    return this.#state
  }

  /** Whether the group may use the space that is reserved for a full disk. */
  get mayUseReserve(): boolean {
    return this.#mayUseReserve
  }

  get isEmpty(): boolean {
    return this.#state === this.stateBefore
  }

  add(operations: readonly Operation[]): void {
    for (const operation of operations) {
      writeOperation(this.bytes, operation)
      this.#state = stateAfter(this.#state, operation)
      if (!mayUseReserve(operation)) this.#mayUseReserve = false
    }
  }

  markApplied(): void {
    this.#applied = { length: this.bytes.length, state: this.#state, mayUseReserve: this.#mayUseReserve }
  }

  /** Discards the changes added since `markApplied`. */
  rollBack(): void {
    this.bytes.clear(this.#applied.length)
    this.#state = this.#applied.state
    this.#mayUseReserve = this.#applied.mayUseReserve
    this.waiters = []
    this.mustSync = false
  }
}
