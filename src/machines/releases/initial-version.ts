/**
 * Keeps migrations from converting initial values that already have the new shape or unit. When a member
 * starts, it tries the migrations on `initial`, the store with the result of `state()`, to find out which
 * fields they change.
 */

import { OptionsError } from '../../base/errors.ts'
import type { ResolvedMachine } from '../api/definition.ts'
import type { VersionedMigration } from '../api/migration.ts'
import type { Store, Write } from '../data/store.ts'
import { fieldsOf, hasField } from '../data/transaction.ts'
import { hasInitialized } from './declarations.ts'
import { noEntry } from './initialization.ts'
import { dataVersion, hasData } from './migrations.ts'
import { tryMigration } from './steps.ts'

/** @throws OptionsError if a migration changes the value of `state()`, whose version is not declared */
export function assertInitialVersion(name: string, machine: ResolvedMachine, initial: Store): void {
  if (machine.initialVersion !== undefined) return
  for (const [version, migration] of machine.migrations) {
    const result = migrated(name, initial, [version, migration])
    // The migration has failed. A new cluster reports that, and runs no later migration.
    if (result === null) return
    if ([...fieldsOf(initial), ...fieldsOf(result)].every((field) => isEqual(initial, result, field)))
      continue
    throw new OptionsError(
      'initialVersion',
      `declared in the machine ${name}, because its migration ${version} changes the value of state()`,
      undefined,
      `Set it to ${machine.version} if state() returns the latest shape and units, or to 1 if a new cluster must run every migration on that value`,
    )
  }
}

/**
 * Returns the fields whose initial values a migration up to `initialVersion` would convert a second time,
 * each with the version of the latest such migration. A migration that only assigns a field is harmless. To
 * tell the two apart, the migration runs again on its own result, which only a conversion changes further.
 */
export function convertedFields(name: string, machine: ResolvedMachine, initial: Store): Map<string, number> {
  const fields = new Map<string, number>()
  for (const [version, migration] of machine.migrations) {
    if (version > (machine.initialVersion ?? 1)) break
    const once = migrated(name, initial, [version, migration])
    if (once === null) continue
    for (const field of fieldsOf(initial)) {
      if (isEqual(initial, once, field)) continue
      const twice = migrated(name, withField(initial, once, field), [version, migration])
      if (twice !== null && !isEqual(once, twice, field)) fields.set(field, version)
    }
  }
  return fields
}

/**
 * Describes a new field whose initial value a pending migration would convert again. That happens in a
 * cluster that has skipped the release which added the field.
 * @param converted - the result of {@link convertedFields}
 */
export function findEarlyField(converted: ReadonlyMap<string, number>, store: Store): string | undefined {
  for (const [field, version] of converted) {
    const isNew = !hasInitialized(store, field) && !hasField(store, field)
    if (isNew && hasData(store) && dataVersion(store) < version) {
      return (
        `migration ${version} would convert the initial value of the new field ${field}, which already has that version. ` +
        'Deploy the release that added the field first, or let state() and `initialVersion` describe an earlier version'
      )
    }
  }
  return undefined
}

/** Returns a copy of the store after the migration, or `null` if the migration fails. */
function migrated(name: string, store: Store, migration: VersionedMigration): Store | null {
  const copy = store.clone()
  return tryMigration(name, copy, migration, noEntry) === null ? null : copy
}

/** Returns a copy of `store` that has the field of `source`. */
function withField(store: Store, source: Store, field: string): Store {
  const table = `state.${field}`
  const rows = Array.from(source.rows(table).entries(), ([key, text]): Write => [table, key, text])
  return store.withWrites([['fields', field, source.rows('fields').get(field) ?? null], [table], ...rows])
}

function isEqual(a: Store, b: Store, field: string): boolean {
  const textOf = (store: Store): string =>
    JSON.stringify([store.rows('fields').get(field), ...store.rows(`state.${field}`).entries()])
  return textOf(a) === textOf(b)
}
