/** A read-only report on a log, for operators. It covers everything readable, even in a damaged log. */

import { describeCause } from '../../core/errors.ts'
import { listDirectory, readFile, type Steps, withFile } from '../fs/steps.ts'
import { decodeManifest, segmentFileName, type Manifest, manifestFile, parseSequence } from './format.ts'
import { type Operation, readOperations } from './operations.ts'
import { recover } from './recovery.ts'
import { readOutline, SegmentScanner, type ValidRecord } from './segment-scanner.ts'
import { WalError } from '../fs/wal-error.ts'

export interface Inspection {
  readonly lines: readonly string[]
  /** Whether the log can be opened. */
  readonly isIntact: boolean
}

/** Inspects the log in `directory`, which may be in use. `showRecords` adds one line per record. */
export function* inspect(directory: string, showRecords: boolean): Steps<Inspection> {
  for (let triesLeft = 20; ; triesLeft--) {
    const before = yield* fingerprint(directory)
    const result = yield* inspectOnce(directory, showRecords)
    // A running node adds and deletes segments, which can look like damage. Retry if the files changed.
    if (result.isIntact || triesLeft === 0) return result
    if (before === (yield* fingerprint(directory))) return result
  }
}

/** Returns a string that changes whenever the file list or the manifest does. */
function* fingerprint(directory: string): Steps<string> {
  const names = yield* listDirectory(directory)
  try {
    return `${names.toSorted().join()} ${Buffer.from(yield* readFile(`${directory}/${manifestFile}`)).toString('hex')}`
  } catch {
    return names.join() // `inspectManifest` reports the error.
  }
}

function* inspectOnce(directory: string, showRecords: boolean): Steps<Inspection> {
  const lines: string[] = []
  const names = yield* listDirectory(directory)
  if (!names.includes(manifestFile) && !names.some((name) => name.endsWith('.wal')))
    throw new Error(`There is no log in ${directory}`)
  const manifest = yield* inspectManifest(directory, names, lines)
  // Without a manifest, fall back to the file names.
  const files =
    manifest?.segments.map(segmentFileName) ?? names.filter((name) => parseSequence(name) !== null).toSorted()
  for (const file of files) yield* inspectSegment(directory, file, showRecords, lines)
  if (manifest === null) return { lines, isIntact: false }
  const isIntact = yield* tryRecovery(directory, manifest, lines)
  return { lines, isIntact }
}

function* inspectManifest(
  directory: string,
  names: readonly string[],
  lines: string[],
): Steps<Manifest | null> {
  try {
    const file = `${directory}/${manifestFile}`
    const manifest = decodeManifest(yield* readFile(file), file)
    const { cluster, node, logId } = manifest.identity
    lines.push(`log ${logId}, node ${node}, cluster ${JSON.stringify(cluster)}`)
    const known = new Set(manifest.segments.map(segmentFileName))
    for (const name of names)
      if (name.endsWith('.wal') && !known.has(name)) lines.push(`${name}: not in the manifest`)
    return manifest
  } catch (error) {
    if (error instanceof WalError && error.code === 'ERR_WAL_VERSION') throw error
    lines.push(`${manifestFile}: DAMAGED: ${describeCause(error)}`)
    return null
  }
}

const tailDescriptions = {
  clean: 'zeros follow',
  torn: 'a torn write follows',
  ambiguous: 'DAMAGE follows',
  corrupt: 'DAMAGE follows',
  growing: 'more are being written',
}

function* inspectSegment(directory: string, file: string, showRecords: boolean, lines: string[]): Steps {
  try {
    const { span } = yield* readOutline(`${directory}/${file}`)
    const records: string[] = []
    yield* withFile(span.segment.path, function* (handle) {
      const scanner = new SegmentScanner(handle, span)
      for (let record = yield* scanner.read(); record !== null; record = yield* scanner.read())
        if (showRecords) records.push(`  ${describeRecord(record)}`)
      const { offset, next } = scanner
      const tail = tailDescriptions[yield* scanner.classifyTail()]
      lines.push(
        `${file}: ${next.number - span.number} records starting at ${span.number}, ${offset} of ${span.end} bytes used; ${tail}`,
      )
    })
    for (const record of records) lines.push(record)
  } catch (error) {
    const isMissing = (error as { code?: unknown }).code === 'ENOENT'
    lines.push(`${file}: ${isMissing ? 'missing (possibly compacted)' : `DAMAGED: ${describeCause(error)}`}`)
  }
}

function describeRecord({ span, payload }: ValidRecord): string {
  const operations = readOperations(payload).map(describeOperation)
  return `${span.number} at ${span.offset}, ${payload.length} bytes: ${operations.join(', ')}`
}

function describeOperation(operation: Operation): string {
  switch (operation.type) {
    case 'base':
      return `base: last index ${operation.lastIndex}, compacted to ${operation.compacted.index}`
    case 'hardState': {
      const { term, vote, commit } = operation.hardState
      return `term ${term}, vote ${vote ?? 'none'}, commit ${commit}`
    }
    case 'entries': {
      const [first, last] = [operation.entries[0], operation.entries.at(-1)]
      return `entries ${first?.index} to ${last?.index}, terms ${first?.term} to ${last?.term}`
    }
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
function describeMetadata(data: Uint8Array): string {
  const hex = Buffer.from(data.subarray(0, 64)).toString('hex')
  return `metadata of ${data.length} bytes (${hex}${data.length > 64 ? '...' : ''})`
}

/** Runs recovery as `open` would, and returns whether it succeeds. */
function* tryRecovery(directory: string, { identity }: Manifest, lines: string[]): Steps<boolean> {
  try {
    const limits = { maxMergeBytes: 0, maxExtentSize: Infinity }
    const { state, torn } = yield* recover({
      directory,
      identity,
      tornTail: 'strict',
      isLocked: false,
      ...limits,
    })
    lines.push(
      `entries ${state.compacted.index + 1} to ${state.lastIndex}; ${state.hardState === null ? 'no hard state' : describeOperation({ type: 'hardState', hardState: state.hardState })}; ${state.snapshot === null ? 'no snapshot' : `snapshot at ${state.snapshot.index}`}`,
    )
    lines.push(state.metadata === null ? 'no metadata' : describeMetadata(state.metadata))
    if (torn !== null)
      lines.push(
        `torn write at byte ${torn.offset} of ${torn.file}; it was never acknowledged and will be ignored`,
      )
    lines.push('INTACT: the log can be opened')
    return true
  } catch (error) {
    lines.push(`DAMAGED: ${describeCause(error)}`)
    return false
  }
}
