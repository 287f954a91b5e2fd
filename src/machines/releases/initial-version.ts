/**
 * Keeps migrations from converting initial values that already have the new shape or unit. A definition's
 * `initialVersion` says which version the result of `state()` has. Suppose that migration 2 converts a field
 * from euros to cents, and `state()` now returns cents. There are two ways to multiply the value twice:
 *
 * - The definition omits `initialVersion: 2`, so a new cluster runs migration 2 on the cents.
 *   {@link assertInitialVersion} refuses that definition.
 * - A cluster at version 1 does not have the field yet, so it initializes the field in cents and then runs
 *   migration 2. {@link findEarlyField} reports that field.
 *
 * To learn which fields the migrations change, a starting member tries them on `initial`, the store with the
 * result of `state()`.
 */

import { OptionsError } from '../../base/errors.ts'
import type { ResolvedMachine } from '../api/definition.ts'
import type { Store } from '../data/store.ts'
import { fieldsOf, hasField } from '../data/transaction.ts'
import { hasInitialized } from './declarations.ts'
import { copyWrites, noEntry } from './initialization.ts'
import { dataVersion, hasData } from './migrations.ts'
import { tryMigration } from './steps.ts'

/** @throws OptionsError if a migration changes the value of `state()`, whose version is not declared */
export function assertInitialVersion(name: string, machine: ResolvedMachine, initial: Store): void {
  if (machine.initialVersion !== undefined) return
  for (const [version, migration] of machine.migrations) {
    const result = tryMigration(name, initial, [version, migration], noEntry)?.store
    // The migration has failed. A new cluster reports that, and runs no later migration.
    if (result === undefined) return
    const fields = [...fieldsOf(initial), ...fieldsOf(result)]
    if (fields.every((field) => isEqual(initial, result, field))) continue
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
 * each with the version of the latest such migration.
 *
 * A conversion, such as `price *= 100`, does harm, but an assignment, such as `price = 500`, does not. To
 * tell the two apart, the migration runs again on its own result, which only a conversion changes further.
 */
export function convertedFields(name: string, machine: ResolvedMachine, initial: Store): Map<string, number> {
  const fields = new Map<string, number>()
  for (const [version, migration] of machine.migrations) {
    if (version > (machine.initialVersion ?? 1)) break
    const once = tryMigration(name, initial, [version, migration], noEntry)?.store
    if (once === undefined) continue
    for (const field of fieldsOf(initial)) {
      if (isEqual(initial, once, field)) continue
      // The second run starts from `initial` with only this field migrated. The first write clears its rows.
      const input = initial.withWrites([[`state.${field}`], ...copyWrites(once, field)])
      const twice = tryMigration(name, input, [version, migration], noEntry)?.store
      if (twice !== undefined && !isEqual(once, twice, field)) fields.set(field, version)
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

function isEqual(a: Store, b: Store, field: string): boolean {
  const textOf = (store: Store): string =>
    JSON.stringify([store.rows('fields').get(field), ...store.rows(`state.${field}`).entries()])
  return textOf(a) === textOf(b)
}
