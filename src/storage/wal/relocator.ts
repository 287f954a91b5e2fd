/**
 * Frees segments that are mostly garbage, by writing their live data again. The copies are ordinary changes: they share
 * records with other writes, and the segment is dropped like any other once nothing in it is live.
 */

import type { ByteCount, Entry } from '../../core/types.ts'
import type { FileSystem } from '../fs/file-system.ts'
import { ignoreFailure, openFile, runAsync, type FileSteps } from '../fs/steps.ts'
import { toWalError, WalError } from '../fs/wal-error.ts'
import type { Extent } from './extent-list.ts'
import { recordHeaderSize, segmentHeaderSize } from './format.ts'
import type { GroupCommitter } from './group-commit.ts'
import {
  addRuns,
  decodeEntries,
  encodedSize,
  type EntryRun,
  isEntryRun,
  type WalOperation,
  readOperations,
} from './operations.ts'
import { SegmentScanner } from './segment-scanner.ts'
import type { StoredLog } from './stored-log.ts'
import type { Segment, WalIndex } from './wal-index.ts'
import { Change } from './commit-queue.ts'

/** A step reads and writes about this much at a time, which bounds the delay of other writes. */
const maxStepSize = 2 ** 20

export interface RelocationContext {
  readonly fileSystem: FileSystem
  readonly index: WalIndex
  readonly committer: GroupCommitter
  /** By number, without those that are being deleted. */
  readonly logs: ReadonlyMap<number, StoredLog>
  readonly segmentSize: ByteCount
  readonly onWarning: (warning: WalError) => void
}

/** An encoded run that was live when it was read. */
interface ScannedRun {
  readonly log: StoredLog
  readonly run: EntryRun
  /** The offset in the segment. */
  readonly offset: number
  readonly bytes: Uint8Array
}

export class Relocator {
  readonly #context: RelocationContext
  readonly #stepSize: ByteCount
  #running: Promise<void> | null = null
  /** The version of the index at which a segment could not be freed. The next attempt waits for a different one. */
  #stalledAt = -1
  /** The segments in which a damaged record was found, and `true` once all that is readable has been copied. */
  readonly #damaged = new WeakMap<Segment, boolean>()
  /** The size of the live data that has been written again since opening. */
  relocatedBytes: ByteCount = 0

  constructor(context: RelocationContext) {
    this.#context = context
    this.#stepSize = Math.min(maxStepSize, context.segmentSize / 2)
  }

  /** Starts relocating a segment if there is too much garbage. */
  check(): void {
    const { index, committer } = this.#context
    if (this.#running !== null || this.#stalledAt === index.version || !committer.isOpen) return
    const segment = this.#select()
    if (segment !== null) this.#running = this.#run(segment)
  }

  /** Resolves when relocation has stopped. Call it after closing the committer. */
  async stopped(): Promise<void> {
    await this.#running
  }

  /**
   * Returns the segment with the smallest share of live data if garbage exceeds the live data by two segments. That share is
   * then below one half, so relocation writes less than it frees.
   */
  #select(): Segment | null {
    const { index, segmentSize } = this.#context
    const active = index.active as Segment
    const limit = index.liveBytes + 2 * segmentSize
    let garbage = index.size - index.liveBytes - (active.size - active.liveBytes)
    if (garbage <= limit || index.obsoleteSegments().length > 0) return null
    let best: Segment | null = null
    for (const segment of index.segments.values()) {
      if (segment === active) continue
      // Such a segment cannot be freed. It would be selected every time, and no other would be relocated.
      if (segment.keptFor.size > 0 || this.#damaged.get(segment) === true)
        garbage -= segment.size - segment.liveBytes
      else if (best === null || segment.liveBytes / segment.size < best.liveBytes / best.size) best = segment
    }
    return garbage > limit ? best : null
  }

  async #run(segment: Segment): Promise<void> {
    const { index, committer, onWarning } = this.#context
    segment.isPinned = true
    try {
      await this.#relocateStates(segment)
      if (segment.entryBytes > 0) await this.#relocateEntries(segment)
    } catch (error) {
      if (committer.isOpen) onWarning(toWalError('Cannot relocate a segment', error, segment.path))
    }
    segment.isPinned = false
    if (segment.liveBytes > 0) this.#stalledAt = index.version
    this.#running = null
    committer.flush()
    this.check()
  }

  /** Relocates the states and snapshots, which are in memory. */
  async #relocateStates(segment: Segment): Promise<void> {
    let changes: Change[] = []
    let size = 0
    for (const number of segment.logs) {
      const log = this.#context.logs.get(number)
      const change = log === undefined ? null : relocateState(log, segment)
      if (change === null) continue
      changes.push(change)
      size += change.size
      if (size < this.#stepSize) continue
      await this.#write(changes)
      changes = []
      size = 0
    }
    await this.#write(changes)
  }

