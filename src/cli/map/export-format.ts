/**
 * The JSON Lines that `map export` writes and `map import` reads (docs/reference/formats.md). An export has a
 * header line, a line for each key, and an end line with their count. A file may hold several exports.
 */

import { positiveInteger } from '../../machines/built-in/shared/schemas.ts'
import { usageError } from '../errors.ts'
import { decodeFile, InputError, reading } from './input.ts'
import { parseJson } from './parse-json.ts'
import { fromTaggedJson, isRecord, toTaggedJson } from './tagged-json.ts'

export interface FileEntry {
  readonly key: string
  readonly value: unknown
  readonly ttlMs?: number | undefined
}

/** Receives each entry of a file. It may throw an `InputError`, which is reported with the entry's line. */
export type AddEntry = (entry: FileEntry) => void

/** The maps and the key prefix from the header lines of a file. */
export interface Origin {
  readonly maps: ReadonlySet<string>
  /**
   * Present only if the file is exactly one export. Only then does it surely list a map's unregistered keys
   * under one prefix, which `--prune` needs because it deletes the others there.
   */
  readonly prefix: string | undefined
}

const format = 'quorate-map'
const version = 1

export function firstLine(map: string, prefix: string): string {
  return toLine({ format, version, map, prefix })
}

export function entryLine({ key, value, ttlMs }: FileEntry): string {
  return toLine({ key, value: toTaggedJson(value), ttlMs })
}

export function lastLine(count: number): string {
  return toLine({ end: true, count })
}

/** An export is ASCII, so a shell or an editor that assumes another encoding cannot change a value. */
function toLine(record: object): string {
  const escape = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`
  return JSON.stringify(record).replaceAll(/[^ -~]/g, escape)
}

/**
 * The reader's position: at the start of the file, inside an export of which it has read `count` entries, or
 * outside of any export. `prefix` is set only while the file consists of a single export.
 */
type Position =
  | { readonly at: 'start' | 'outside'; readonly prefix: string | undefined }
  | { readonly at: 'inside'; readonly prefix: string | undefined; readonly count: number }

/**
 * Reads an export, or entries alone, as another program may have written them.
 * @param name - names the file in errors
 * @throws CommandError that names the line
 */
export function readExport(bytes: Buffer, name: string, add: AddEntry): Origin {
  const maps = new Set<string>()
  let position: Position = { at: 'start', prefix: undefined }
  let line = 0
  const describeLine = (): string => `Line ${line} of ${name}`
  for (const part of linesOf(bytes)) {
    line++
    position = reading(describeLine, (): Position => readLine(position, decodeFile(part), maps, add))
  }
  if (position.at === 'start')
    throw usageError(`Cannot import ${name}, because it is empty. Its export may have failed`)
  if (position.at === 'inside')
    throw usageError(`The export in ${name} was cut short after line ${line}. Export the map again`)
  return { maps, prefix: position.prefix }
}

/** Passes an entry to `add`, or adds the map of an export to `maps`. Returns the position after the line. */
function readLine(position: Position, text: string, maps: Set<string>, add: AddEntry): Position {
  if (text.trim() === '') return position
  const record = parseJson(text, '. Each line must be one complete object, and end with LF or CRLF')
  if (!isRecord(record)) throw new InputError('is not an object')
  if ('format' in record) return beginExport(position, record, maps)
  if ('end' in record) return endExport(position, record['count'])
  add(toEntry(record))
  if (position.at === 'inside') return { ...position, count: position.count + 1 }
  return { at: 'outside', prefix: undefined }
}

function beginExport({ at }: Position, record: Record<string, unknown>, maps: Set<string>): Position {
  if (at === 'inside') throw new InputError('begins an export, but the previous one was cut short')
  if (record['format'] !== format || record['version'] !== version)
    throw new InputError('names a format that this release of quorate cannot read')
  const { map, prefix } = record
  if (typeof map === 'string') maps.add(map)
  const describesFile = at === 'start' && typeof map === 'string' && typeof prefix === 'string'
  return { at: 'inside', prefix: describesFile ? prefix : undefined, count: 0 }
}

function endExport(position: Position, count: unknown): Position {
  if (position.at !== 'inside') throw new InputError('ends an export whose first line is missing')
  if (count === position.count) return { at: 'outside', prefix: position.prefix }
  throw new InputError(
    `has another \`count\` than the ${position.count} keys before it. If you have added or removed lines, correct it`,
  )
}

/** The lines are split before they are decoded, because a large file does not fit into one string. */
function* linesOf(bytes: Buffer): Generator<Buffer> {
  for (let start = 0; start < bytes.length;) {
    const newline = bytes.indexOf(0x0a, start)
    const end = newline === -1 ? bytes.length : newline
    yield bytes.subarray(start, end)
    start = end + 1
  }
}

function toEntry({ key, value, ttlMs = null, ...others }: Record<string, unknown>): FileEntry {
  if ('error' in others) throw new InputError('is the error of an export that has failed')
  if (typeof key !== 'string') throw new InputError('has no string as `key`')
  if (value === undefined) throw new InputError('has no `value`')
  if (Object.keys(others).length > 0)
    throw new InputError('has a property other than `key`, `value` and `ttlMs`')
  if (ttlMs !== null && !positiveInteger.accepts(ttlMs))
    throw new InputError(`has a \`ttlMs\` that is not ${positiveInteger.expected}`)
  return { key, value: fromTaggedJson(value), ttlMs: (ttlMs as number | null) ?? undefined }
}
