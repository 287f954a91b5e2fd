/**
 * Reads a **dump**: the output of `etcdctl get -w json` or of `consul kv export`. Both are one JSON value,
 * with the values of the keys in base64.
 */

import { constants, isUtf8 } from 'node:buffer'
import { usageError } from '../errors.ts'
import { formatBytes, printable } from '../terminal.ts'
import type { AddEntry } from './export-format.ts'
import { decodeBase64, decodeFile, InputError, reading } from './input.ts'
import type { ValueType } from './options.ts'
import { parseJson } from './parse-json.ts'
import { isRecord } from './tagged-json.ts'

/** Counts the keys of a dump that are skipped, or imported only in part. */
export interface Omissions {
  /** The keys of etcd that are skipped, because a dump does not say when their lease ends. */
  leased: number
  /** The folders of Consul that are skipped, because their empty value is not JSON. */
  folders: number
  /** The keys of Consul that are imported without their `flags`. */
  droppedFlags: number
}

/** Consul exports only these. `map list` and etcd also have `key` and `value`, but in other encodings. */
const consulProperties = new Set(['key', 'flags', 'value', 'namespace', 'partition'])

export function isDump(bytes: Buffer): boolean {
  return /^\s*(\[|\{\s*"(header|kvs|count|more)")/.test(bytes.toString('utf8', 0, 1024))
}

interface DumpOptions {
  /** Names the file in errors. */
  readonly name: string
  /** The option `--as`. Its absence is reported only at the first value, once the file is surely a dump. */
  readonly type: ValueType | undefined
  readonly add: AddEntry
  /** Is called before the first entry, if the dump has keys and none has a value. */
  readonly onEmptyValues: (finding: string) => void
}

/** @throws CommandError that names the line and the entry */
export function readDump(bytes: Buffer, { name, type, add, onEmptyValues }: DumpOptions): Omissions {
  const subject = `The dump in ${name}`
  if (bytes.length > constants.MAX_STRING_LENGTH)
    throw usageError(`${subject} exceeds ${formatBytes(constants.MAX_STRING_LENGTH)}. Dump it by prefix`)
  const text = reading(subject, () => decodeFile(bytes))
  const dump = reading(subject, () => parseDump(text))
  const isConsul = Array.isArray(dump)
  const entries = isConsul
    ? reading(`The array in ${name}`, () => consulEntries(dump))
    : reading(subject, () => etcdEntries(dump as Record<string, unknown>))
  if (entries.length > 0 && entries.every(isKeyWithoutValue))
    onEmptyValues(`All values in ${name} are empty${isConsul ? '' : ', as after `etcdctl get --keys-only`'}`)

  const omissions = { leased: 0, folders: 0, droppedFlags: 0 }
  const addEntry = (key: string, { value, flags }: Record<string, unknown>): void => {
    const content = toBytes(value ?? '', 'value')
    const isFolder = isConsul && type === 'json' && key.endsWith('/') && content.length === 0
    if (isFolder) omissions.folders++
    else add({ key, value: toValue(content, type) })
    if (!isFolder && Number(flags ?? 0) !== 0) omissions.droppedFlags++
  }
  for (const [i, entry] of entries.entries()) {
    const describe = (key?: string): string =>
      `Entry ${i + 1}${key === undefined ? '' : ` (${printable(key)})`} on line ${lineOfEntry(text, i)} of ${name}`
    const key = reading(describe, () => keyOf(entry, isConsul))
    if (key === null) omissions.leased++
    else reading(describe.bind(null, key), () => addEntry(key, entry as Record<string, unknown>))
  }
  return omissions
}

/** Returns the key of an entry, or `null` if the key has a lease. Only etcd encodes its keys. */
function keyOf(entry: unknown, isConsul: boolean): string | null {
  if (!isRecord(entry) || typeof entry['key'] !== 'string') throw new InputError('has no string as `key`')
  if (Number(entry['lease'] ?? 0) !== 0) return null
  return isConsul ? entry['key'] : toText(toBytes(entry['key'], 'key'), 'key')
}

/** `parseJson` would refuse the 64-bit ids of etcd, which need not be exact here. */
function parseDump(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch (error) {
    // The message may quote the input, so only its position is used.
    const { message } = error as Error
    const position = /at position (\d+)/.exec(message)?.[1]
    const place = position === undefined ? '' : ` on line ${lineAt(text, Number(position))}`
    if (message.includes('after JSON') && isDump(Buffer.from(text.slice(Number(position)))))
      throw new InputError(`is followed by another one${place}. Import each dump by itself`)
    const isAtEnd = message.startsWith('Unexpected end') || Number(position) >= text.trimEnd().length
    throw new InputError(`is not valid JSON${place}${isAtEnd ? '. It may have been cut short' : ''}`)
  }
}

/** @throws InputError if the array is not Consul's, or has several namespaces or partitions */
function consulEntries(array: unknown[]): unknown[] {
  const entries = array.filter(isRecord)
  if (entries.some((entry) => 'isRegistered' in entry))
    throw new InputError('is the output of `map list`, which cannot be imported. Use `map export`')
  if (entries.some((entry) => Object.keys(entry).some((property) => !consulProperties.has(property)))) {
    throw new InputError(
      'has a property that Consul does not export. Pass the whole output of `map export`, `etcdctl get -w json` or `consul kv export`',
    )
  }
  for (const scope of ['namespace', 'partition']) {
    if (new Set(entries.map((entry) => entry[scope] ?? 'default')).size <= 1) continue
    throw new InputError(
      `has several ${scope}s, whose keys a map would mix. Export each one with \`consul kv export -${scope}=NAME\``,
    )
  }
  return array
}

function isKeyWithoutValue(entry: unknown): boolean {
  return isRecord(entry) && 'key' in entry && (entry['value'] ?? '') === ''
}

function etcdEntries({ kvs = [], more, count, ...others }: Record<string, unknown>): unknown[] {
  if (more === true)
    throw new InputError('has `more: true`, so it lacks keys. Run `etcdctl get` without --limit')
  // etcd omits an empty `kvs`. Its other responses, such as that of `txn`, have their keys elsewhere.
  const mayHaveKeys = Number(count) > 0 || Object.keys(others).some((property) => property !== 'header')
  if (!Array.isArray(kvs) || (kvs.length === 0 && mayHaveKeys))
    throw new InputError('has no array `kvs`. Run `etcdctl get "" --prefix -w json`')
  return kvs
}

function toBytes(base64: unknown, part: string): Uint8Array {
  const bytes = decodeBase64(base64)
  if (bytes === null) throw new InputError(`has a ${part} that is not base64`)
  return bytes
}

/** A byte order mark is kept, because it is part of the data. */
function toText(bytes: Uint8Array, part: string, fix = ''): string {
  if (!isUtf8(bytes)) throw new InputError(`has a ${part} that is not UTF-8${fix}`)
  return Buffer.from(bytes).toString()
}

/** JSON from etcd or Consul is plain JSON, so a property such as `$Date` is not read as a tag. */
function toValue(bytes: Uint8Array, type: ValueType | undefined): unknown {
  if (type === undefined)
    throw usageError('The values of etcd and Consul are bytes. Pass --as text, --as json or --as bytes')
  if (type === 'bytes') return bytes
  const text = toText(bytes, 'value', '. To keep the values as bytes, pass --as bytes')
  if (type === 'text') return text
  return parseJson(text.replace(/^\uFEFF/, ''), '. To keep the values as strings, pass --as text')
}

/** `JSON.parse` keeps no positions, so this function finds an entry by counting the properties `key`. */
function lineOfEntry(text: string, index: number): number {
  return lineAt(text, [...text.matchAll(/"key"\s*:/g)][index]?.index ?? text.trimEnd().length)
}

function lineAt(text: string, position: number): number {
  return text.slice(0, position).split('\n').length
}