  async #relocateEntries(segment: Segment): Promise<void> {
    const { fileSystem, committer } = this.#context
    committer.checkOpen()
    const file = await runAsync(fileSystem, openFile(segment.path, 'read'))
    try {
      const span = { segment, offset: segmentHeaderSize, end: segment.size, ...segment.start }
      const scanner = new SegmentScanner(file, span, maxStepSize)
      while (segment.entryBytes > 0 && scanner.offset < segment.size)
        await this.#write(copyRuns(await runAsync(fileSystem, this.#scan(scanner, segment)), segment))
      if (segment.entryBytes === 0 || !this.#damaged.has(segment)) return
      this.#damaged.set(segment, true)
      throw new WalError('ERR_WAL_CORRUPT', 'Entries in a durable record are damaged', { file: segment.path })
    } finally {
      await runAsync(fileSystem, ignoreFailure({ op: 'close', file }))
    }
  }

  /** Reads records until it has found one step of live runs, or all of them. */
  *#scan(scanner: SegmentScanner, segment: Segment): FileSteps<readonly ScannedRun[]> {
    const runs: ScannedRun[] = []
    for (
      let size = 0;
      size < Math.min(this.#stepSize, segment.entryBytes) && scanner.offset < segment.size;
    ) {
      const record = (yield* scanner.read()) ?? (yield* scanner.salvage())
      this.#context.committer.checkOpen()
      if (record === null)
        throw new WalError('ERR_WAL_CORRUPT', 'A durable record is damaged', {
          file: segment.path,
          offset: scanner.offset,
        })
      if (record.salvaged !== null) this.#damaged.set(segment, false)
      const operations = record.salvaged?.operations ?? readOperations(record.payload)
      for (const { log: number, operation: run, offset: start, length } of operations) {
        const log = this.#context.logs.get(number)
        const offset = record.span.offset + recordHeaderSize + start
        if (log === undefined || !isEntryRun(run) || liveExtent(log, run, segment, offset) === null) continue
        runs.push({ log, run, offset, bytes: record.payload.slice(start, start + length) })
        size += length
      }
    }
    return runs
  }

  /**
   * The caller must not await between creating the changes and this call. A write that is queued in between could
   * replace the data that they copy, and the stale copy would follow it in the log.
   */
  async #write(changes: readonly Change[]): Promise<void> {
    const { committer } = this.#context
    committer.checkOpen()
    if (changes.length === 0) return
    await committer.relocate(changes)
    for (const { size } of changes) this.relocatedBytes += size
  }
}

function relocation(log: StoredLog, operations: readonly WalOperation[], size: ByteCount): Change {
  const change = new Change(log, operations, size, true)
  change.isRelocation = true
  return change
}

/** Returns the change that moves a log's state and snapshot out of `segment`, or `null` if none is needed. */
function relocateState(log: StoredLog, segment: Segment): Change | null {
  const { state, statePlacement, snapshotPlacement } = log.indexed
  const { snapshot } = state
  const stateSize = statePlacement?.segment === segment ? statePlacement.length : 0
  // Do not copy the snapshot if a newer one is queued. The copy would be written after it, and replay takes the last
  // snapshot that it finds, so the log would return to the older one.
  const isCurrent = snapshot !== null && snapshot === log.pending.snapshot
  const snapshotSize = isCurrent && snapshotPlacement?.segment === segment ? snapshotPlacement.length : 0
  if (stateSize + snapshotSize === 0) return null
  const operations: WalOperation[] = isCurrent && snapshotSize > 0 ? [{ type: 'snapshot', snapshot }] : []
  const change = relocation(log, operations, stateSize + snapshotSize)
  change.needsState = stateSize > 0
  return change
}

/** Returns the extent of the run at `offset` in `segment`, or `null` if none of its entries is live. */
function liveExtent({ indexed }: StoredLog, run: EntryRun, segment: Segment, offset: number): Extent | null {
  const position = indexed.extents.find(Math.max(run.first, indexed.state.compacted.index + 1))
  const extent = position < 0 ? null : indexed.extents.at(position)
  return extent?.sequence === segment.sequence && extent.offset === offset ? extent : null
}

/** Returns the changes that copy the entries that are still live. Consecutive entries of a log are merged. */
function copyRuns(runs: readonly ScannedRun[], segment: Segment): readonly Change[] {
  const copies = new Map<StoredLog, { readonly limit: number; readonly ranges: Entry[][] }>()
  for (const { log, run, offset, bytes } of runs) {
    const extent = log.isDeleted ? null : liveExtent(log, run, segment, offset)
    if (extent === null) continue
    // Do not copy entries that a queued write replaces. The copy would be written after that write, and replay takes
    // the last version of each entry, so the overwritten entries would return.
    const copy = copies.get(log) ?? {
      limit: log.pending.firstChanged(log.pending.changes.length),
      ranges: [],
    }
    const next = Math.min(extent.first + extent.count, copy.limit)
    if (next <= extent.first) continue
    copies.set(log, copy)
    if (copy.ranges.at(-1)?.at(-1)?.index !== extent.first - 1) copy.ranges.push([])
    decodeEntries(copy.ranges.at(-1) as Entry[], bytes, extent.first, next)
  }
  return Array.from(copies, ([log, { ranges }]) => {
    const operations: WalOperation[] = []
    let size = 0
    for (const entries of ranges) {
      addRuns(operations, 'copy', entries)
      for (const entry of entries) size += encodedSize(entry)
    }
    return relocation(log, operations, size)
  })
}
