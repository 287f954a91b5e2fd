/**
 * Converts, checks and compares the values of a map. A value is **large** if its encoding has at least
 * `largeLength` characters or bytes. It is then encoded once, by the caller, and passes through the members
 * as bytes. Every value therefore has three forms:
 *
 * ```text
 * Plain, in the application  Packed, in calls and results  Stored, in a row
 * -------------------------  ----------------------------  ---------------------
 * a small value              the value itself              its encoding
 * a small byte array         its encoding, as bytes        its encoding
 * a large value              its encoding, as bytes        the same bytes
 * ```
 *
 * A small value that is encoded as bytes, because it contains a long byte array, is treated like a small byte
 * array. A packed value that is a byte array is always an encoding. `pack` and `unpack` convert between the
 * first two forms, and `toStored` and `fromStored` between the last two.
 */

import { argumentError } from '../../../base/errors.ts'
import { isBytes, isObject } from '../../../base/validate.ts'
import { withoutFix } from '../../../common/api/errors.ts'
import { encodeRow, largeLength, parseBorrowing, parseValue } from '../../../common/encoding/codecs.ts'
import { type Encoded, isSameEncoding, toBytes } from '../../../common/encoding/encoded.ts'
import { PlainData, valueLimits } from '../../../common/encoding/plain-data.ts'

/** The encodings that `pack` has made in this process. They are valid, so `validateValue` skips them. */
const packedHere = /* @__PURE__ */ new WeakSet<Uint8Array>()

/** Bounds the time for which one call blocks the event loop. */
export const maxUpdates = 1000

/**
 * Returns the packed form of a plain value. The result is typed as `Value` even if it is bytes.
 * @throws UsageError if a row cannot hold the value
 */
export function pack<Value>(value: Value): Value {
  const mayBeLarge = typeof value === 'string' ? value.length >= largeLength : isObject(value)
  if (!mayBeLarge) return value
  const encoded = encodeRow(value)
  // Only a small value is encoded as text. It is its own packed form, unless it is a byte array.
  if (typeof encoded === 'string' && !isBytes(value)) return value
  const bytes = toBytes(encoded)
  packedHere.add(bytes)
  return bytes as Value
}

/** Packs the values of one call, and throws a UsageError as soon as they exceed the limit of the call. */
export class CallPacker {
  readonly #maxBytes: number
  #bytes = 0
  /**
   * Whether a value could not be encoded. The work spent on such a value is not counted in `#bytes`, so later
   * values are left unpacked, except for byte arrays, which the member would take for encodings.
   */
  #hasFailed = false

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
  }

  /** Packs a value. An unsupported one is returned as it is, so that the schema of the call reports it. */
  pack<Value>(value: Value): Value {
    if (typeof value === 'string' || isBytes(value)) this.#assertFits(value.length)
    let packed = value
    try {
      if (!this.#hasFailed || isBytes(value)) packed = pack(value)
    } catch (error) {
      // A byte array cannot be left unpacked, because the member would mistake it for an encoding.
      if (isBytes(value)) throw argumentError(withoutFix(error), 'Pass plain data', undefined)
      this.#hasFailed = true
    }
    if (isBytes(packed)) this.#bytes += packed.length
    this.#assertFits(0)
    return packed
  }

  /** Packs `value` and `expected` of each update. Malformed updates are left for the schema to report. */
  packUpdates<Updates>(updates: Updates): Updates {
    if (!Array.isArray(updates)) return updates
    if (updates.length > maxUpdates) {
      const summary = `Expected at most ${maxUpdates} updates, got ${updates.length}`
      throw argumentError(summary, 'Split the call', undefined)
    }
    return updates.map((one: unknown) =>
      this.#packProperty(this.#packProperty(one, 'value'), 'expected'),
    ) as Updates
  }

  #packProperty(update: unknown, name: string): unknown {
    if (!isObject(update)) return update
    const packed = this.pack<unknown>(Reflect.get(update, name))
    return isBytes(packed) ? { ...update, [name]: packed } : update
  }

  #assertFits(moreBytes: number): void {
    if (this.#bytes + moreBytes <= this.#maxBytes) return
    const problem = `The call is too large, because its values exceed the limit of ${this.#maxBytes} bytes`
    throw argumentError(problem, 'Split the call, or raise `maxCommandBytes`', undefined)
  }
}

export function unpack<Value>(packed: Value): Value {
  return isBytes(packed) ? (parseValue(packed) as Value) : packed
}

export function unpackEntry<Entry extends { readonly value: unknown }>(
  entry: Entry | undefined,
): Entry | undefined {
  return entry && { ...entry, value: unpack(entry.value) }
}

function isLarge(packed: unknown): packed is Uint8Array {
  return isBytes(packed) && packed.length >= largeLength
}

export function toStored(packed: unknown): Encoded {
  return isLarge(packed) ? packed : encodeRow(unpack(packed))
}

export function fromStored(encoded: Encoded): unknown {
  if (typeof encoded !== 'string') return encoded
  const value = parseValue(encoded)
  return isBytes(value) ? pack(value) : value
}

/**
 * Returns why a map cannot hold a packed value, or `null`. The leader would refuse such a row too, but with a
 * `HandlerError`, which reports a bug in the machine instead of an invalid argument.
 *
 * The bytes of a client are decoded once here. If a malformed value were stored, every watcher of its key
 * would fail.
 */
export function validateValue(packed: unknown): string | null {
  try {
    if (packedHere.has(packed as Uint8Array)) return null
    // Both branches throw for an invalid value. The result is discarded, so it may always borrow the bytes.
    const value = isLarge(packed)
      ? parseBorrowing(packed, () => true)
      : new PlainData(unpack(packed), valueLimits.row).value
    return value === undefined ? 'expected a value other than undefined' : null
  } catch (error) {
    return `${withoutFix(error)}. Pass plain data`
  }
}

/** Like `validateValue`, for the `expected` of a comparison. Only its encoding, if any, must be valid. */
export function validateExpected(packed: unknown): string | null {
  return isBytes(packed) ? validateValue(packed) : null
}

/** Returns whether a stored value equals a packed one. `undefined` stands for a missing key. */
export function matches(stored: Encoded | undefined, expected: unknown): boolean {
  if (stored === undefined) return expected === undefined
  if (isBytes(expected) && isSameEncoding(stored, expected)) return true
  // Equal values may have different encodings.
  return isEqual(parseValue(stored), unpack(expected))
}

/**
 * Compares values of the default codec. The order of properties does not matter, but the order of the items
 * in a collection does.
 */
function isEqual(a: unknown, b: unknown): boolean {
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return Object.is(a, b)
  if (Object.prototype.toString.call(a) !== Object.prototype.toString.call(b)) return false
  if (a instanceof Date) return Object.is(Number(a), Number(b))
  if (Symbol.iterator in a) {
    const [first, second] = [[...(a as Iterable<unknown>)], [...(b as Iterable<unknown>)]]
    return first.length === second.length && first.every((item, i) => isEqual(item, second[i]))
  }
  const properties = new Map(Object.entries(b))
  return (
    Object.keys(a).length === properties.size &&
    Object.entries(a).every(([name, item]) => properties.has(name) && isEqual(item, properties.get(name)))
  )
}
