/** Keeps migrations from converting initial values that already have the new shape or unit. */

import { OptionsError } from '../../base/errors.ts'
import type { AnyMigration } from '../api/migration.ts'
import type { Store, Write } from '../data/store.ts'
import { fieldsOf, hasInitialized } from './declarations.ts'
import { dataVersion, noEntry, type Shape, storedVersion, tryMigration } from './migrations.ts'

/** @throws OptionsError if a migration changes the value of `state()`, whose version is not declared */
export function assertInitialVersion(name: string, shape: Shape, initial: Store): void {
  if (shape.initialVersion !== undefined) return
  for (const migration of shape.migrations) {
    const result = migrated(name, initial, migration)
    // A new cluster reports that failure, and runs no later migration.
    if (result === null) return
    if ([...fieldsOf(initial), ...fieldsOf(result)].every((field) => isEqual(initial, result, field)))
      continue
    throw new OptionsError(
      'initialVersion',
      `declared in the machine ${name}, because its migration ${migration[0]} changes the value of state()`,
      undefined,
      `Set it to ${shape.version} if state() returns the latest shape and units, or to 1 if a new cluster must run every migration on that value`,
    )
  }
}

/**
 * Returns the fields whose initial values are already converted, each with the version of the latest
 * migration that would convert the value again. A migration that only assigns a field is harmless, and
 * differs from a conversion in that its result does not depend on the field's previous value.
 */
export function convertedFields(name: string, shape: Shape, initial: Store): Map<string, number> {
  const fields = new Map<string, number>()
  for (const migration of shape.migrations) {
    if (migration[0] > (shape.initialVersion ?? 1)) break
    const once = migrated(name, initial, migration)
    if (once === null) continue
    for (const field of fieldsOf(initial)) {
      if (isEqual(initial, once, field)) continue
      const twice = migrated(name, withField(initial, once, field), migration)
      if (twice !== null && !isEqual(once, twice, field)) fields.set(field, migration[0])
    }
  }
  return fields
}

/**
 * Describes a new field whose initial value a pending migration would convert again. That happens in a
 * cluster that has skipped the release which added the field.
 */
export function findEarlyField(converted: ReadonlyMap<string, number>, store: Store): string | undefined {
  for (const [field, version] of converted) {
    const isNew = !hasInitialized(store, field) && store.rows('fields').get(field) === undefined
    if (isNew && storedVersion(store) > 0 && dataVersion(store) < version) {
      return (
        `migration ${version} would convert the initial value of the new field ${field}, which already has that version. ` +
        'Deploy the release that added the field first, or let state() and `initialVersion` describe an earlier version'
      )
    }
  }
  return undefined
}

/** Returns a copy of the store after the migration, or `null` if the migration fails. */
function migrated(name: string, store: Store, migration: [number, AnyMigration]): Store | null {
  const copy = store.clone()
  return tryMigration(name, copy, migration, noEntry) === null ? null : copy
}

/** Returns a copy of `store` that has the field of `source`. */
function withField(store: Store, source: Store, field: string): Store {
  const table = `state.${field}`
  const rows = Array.from(source.rows(table).entries(), ([key, text]): Write => [table, key, text])
  const copy = store.clone()
  copy.apply([['fields', field, source.rows('fields').get(field) ?? null], [table], ...rows])
  return copy
}

function isEqual(a: Store, b: Store, field: string): boolean {
  const textOf = (store: Store): string =>
    JSON.stringify([store.rows('fields').get(field), ...store.rows(`state.${field}`).entries()])
  return textOf(a) === textOf(b)
}
