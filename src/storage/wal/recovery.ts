/**
 * Rebuilds a log from its files, without modifying them. Recovery fails if durable data is damaged or missing.
 * The only data it drops is a torn final record. It builds an index of the entries and does not keep their data.
 */

import type { ByteCount, Entry, LogIndex } from '../../core/types.ts'
import type { FileHandle } from '../fs/file-system.ts'
import { listDirectory, readFile, type Steps, withFile } from '../fs/steps.ts'
import { WalError } from '../fs/wal-error.ts'
import { EntryIndex } from './entry-index.ts'
import {
  decodeManifest,
  segmentFileName,
  type LogIdentity,
  isSameLog,
  type Manifest,
  manifestFile,
  type SegmentName,
  parseSequence,
} from './format.ts'
import {
  emptyState,
  liveEntries,
  type LogState,
  MalformedError,
  type Operation,
  readOperations,
  stateAfter,
} from './operations.ts'
import { wrapReadError } from './segment-reader.ts'
import {
  type ChainPosition,
  readOutline,
  type RecordSpan,
  type SegmentOutline,
  SegmentScanner,
  type ValidRecord,
} from './segment-scanner.ts'

export interface RecoveryOptions {
  readonly directory: string
  /** The expected cluster and node. The log id is used only if there is no log yet. */
  readonly identity: LogIdentity
  /** See `WalOptions.tornTail`. */
  readonly tornTail: 'strict' | 'lenient'
  /** Trailing segments with at most this many payload bytes in total are merged into one record. */
  readonly maxMergeBytes: ByteCount
  /** See {@link EntryIndex}. */
  readonly maxExtentSize: ByteCount
  /** Whether the caller holds the directory lock. Otherwise a running node may append records during recovery. */
  readonly isLocked: boolean
}

export interface SegmentInfo extends SegmentName {
  readonly firstNumber: number
  /** The last log index when the segment was created. Earlier segments are obsolete once it is compacted. */
  readonly baseIndex: LogIndex
}

/** The file and byte offset of an incomplete final record that was dropped at open. */
export interface TornTail {
  readonly file: string
  readonly offset: number
  /** `torn` if a sector was never written. `ambiguous` if it could also be corruption; requires `tornTail: 'lenient'`. */
  readonly kind: 'torn' | 'ambiguous'
}

export interface Recovered {
  readonly identity: LogIdentity
  readonly segments: readonly SegmentInfo[]
  readonly state: LogState
  /** The entries of the rewritten record are unplaced. */
  readonly index: EntryIndex
  /** The number of the record that holds the snapshot, or 0. */
  readonly snapshotRecord: number
  readonly rewritten: RewrittenRecord | null
  /** Unreferenced files, left by interrupted writes or deletions. */
  readonly leftovers: readonly string[]
  readonly torn: TornTail | null
}

/**
 * Reads the log in an existing directory.
 * @throws WalError if it is damaged, has an unsupported version or belongs to another node
 */
export function* recover(options: RecoveryOptions): Steps<Recovered> {
  const { directory } = options
  const names = yield* listDirectory(directory)
  const manifest = yield* readManifest(options, names)
  yield* checkOrphanSegments(directory, manifest, names)
  const recovery = new Recovery(options)
  const segments: ListedSegment[] = []
  for (const name of presentSegments(directory, manifest, names))
    segments.push(yield* checkSegment(directory, manifest, name))
  for (const [i, segment] of segments.entries()) {
    const { path } = segment.span.segment
    const following = segments[i + 1] ?? null
    yield* wrapReadError(
      path,
      withFile(path, (file) => recovery.replaySegment(file, segment, following)),
    )
  }
  return recovery.result(names, manifest)
}

interface ListedSegment extends SegmentOutline {
  readonly name: SegmentName
}

/** Verifies and replays the segments of a log in order. */
class Recovery {
  readonly #options: RecoveryOptions
  readonly #replay: Replay
  readonly #segments: SegmentInfo[] = []
  #next: ChainPosition | null = null
  readonly #rewriter: TailRewriter
  #torn: TornTail | null = null
  #snapshotRecord = 0

  constructor(options: RecoveryOptions) {
    this.#options = options
    this.#replay = new Replay(new EntryIndex(options.maxExtentSize))
    this.#rewriter = new TailRewriter(options.maxMergeBytes)
  }

