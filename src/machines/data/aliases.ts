/**
 * Refuses a command that stores a shared object. Like a `Map`, a table keeps the object that it is given, so
 * two mistakes would otherwise change data unnoticed:
 *
 * 1. An object that an earlier command has stored is stored again, as in `users.set(name, defaults)`. A
 *    change of that row also changes `defaults`, and thus every later user. `add` refuses this.
 * 2. An object is in two rows and then changes, as in `users.set('a', one); users.set('b', one); one.age++`.
 *    Both rows would get the change. `finish` refuses this.
 *
 * A table calls `add` for each `set`, and `finish` for each changed row at the end of the command. The
 * **contents** of an object are a shallow list of what it holds, which serves to detect a change.
 */

import { argumentError } from '../../base/errors.ts'
import { isBytes, isObject } from '../../base/validate.ts'
import { crc32 } from '../../codec/crc32.ts'
import { isPlainObject } from '../../common/plain-data.ts'

/** The mutable objects in a row at one time, each with its contents. */
export type RowObjects = ReadonlyMap<object, readonly unknown[]>

/** The command that first stored each object, and the contents that the object had. */
const origins = /* @__PURE__ */ new WeakMap<object, { command: symbol; contents: readonly unknown[] }>()

/** The objects that one command stores. */
export class Aliases {
  readonly #command = Symbol()
  /** The objects in the finished rows, and whether each has changed since its row was passed to `set`. */
  readonly #finished = new Map<object, 'changed' | 'unchanged'>()

  /**
   * Records that this command stores the objects in a row, and returns them.
   * @param row - has been encoded, so it is plain data without a cycle
   * @throws UsageError if an earlier command has stored an object in the row
   */
  add(table: string, row: unknown): RowObjects {
    const objects = collect(row, new Map())
    for (const [object, contents] of objects) {
      const origin = origins.get(object)
      if (origin === undefined) origins.set(object, { command: this.#command, contents })
      const isFromEarlierCommand = origin !== undefined && origin.command !== this.#command
      if (!isFromEarlierCommand) continue
      // A constant date or byte array cannot be frozen, so it is accepted until it changes.
      if (isBytesOrDate(object) && isSame(origin.contents, contents)) continue
      const summary = `Cannot store an object in ${table} that an earlier command has stored`
      const fix = 'Create each default with a function, or store a copy from structuredClone()'
      throw argumentError(summary, fix, undefined)
    }
    return objects
  }

  /**
   * Checks a row at the end of the command.
   * @param atSet - the result of `add`, if the row was passed to `set`
   * @throws UsageError as `add` does, or if an object is in two rows, and has changed after `set`
   */
  finish(table: string, row: unknown, atSet: RowObjects | undefined): void {
    // `add` runs again, because the command may have put further objects into the row since `set`.
    for (const [object, contents] of this.add(table, row)) {
      const hasChanged = !isSame(atSet?.get(object) ?? contents, contents)
      const inOtherRow = this.#finished.get(object)
      if (inOtherRow === 'changed' || (inOtherRow === 'unchanged' && hasChanged)) {
        const summary = `Cannot store an object in ${table} that is also in another row or field, and has changed after it was stored`
        throw argumentError(summary, 'Store a copy from structuredClone()', undefined)
      }
      this.#finished.set(object, hasChanged ? 'changed' : 'unchanged')
    }
  }
}

/** Adds the mutable objects in `value`, at any depth, to `objects`. */
function collect(value: unknown, objects: Map<object, readonly unknown[]>): RowObjects {
  if (!isObject(value) || objects.has(value)) return objects
  const contents = contentsOf(value)
  // Freezing does not protect the contents of a collection or a date.
  const isImmutable = Object.isFrozen(value) && (Array.isArray(value) || isPlainObject(value))
  if (!isImmutable) objects.set(value, contents)
  for (const item of contents) if (isObject(item)) collect(item, objects)
  return objects
}

function contentsOf(object: object): unknown[] {
  if (Array.isArray(object)) return [...(object as unknown[])]
  if (isPlainObject(object)) return (Object.values(object) as unknown[]).concat(Object.keys(object))
  if (isBytes(object)) return [crc32(object)]
  if (isBytesOrDate(object)) return [Date.prototype.getTime.call(object)]
  // Only a Map or a Set is left.
  const items = [...(object as Iterable<unknown>)]
  return tagOf(object) === '[object Map]' ? items.flat() : items
}

function isBytesOrDate(object: object): boolean {
  return isBytes(object) || tagOf(object) === '[object Date]'
}

/** Unlike `instanceof`, also recognizes the objects of another realm. */
function tagOf(object: object): string {
  return Object.prototype.toString.call(object)
}

function isSame(a: readonly unknown[], b: readonly unknown[]): boolean {
  return a.length === b.length && a.every((item, i) => item === b[i])
}
