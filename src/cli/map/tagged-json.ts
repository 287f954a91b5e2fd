/**
 * Tagged JSON, in which the commands for maps print and read values (docs/reference/formats.md). A value that
 * JSON lacks is an object whose only property is a tag, as in `{"$BigInt":"7"}`. The default codec is exact
 * too, but its output is not meant to be read or edited.
 */

import { isObject } from '../../base/validate.ts'
import { maxBigIntLength, valueLimits } from '../../common/encoding/plain-data.ts'
import { decodeBase64, InputError } from './input.ts'

type Revive = (content: unknown) => unknown

interface Tag {
  readonly expected: string
  /** Returns `null` if the content is invalid. */
  read(content: unknown, revive: Revive): unknown
}

const isPairs = (json: unknown): json is [unknown, unknown][] =>
  Array.isArray(json) && json.every((pair) => Array.isArray(pair) && pair.length === 2)

const tags: Readonly<Record<string, Tag>> = {
  $Date: {
    expected: 'a time in UTC and in whole milliseconds, as in "2030-01-31T09:00:00Z"',
    read: readDate,
  },
  $BigInt: {
    expected: 'an integer in a string',
    read: (text) =>
      typeof text === 'string' && text.length <= maxBigIntLength && /^-?\d+$/.test(text)
        ? BigInt(text)
        : null,
  },
  $Number: {
    expected: '"Infinity", "-Infinity" or "-0"',
    read: (text) => (['Infinity', '-Infinity', '-0'].includes(text as string) ? Number(text) : null),
  },
  $Undefined: { expected: 'true', read: (flag) => (flag === true ? undefined : null) },
  $Uint8Array: { expected: 'base64', read: decodeBase64 },
  $Buffer: {
    expected: 'base64',
    read(text) {
      const bytes = decodeBase64(text)
      return bytes && Buffer.from(bytes)
    },
  },
  $Set: {
    expected: 'an array',
    read: (items, revive) => (Array.isArray(items) ? new Set(items.map(revive)) : null),
  },
  $Map: {
    expected: 'an array of pairs',
    read: (pairs, revive) =>
      isPairs(pairs) ? new Map(pairs.map(([key, item]) => [revive(key), revive(item)])) : null,
  },
  // An object whose only property happens to have the name of a tag.
  $Object: {
    expected: 'an object',
    read: (object, revive) => (isRecord(object) ? mapProperties(object, revive) : null),
  },
  $BareObject: {
    expected: 'an object',
    read: (object, revive): unknown =>
      isRecord(object) ? Object.setPrototypeOf(mapProperties(object, revive), null) : null,
  },
}

/** Converts a decoded value of the default codec. `JSON.stringify` represents the result exactly. */
export function toTaggedJson(value: unknown): unknown {
  if (value === undefined) return { $Undefined: true }
  if (typeof value === 'bigint') return { $BigInt: String(value) }
  if (Object.is(value, -0)) return { $Number: '-0' }
  if (typeof value === 'number' && !Number.isFinite(value)) return { $Number: String(value) }
  if (!isObject(value)) return value
  if (Array.isArray(value)) return value.map(toTaggedJson)
  if (value instanceof Date) return { $Date: value.toJSON() }
  if (Buffer.isBuffer(value)) return { $Buffer: value.toString('base64') }
  if (value instanceof Uint8Array) return { $Uint8Array: value.toBase64() }
  if (value instanceof Set) return { $Set: Array.from(value, toTaggedJson) }
  if (value instanceof Map) return { $Map: Array.from(value, toTaggedJson) }
  const object = mapProperties(value, toTaggedJson)
  if (Object.getPrototypeOf(value) === null) return { $BareObject: object }
  return tagOf(object) === undefined ? object : { $Object: object }
}

/** @throws InputError if the content of a tag is invalid, or the value has too many levels */
export function fromTaggedJson(json: unknown, levels: number = valueLimits.row.depth): unknown {
  if (!isObject(json)) return json
  const revive: Revive = (item) => {
    if (levels === 0) throw new InputError(`has more than ${valueLimits.row.depth} levels`)
    return fromTaggedJson(item, levels - 1)
  }
  if (Array.isArray(json)) return json.map(revive)
  const name = tagOf(json)
  if (name === undefined) return mapProperties(json, revive)

  const tag = tags[name] as Tag
  const value = tag.read(Object.values(json)[0], revive)
  if (value === null) throw new InputError(`has a ${name} that is not ${tag.expected}`)
  return value
}

export function isRecord(json: unknown): json is Record<string, unknown> {
  return isObject(json) && !Array.isArray(json)
}

function tagOf(object: object): string | undefined {
  const [name = '', other] = Object.keys(object)
  return other === undefined && Object.hasOwn(tags, name) ? name : undefined
}

/** Unlike an assignment, `Object.fromEntries` treats `__proto__` like any other name. */
function mapProperties(object: object, convert: (item: unknown) => unknown): object {
  return Object.fromEntries(Object.entries(object).map(([name, item]) => [name, convert(item)]))
}

/** `new Date` alone would accept February 30, and a local time, which depends on the host. */
function readDate(text: unknown): Date | null {
  if (typeof text !== 'string') return null
  const toSuffix = (_: string, fraction = ''): string => `.${fraction.padEnd(3, '0')}Z`
  const canonical = text.replace(/(?:\.(\d{1,3})0*)?(?:Z|\+00:00)$/, toSuffix)
  const date = new Date(canonical)
  return date.toJSON() === canonical ? date : null
}
