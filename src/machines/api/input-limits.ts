/**
 * Bounds the input of the schemas of one call. A schema allocates an issue for each missing field of each
 * object, so a small body of empty objects could otherwise exhaust the heap of one leader after another.
 */

import { isObject } from '../../base/validate.ts'

const maxObjects = 2500
const maxValues = 50_000

export const tooLargeMessage: string =
  'a call with schemas may hold at most 2,500 objects and arrays, and 50,000 values. ' +
  'Split a batch into several calls. Give a single large value no schema, and validate it before the call'

/** Returns the index of the argument with which the call exceeds a limit, or `null`. */
export function findExcessiveArgument(args: readonly unknown[]): number | null {
  let objects = 0
  let values = 0
  for (const [index, argument] of args.entries()) {
    const pending = [argument]
    // The loop also visits the values that it adds.
    for (const value of pending) {
      if (!isObject(value) || ArrayBuffer.isView(value) || value instanceof ArrayBuffer) continue
      objects++
      if (objects > maxObjects) return index

      for (const child of childrenOf(value)) {
        values++
        if (values > maxValues) return index
        pending.push(child)
      }
    }
  }
  return null
}

function childrenOf(value: object): Iterable<unknown> {
  if (value instanceof Map) return [...value.keys(), ...value.values()] as unknown[]
  return Array.isArray(value) || value instanceof Set ? value : Object.values(value)
}
