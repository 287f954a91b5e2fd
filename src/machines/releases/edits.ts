/**
 * Finds **edits**: changes in the application's code that would make a machine misread its data, unless a
 * migration adapts the data to them. A machine with an edit is paused. There are three kinds:
 *
 * | Previous release      | This release                    | Without a migration                   |
 * |-----------------------|---------------------------------|---------------------------------------|
 * | The field `users`     | The field `accounts` instead    | `accounts` would start empty          |
 * | The machine `shop`    | The machine `store` instead     | `store` would start empty             |
 * | `totals: { sold: 0 }` | `totals: { sold: 0, lost: 0 }`  | `totals.lost` would be `undefined`    |
 *
 * The first two kinds look like a rename, but the application may mean to drop one name and add another. It
 * then lists the dropped field or machine in the member's option `droppedNames`.
 *
 * The data alone does not tell which release has caused a difference. Once a release has no edit, the leader
 * therefore records its {@link Declaration} in the row `declaration` of `meta`. The next release is compared
 * only with that record, so the differences that earlier releases have left do not count. Data without a
 * record accepts any release.
 *
 * In this file, `initial` is a store with the result of `state()`, and `store` has the machine's data.
 */

import { parseValue } from '../../common/encoding/codecs.ts'
import { metaText, metaWrite, readMeta } from '../data/meta.ts'
import type { Store, Write } from '../data/store.ts'
import { fieldsOf, hasField, isTable } from '../data/transaction.ts'
import { hasProperties, outlineOf, undeclaredFields } from './declarations.ts'

/** The record of what the `state()` of a release has declared. */
interface Declaration {
  /** The version of the latest migration that the data had. */
  readonly version: number
  /** The fields of `state()`, or none if the release lacks the machine. */
  readonly fields: readonly string[]
  /**
   * The fields and the paths of properties that any release has declared at this version. A rollback can
   * return to each of those releases, so these names are never new.
   */
  readonly known: readonly string[]
  /**
   * The fields that migrations have read, assigned or deleted since this declaration was recorded. They show
   * whether a migration has moved the data of a renamed field.
   */
  readonly used: readonly string[]
}

function declarationOf(store: Store): Declaration | null {
  return (readMeta(store, 'declaration') ?? null) as Declaration | null
}

/** Returns the write of the declaration, or no write if the stored declaration is the same. */
function toWrites(store: Store, declaration: Declaration): Write[] {
  const isStored = JSON.stringify(declaration) === metaText(store, 'declaration')
  return isStored ? [] : [metaWrite('declaration', declaration)]
}

/** Records the declaration of a release, unless the store already has that record. */
export function declarationWrites(initial: Store, store: Store, version: number): Write[] {
  const previous = declarationOf(store)
  const fields = fieldsOf(initial)
  const known = new Set([
    ...(previous?.version === version ? previous.known : []),
    // Without a record, the stored fields stand for the declarations of the earlier releases.
    ...(previous === null ? undeclaredFields(initial, store) : []),
    ...fields,
    ...fields.filter((field) => !isTable(initial, field)).flatMap((field) => outlineOf(initial, field)),
  ])
  return toWrites(store, { version, fields, known: [...known], used: [] })
}

/** Records that a step of a migration has used these fields. */
export function usageWrites(initial: Store, store: Store, usedFields: ReadonlySet<string>): Write[] {
  const previous = declarationOf(store)
  if (previous === null) return []
  const used = [...previous.fields, ...fieldsOf(initial)].filter((field) => usedFields.has(field))
  return toWrites(store, { ...previous, used: [...new Set([...previous.used, ...used])] })
}

/** Returns the stored fields that the recorded release has declared. */
export function fieldsInUse(store: Store): string[] {
  return (declarationOf(store)?.fields ?? []).filter((field) => hasField(store, field))
}

/** Describes an edit since the recorded release to which no migration has adapted the data. */
export function findEdit(
  { name, initial, droppedNames }: { name: string; initial: Store; droppedNames: readonly string[] },
  store: Store,
): string | undefined {
  const previous = declarationOf(store)
  if (previous === null) return undefined
  const renamed = findRenamedField(name, initial, store, previous, droppedNames)
  return renamed ?? findAddedProperty(initial, store, previous)
}

/** A field looks renamed if the release drops it, adds another field, and no migration has moved its data. */
function findRenamedField(
  name: string,
  initial: Store,
  store: Store,
  { known, used }: Declaration,
  droppedNames: readonly string[],
): string | undefined {
  const declared = fieldsOf(initial)
  const added = declared.filter((field) => !known.includes(field))
  if (added.length === 0) return undefined

  // A migration that copies `users` to `accounts` uses both fields, and need not delete `users`. If `users`
  // is an empty table, there is nothing to copy, so that migration uses only `users`.
  const isEmpty = (field: string): boolean => isTable(store, field) && store.rows(`state.${field}`).size === 0
  const isMoved = (field: string): boolean =>
    used.includes(field) && (isEmpty(field) || added.some((one) => used.includes(one)))
  const dropped = fieldsInUse(store).find(
    (field) => !declared.includes(field) && !isMoved(field) && !droppedNames.includes(`${name}.${field}`),
  )
  if (dropped === undefined) return undefined
  return (
    `state() drops the stored field ${dropped} and adds ${added.join(', ')}. ` +
    'If the field was renamed, restore its name, or move its data in a migration. ' +
    `Otherwise add ${JSON.stringify(`${name}.${dropped}`)} to the member's option \`droppedNames\``
  )
}

/** Describes the properties of `state()` that no recorded release has declared, and that the data lacks. */
function findAddedProperty(initial: Store, store: Store, previous: Declaration): string | undefined {
  const known = new Set(previous.known)
  const missingPaths = (path: string, declared: unknown, stored: unknown): string[] => {
    // No migration could set a property of a value that a command has replaced, for example with `null`.
    if (!hasProperties(declared) || !hasProperties(stored)) return []
    return Object.entries(declared).flatMap(([key, value]) => {
      const child = `${path}.${key}`
      if (Object.hasOwn(stored, key)) return missingPaths(child, value, stored[key])
      return value === undefined || known.has(child) ? [] : [child]
    })
  }

  const missing = fieldsOf(initial).flatMap((field) =>
    known.has(field) ? missingPaths(field, plainValue(initial, field), plainValue(store, field)) : [],
  )
  if (missing.length === 0) return undefined
  return `state() adds properties that the stored fields lack: ${missing.slice(0, 10).join(', ')}. Set them in a migration, or make them top-level fields`
}

function plainValue(store: Store, field: string): unknown {
  const text = store.rows('fields').get(field)
  return text === undefined || isTable(store, field) ? undefined : parseValue(text)
}

/** Describes the edit of a release that adds a machine and drops another. */
export function describeRenamedMachine(dropped: string): string {
  return (
    `the release adds it and drops the stored machine ${dropped}. If the machine was renamed, restore its name. ` +
    `Otherwise add ${JSON.stringify(dropped)} to the member's option \`droppedNames\``
  )
}
