/** A read-only report on a log, for operators. It covers everything readable, even in a damaged log. */

import { describeCause } from '../../core/errors.ts'
import type { EntryId } from '../../core/types.ts'
import { listDirectory, readFile, type FileSteps, withFile } from '../fs/steps.ts'
import { decodeManifest, segmentFileName, type Manifest, manifestFile, parseSequence } from './format.ts'
import { type LogState, type WalOperation, readOperations } from './operations.ts'
import { recover } from './recovery.ts'
import { readOutline, SegmentScanner, type ValidRecord } from './segment-scanner.ts'
import type { IndexedLog, WalIndex } from './wal-index.ts'
import { WalError } from '../fs/wal-error.ts'

export interface Inspection {
  readonly lines: readonly string[]
  /** Whether all logs can be opened. */
  readonly isIntact: boolean
  /** `null` if the manifest is damaged. */
  readonly identity: Manifest['identity'] | null
  /** Whether the WAL holds the logs of a host. */
  readonly isShared: boolean
  /** The last entry of an intact log that is not shared. */
  readonly lastEntry: EntryId | null
}

export interface InspectOptions {
  /** Adds one line per record. */
  readonly records?: boolean | undefined
  /** Limits the logs and records to the log with this name, or to the logs named `<log>@...`. */
  readonly log?: string | undefined
  /** Lists every log instead of the largest. */
  readonly all?: boolean | undefined
}

const maxListedLogs = 50

/** Inspects the WAL in `directory`, which must not be in use. */
export function* inspect(directory: string, options: InspectOptions = {}): FileSteps<Inspection> {
  const lines: string[] = []
  const names = yield* listDirectory(directory)
  if (!names.includes(manifestFile) && !names.some((name) => name.endsWith('.wal')))
    throw new Error(`There is no log in ${directory}`)
  const manifest = yield* inspectManifest(directory, names, lines)
  // Without a manifest, fall back to the file names.
  const files =
    manifest?.segments.map(({ sequence }) => segmentFileName(sequence)) ??
    names.filter((name) => parseSequence(name) !== null).toSorted()
  const printer = options.records === true ? new RecordPrinter(options.log) : null
  for (const file of files) yield* inspectSegment(directory, file, printer, lines)
  const recovered = manifest && (yield* tryRecovery(directory, manifest, options, lines))
  return {
    isIntact: recovered !== null,
    identity: manifest?.identity ?? null,
    isShared: manifest?.kind === 'named',
    lastEntry: recovered?.lastEntry ?? null,
    lines,
  }
}

function* inspectManifest(
  directory: string,
  names: readonly string[],
  lines: string[],
): FileSteps<Manifest | null> {
  try {
    const file = `${directory}/${manifestFile}`
    const manifest = decodeManifest(yield* readFile(file), file)
    const { cluster, node, walId } = manifest.identity
    lines.push(
      `${manifest.kind === 'named' ? 'shared log' : 'log'} ${walId}, node ${node}, cluster ${JSON.stringify(cluster)}`,
    )
    const known = new Set(manifest.segments.map(({ sequence }) => segmentFileName(sequence)))
    for (const name of names)
      if (name.endsWith('.wal') && !known.has(name)) lines.push(`${name}: not in the manifest`)
    return manifest
  } catch (error) {
    if (error instanceof WalError && error.code === 'ERR_UNSUPPORTED_FORMAT') throw error
    lines.push(`${manifestFile}: DAMAGED: ${describeCause(error)}`)
    return null
  }
}

const tailDescriptions = {
  clean: 'zeros follow',
  torn: 'a torn write follows',
  ambiguous: 'DAMAGE follows',
  corrupt: 'DAMAGE follows',
  growing: 'DAMAGE follows',
}

function* inspectSegment(
  directory: string,
  file: string,
  printer: RecordPrinter | null,
  lines: string[],
): FileSteps {
  try {
    const { span } = yield* readOutline(`${directory}/${file}`)
    const records: string[] = []
    yield* withFile(span.segment.path, function* (handle) {
      const scanner = new SegmentScanner(handle, span)
      for (let record = yield* scanner.read(); record !== null; record = yield* scanner.read())
        printer?.print(record, records)
      const { offset, next } = scanner
      const tail = tailDescriptions[yield* scanner.classifyTail()]
      const count = next.number - span.number
      lines.push(
        `${file}: ${count} ${count === 1 ? 'record' : 'records'} starting at ${span.number}, ${offset} of ${span.end} bytes used; ${tail}`,
      )
    })
    for (const record of records) lines.push(record)
  } catch (error) {
    const isMissing = (error as { code?: unknown }).code === 'ENOENT'
    lines.push(`${file}: ${isMissing ? 'missing (possibly freed)' : `DAMAGED: ${describeCause(error)}`}`)
  }
}

function matches(name: string, filter: string | undefined): boolean {
  return filter === undefined || name === filter || name.startsWith(`${filter}@`)
}

/** Describes records, and learns the names of the logs from them. */
class RecordPrinter {
  readonly #filter: string | undefined
  readonly #names = new Map<number, string>()

  constructor(filter: string | undefined) {
    this.#filter = filter
  }

