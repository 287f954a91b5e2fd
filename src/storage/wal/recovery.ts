/**
 * Rebuilds a WAL from its files, without modifying them. Recovery fails if durable data is damaged or missing, unless it
 * can tell which named logs are affected, and marks those. The only data it drops is a torn final record. It builds an
 * index of the entries and does not keep their data.
 */

import { ByteWriter } from '../../codec/bytes.ts'
import type { ByteCount } from '../../core/types.ts'
import type { FileHandle } from '../fs/file-system.ts'
import { listDirectory, readFile, type FileSteps, withFile } from '../fs/steps.ts'
import { errorCode, WalError } from '../fs/wal-error.ts'
import {
  type ChainPosition,
  decodeManifest,
  isSameWal,
  type ListedSegment,
  type Manifest,
  manifestFile,
  parseSequence,
  segmentFileName,
  segmentHeaderSize,
  type WalIdentity,
  type WalKind,
} from './format.ts'
import { changesState, MalformedError, readOperations, writeOperation } from './operations.ts'
import { wrapReadError } from './segment-reader.ts'
import {
  readOutline,
  type RecordSpan,
  type SegmentOutline,
  SegmentScanner,
  type TailState,
  type ValidRecord,
} from './segment-scanner.ts'
import { PendingCopies } from './table-copies.ts'
import { type IndexedLog, Segment, WalIndex } from './wal-index.ts'

export interface RecoveryOptions {
  readonly directory: string
  /** The expected cluster and node. The id is used only if there is no WAL yet. */
  readonly identity: WalIdentity
  /** The expected kind. */
  readonly kind: WalKind
  /** See `WalOptions.tornTail`. */
  readonly tornTail: 'strict' | 'lenient'
  /** Trailing segments with at most this many payload bytes in total are merged into one record. */
  readonly maxMergeBytes: ByteCount
}

/** The file and byte offset of an incomplete final record that was dropped at open. */
export interface TornTail {
  readonly file: string
  readonly offset: number
  /** `torn` if a sector was never written. `ambiguous` if it could also be corruption; requires `tornTail: 'lenient'`. */
  readonly kind: 'torn' | 'ambiguous'
}

export interface Recovered {
  readonly manifest: Manifest
  readonly index: WalIndex
  /**
   * The final record, which `open` writes again. After a failed fsync, Linux keeps the data readable in the page cache
   * but does not write it later. The restarted node would acknowledge entries that it read from there, and lose them in
   * a power loss.
   */
  readonly rewritten: {
    readonly position: ChainPosition
    readonly offset: number
    readonly payload: Uint8Array
  }
  /** The copies that the newest segment may lack. `null` unless the logs are named. */
  readonly copies: PendingCopies | null
  /** The sequence numbers of the segments that a record has dropped. */
  readonly dropped: ReadonlySet<number>
  /** Unreferenced files, left by interrupted writes or deletions. */
  readonly leftovers: readonly string[]
  readonly torn: TornTail | null
}

/**
 * Reads the WAL in an existing directory.
 * @throws WalError if it is damaged, has an unsupported version or belongs to another node
 */
export function* recover(options: RecoveryOptions): FileSteps<Recovered> {
  const { directory } = options
  const names = new Set(yield* listDirectory(directory))
  const manifest = yield* readManifest(options, names)
  yield* checkOrphanSegments(directory, manifest, names)
  const recovery = new Recovery(options, manifest)
  for (const listed of manifest.segments) {
    const name = segmentFileName(listed.sequence)
    if (!names.has(name)) continue
    const path = `${directory}/${name}`
    const span = yield* wrapReadError(path, checkSegment(path, manifest, listed))
    yield* wrapReadError(
      path,
      withFile(path, (file) => recovery.replaySegment(file, listed, span)),
    )
  }
  return recovery.result(names)
}

/** Verifies and replays the segments of a WAL in order. */
class Recovery {
  readonly #options: RecoveryOptions
  readonly #manifest: Manifest
  readonly #index: WalIndex
  readonly #dropped = new Set<number>()
  readonly #rewriter: TailRewriter
  readonly #copies: PendingCopies | null
  /** The segments in which each log has lost operations, oldest first, and the offset of the last such record. */
  readonly #losses = new Map<IndexedLog, { readonly segments: readonly Segment[]; readonly offset: number }>()
  /** The position after the last record. */
  #next: ChainPosition = { number: 1, prevChecksum: 0 }
  #torn: TornTail | null = null

