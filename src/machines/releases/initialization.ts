/**
 * Adds the initial values of a machine, the result of its `state()`, to a store. A field is initialized once,
 * when the leader's release first has it. Until then, replica/instance.ts adds the values to a copy of the
 * store.
 *
 * Each migration has a version of the application. `activeVersion` is the version in effect in the cluster,
 * `dataVersion` that of the data's latest migration, and `minVersion` the earliest data version that the
 * release can serve (common/api/version-range.ts).
 */

import type { ResolvedMachine } from '../api/definition.ts'
import { refusePromise } from '../api/synchronous.ts'
import { isMetaWrite, metaWrite } from '../data/meta.ts'
import { Store, type Write } from '../data/store.ts'
import type { TimerEntry } from '../data/timers.ts'
import { fieldsOf, hasField, Transaction } from '../data/transaction.ts'
import { hasInitialized, initializedWrite, usedInitialWrites } from './declarations.ts'
import { dataVersion, hasData, reachedVersion, versionWrites } from './migrations.ts'
import { type Step, tryMigration } from './steps.ts'

/** Timers need the time of a log entry. This placeholder serves for writes that will not be stored. */
export const noEntry: TimerEntry = { timestamp: 0, elapsed: 0, maxEffectBytes: Infinity }

/**
 * Returns a store with the result of `state()`, which is the data as of `initialVersion`.
 * @throws UsageError unless `state()` returns a plain object of tables and plain data
 */
export function initialStore(name: string, machine: ResolvedMachine): Store {
  const store = new Store()
  const transaction = new Transaction(store)
  transaction.initialize(`${name}.state()`, refusePromise(machine.state(), `${name}.state()`))
  store.apply(transaction.writes())
  return store
}

/**
 * Returns a copy of the store with the initial values of the fields that have never existed, and the writes
 * that produce the copy. A stored field always takes precedence, or else an edit of `state()` would change
 * data.
 *
 * For a machine without data, the copy is also migrated. Suppose that `initialVersion` is 2, version 3 is
 * active, and the machine has the migrations 2, 3 and 4. Migration 2 is then recorded without running,
 * because `state()` already has its result. Migration 3 runs now, and migration 4 waits for its activation.
 */
export function addInitialValues(
  { name, machine, initial }: { name: string; machine: ResolvedMachine; initial: Store },
  stored: Store,
  { activeVersion, recordableVersion }: { activeVersion: number; recordableVersion: number },
  entry: TimerEntry,
): [copy: Store, writes: Write[]] {
  const fieldWrites = missingFieldWrites(stored, initial)
  let store = stored.withWrites(fieldWrites)
  if (hasData(store)) return [store, fieldWrites]

  const { initialVersion = 1, minVersion, migrations } = machine
  const startWrites = versionWrites(initialVersion)
  for (const [version, migration] of migrations)
    if (version <= initialVersion) startWrites.push(metaWrite(`migration/${version}`, migration.name))
  store.apply(startWrites)

  // There is no earlier data to protect, so the migrations up to `minVersion` need no activation.
  const targetVersion = Math.max(activeVersion, minVersion)
  const steps: Step[] = []
  for (const [version, migration] of migrations) {
    if (version <= initialVersion || version > targetVersion) continue
    const migrated = tryMigration(name, store, [version, migration], entry)
    if (migrated === null) {
      // The migration has failed. A release that can serve without it needs all fields for its commands. Any
      // other release stores only the fields that the completed migrations have used, so that a corrected
      // release can still change the other initial values.
      const canServe = dataVersion(store) >= minVersion
      const usedFields = new Set(steps.flatMap((step) => [...step.usedFields]))
      const keptFieldWrites = canServe ? fieldWrites : usedInitialWrites(fieldWrites, usedFields)
      return [store, [...keptFieldWrites, ...startWrites, ...writesOf(steps)]]
    }
    store = migrated.store
    steps.push(...migrated.steps)
  }

  // `reachedVersion`, up to which the data needs no migration, may also cover other machines' migrations. It
  // rises to `recordableVersion`, the highest version that this release knows and no rollback can undo.
  const endWrites = versionWrites(Math.max(reachedVersion(store), recordableVersion))
  store.apply(endWrites)
  return [store, [...fieldWrites, ...startWrites, ...writesOf(steps), ...endWrites]]
}

/** Returns the writes that initialize the fields of `initial` that `store` has never initialized. */
function missingFieldWrites(store: Store, initial: Store): Write[] {
  return fieldsOf(initial).flatMap((field) => {
    if (hasInitialized(store, field)) return []
    // A command or a migration may have assigned the field before `state()` declared it.
    if (hasField(store, field)) return [initializedWrite(store, field)]
    return copyWrites(initial, field).concat([initializedWrite(initial, field)])
  })
}

/** Returns the writes that copy a field from `source`, with its rows if it is a table. */
export function copyWrites(source: Store, field: string): Write[] {
  const table = `state.${field}`
  const rows = Array.from(source.rows(table).entries(), ([key, text]): Write => [table, key, text])
  return [['fields', field, source.rows('fields').get(field) ?? null], ...rows]
}

/**
 * Returns the writes of the steps without their cursors (the record `progress`). All steps are stored in one
 * log entry, which needs no cursor and has a limited size.
 */
function writesOf(steps: readonly Step[]): Write[] {
  return steps
    .flatMap((step) => step.writes)
    .filter((write) => !isMetaWrite(write) || write[1] !== 'progress')
}
