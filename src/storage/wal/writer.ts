/** Who writes when: at once for who calls synchronously, else one record after the other, each of all that was asked for meanwhile. */

import { describeCause, isRaftError, UsageError } from '../../core/errors.ts'
import type { Compacted, Unavailable } from '../../core/log/log-reader.ts'
import type { EntryId, LogIndex, Term } from '../../core/types.ts'
import type { Outline } from '../check-fit.ts'
import { Aside, putBackAside, takeFromAside } from './aside.ts'
import {
  type DirectoryLock,
  type FileSystem,
  removeSlowly,
  runSteps,
  startSteps,
  type Steps,
} from './file-system.ts'
import type { Journal } from './journal.ts'
import { filedIn, type LogState } from './log-state.ts'
import type { SnapshotMark } from './operation.ts'
import { recordHeaderSize } from './record.ts'
import type { Identity } from './segment.ts'
import { type SnapshotBody, snapshotFileOf, writeSnapshotFile } from './snapshot-file.ts'
import { isFull, WalError } from './wal-error.ts'
import type { Change, WriteGroup } from './write-group.ts'
import { WriteQueue } from './write-queue.ts'

/** What need not be durable waits for something that must, up to so many bytes. */
const lazyLimit = 2 ** 20

/** What it works with. */
export interface WriterParts {
  readonly system: FileSystem
  readonly journal: Journal
  readonly directory: string
  readonly identity: Identity
  readonly lock: DirectoryLock
}

/** The writing side of one log. */
export class Writer {
  readonly #parts: WriterParts
  readonly #queue: WriteQueue
  /** While `#flush` runs. */
  #flushing: Promise<void> | null = null
  #preparing: Promise<void> | null = null
  readonly #aside: Aside
  /** Files that nothing refers to any more. They are removed beside the writes. */
  readonly #leftovers: string[] = []
  /** While there are any. */
  #removing: Promise<void> | null = null
  #failure: WalError | null = null
  #closing: Promise<void> | null = null
  /** The snapshot whose bytes are in a file. */
  #filed: SnapshotMark | null
  /** Up to where the log was last compacted for who reads, written or not. */
  #compacted: EntryId
  /** What fits is judged by what was asked for, durable or not. */
  readonly outline: Outline

  constructor(
    parts: WriterParts,
    state: LogState,
    stored: (index: LogIndex) => Term | Compacted | Unavailable,
  ) {
    this.#parts = parts
    this.#aside = new Aside(parts.system, parts.directory, parts.identity)
    const queue = new WriteQueue(state)
    this.#queue = queue
    this.#filed = filedIn(state)
    this.#compacted = state.compacted
    this.outline = {
      get snapshot() {
        return queue.filling.state.snapshot
      },
      get compacted() {
        return queue.filling.state.compacted
      },
      get lastIndex() {
        return queue.filling.state.last
      },
      term: (index) => queue.term(index) ?? stored(index),
    }
  }

  /** The failure that has ended it; `null` while there is none. */
  get failure(): WalError | null {
    return this.#failure
  }