  print({ span, payload }: ValidRecord, lines: string[]): void {
    const placed = readOperations(payload)
    for (const { log, operation } of placed)
      if (operation.type === 'state') this.#names.set(log, operation.name)
    const operations = placed.flatMap(({ log, operation }) => {
      // A log whose state has been relocated is known only by its number until then.
      const name = log === 0 ? '' : (this.#names.get(log) ?? `#${log}`)
      return matches(name, this.#filter)
        ? [`${name === '' ? '' : `[${name}] `}${describeOperation(operation)}`]
        : []
    })
    if (operations.length === 0 && this.#filter !== undefined) return
    // A record of a host may have operations of thousands of logs.
    const text = operations.length > 4 ? `\n    ${operations.join('\n    ')}` : ` ${operations.join(', ')}`
    lines.push(`  ${span.number} at ${span.offset}, ${payload.length} bytes:${text}`)
  }
}

function describeOperation(operation: WalOperation): string {
  switch (operation.type) {
    case 'state':
      return `state: last index ${operation.state.lastIndex}, compacted to ${operation.state.compacted.index}`
    case 'hardState': {
      const { term, vote, commit } = operation.hardState
      return `term ${term}, vote ${vote ?? 'none'}, commit ${commit}`
    }
    case 'entries':
    case 'copy': {
      const { type, first, count, term } = operation
      return `${type === 'copy' ? 'copy of ' : ''}entries ${first} to ${first + count - 1} of term ${term}`
    }
    case 'delete':
      return 'deleted'
    case 'drop':
      return `dropped ${segmentFileName(operation.sequence)}`
    case 'install':
      return `installed snapshot at ${operation.snapshot.index}, ${operation.snapshot.data.length} bytes`
    case 'snapshot':
      return `local snapshot at ${operation.snapshot.index}, ${operation.snapshot.data.length} bytes`
    case 'confState':
      return `voters ${operation.confState.voters.join(' ')} as of ${operation.index}`
    case 'compact':
      return `compacted to ${operation.upTo.index}`
    case 'metadata':
      return describeMetadata(operation.data)
  }
}

/** The metadata is opaque to the log, so its first bytes are shown in hex. */
function describeMetadata(data: Uint8Array | null): string {
  if (data === null) return 'no metadata'
  const hex = Buffer.from(data.subarray(0, 64)).toString('hex')
  return `metadata of ${data.length} bytes (${hex}${data.length > 64 ? '...' : ''})`
}

function describeState({ compacted, lastIndex, hardState, snapshot }: LogState): string {
  return [
    lastIndex > compacted.index
      ? `entries ${compacted.index + 1} to ${lastIndex}`
      : `no entries after ${lastIndex}`,
    hardState === null ? 'no hard state' : describeOperation({ type: 'hardState', hardState }),
    snapshot === null ? 'no snapshot' : `snapshot at ${snapshot.index}`,
  ].join('; ')
}

function liveBytesOf({ extents, statePlacement, snapshotPlacement }: IndexedLog): number {
  let bytes = (statePlacement?.length ?? 0) + (snapshotPlacement?.length ?? 0)
  for (let position = 0; position < extents.length; position++) bytes += extents.at(position).length
  return bytes
}

/** Describes the named logs, largest first. */
function describeLogs(index: WalIndex, { log: filter, all }: InspectOptions, lines: string[]): void {
  const logs = [...index.logs.values()]
    .filter(({ name }) => matches(name, filter))
    .map((log) => ({ name: log.name, state: log.state, bytes: liveBytesOf(log) }))
    .sort((a, b) => b.bytes - a.bytes || (a.name < b.name ? -1 : 1))
  lines.push(`${index.logs.size} logs; ${index.liveBytes} of ${index.size} bytes are live`)
  if (filter !== undefined && logs.length === 0) lines.push(`no log is named ${JSON.stringify(filter)}`)
  const listed = all === true ? logs : logs.slice(0, maxListedLogs)
  const width = listed.reduce((max, { name }) => Math.max(max, name.length), 0)
  for (const { name, state, bytes } of listed) {
    lines.push(`  ${name.padEnd(width)}  ${describeState(state)}; ${bytes} live bytes`)
    if (filter !== undefined) lines.push(`    ${describeMetadata(state.metadata)}`)
  }
  if (listed.length < logs.length)
    lines.push(`  and ${logs.length - listed.length} more, which are no larger; use --all or --log NAME`)
}

/** Runs recovery as `open` would, and returns `null` if it fails or finds a damaged log. */
function* tryRecovery(
  directory: string,
  { identity, kind }: Manifest,
  options: InspectOptions,
  lines: string[],
): FileSteps<Pick<Inspection, 'lastEntry'> | null> {
  try {
    const { index, torn } = yield* recover({
      directory,
      identity,
      kind,
      tornTail: 'strict',
      maxMergeBytes: 0,
    })
    let lastEntry: EntryId | null = null
    if (kind === 'named') describeLogs(index, options, lines)
    else {
      const [{ state, extents } = index.createLog('')] = index.logs.values()
      const { lastIndex, compacted } = state
      lastEntry = {
        index: lastIndex,
        term: lastIndex > compacted.index ? extents.term(lastIndex) : compacted.term,
      }
      lines.push(describeState(state))
      if (options.records === true) lines.push(describeMetadata(state.metadata))
      lines.push(`last entry: term ${lastEntry.term}, index ${lastEntry.index}`)
    }
    if (torn !== null)
      lines.push(
        `torn write at byte ${torn.offset} of ${torn.file}; it was never acknowledged and will be ignored`,
      )
    const damaged = [...index.logs.values()].flatMap(({ damage }) => damage ?? [])
    for (const { message } of damaged) lines.push(`DAMAGED: ${message}`)
    if (damaged.length > 0) return null
    lines.push('INTACT: the log can be opened')
    return { lastEntry }
  } catch (error) {
    lines.push(`DAMAGED: ${describeCause(error)}`)
    return null
  }
}