  constructor(options: RecoveryOptions, manifest: Manifest) {
    this.#options = options
    this.#manifest = manifest
    this.#index = new WalIndex(manifest.tombstones)
    this.#copies = manifest.kind === 'named' ? new PendingCopies() : null
    this.#rewriter = new TailRewriter(options.maxMergeBytes)
  }

  *replaySegment(handle: FileHandle, { sequence, end }: ListedSegment, span: RecordSpan): FileSteps {
    const file = span.segment.path
    const scanner = new SegmentScanner(handle, span)
    const segment = new Segment(sequence, span.segment, scanner.next)
    segment.end = end
    this.#index.addSegment(segment)
    let tail: TailState = 'corrupt'
    let previous: ValidRecord | null = null
    while (scanner.next.number < (end?.number ?? Infinity)) {
      let record = yield* scanner.read()
      if (record === null && end === null && previous !== null) {
        tail = yield* scanner.classifyTail()
        // A zeroed sector may hold the end of one record and the start of the last. The last one then looks torn,
        // although it may have been acknowledged.
        if (previous.salvaged !== null && tail !== 'clean') tail = 'corrupt'
      }
      // A torn write was never acknowledged, so it must not cost any log its identity.
      if (tail === 'corrupt' || (tail === 'ambiguous' && this.#options.tornTail === 'strict'))
        record ??= yield* scanner.salvage()
      if (record === null) break
      this.#apply(segment, record)
      this.#next = scanner.next
      if (end === null) {
        // The copies in the last record do not count, because that record is moved to a new segment.
        this.#copies?.markWritten(previous?.span.offset ?? 0)
        this.#copies?.add(record.span.end, record.outline)
      }
      previous = record
    }
    // The first record was durable before the manifest listed the segment, so it cannot be torn.
    if (scanner.next.number === span.number)
      throw this.#corrupt('The first record of a segment is damaged', file, scanner.offset)
    if (end === null) this.#checkTail(tail, file, segment.size)
    else if (scanner.next.number < end.number)
      throw this.#corrupt('A record is damaged or missing', file, scanner.offset)
    else if (scanner.next.prevChecksum !== end.prevChecksum)
      throw this.#corrupt(`The records of the segment do not match ${manifestFile}`, file, 0)
  }

  result(names: ReadonlySet<string>): Recovered {
    const { directory } = this.#options
    const [manifest, index, dropped] = [this.#manifest, this.#index, this.#dropped]
    // Report the newest missing segment. It may hold the drop operations of older ones, which then only seem to be
    // missing.
    const missing = manifest.segments.findLast(
      ({ sequence }) => !index.segments.has(sequence) && !dropped.has(sequence),
    )
    if (missing !== undefined)
      throw new WalError('ERR_WAL_CORRUPT', 'A segment is missing', {
        file: `${directory}/${segmentFileName(missing.sequence)}`,
      })
    for (const log of index.logs.values()) this.#checkLog(log)
    const isLeftover = (name: string): boolean => {
      const sequence = parseSequence(name)
      if (sequence === null) return /^(MANIFEST|segment)\.tmp$/.test(name)
      return !index.segments.has(sequence) || dropped.has(sequence)
    }
    const leftovers = [...names].filter(isLeftover)
    const rewritten = this.#rewritten()
    return { manifest, index, rewritten, copies: this.#copies, dropped, leftovers, torn: this.#torn }
  }

  /** Marks a log as damaged if it may need an operation that it has lost. Throws if it is incomplete for another reason. */
  #checkLog(log: IndexedLog): void {
    const missing = findMissing(log, this.#options.directory)
    const loss = this.#losses.get(log)
    if (loss === undefined && missing !== null) throw missing
    if (loss === undefined) return
    const live = this.#index.segmentsOf(log)
    const { sequence, path } = loss.segments.at(-1) as Segment
    // A complete log may still be wrong: if the lost operation was a vote, or replaced entries, then replay has kept the
    // earlier ones. It does not matter only if the state, the snapshot and all entries have been written since.
    const isSuperseded =
      log.snapshotPlacement !== null && live.every((segment) => segment.sequence > sequence)
    if (missing === null && isSuperseded) return
    const message = `A durable record of log ${JSON.stringify(log.name)} is damaged`
    const fix =
      'Its data is kept, and the other logs are not affected. A host replaces such a replica if its group has a quorum'
    log.damage = new WalError('ERR_WAL_CORRUPT', message, { file: path, offset: loss.offset }, undefined, fix)
    // These segments may hold the only copy of the log. The damaged record is also what marks it at the next open:
    // without that record, the log could appear intact.
    for (const segment of [...live, ...loss.segments]) {
      segment.keptFor.add(log.number)
      this.#dropped.delete(segment.sequence)
    }
  }

  #rewritten(): Recovered['rewritten'] {
    const kept = [...this.#index.segments.values()].findLast(({ keptFor }) => keptFor.size > 0)
    const keptUntil = kept === undefined ? 0 : (kept.end ?? this.#next).number
    const records = this.#rewriter.records(this.#torn !== null).filter(({ span }) => span.number >= keptUntil)
    const [first] = records
    if (first === undefined)
      return { position: this.#next, offset: this.#index.active?.size ?? 0, payload: new Uint8Array() }
    const writer = new ByteWriter()
    for (const { payload } of records) writer.raw(payload)
    // The record moves to a new segment, which needs the state of each log that the record changes.
    const withoutState = new Set<number>()
    const withState = new Set<number>()
    for (const { log, operation } of readOperations(writer.view()))
      if (changesState(operation)) (operation.type === 'state' ? withState : withoutState).add(log)
    for (const { number, name, state } of this.#index.logs.values())
      if (withoutState.has(number) && !withState.has(number))
        writeOperation(writer, 0, number, { type: 'state', name, state })
    const { number, prevChecksum, offset } = first.span
    return { position: { number, prevChecksum }, offset, payload: writer.view() }
  }

  #apply(segment: Segment, record: ValidRecord): void {
    const { number, offset, end } = record.span
    const location = { segment, offset, mask: record.outline.header.mask }
    try {
      for (const placed of record.salvaged?.operations ?? readOperations(record.payload)) {
        if (placed.operation.type === 'drop') this.#dropped.add(placed.operation.sequence)
        this.#index.apply(location, placed)
      }
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error
      throw this.#corrupt(`Record ${number} is malformed: ${error.message}`, segment.path, offset, error)
    }
    for (const lost of record.salvaged?.lost ?? []) {
      const log = this.#index.mention(segment, lost.log)
      if (log === null) continue
      log.name ||= lost.name
      this.#losses.set(log, { segments: [...(this.#losses.get(log)?.segments ?? []), segment], offset })
    }
    this.#index.resize(segment, end)
    this.#rewriter.add(record, number === segment.start.number)
  }

  #checkTail(kind: TailState, file: string, offset: number): void {
    if (kind === 'clean') return
    if (kind === 'growing') throw this.#corrupt('A record changed while it was being read', file, offset)
    if (kind === 'corrupt') throw this.#corrupt('A durable record is damaged', file, offset)
    if (kind === 'ambiguous' && this.#options.tornTail === 'strict')
      throw this.#corrupt('The last record is damaged and does not look like a torn write', file, offset)
    this.#torn = { file, offset, kind }
  }

  #corrupt(message: string, file: string, offset: number, cause?: unknown): WalError {
    const [log] = this.#index.logs.values()
    // The named logs that this damage affects are unknown.
    const indexes =
      this.#manifest.kind === 'named' ? undefined : { from: (log?.state.lastIndex ?? 0) + 1, to: null }
    return new WalError('ERR_WAL_CORRUPT', message, { file, offset, indexes }, cause)
  }
}

/** Returns an error unless the segments hold the state, the snapshot and all entries of a log. */
function findMissing(log: IndexedLog, file: string): WalError | null {
  const { number, name, state, extents, statePlacement } = log
  const subject = name === '' ? `log ${number}` : `log ${JSON.stringify(name)}`
  if (statePlacement === null)
    return new WalError('ERR_WAL_CORRUPT', `The state of ${subject} is missing`, { file })
  if ((state.snapshot?.index ?? 0) < state.compacted.index)
    return new WalError('ERR_WAL_CORRUPT', `The snapshot of ${subject} is missing`, { file })
  const from = extents.firstMissing(state.compacted.index + 1)
  if (from > state.lastIndex) return null
  const indexes = { from, to: state.lastIndex }
  return new WalError('ERR_WAL_CORRUPT', `Entries of ${subject} are missing`, { file, indexes })
}

function* readManifest(options: RecoveryOptions, names: ReadonlySet<string>): FileSteps<Manifest> {
  const { directory, identity, kind } = options
  const file = `${directory}/${manifestFile}`
  if (!names.has(manifestFile)) {
    // A new log would delete the snapshots as leftovers, although they may be the only copy of the data.
    const snapshots = names.has('snapshots') ? yield* listDirectory(`${directory}/snapshots`) : []
    const stray = [...names, ...snapshots].find((name) => /\.(wal|snapshot)$/.test(name))
    if (stray === undefined) return { identity, kind, segments: [], tombstones: [] }
    throw new WalError('ERR_WAL_CORRUPT', `Found ${stray}, but ${manifestFile} is missing`, {
      file,
    })
  }
  const manifest = decodeManifest(yield* wrapReadError(file, readFile(file)), file)
  if (manifest.kind !== kind) {
    const message =
      kind === 'named'
        ? 'Expected the logs of a host, found the log of a single node, which openNode or WalStorage opens'
        : 'Expected the log of a single node, found the logs of a host, which openHost or SharedWal opens'
    throw new WalError(
      'ERR_WAL_ID_MISMATCH',
      message,
      { file: directory },
      undefined,
      'Check the `directory` option',
    )
  }
  const { cluster, node } = manifest.identity
  if (cluster === identity.cluster && node === identity.node) return manifest
  throw new WalError(
    'ERR_WAL_ID_MISMATCH',
    `Expected the log of node ${JSON.stringify(identity.node)} in cluster ${JSON.stringify(identity.cluster)}, found node ${JSON.stringify(node)} in cluster ${JSON.stringify(cluster)}`,
    { file: directory },
  )
}

/** Verifies a segment's header and size, and returns the span of its records. */
function* checkSegment(file: string, manifest: Manifest, listed: ListedSegment): FileSteps<RecordSpan> {
  const { seed, start, copies } = listed
  const segment = { path: file, seed, copies }
  let outline: SegmentOutline
  try {
    outline = yield* wrapReadError(file, readOutline(file))
  } catch (error) {
    if (manifest.kind !== 'named' || errorCode(error) !== 'ERR_WAL_CORRUPT') throw error
    // The records of another segment fail their checksums, which depend on the seed.
    const end = (yield { op: 'size', path: file }) as number
    if (end < segmentHeaderSize) throw error
    return { segment, offset: segmentHeaderSize, end, ...start }
  }
  const { header, span } = outline
  if (!isSameWal(header.identity, manifest.identity) || span.segment.seed !== listed.seed)
    throw new WalError('ERR_WAL_CORRUPT', 'The segment was renamed or belongs to another log', {
      file,
      offset: 0,
    })
  if (span.end < header.size)
    throw new WalError('ERR_WAL_CORRUPT', `Expected a segment of ${header.size} bytes, got ${span.end}`, {
      file,
    })
  return { ...span, segment }
}

/**
 * Throws if the manifest was replaced by an older copy. Recovery would otherwise delete the newer segments as
 * leftovers, and with them acknowledged entries and votes. An unlisted segment that is older or was never used is
 * harmless: a crash interrupted its deletion or creation.
 */
function* checkOrphanSegments(directory: string, manifest: Manifest, names: ReadonlySet<string>): FileSteps {
  const newest = manifest.segments.at(-1)?.sequence ?? 0
  for (const name of names) {
    const file = `${directory}/${name}`
    if ((parseSequence(name) ?? 0) > newest && (yield* isInUse(file, manifest)))
      throw new WalError(
        'ERR_WAL_CORRUPT',
        `${manifestFile} is out of date: it does not list a segment that was in use`,
        { file },
      )
  }
}

/** Checks for a second record, which is written only after the manifest lists the segment. */
function* isInUse(file: string, { identity }: Manifest): FileSteps<boolean> {
  try {
    const { header, span } = yield* readOutline(file)
    if (!isSameWal(header.identity, identity)) return false
    return yield* withFile(file, function* (handle) {
      const scanner = new SegmentScanner(handle, span)
      return (yield* scanner.read()) !== null && (yield* scanner.read()) !== null
    })
  } catch (error) {
    if (error instanceof WalError && error.code === 'ERR_WAL_CORRUPT') return false
    throw error
  }
}

/** Selects the data to rewrite at open. Merges small trailing segments, so that a crash loop does not add a file per restart. */
class TailRewriter {
  /** The records of the trailing segments that fit within the limit. */
  readonly #segments: ValidRecord[][] = []
  readonly #maxBytes: ByteCount
  #bytes: ByteCount = 0
  #last: ValidRecord | null = null

  constructor(maxBytes: ByteCount) {
    this.#maxBytes = maxBytes
  }

  add(record: ValidRecord, isFirstOfSegment: boolean): void {
    // A copy would give the damaged bytes a valid checksum, so only the records after them can be rewritten.
    if (record.salvaged !== null) {
      this.#segments.length = 0
      this.#bytes = 0
      this.#last = null
      return
    }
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

  /** Returns the records to rewrite as one. A segment with a torn tail is not merged, so it can be inspected. */
  records(isTorn: boolean): readonly ValidRecord[] {
    const records = isTorn ? [] : this.#segments.flat()
    return records.length > 0 || this.#last === null ? records : [this.#last]
  }
}
