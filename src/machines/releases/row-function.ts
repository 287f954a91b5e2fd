/**
 * Checks the result of a migration's row function, which converts each row of a table. An arrow function
 * without braces returns its expression, so `(row) => delete row.legacy` would replace each row with `true`,
 * and `(row) => (row.tags ??= [])` with an array.
 */

import { isObject } from '../../base/validate.ts'
import type { RowFunction } from '../api/migration.ts'
import { refusePromise } from '../api/synchronous.ts'

/**
 * Returns the new row.
 * @throws TypeError if the result is probably a mistake, or whatever the function throws
 */
export function callRowFunction(convert: RowFunction, row: unknown, key: string): unknown {
  // The parts are collected before the call, because `(row) => row.history.pop()` removes the part that it
  // returns.
  const formerParts = objectsIn(row)
  const result = refusePromise(convert(row, key), 'the function')
  if (result === row) return result
  const mistake = findMistake(row, result, formerParts)
  if (mistake === null) return result
  throw new TypeError(
    `the function returned ${mistake}. Return the whole row, even if it is unchanged or was changed in place. To delete rows or to store such a value, use a migration with \`step\``,
  )
}

function findMistake(row: unknown, result: unknown, formerParts: ReadonlySet<unknown>): string | null {
  if (result === null) return 'null'
  if (result === undefined) return 'nothing'
  if (!isObject(row)) return null
  if (!isObject(result)) return `a ${typeof result} for a row that is an object`
  // Only a collection, such as an array, a Set or a Map, may become an array.
  if (Array.isArray(result) && !(Symbol.iterator in row)) return 'an array for a row that is an object'
  return formerParts.has(result) || objectsIn(row).has(result) ? 'a part of the row' : null
}

function objectsIn(value: unknown): Set<object> {
  const objects = new Set<object>(isObject(value) ? [value] : [])
  // The loop also visits the objects that it adds.
  for (const object of objects) {
    if (ArrayBuffer.isView(object)) continue
    const parts = object instanceof Map || object instanceof Set ? object.values() : Object.values(object)
    for (const part of parts) if (isObject(part)) objects.add(part)
  }
  return objects
}