  /** Replays a segment up to the first record of `following`, or to its end if it is the last. */
  *replaySegment(
    handle: FileHandle,
    { name, header, span }: ListedSegment,
    following: ListedSegment | null,
  ): Steps {
    const file = span.segment.path
    const { firstNumber, prevChecksum } = header
    if (
      this.#next !== null &&
      (this.#next.number !== firstNumber || this.#next.prevChecksum !== prevChecksum)
    )
      throw this.#corrupt('The segment does not continue the previous one', file, 0)
    const scanner = new SegmentScanner(handle, span)
    const end = following?.header.firstNumber ?? Infinity
    while (scanner.next.number < end) {
      const record = yield* scanner.read()
      if (record === null) break
      this.#apply(record, file, record.span.number === firstNumber)
    }
    // The first record was durable before the manifest listed the segment, so it cannot be torn.
    if (scanner.next.number === firstNumber)
      throw this.#corrupt('The first record of a segment is damaged', file, scanner.offset)
    if (following === null) yield* this.#checkTail(scanner, file)
    else if (scanner.next.number < end)
      throw this.#corrupt('A record is damaged or missing', file, scanner.offset, following)
    this.#next = scanner.next
    this.#segments.push({ ...name, firstNumber, baseIndex: this.#replay.baseIndex })
  }

  result(names: readonly string[], manifest: Manifest): Recovered {
    const { directory } = this.#options
    const { state, index } = this.#replay
    const gap = this.#replay.gap()
    if (gap !== null)
      throw new WalError('ERR_WAL_CORRUPT', 'The beginning of the log is missing', {
        file: directory,
        indexes: gap,
      })
    if (state.snapshot === null && state.compacted.index > 0)
      throw new WalError('ERR_WAL_CORRUPT', 'The segment that holds the snapshot is missing', {
        file: directory,
        indexes: { from: 1, to: state.compacted.index },
      })
    const rewritten = this.#rewriter.record(this.#torn !== null)
    index.unplace(Math.max(state.compacted.index + 1, rewritten?.firstEntry ?? Infinity))
    return {
      identity: manifest.identity,
      segments: this.#segments,
      state,
      index,
      snapshotRecord: this.#snapshotRecord,
      rewritten,
      leftovers: findLeftovers(names, this.#segments),
      torn: this.#torn,
    }
  }

  #apply(record: ValidRecord, file: string, isFirst: boolean): void {
    const { number, prevChecksum, offset } = record.span
    try {
      this.#replay.apply(record)
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error
      throw this.#corrupt(`Record ${number} is malformed: ${error.message}`, file, offset, null, error)
    }
    const { state, stateBefore, index } = this.#replay
    if (state.snapshot !== stateBefore.snapshot) this.#snapshotRecord = number
    const firstEntry = index.firstUnplaced
    this.#rewriter.add({ number, prevChecksum, payload: record.payload, stateBefore, firstEntry }, isFirst)
  }

  *#checkTail(scanner: SegmentScanner, file: string): Steps {
    const { offset } = scanner
    const kind = yield* scanner.classifyTail()
    if (kind === 'clean' || (kind === 'growing' && !this.#options.isLocked)) return
    if (kind === 'growing') throw this.#corrupt('A record changed while it was being read', file, offset)
    if (kind === 'corrupt') throw this.#corrupt('A durable record is damaged', file, offset)
    if (kind === 'ambiguous' && this.#options.tornTail === 'strict')
      throw this.#corrupt('The last record is damaged and does not look like a torn write', file, offset)
    this.#torn = { file, offset, kind }
  }

  #corrupt(
    message: string,
    file: string,
    offset: number,
    following: ListedSegment | null = null,
    cause?: unknown,
  ): WalError {
    // The next segment's first index bounds the loss, unless the log was truncated in between.
    const to = following === null ? null : following.name.firstIndex - 1
    const from = this.#replay.state.lastIndex + 1
    const indexes = { from, to: to === null || to < from ? null : to }
    return new WalError('ERR_WAL_CORRUPT', message, { file, offset, indexes }, cause)
  }
}

function* readManifest({ directory, identity }: RecoveryOptions, names: readonly string[]): Steps<Manifest> {
  const file = `${directory}/${manifestFile}`
  if (!names.includes(manifestFile)) {
    const stray = names.find((name) => name.endsWith('.wal'))
    if (stray === undefined) return { identity, segments: [] }
    throw new WalError('ERR_WAL_CORRUPT', `Found ${stray}, but ${manifestFile} is missing`, {
      file,
    })
  }
  const manifest = decodeManifest(yield* wrapReadError(file, readFile(file)), file)
  const { cluster, node } = manifest.identity
  if (cluster === identity.cluster && node === identity.node) return manifest
  throw new WalError(
    'ERR_WAL_ID_MISMATCH',
    `Expected the log of node ${JSON.stringify(identity.node)} in cluster ${JSON.stringify(identity.cluster)}, found node ${JSON.stringify(node)} in cluster ${JSON.stringify(cluster)}`,
    { file: directory },
  )
}

/** Returns the segments after the last missing one. Replay then checks that the earlier ones were compacted. */
function presentSegments(
  directory: string,
  { segments }: Manifest,
  names: readonly string[],
): readonly SegmentName[] {
  const missing = segments.findLastIndex((name) => !names.includes(segmentFileName(name)))
  const newest = segments.at(-1)
  if (newest === undefined || missing < segments.length - 1) return segments.slice(missing + 1)
  throw new WalError('ERR_WAL_CORRUPT', 'The newest segment of the log is missing', {
    file: `${directory}/${segmentFileName(newest)}`,
    indexes: { from: newest.firstIndex, to: null },
  })
}

function* checkSegment(directory: string, manifest: Manifest, name: SegmentName): Steps<ListedSegment> {
  const file = `${directory}/${segmentFileName(name)}`
  const { header, span } = yield* wrapReadError(file, readOutline(file))
  if (!isSameLog(header.identity, manifest.identity) || header.sequence !== name.sequence)
    throw new WalError('ERR_WAL_CORRUPT', 'The segment was renamed or belongs to another log', {
      file,
      offset: 0,
    })
  if (span.end < header.size)
    throw new WalError('ERR_WAL_CORRUPT', `Expected a segment of ${header.size} bytes, got ${span.end}`, {
      file,
    })
  return { name, header, span }
}

/** Returns the unreferenced files, ignoring names that the WAL never creates. */
function findLeftovers(names: readonly string[], segments: readonly SegmentName[]): readonly string[] {
  const known = new Set(segments.map(segmentFileName))
  const walFilePattern = /^[0-9a-f]{16}-[0-9a-f]{16}\.wal$|^(MANIFEST|segment)\.tmp$/
  return names.filter((name) => walFilePattern.test(name) && !known.has(name))
}

/**
 * Throws if the manifest was rolled back, which shows as a newer, unlisted segment that has been used.
 * Other unlisted segments are harmless: a crash interrupted their creation or deletion.
 */
function* checkOrphanSegments(directory: string, manifest: Manifest, names: readonly string[]): Steps {
  const newest = manifest.segments.at(-1)?.sequence ?? 0
  for (const name of names) {
    const file = `${directory}/${name}`
    if ((parseSequence(name) ?? 0) > newest && (yield* isInUse(file, manifest)))
      throw new WalError(
        'ERR_WAL_CORRUPT',
        `${manifestFile} is out of date: it does not list a segment that was in use`,
        { file, indexes: { from: manifest.segments.at(-1)?.firstIndex ?? 1, to: null } },
      )
  }
}

/** Checks for a second record, which is written only after the manifest lists the segment. */
function* isInUse(file: string, { identity }: Manifest): Steps<boolean> {
  try {
    const { header, span } = yield* readOutline(file)
    if (!isSameLog(header.identity, identity)) return false
    return yield* withFile(file, function* (handle) {
      const scanner = new SegmentScanner(handle, span)
      return (yield* scanner.read()) !== null && (yield* scanner.read()) !== null
    })
  } catch (error) {
    if (error instanceof WalError && error.code === 'ERR_WAL_CORRUPT') return false
    throw error
  }
}

/** Rebuilds the log state and the entry index from records. */
class Replay {
  readonly index: EntryIndex
  #state: LogState = emptyState
  /** The state before the latest record. */
  #stateBefore: LogState = emptyState
  /** The first entry that the segments contain, or `null` before the first record. */
  #firstIndex: LogIndex | null = null
  #baseIndex: LogIndex = 0
  #lastRecord: RecordSpan | null = null

  constructor(index: EntryIndex) {
    this.index = index
  }

  /** The last log index when the current segment was created. */
  get baseIndex(): LogIndex {
    return this.#baseIndex
  }

  get state(): LogState {
    return this.#state
  }

  get stateBefore(): LogState {
    return this.#stateBefore
  }

  /** @throws MalformedError if the payload is invalid or inconsistent with earlier records */
  apply({ span, payload }: ValidRecord): void {
    // Placing lags by one record. The last one may not be durable, so no extent may include it.
    if (this.#lastRecord !== null) this.index.place(this.#lastRecord)
    this.#lastRecord = span
    this.#stateBefore = this.#state
    const operations = readOperations(payload)
    // Later base operations in the record come from merged segments.
    if (operations[0]?.type === 'base') this.#baseIndex = operations[0].lastIndex
    for (const operation of operations) this.#applyOperation(operation)
  }

  /** Returns the range of entries that are neither compacted nor in any segment, if there is one. */
  gap(): { readonly from: LogIndex; readonly to: LogIndex } | null {
    const from = this.#state.compacted.index + 1
    const to = (this.#firstIndex ?? 1) - 1
    return from <= to ? { from, to } : null
  }

  #applyOperation(operation: Operation): void {
    if (operation.type === 'base') this.#checkBase(operation)
    else if (this.#firstIndex === null) throw new MalformedError('the first record has no base operation')
    if (operation.type === 'entries')
      this.#append(liveEntries(operation.entries, this.#state.compacted.index + 1))
    this.#state = stateAfter(this.#state, operation)
    if (operation.type === 'compact') this.index.dropBefore(this.#state.compacted.index + 1)
    if (operation.type !== 'install') return
    this.index.clear()
    this.#firstIndex = operation.snapshot.index + 1
  }

  #checkBase({ compacted, lastIndex: last }: Operation & { readonly type: 'base' }): void {
    this.#firstIndex ??= last + 1
    if (this.#stateBefore === emptyState) return
    const { state } = this
    if (state.compacted.index === compacted.index && state.lastIndex === last) return
    throw new MalformedError(
      `the segment expects last index ${last} and compacted index ${compacted.index}, but the log has ${state.lastIndex} and ${state.compacted.index}`,
    )
  }

  #append(entries: readonly Entry[]): void {
    const from = entries[0]?.index
    if (from === undefined) return
    const { lastIndex } = this.#state
    if (from > lastIndex + 1) throw new MalformedError(`gap between entries ${lastIndex} and ${from}`)
    this.#firstIndex = Math.min(this.#firstIndex as LogIndex, from)
    this.index.append(entries)
  }
}

/** The final record, which `open` writes again: after a failed fsync it may be readable from the page cache but not durable. */
interface RewrittenRecord extends ChainPosition {
  readonly payload: Uint8Array
  readonly stateBefore: LogState
  /** The lowest index of an entry in the record, or `Infinity`. */
  readonly firstEntry: LogIndex
}

/** Selects the data to rewrite at open. Merges small trailing segments, so that a crash loop does not add a file per restart. */
class TailRewriter {
  /** The records of the trailing segments that fit within the limit. */
  readonly #segments: RewrittenRecord[][] = []
  readonly #maxBytes: ByteCount
  #bytes: ByteCount = 0
  #last: RewrittenRecord | null = null

  constructor(maxBytes: ByteCount) {
    this.#maxBytes = maxBytes
  }

  add(record: RewrittenRecord, isFirstOfSegment: boolean): void {
    this.#last = record
    if (isFirstOfSegment) this.#segments.push([])
    const segment = this.#segments.at(-1)
    // The current segment alone has exceeded the limit.
    if (segment === undefined) return
    segment.push(record)
    this.#bytes += record.payload.length
    while (this.#bytes > this.#maxBytes)
      for (const { payload } of this.#segments.shift() ?? []) this.#bytes -= payload.length
  }

  /** Returns the record to rewrite, or `null` for a new log. A segment with a torn tail is not merged, so it can be inspected. */
  record(isTorn: boolean): RewrittenRecord | null {
    const records = isTorn ? [] : this.#segments.flat()
    const [first] = records
    if (first === undefined) return this.#last
    const firstEntry = records.reduce((min, record) => Math.min(min, record.firstEntry), Infinity)
    return { ...first, firstEntry, payload: Buffer.concat(records.map(({ payload }) => payload)) }
  }
}
