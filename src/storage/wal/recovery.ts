/**
 * Rebuilds a log from its files, without modifying them. Recovery fails if durable data is damaged or missing.
 * The only data it drops is a torn final record.
 */

import { describeCause } from '../../core/errors.ts'
import type { ByteCount, Entry, LogIndex } from '../../core/types.ts'
import { listDirectory, readFile, type Steps } from '../fs/steps.ts'
import {
  decodeManifest,
  decodeSegmentHeader,
  segmentFileName,
  hasZeroSector,
  type LogIdentity,
  isSameLog,
  type Manifest,
  manifestFile,
  readPayload,
  readRecordHeader,
  recordHeaderSize,
  recordSize,
  checksumSeed,
  type SegmentHeader,
  segmentHeaderSize,
  type SegmentName,
  parseSequence,
} from './format.ts'
import {
  emptyState,
  type LogState,
  MalformedError,
  type Operation,
  readOperations,
  stateAfter,
} from './operations.ts'
import { errorCode, WalError } from '../fs/wal-error.ts'

export interface RecoveryOptions {
  readonly directory: string
  /** The expected cluster and node. The log id is used only if there is no log yet. */
  readonly identity: LogIdentity
  /** See `WalOptions.tornTail`. */
  readonly tornTail: 'strict' | 'lenient'
  /** Trailing segments with at most this many payload bytes in total are merged into one record. */
  readonly maxMergeBytes: ByteCount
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
  readonly entries: readonly Entry[]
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
  let [current, ...others] = presentSegments(directory, manifest, names)
  let segment = current === undefined ? null : yield* readSegment(directory, manifest, current)
  while (segment !== null) {
    ;[current, ...others] = others
    const following: LoadedSegment | null =
      current === undefined ? null : yield* readSegment(directory, manifest, current)
    recovery.replaySegment(segment, following)
    segment = following
  }
  return recovery.result(names, manifest)
}

interface LoadedSegment {
  readonly name: SegmentName
  readonly file: string
  readonly bytes: Uint8Array
  readonly header: SegmentHeader
}

/** Verifies and replays the segments of a log in order. */
class Recovery {
  readonly #options: RecoveryOptions
  readonly #replay = new Replay()
  readonly #segments: SegmentInfo[] = []
  #next: ChainPosition | null = null
  readonly #rewriter: TailRewriter
  #torn: TornTail | null = null
  #snapshotRecord = 0

  constructor(options: RecoveryOptions) {
    this.#options = options
    this.#rewriter = new TailRewriter(options.maxMergeBytes)
  }

