/**
 * Adds the initial values of a machine, the result of its `state()`, to a store. A field is initialized once,
 * when the leader's release first has it. Until then, replica/instance.ts adds the values to a copy of the
 * store. migrations.ts defines the versions and the records.
 */

import type { ResolvedMachine } from '../api/definition.ts'
import { refusePromise } from '../api/synchronous.ts'
import { Store, type Write } from '../data/store.ts'
import type { TimerEntry } from '../data/timers.ts'
import { hasField, Transaction } from '../data/transaction.ts'
import { hasInitialized, initializedWrite, usedInitialWrites } from './declarations.ts'
import { dataVersion, hasData, metaWrite, nextMigration, storedVersion, versionWrites } from './migrations.ts'
import { tryMigration } from './steps.ts'

/** Takes the place of the log entry if the writes will not be stored. */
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
 * data. For a machine without data, the copy is also migrated.
 * @param recordableVersion - see `MachineUpgrade.recordableVersion`
 */
export function addInitialValues(
  { name, machine, initial }: { name: string; machine: ResolvedMachine; initial: Store },
  stored: Store,
  activeVersion: number,
  recordableVersion: number,
  entry: TimerEntry,
): [Store, Write[]] {
  const store = stored.clone()
  const fieldWrites = addMissingFields(store, initial)
  if (hasData(store)) return [store, fieldWrites]

  // The initial values already have `initialVersion`, so the migrations up to it are recorded as complete.
  const migrationWrites: Write[] = []
  const { initialVersion = 1 } = machine
  applyAndCollect(store, versionWrites(initialVersion), migrationWrites)
  for (const [version, migration] of machine.migrations)
    if (version <= initialVersion)
      applyAndCollect(store, [metaWrite(`migration/${version}`, migration.name)], migrationWrites)

  // The later migrations run now. There is no earlier data to protect, so those up to `minVersion` need not
  // wait for an activation.
  const targetVersion = Math.max(activeVersion, machine.minVersion)
  const usedFields = new Set<string>()
  for (;;) {
    const next = nextMigration(machine, store, targetVersion)
    if (next === null) break

    const steps = tryMigration(name, store.clone(), next, entry)
    if (steps === null) {
      // The migration has failed. If the release can serve without it, its commands need all fields.
      // Otherwise the writes omit the unused fields, although the copy has them.
      const canServe = dataVersion(store) >= machine.minVersion
      const keptFieldWrites = canServe ? fieldWrites : usedInitialWrites(fieldWrites, usedFields)
      return [store, [...keptFieldWrites, ...migrationWrites]]
    }

    // All steps become part of one effect, whose size is limited and which needs no cursors.
    for (const step of steps) {
      const withoutCursor = step.writes.filter(([table, key]) => table !== 'meta' || key !== 'progress')
      applyAndCollect(store, withoutCursor, migrationWrites)
      for (const field of step.usedFields) usedFields.add(field)
    }
  }

  applyAndCollect(store, versionWrites(Math.max(storedVersion(store), recordableVersion)), migrationWrites)
  return [store, [...fieldWrites, ...migrationWrites]]
}

/** Initializes the fields of `initial` that `store` has never initialized, and returns the writes. */
function addMissingFields(store: Store, initial: Store): Write[] {
  const writes: Write[] = []
  for (const [field, text] of initial.rows('fields').entries()) {
    if (hasInitialized(store, field)) continue
    const table = `state.${field}`
    const rows = Array.from(initial.rows(table).entries(), ([key, row]): Write => [table, key, row])
    // A command or a migration may have assigned the field before `state()` declared it.
    if (!hasField(store, field)) applyAndCollect(store, [['fields', field, text], ...rows], writes)
    applyAndCollect(store, [initializedWrite(store, field)], writes)
  }
  return writes
}

function applyAndCollect(store: Store, writes: readonly Write[], collected: Write[]): void {
  store.apply(writes)
  // Spreading the rows of a large table into `push` would overflow the stack.
  for (const write of writes) collected.push(write)
}
