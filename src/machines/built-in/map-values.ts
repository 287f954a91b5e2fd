/**
 * Converts, checks and compares the values of a map. A large value is encoded once, by the caller, and only a
 * reader or a comparison decodes it again. A value therefore has two further forms:
 *
 * - **Packed**, in calls and results. A large value is a byte array with its encoding. A small value is
 *   itself, except that a byte array is always encoded, so that the two cases cannot be confused.
 * - **Stored**, in a row. This is always the encoding, as text or as bytes.
 */

import { isBytes, isObject } from '../../base/validate.ts'
import { encodeRow, largeLength, parseValue } from '../../common/codecs.ts'
import { type Encoded, isSameEncoding, toBytes } from '../../common/encoded.ts'
import { withoutFix } from '../../common/errors.ts'
import { PlainData, valueLimits } from '../../common/plain-data.ts'

/** The values that this process has packed, which are therefore valid. */
const packedHere = /* @__PURE__ */ new WeakSet<Uint8Array>()

/** Returns an unsupported value as it is, so that the schema of the call reports it. */
export function pack<Value>(value: Value): Value {
  if (typeof value === 'string' ? value.length < largeLength : !isObject(value)) return value
  try {
    const encoded = encodeRow(value)
    if (typeof encoded === 'string' && !isBytes(value)) return value
    const bytes = toBytes(encoded)
    packedHere.add(bytes)
    return bytes as Value
  } catch {
    return value
  }
}

/** Returns malformed updates as they are, so that the schema of the call reports them. */
export function packUpdates<Updates>(updates: Updates): Updates {
  try {
    return Array.isArray(updates) ? (updates.map(packUpdate) as Updates) : updates
  } catch {
    return updates
  }
}

function packUpdate<Update>(update: Update): Update {
  return packProperty(packProperty(update, 'value'), 'expected')
}

function packProperty<Update>(update: Update, name: string): Update {
  const packed = pack((update as Record<string, unknown>)[name])
  return isBytes(packed) ? { ...update, [name]: packed } : update
}

export function unpack<Value>(packed: Value): Value {
  return isBytes(packed) ? (parseValue(packed) as Value) : packed
}

/** Returns the encoding in which a packed value is stored. */
export function toStored(packed: unknown): Encoded {
  return isBytes(packed) && packed.length >= largeLength ? packed : encodeRow(unpack(packed))
}

/** Returns a stored value as a packed one. */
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
    const isLarge = isBytes(packed) && packed.length >= largeLength
    const value = isLarge ? unpack(packed) : new PlainData(unpack(packed), valueLimits.row).value
    return value === undefined ? 'expected a value other than undefined' : null
  } catch (error) {
    return `${withoutFix(error)}. Pass plain data`
  }
}

/** Any value may be expected, even one that a map cannot hold. */
export function validateExpected(packed: unknown): string | null {
  return isBytes(packed) ? validateValue(packed) : null
}

/** Returns whether a stored value equals a packed one. `undefined` stands for a missing key. */
export function matches(stored: Encoded | undefined, expected: unknown): boolean {
  if (stored === undefined) return expected === undefined
  // Equal values may have different encodings.
  return (
    (isBytes(expected) && isSameEncoding(stored, expected)) || isEqual(parseValue(stored), unpack(expected))
  )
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
