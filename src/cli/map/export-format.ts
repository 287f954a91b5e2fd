/** The JSON Lines that `map export` writes and `map import` reads (docs/reference/formats.md). */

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

/** What the first lines of the exports in a file say about its keys. */
export interface Origin {
  readonly maps: ReadonlySet<string>
  /** Present only if the file is exactly one export. */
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
 * Reads an export, or entries alone, as another program may have written them.
 * @param name - names the file in errors
 * @throws CommandError that names the line
 */
export function readExport(bytes: Buffer, name: string, add: AddEntry): Origin {
  /** The number of entries since the first line of an export, or `null` outside of an export. */
  let count = null as number | null
  let isEmpty = true as boolean
  const maps = new Set<string>()
  let prefix: string | undefined

  function readLine(text: string): void {
    if (text.trim() === '') return
    const isFirst = isEmpty
    isEmpty = false
    if (count === null) prefix = undefined
    const record = parseJson(text, '. Each line must be one complete object, and end with LF or CRLF')
    if (!isRecord(record)) throw new InputError('is not an object')
    if ('format' in record) {
      if (count !== null) throw new InputError('begins an export, but the previous one was cut short')
      if (record['format'] !== format || record['version'] !== version)
        throw new InputError('names a format that this release of quorate cannot read')
      if (typeof record['map'] === 'string') maps.add(record['map'])
      if (isFirst && maps.size === 1 && typeof record['prefix'] === 'string') prefix = record['prefix']
      count = 0
    } else if ('end' in record) {
      if (count === null) throw new InputError('ends an export whose first line is missing')
      if (record['count'] !== count) {
        throw new InputError(
          `has another \`count\` than the ${count} keys before it. If you have added or removed lines, correct it`,
        )
      }
      count = null
    } else {
      add(toEntry(record))
      if (count !== null) count++
    }
  }

  let line = 0
  for (const part of linesOf(bytes)) {
    line++
    reading(
      () => `Line ${line} of ${name}`,
      () => readLine(decodeFile(part)),
    )
  }
  if (isEmpty) throw usageError(`Cannot import ${name}, because it is empty. Its export may have failed`)
  if (count !== null)
    throw usageError(`The export in ${name} was cut short after line ${line}. Export the map again`)
  return { maps, prefix }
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
