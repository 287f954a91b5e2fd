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
import { isDiskFull, WalError } from '../fs/wal-error.ts'

/** Changes that need no fsync stay buffered until the next record, up to this many bytes. */
const maxUnsyncedBytes = 2 ** 20
/** A group stops accepting changes at this size. A single larger change gets its own record. */
const maxGroupBytes = 16 * 2 ** 20
/** A new buffer is sized like the previous record plus this margin. */
const bufferMargin = 512
const maxReusedCapacity = 2 ** 17

/** The effect of one write call on `WalStorage`. */
export interface Change<Result> {
  readonly operations: readonly Operation[]
  /** Used to validate later changes while this one is pending. */
  readonly batch: Pick<WriteBatch, 'entries' | 'snapshot'> | null
  /** Estimated size of the encoded operations in bytes. */
  readonly size: number
  readonly mustSync: boolean
  /** Makes the change visible to reads. */
  apply(): Result
}

/** A pending asynchronous change. */
interface Waiter {
  readonly change: Change<unknown>
  /** Applies the change and resolves its promise. */
  readonly complete: () => void
  readonly reject: (error: unknown) => void
}

export interface CommitContext {
  readonly fileSystem: FileSystem
  readonly segments: SegmentWriter
  readonly directory: string
}

/** Orders the writes of one log, and preallocates and deletes files in the background. */
export class GroupCommitter {
  readonly #context: CommitContext
  readonly #queue: WriteQueue
  #flushing: Promise<void> | null = null
  #preallocating: Promise<void> | null = null
  /** Unreferenced files awaiting deletion. */
  readonly #pendingDelete: string[] = []
  #removing: Promise<void> | null = null
  #failure: WalError | null = null
  #closing: Promise<void> | null = null
  /** The latest compaction, which may not be durable yet. */
  #compacted: EntryId
  /** The bounds of the log including pending changes, for validating new ones. */
  readonly bounds: LogBounds

  constructor(
    context: CommitContext,
    state: LogState,
    storedTerm: (index: LogIndex) => Term | Compacted | Unavailable,
  ) {
    this.#context = context
    const queue = new WriteQueue(state)
    this.#queue = queue
    this.#compacted = state.compacted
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
      term: (index) => queue.term(index) ?? storedTerm(index),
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
  writeSync<Result>(change: Change<Result>): Result {
    const group = this.#queue.groupFor(change.size)
    while (this.#queue.hasQueued) this.#commitSync()
    group.add(change.operations)
    const shouldFlush = change.mustSync || group.bytes.length > maxUnsyncedBytes
    if (shouldFlush) this.#commitSync()
    const result = change.apply()
    group.markApplied()
    if (shouldFlush) this.#queue.reuse(group)
    if (shouldFlush) this.#removeCompactedSync(group.state)
    return result
  }

  /** Queues a change and resolves when it has been applied. */
  enqueue<Result>(change: Change<Result>): Promise<Result> {
    const group = this.#queue.groupFor(change.size)
    group.add(change.operations)
    const mustSync = change.mustSync || group.bytes.length > maxUnsyncedBytes
    if (!mustSync && this.#queue.isIdle) {
      const result = change.apply()
      group.markApplied()
      return Promise.resolve(result)
    }
    if (mustSync) group.mustSync = true
    return new Promise((resolve, reject) => {
      group.waiters.push({
        change,
        complete: () => {
          resolve(change.apply())
        },
        reject,
      })
      // Flush without delay. Writes that arrive meanwhile form the next group.
      this.#flushing ??= this.#flush()
    })
  }

  /** Adds a compaction that is already applied in memory to the next record. */
  addCompaction(upTo: EntryId): void {
    this.#compacted = upTo
    this.#queue.current.add([{ type: 'compact', upTo }])
    if (this.#queue.isIdle) this.#queue.current.markApplied()
  }

  /** Flushes pending changes and closes the files. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    if (this.#flushing !== null) await this.#flushing
    if (this.#preallocating !== null) await this.#preallocating
    await this.#removing
    const { fileSystem, segments } = this.#context
    try {
      if (this.#failure === null && !this.#queue.current.isEmpty) {
        const { state } = this.#queue.current
        this.#commitSync()
        this.#removeCompactedSync(state)
      }
      if (this.#failure === null) this.#runOrFail(segments.close())
    } finally {
      try {
        runSync(fileSystem, segments.close())
      } catch {
        // Files are still open only after a failure, which has already been reported.
      }
    }
  }

  #commitSync(): void {
    const group = this.#queue.take()
    try {
      runSync(this.#context.fileSystem, this.#commit(group))
    } catch (error) {
      if (!isDiskFull(error)) throw this.#fail(error)
      group.rollBack()
      this.#queue.reset(group)
      throw error
    }
  }

  #removeCompactedSync(state: LogState): void {
    const { segments } = this.#context
    const names = segments.dropCompacted(state)
    if (names.length > 0) this.#runOrFail(segments.remove(names))
  }

  #runOrFail(steps: Steps): void {
    try {
      runSync(this.#context.fileSystem, steps)
    } catch (error) {
      throw this.#fail(error)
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
      this.#startBackgroundWork(group.state)
    }
    if (this.#failure === null && !this.#queue.mustSync()) this.#completeUnsynced()
    this.#flushing = null
  }

  async #write(group: WriteGroup): Promise<void> {
    const { fileSystem, segments } = this.#context
    if (this.#preallocating !== null && segments.needsSegment(group)) await this.#preallocating
    const background = [this.#removing, this.#preallocating].filter((work) => work !== null)
    try {
      await runAsync(fileSystem, this.#commit(group))
    } catch (error) {
      if (!isDiskFull(error) || background.length === 0) throw error
      // Nothing was written. Deletions or an aborted preallocation may free space, so retry once they finish.
      await Promise.all(background)
      await runAsync(fileSystem, this.#commit(group))
    }
    // Update the queue first, because a resolved caller may write again.
    this.#queue.inFlight = null
    this.#queue.reuse(group)
    for (const { complete } of group.waiters) complete()
  }

  /** Starts deleting obsolete files and preallocating the next segment, as needed. */
  #startBackgroundWork(state: LogState): void {
    const { fileSystem, segments } = this.#context
    this.#pendingDelete.push(...segments.dropCompacted(state))
    if (this.#pendingDelete.length > 0) this.#removing ??= this.#removePending()
    if (this.#preallocating !== null || !segments.shouldPreallocate) return
    this.#preallocating = runAsync(fileSystem, segments.preallocate())
      .catch((error: unknown) => {
        this.#fail(error)
      })
      .finally(() => {
        this.#preallocating = null
      })
  }

  #completeUnsynced(): void {
    const group = this.#queue.current
    const waiters = group.waiters
    group.waiters = []
    for (const { complete } of waiters) complete()
    group.markApplied()
  }

  /** Writes a group atomically. */
  *#commit(group: WriteGroup): Steps {
    // A background task may have failed while this group waited for it.
    if (this.#failure !== null) throw this.#failure
    // Skip empty records. A follower submits an empty batch with every heartbeat response.
    if (group.bytes.length === recordHeaderSize) return
    yield* this.#context.segments.write(group)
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
    if (this.#compacted.index > group.state.compacted.index) this.addCompaction(this.#compacted)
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
    if (size > maxReusedCapacity) this.#current.bytes.grow(size)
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