  /** Replays a segment up to the first record of `following`, or to its end if it is the last. */
  replaySegment({ name, file, bytes, header }: LoadedSegment, following: LoadedSegment | null): void {
    const { firstNumber, prevChecksum } = header
    if (
      this.#next !== null &&
      (this.#next.number !== firstNumber || this.#next.prevChecksum !== prevChecksum)
    )
      throw this.#corrupt('The segment does not continue the previous one', file, 0)
    const start = { number: firstNumber, prevChecksum }
    const scanner = new SegmentScanner(bytes, checksumSeed(bytes), segmentHeaderSize, start)
    const end = following?.header.firstNumber ?? Infinity
    for (let record = scanner.next.number < end ? scanner.read() : null; record !== null;) {
      this.#apply(record, file, record.number === firstNumber)
      record = scanner.next.number < end ? scanner.read() : null
    }
    // The first record was durable before the manifest listed the segment, so it cannot be torn.
    if (scanner.next.number === firstNumber)
      throw this.#corrupt('The first record of a segment is damaged', file, scanner.offset)
    if (following === null) this.#checkTail(scanner, file)
    else if (scanner.next.number < end)
      throw this.#corrupt('A record is damaged or missing', file, scanner.offset, following)
    this.#next = scanner.next
    this.#segments.push({ ...name, firstNumber, baseIndex: this.#replay.baseIndex })
  }

  result(names: readonly string[], manifest: Manifest): Recovered {
    const { directory } = this.#options
    const { state } = this.#replay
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
    return {
      identity: manifest.identity,
      segments: this.#segments,
      state,
      entries: this.#replay.entries(),
      snapshotRecord: this.#snapshotRecord,
      rewritten: this.#rewriter.record(this.#torn !== null),
      leftovers: findLeftovers(names, this.#segments),
      torn: this.#torn,
    }
  }

  #apply(record: ValidRecord, file: string, isFirst: boolean): void {
    try {
      this.#replay.apply(record.payload)
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error
      const message = `Record ${record.number} is malformed: ${error.message}`
      throw this.#corrupt(message, file, record.offset, null, error)
    }
    const { state, stateBefore } = this.#replay
    if (state.snapshot !== stateBefore.snapshot) this.#snapshotRecord = record.number
    this.#rewriter.add(record, stateBefore, isFirst)
  }

  #checkTail(scanner: SegmentScanner, file: string): void {
    const kind = scanner.classifyTail()
    if (kind === 'clean') return
    const { offset } = scanner
    if (kind === 'corrupt') throw this.#corrupt('A durable record is damaged', file, offset)
    if (kind === 'ambiguous' && this.#options.tornTail === 'strict')
      throw this.#corrupt('The last record is damaged and does not look like a torn write', file, offset)
    this.#torn = { file, offset, kind }
  }

  #corrupt(
    message: string,
    file: string,
    offset: number,
    following: LoadedSegment | null = null,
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
  const manifest = yield* wrapReadError(file, function* () {
    return decodeManifest(yield* readFile(file), file)
  })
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

function* readSegment(directory: string, manifest: Manifest, name: SegmentName): Steps<LoadedSegment> {
  const file = `${directory}/${segmentFileName(name)}`
  const bytes = yield* wrapReadError(file, () => readFile(file))
  const header = decodeSegmentHeader(bytes, file)
  if (!isSameLog(header.identity, manifest.identity) || header.sequence !== name.sequence)
    throw new WalError('ERR_WAL_CORRUPT', 'The segment was renamed or belongs to another log', {
      file,
      offset: 0,
    })
  if (bytes.length < header.size)
    throw new WalError('ERR_WAL_CORRUPT', `Expected a segment of ${header.size} bytes, got ${bytes.length}`, {
      file,
    })
  return { name, file, bytes, header }
}

/** Reports a missing or unreadable file as `ERR_WAL_CORRUPT`. Other errors, such as EMFILE or EACCES, do not indicate damage. */
function* wrapReadError<Result>(file: string, read: () => Steps<Result>): Steps<Result> {
  try {
    return yield* read()
  } catch (error) {
    const isMissing = errorCode(error) === 'ENOENT'
    if (!isMissing && errorCode(error) !== 'EIO') throw error
    const message = isMissing ? 'A log file is missing' : `Cannot read a log file: ${describeCause(error)}`
    throw new WalError('ERR_WAL_CORRUPT', message, { file }, error)
  }
}

/** Returns the unreferenced files, ignoring names that the WAL never creates. */
function findLeftovers(names: readonly string[], segments: readonly SegmentName[]): readonly string[] {
  const known = new Set(segments.map(segmentFileName))
  const walFilePattern = /^[0-9a-f]{16}-[0-9a-f]{16}\.wal$|^(MANIFEST|next|segment)\.tmp$/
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
  const bytes = yield* readFile(file)
  try {
    const header = decodeSegmentHeader(bytes, file)
    if (!isSameLog(header.identity, identity)) return false
    const start = { number: header.firstNumber, prevChecksum: header.prevChecksum }
    const scanner = new SegmentScanner(bytes, checksumSeed(bytes), segmentHeaderSize, start)
    return scanner.read() !== null && scanner.read() !== null
  } catch (error) {
    if (error instanceof WalError && error.code === 'ERR_WAL_CORRUPT') return false
    throw error
  }
}

/** A record that passed verification. */
export interface ValidRecord {
  readonly number: number
  readonly offset: number
  readonly prevChecksum: number
  readonly payload: Uint8Array
}

/** A position in the record chain. */
export interface ChainPosition {
  readonly number: number
  readonly prevChecksum: number
}

/**
 * Classifies the bytes after the last valid record:
 *
 * - `clean`: only zeros.
 * - `torn`: a final record with an unwritten sector.
 * - `ambiguous`: a damaged final record with all sectors written. Either a write was torn within a sector, or durable data
 *   was corrupted.
 * - `corrupt`: a truncated file, a misplaced record, or a damaged one that later data proves was durable.
 */
export type TailState = 'clean' | 'torn' | 'ambiguous' | 'corrupt'

/** Iterates over the records of one segment. */
export class SegmentScanner {
  readonly #bytes: Uint8Array
  readonly #view: DataView
  readonly #seed: number
  /** The offset of the next record. */
  offset: number
  /** The chain position that the next record must have. */
  next: ChainPosition

  constructor(bytes: Uint8Array, seed: number, offset: number, next: ChainPosition) {
    this.#bytes = bytes
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    this.#seed = seed
    this.offset = offset
    this.next = next
  }

  /** Returns the next record, or `null` if it is absent or invalid. */
  read(): ValidRecord | null {
    const { offset, next } = this
    const header = readRecordHeader(this.#view, offset, this.#seed)
    if (header === null || header.number !== next.number || header.prevChecksum !== next.prevChecksum)
      return null
    const payload = readPayload(this.#bytes, offset, header)
    if (payload === null) return null
    this.offset += recordSize(header.length)
    this.next = { number: next.number + 1, prevChecksum: header.checksum }
    return { number: next.number, offset, prevChecksum: next.prevChecksum, payload }
  }

  /** Classifies the rest of the segment after `read` has returned `null`. */
  classifyTail(): TailState {
    // The writer always leaves room for another header, so the file was truncated.
    if (this.offset + recordHeaderSize > this.#bytes.length) return 'corrupt'
    const end = this.#endOfContent()
    if (end <= this.offset) return 'clean'
    if (this.#hasLaterRecord(end)) return 'corrupt'
    const header = readRecordHeader(this.#view, this.offset, this.#seed)
    if (header === null) {
      const recordEnd = Math.max(end, this.offset + recordHeaderSize)
      return this.#hasUnwrittenSector(recordEnd) ? 'torn' : 'ambiguous'
    }
    // A valid header that breaks the chain cannot result from a torn write.
    if (header.number !== this.next.number || header.prevChecksum !== this.next.prevChecksum) return 'corrupt'
    const recordEnd = this.offset + recordSize(header.length)
    if (recordEnd > this.#bytes.length || end > recordEnd) return 'corrupt'
    return this.#hasUnwrittenSector(recordEnd) ? 'torn' : 'ambiguous'
  }

  #hasUnwrittenSector(recordEnd: number): boolean {
    return hasZeroSector(this.#bytes, this.offset, recordEnd, 0)
  }

  /** Searches for a later header. It proves that this record was durable, because records are written one at a time. */
  #hasLaterRecord(end: number): boolean {
    for (let offset = this.offset + 8; offset + recordHeaderSize <= end; offset += 8) {
      if (readRecordHeader(this.#view, offset, this.#seed) !== null) return true
    }
    return false
  }

  /** Returns the offset after the last nonzero byte. */
  #endOfContent(): number {
    let end = this.#bytes.length
    while (end > this.offset) {
      const start = Math.max(this.offset, end - zeroBlock.length)
      if (Buffer.compare(this.#bytes.subarray(start, end), zeroBlock.subarray(0, end - start)) !== 0) break
      end = start
    }
    while (end > this.offset && this.#bytes[end - 1] === 0) end--
    return end
  }
}

const zeroBlock = new Uint8Array(4096)

/** Rebuilds the log state and entries from record payloads. */
class Replay {
  #state: LogState = emptyState
  /** The state before the latest record. */
  #stateBefore: LogState = emptyState
  /** The index of `#entries[0]`, or `null` before the first record. */
  #firstIndex: LogIndex | null = null
  #entries: Entry[] = []
  #baseIndex: LogIndex = 0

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
  apply(payload: Uint8Array): void {
    this.#stateBefore = this.#state
    const operations = readOperations(payload)
    // Later base operations in the record come from merged segments.
    if (operations[0]?.type === 'base') this.#baseIndex = operations[0].lastIndex
    for (const operation of operations) this.#applyOperation(operation)
  }

  /** Returns the entries that are not compacted. */
  entries(): Entry[] {
    const skipped = this.#state.compacted.index + 1 - (this.#firstIndex ?? 1)
    return skipped > 0 ? this.#entries.slice(skipped) : this.#entries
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
    this.#state = stateAfter(this.#state, operation)
    if (operation.type === 'entries') this.#replaceTail(operation.entries)
    if (operation.type !== 'install') return
    this.#entries = []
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

  #replaceTail(entries: readonly Entry[]): void {
    const { compacted } = this.#state
    const skipped = Math.max(0, compacted.index + 1 - (entries[0]?.index ?? 0))
    if (skipped >= entries.length) return
    const from = (entries[skipped] as Entry).index
    const first = this.#firstIndex as LogIndex
    if (from > first + this.#entries.length)
      throw new MalformedError(`gap between entries ${first + this.#entries.length - 1} and ${from}`)
    if (from <= first) {
      this.#entries = []
      this.#firstIndex = from
    } else this.#entries.length = from - first
    for (let i = skipped; i < entries.length; i++) this.#entries.push(entries[i] as Entry)
  }
}

/** The final record, which `open` writes again: after a failed fsync it may be readable from the page cache but not durable. */
interface RewrittenRecord extends ChainPosition {
  readonly payload: Uint8Array
  readonly stateBefore: LogState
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

  add(
    { number, prevChecksum, payload }: ValidRecord,
    stateBefore: LogState,
    isFirstOfSegment: boolean,
  ): void {
    this.#last = { number, prevChecksum, payload, stateBefore }
    if (isFirstOfSegment) this.#segments.push([])
    const segment = this.#segments.at(-1)
    // The current segment alone has exceeded the limit.
    if (segment === undefined) return
    segment.push(this.#last)
    this.#bytes += payload.length
    while (this.#bytes > this.#maxBytes)
      for (const record of this.#segments.shift() ?? []) this.#bytes -= record.payload.length
  }

  /** Returns the record to rewrite, or `null` for a new log. A segment with a torn tail is not merged, so it can be inspected. */
  record(isTorn: boolean): RewrittenRecord | null {
    const records = isTorn ? [] : this.#segments.flat()
    const [first] = records
    if (first === undefined) return this.#last
    return { ...first, payload: Buffer.concat(records.map(({ payload }) => payload)) }
  }
}
