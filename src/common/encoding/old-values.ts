/**
 * The form in which 1.0.0-rc.1 has stored the values that JSON lacks: `~`, followed by the output of the
 * devalue package. That output is a flat array of values. The first value is the root, and a container refers
 * to its items by their indexes in the array. Only the replay of that release's log still writes this form.
 */

import { stringify, unflatten } from 'devalue'
import { isBytes, isObject } from '../../base/validate.ts'
import { refuse } from './encoded.ts'
import { maxBigIntLength, PlainData, replayLimits, toBuffer, valueLimits } from './plain-data.ts'

/** The types that devalue would change or refuse. */
const reducers = {
  Buffer: (value: unknown) => isBytes(value) && value.constructor !== Uint8Array && new Uint8Array(value),
  // An object with the key `__proto__`, which JSON.parse also returns.
  Entries: (value: unknown) =>
    isObject(value) &&
    Object.hasOwn(value, '__proto__') && [
      new Map(Object.entries(value)),
      Object.getPrototypeOf(value) === null,
    ],
}
const revivers = {
  Buffer: (bytes: unknown) => (isBytes(bytes) ? toBuffer(bytes) : refuse('an invalid Buffer')),
  Entries: ([entries, isBare]: [Map<string, unknown>, boolean]): unknown =>
    Object.setPrototypeOf(Object.fromEntries(entries), isBare ? null : Object.prototype),
}
const supportedTypes = /* @__PURE__ */ new Set([
  'BigInt',
  'Date',
  'Map',
  'Set',
  'null',
  'Uint8Array',
  'ArrayBuffer',
  'Buffer',
  'Entries',
])
/** The references with which devalue marks a hole and a sparse array. */
const sparseMarkers = /* @__PURE__ */ new Set([-2, -7])
/** Equal strings would otherwise share an index. */
const withoutSharing = { operations: { identify: () => ({}) } }

/**
 * Returns exactly the text that 1.0.0-rc.1 has written for a value.
 * @throws UsageError that names the property, if the value is not supported
 */
export function toOldText(value: unknown): string {
  // devalue writes the whole buffer of a byte array, so each needs its own.
  const copiesBytes = true
  const data = new PlainData(value, replayLimits, copiesBytes)
  return data.isJson ? JSON.stringify(data.value) : `~${stringify(data.value, reducers, withoutSharing)}`
}

/** @throws if the nodes are malformed */
export function fromDevalue(nodes: unknown[]): unknown {
  if (Array.isArray(nodes)) assertTree(nodes)
  return unflatten(nodes, revivers)
}

/**
 * Refuses what devalue would decode, although no release has written it. With shared references or a
 * sparse array, a few bytes could stand for a value that takes gigabytes to encode again.
 */
function assertTree(nodes: readonly unknown[]): void {
  const depths = new Map([[0, 0]])
  for (const [index, node] of nodes.entries()) {
    if (!isObject(node)) continue
    const items: unknown[] = Object.values(node)
    const type = Array.isArray(node) && typeof items[0] === 'string' ? items[0] : null
    const depth = depths.get(index) ?? refuse('an unused value')
    if (type !== null && !supportedTypes.has(type)) refuse('an unsupported type')
    // `Entries` takes three levels for one object, and a Buffer does too. A BigInt may follow the last level.
    if (depth >= 3 * valueLimits.any.depth && type !== 'BigInt') refuse('too many levels')
    for (const item of items) {
      if (typeof item === 'string') {
        if (type === 'BigInt' && item.length > maxBigIntLength) refuse('too long a BigInt')
      } else if (typeof item !== 'number' || sparseMarkers.has(item)) refuse('an invalid reference')
      else if (item >= 0) {
        if (item <= index || depths.has(item)) refuse('a circular or shared reference')
        depths.set(item, depth + 1)
      }
    }
  }
}
