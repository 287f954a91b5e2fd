/**
 * The form in which 1.0.0-rc.1 has stored the values that JSON lacks: `~`, followed by the output of the
 * devalue package. Only the replay of that release's log still writes this form.
 *
 * That output is a flat array of nodes, and the first node is the root. A node refers to its items by their
 * indexes in the array, and a negative index stands for a constant, such as `undefined`. A node that is an
 * array and starts with a string has that string as its type.
 */

import { stringify, unflatten } from 'devalue'
import { isBytes, isObject } from '../../base/validate.ts'
import { refuse } from './encoded.ts'
import { maxBigIntLength, PlainData, replayLimits, toBuffer, valueLimits } from './plain-data.ts'

/**
 * Custom types for the values that devalue would change or refuse. A reducer returns the substitute to
 * encode, or false for a value of another type. The reviver of the same name restores the value.
 */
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
  Entries: ([entries, hasNoPrototype]: [Map<string, unknown>, boolean]): unknown =>
    Object.setPrototypeOf(Object.fromEntries(entries), hasNoPrototype ? null : Object.prototype),
}
/** The type `null` is an object without a prototype. */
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
/** Gives each value a new identity, because equal strings would otherwise share an index. */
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
  // If the whole value is a constant, such as `NaN`, the output is only its negative index.
  if (Array.isArray(nodes)) assertTree(nodes)
  return unflatten(nodes, revivers)
}

/**
 * Refuses input that devalue would decode, but that no release has written. With shared references or a
 * sparse array, a few bytes could stand for a value that takes gigabytes to encode again.
 */
function assertTree(nodes: readonly unknown[]): void {
  // Maps the index of each node that has been referred to so far to its depth.
  const depths = new Map([[0, 0]])
  for (const [index, node] of nodes.entries()) {
    if (!isObject(node)) continue
    const items: unknown[] = Object.values(node)
    const type = Array.isArray(node) && typeof items[0] === 'string' ? items[0] : null
    const depth = depths.get(index) ?? refuse('an unused value')
    if (type !== null && !supportedTypes.has(type)) refuse('an unsupported type')
    // One level of the value takes up to three nested nodes, as for `Entries` and `Buffer`. A BigInt is a
    // node but not a level, so it may lie below the last level.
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