  /** @throws WalError if nothing can be written any more */
  checkOpen(): void {
    if (this.#failure !== null) throw this.#failure
    if (this.#closing !== null)
      throw new WalError('ERR_WAL_CLOSED', 'The log was closed', { file: this.#parts.directory })
  }

  /** @throws WalError if nothing can be written any more, UsageError while asynchronous writes are under way */
  checkIdle(): void {
    this.checkOpen()
    if (this.#queue.isIdle && this.#aside.isIdle) return
    throw new UsageError(
      'ERR_WAL_BUSY',
      'A synchronous call was made while asynchronous writes are under way',
      'Use either the one or the other kind of calls, or wait for the promises first',
    )
  }

  /** Makes a change and waits until it is durable. */
  now<Result>(change: Change<Result>): Result {
    const group = this.#queue.roomFor(change.size)
    while (this.#queue.isAwaited) this.#commitNow()
    group.add(change)
    const isWritten = !change.isLazy || group.bytes.length > lazyLimit
    if (isWritten) this.#commitNow()
    const result = change.apply()
    group.settle()
    if (isWritten) this.#queue.reuse(group)
    if (isWritten) this.#run(this.#remove(this.#obsolete(group.state)))
    return result
  }

  /** Makes a change when its turn comes. */
  later<Result>(change: Change<Result>): Promise<Result> {
    const group = this.#queue.roomFor(change.size)
    group.add(change)
    const isLazy = change.isLazy && group.bytes.length <= lazyLimit
    if (isLazy && this.#queue.isIdle) {
      const result = change.apply()
      group.settle()
      return Promise.resolve(result)
    }
    if (!isLazy) group.mustSync = true
    return new Promise((resolve, reject) => {
      group.waiting.push({
        change,
        settle: () => {
          resolve(change.apply())
        },
        reject,
      })
      // At once: who asks while it is written is written together.
      this.#flushing ??= this.#flush()
    })
  }

  /**
   * Makes a change whose bytes are many. They are written first, while the log goes on, and if there is no room for them nothing else
   * suffers.
   * @param check - does the change still fit? Throws if it does not
   */
  async afterBody<Result>(change: Change<Result>, body: SnapshotBody, check: () => void): Promise<Result> {
    // Whoever asks before the log is closed is served.
    this.checkOpen()
    const goOn = (): void => {
      const { failure } = this
      if (failure !== null) throw failure
    }
    const tell = (): Promise<Result> => {
      goOn()
      check()
      return this.later({ ...change, body: { ...body, isAside: true } })
    }
    try {
      return await this.#aside.write(body, goOn, tell)
    } catch (error) {
      throw isRaftError(error) ? error : this.#fail(error)
    }
  }

  /** Notes a compaction that has been done already, to be written with what comes next. */
  noteCompaction(upTo: EntryId): void {
    this.#compacted = upTo
    this.#queue.filling.add({ operations: [{ type: 'compact', upTo }], body: null })
    if (this.#queue.isIdle) this.#queue.filling.settle()
  }

  /** Writes what is left, and gives the directory back. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    await this.#aside.settled()
    if (this.#flushing !== null) await this.#flushing
    if (this.#preparing !== null) await this.#preparing
    await this.#removing
    const { system, journal, lock } = this.#parts
    try {
      if (this.#failure === null && !this.#queue.filling.isEmpty) {
        const { state } = this.#queue.filling
        this.#commitNow()
        this.#run(this.#remove(this.#obsolete(state)))
      }
      if (this.#failure === null) this.#run(journal.close())
    } finally {
      // Does nothing if that is done already.
      closeAnyway(system, journal)
      lock.release()
    }
  }

  #commitNow(): void {
    const group = this.#queue.take()
    try {
      runSteps(this.#parts.system, this.#commit(group))
    } catch (error) {
      if (!isFull(error)) throw this.#fail(error)
      group.rewind()
      this.#queue.reset(group)
      throw error
    }
  }

  #run(steps: Steps): void {
    try {
      runSteps(this.#parts.system, steps)
    } catch (error) {
      throw this.#fail(error)
    }
  }

  async #flush(): Promise<void> {
    while (this.#queue.mustSync() && this.#failure === null) {
      const group = this.#queue.take()
      this.#queue.underWay = group
      try {
        await this.#write(group)
      } catch (error) {
        this.#giveUp(group, error)
        break
      }
      if (!this.#queue.mustSync()) this.#settleLazy()
      this.#afterwards(group.state)
    }
    if (this.#failure === null && !this.#queue.mustSync()) this.#settleLazy()
    this.#flushing = null
  }

  async #write(group: WriteGroup): Promise<void> {
    const { system, journal } = this.#parts
    if (this.#preparing !== null && journal.needsSegment(group)) await this.#preparing
    const beside = [this.#removing, this.#preparing].filter((work) => work !== null)
    try {
      await startSteps(system, this.#commit(group))
    } catch (error) {
      if (!isFull(error) || beside.length === 0) throw error
      // Nothing has happened. There is room when old files are gone, or a segment for which there is not enough.
      await Promise.all(beside)
      await startSteps(system, this.#commit(group))
    }
    // Before anybody hears of it: who hears of it may call again.
    this.#queue.underWay = null
    this.#queue.reuse(group)
    for (const { settle } of group.waiting) settle()
  }

  /** What nobody need wait for. */
  #afterwards(state: LogState): void {
    const { system, journal } = this.#parts
    this.#leftovers.push(...this.#obsolete(state))
    if (this.#leftovers.length > 0) this.#removing ??= this.#removeLeftovers()
    if (this.#preparing !== null || !journal.wantsBlank) return
    this.#preparing = startSteps(system, journal.prepareBlank())
      .catch((error: unknown) => {
        this.#fail(error)
      })
      .finally(() => {
        this.#preparing = null
      })
  }

  #settleLazy(): void {
    const group = this.#queue.filling
    const waiting = group.waiting
    group.waiting = []
    for (const { settle } of waiting) settle()
    group.settle()
  }

  /** All or nothing of a group. */
  *#commit(group: WriteGroup): Steps {
    const { directory, identity, journal } = this.#parts
    const { body } = group
    // What goes on beside the log may have failed while it was waited for.
    if (this.#failure !== null) throw this.#failure
    // Nothing to write, and all before it is durable: a follower's answers to heartbeats ask for that twenty times a second.
    if (group.bytes.length === recordHeaderSize) return
    if (body?.isAside === true) yield* takeFromAside(directory, body.mark)
    else if (body !== null) yield* writeSnapshotFile(directory, identity, body)
    try {
      yield* journal.write(group)
    } catch (error) {
      // Nobody knows of the snapshot, and it takes room that there is not.
      if (isFull(error) && body !== null)
        yield* body.isAside ? putBackAside(directory, body.mark) : this.#remove([snapshotFileOf(body.mark)])
      throw error
    }
  }

  /** The files that are not needed any more, now that something durable says so. */
  #obsolete(state: LogState): readonly string[] {
    const old = this.#filed
    this.#filed = filedIn(state)
    const isReplaced = old !== null && old !== state.snapshot
    return [...(isReplaced ? [snapshotFileOf(old)] : []), ...this.#parts.journal.drop(state)]
  }

  async #removeLeftovers(): Promise<void> {
    try {
      while (this.#leftovers.length > 0)
        await startSteps(this.#parts.system, this.#remove(this.#leftovers.splice(0)))
    } catch (error) {
      this.#fail(error)
    }
    this.#removing = null
  }

  *#remove(files: readonly string[]): Steps {
    for (const name of files) yield* removeSlowly(this.#parts.directory, name)
  }

  /** Without room nothing has happened, but whatever was to follow does not fit any more. */
  #giveUp(group: WriteGroup, error: unknown): void {
    this.#queue.underWay = null
    const waiting = [...group.waiting, ...this.#queue.waiting]
    const reason = isFull(error) ? error : this.#fail(error)
    group.rewind()
    this.#queue.reset(group)
    // A compaction rests on a durable snapshot, not on what is given up, and it is what makes room.
    if (this.#compacted.index > group.state.compacted.index) this.noteCompaction(this.#compacted)
    for (const { reject } of waiting) reject(reason)
  }

  #fail(error: unknown): WalError {
    if (this.#failure !== null) return this.#failure
    const { directory } = this.#parts
    const what = `The log can be written no more: ${describeCause(error)}`
    this.#failure = new WalError('ERR_WAL_FAILED', what, { file: directory }, error)
    const { waiting } = this.#queue
    this.#queue.reset()
    for (const { reject } of waiting) reject(this.#failure)
    return this.#failure
  }
}

function closeAnyway(system: FileSystem, journal: Journal): void {
  try {
    runSteps(system, journal.close())
  } catch {
    // It has failed before, and was told.
  }
}
