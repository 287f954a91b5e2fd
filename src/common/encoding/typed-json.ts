/**
 * Typed JSON represents the values that JSON lacks, at nearly the speed of JSON. It is a pair
 * `[marks, json]`. In `json`, each such value has a substitute from the table below. `marks` has two numbers
 * for each substitute: its distance from the previous substitute, and its type.
 *
 * Distances count the values in `json` depth-first, each container before its items, and the root is value 1.
 * For example, `[new Date(0), 7n]` becomes `[[2,3,1,2],[0,"7"]]`: value 2 has type 3, and the value 1 further
 * on has type 2.
 *
 * | Type | Stands for                    | JSON                                                  |
 * |------|-------------------------------|-------------------------------------------------------|
 * | 0    | `undefined`                   | `null`                                                |
 * | 1    | `NaN`, an infinity or `-0`    | A string                                              |
 * | 2    | `BigInt`                      | A decimal string                                      |
 * | 3    | `Date`                        | Milliseconds since 1970, or `null` if it is invalid   |
 * | 4    | `Map`                         | An array of pairs                                     |
 * | 5    | `Set`                         | An array                                              |
 * | 6    | An object without a prototype | An object                                             |
 * | 7, 8 | `Uint8Array`, `Buffer`        | A string in base64, or `null` for the next attachment |
 *
 * An attachment is a byte array that is stored beside the JSON text.
 *
 * No library is used, as it would replace neither the validation of writes (ADR 0022) nor the earlier
 * format (`old-values.ts`).
 */

import { isBytes, isObject } from '../../base/validate.ts'
import { refuse } from './encoded.ts'
import { maxBigIntLength, toBuffer, valueLimits } from './plain-data.ts'

/** Logs and snapshots contain the indexes, so the order must not change. `bare` is type 6 in the table. */
const types = ['undefined', 'number', 'bigint', 'Date', 'Map', 'Set', 'bare', 'Uint8Array', 'Buffer'] as const
type Type = (typeof types)[number]

/** A shorter byte array is written in base64, so that a small value remains a string. */
const minAttachmentBytes = 256

/**
 * @param root - a copy of the value, validated by `PlainData`, which this function changes
 * @param attachments - receives the long byte arrays. If it is `null`, they are written in base64
 */
export function toTypedJson(root: unknown, attachments: Uint8Array[] | null): unknown {
  const marks: number[] = []
  let distance = 0

  function mark<T>(type: Type, json: T): T {
    marks.push(distance, types.indexOf(type))
    distance = 0
    return json
  }

  function convert(value: unknown): unknown {
    distance++
    if (value === undefined) return mark('undefined', null)
    if (typeof value === 'bigint') return mark('bigint', String(value))
    if (Object.is(value, -0)) return mark('number', '-0')
    if (typeof value === 'number' && !Number.isFinite(value)) return mark('number', String(value))
    if (!isObject(value)) return value
    const prototype: unknown = Object.getPrototypeOf(value)
    if (prototype === Object.prototype || Array.isArray(value)) return replaceItems(value, convert)
    if (prototype === null) return replaceItems(mark('bare', value), convert)
    if (value instanceof Map) return replaceItems(mark('Map', [...value]), convert)
    if (value instanceof Set) return replaceItems(mark('Set', [...value]), convert)
    // `PlainData` allows no other class, so this is a Date. JSON writes an invalid time as `null`.
    if (!isBytes(value)) return mark('Date', (value as Date).getTime())
    const isAttached = attachments !== null && value.length >= minAttachmentBytes
    if (isAttached) attachments.push(value)
    return mark(
      prototype === Uint8Array.prototype ? 'Uint8Array' : 'Buffer',
      isAttached ? null : value.toBase64(),
    )
  }

  return [marks, convert(root)]
}

/**
 * Each attachment is used at most once, so the size of the result is proportional to the size of the input.
 * The result contains the attachments themselves.
 * @throws if the input is malformed
 */
export function fromTypedJson(
  [marks, root]: [number[], unknown],
  attachments: readonly Uint8Array[],
): unknown {
  const unused = attachments.values()
  let nextMark = 0
  let distance = 0
  let depth = 0

  function convert(json: unknown): unknown {
    const isMarked = ++distance === marks[nextMark]
    const type = isMarked ? types[marks[nextMark + 1] as number] : null
    if (isMarked) {
      nextMark += 2
      distance = 0
    }
    if (isObject(json)) {
      if (depth++ === valueLimits.any.depth) refuse('too many levels')
      replaceItems(json, convert)
      depth--
    }
    return type === null ? json : revive(type, json, unused)
  }

  const value = convert(root)
  return nextMark === marks.length ? value : refuse('an unused mark')
}

function revive(
  type: Type | undefined,
  json: unknown,
  attachments: Iterator<Uint8Array, undefined>,
): unknown {
  if (type === 'Date' && (typeof json === 'number' || json === null)) return new Date(json ?? NaN)
  if (type === 'undefined') return undefined
  if (type === 'number' && typeof json === 'string') return Number(json)
  if (type === 'bigint' && typeof json === 'string')
    return json.length > maxBigIntLength ? refuse('too long a BigInt') : BigInt(json)
  if (type === 'Map' && Array.isArray(json)) return new Map(json as [unknown, unknown][])
  if (type === 'Set' && Array.isArray(json)) return new Set(json)
  if (type === 'bare' && isObject(json) && !Array.isArray(json)) return Object.setPrototypeOf(json, null)
  if (type !== 'Uint8Array' && type !== 'Buffer') return refuse('an invalid mark')
  const bytes = typeof json === 'string' ? fromBase64(json) : attachments.next().value
  if (bytes === undefined) return refuse('too few attachments')
  return type === 'Buffer' ? toBuffer(bytes) : bytes
}

function replaceItems(container: object, convert: (item: unknown) => unknown): object {
  const properties = container as Record<string, unknown>
  if (Array.isArray(container))
    for (let i = 0; i < container.length; i++) container[i] = convert(container[i])
  else for (const key of Object.keys(container)) properties[key] = convert(properties[key])
  return container
}

/** `Uint8Array.fromBase64` is slower on Node.js for the short arrays that are written in base64. */
function fromBase64(base64: string): Uint8Array {
  const text = atob(base64)
  const bytes = new Uint8Array(text.length)
  for (let i = 0; i < bytes.length; i++) bytes[i] = text.charCodeAt(i)
  return bytes
}
