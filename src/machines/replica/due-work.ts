/**
 * Decides which work of its own the leader has for a machine: timers, initial values, migrations, and the
 * records about the data. instance.ts and releases/ define the terms.
 *
 * Each question is asked twice. The leader asks it about the applied rows to decide whether to propose a
 * command (leader/leader-work.ts), and again about the rows of its draft when it evaluates that command.
 */

import type { VersionedMigration } from '../api/migration.ts'
import type { MachineRows, Store } from '../data/store.ts'
import { failureOf, hasData, nextMigration, storedVersion } from '../releases/migrations.ts'
import type { Instance } from './instance.ts'

/** Returns whether this release may fire the timers of the rows now. */
export function firesTimers(instance: Instance, rows: Readonly<MachineRows>, activeVersion: number): boolean {
  if (instance.machine.onTimer === undefined || isMigrating(instance, rows, activeVersion)) return false
  return instance.isServable || instance.understands(rows.store)
}

/** Returns whether the command `upgradeStep` (leader/upgrade-step.ts) has work on the applied rows. */
export function needsUpgradeStep(instance: Instance): boolean {
  const { store, rows, upgrade } = instance
  return (
    (!instance.cannotInitialize && needsInitialValues(instance, store)) ||
    isMigrating(instance, rows, upgrade.activeVersion) ||
    versionToRecord(instance, store) !== null ||
    instance.declarationWrites(store).length > 0
  )
}

/**
 * Returns whether the leader should store initial values now. If the release cannot run on the data yet, the
 * values are stored later, together with its migration. Otherwise they would outlive a rollback, and take
 * precedence over the initial values of the corrected release.
 */
export function needsInitialValues(instance: Instance, store: Store): boolean {
  if (instance.isInitialized(store)) return false
  return hasData(store) ? instance.understands(store) : instance.findEdit(store) === undefined
}

/** Returns whether commands and timers must wait for a migration. */
export function isMigrating(instance: Instance, rows: Readonly<MachineRows>, activeVersion: number): boolean {
  return rows.staged !== null || dueMigration(instance, rows.store, activeVersion) !== null
}

/** Returns the migration, up to the `active` version, that this process would run now as the leader. */
export function dueMigration(instance: Instance, store: Store, active: number): VersionedMigration | null {
  const next = nextMigration(instance.machine, store, active)
  if (next === null || instance.conflict !== null || instance.findEarlyField(store) !== undefined) return null
  const [version] = next
  // This process does not repeat its own failed attempt, unless the record of the failure did not commit.
  // After an attempt that was too slow, migration-retry.ts resets `failedVersion`.
  if (instance.failedVersion === version && failureOf(store) !== undefined) return null
  // The migrations of all machines run one at a time, in the order of their versions.
  const first = instance.upgrade.firstPending()
  return first?.instance === instance && first.version === version ? next : null
}

/**
 * Returns the version that the leader should store without running a migration, or `null`. Storing a version
 * also deletes the record of a failed migration. There are two occasions:
 * - Another machine has completed the migration to version 3, for example, and this machine has no migration
 *   for that version. Its data then has version 3 as it is.
 * - A migration has failed, and its release has been rolled back, so the record of the failure is obsolete.
 */
export function versionToRecord({ name, machine, upgrade }: Instance, store: Store): number | null {
  const stored = storedVersion(store)
  const limit = upgrade.recordableVersion(name)
  // The data stays below the version of a migration that has not run.
  const [pendingVersion] = nextMigration(machine, store, limit) ?? []
  const reached = pendingVersion === undefined ? limit : pendingVersion - 1
  const failure = failureOf(store)
  if (failure === undefined) return hasData(store) && reached > stored ? reached : null

  // A failed migration that this release lacks has been rolled back, unless it has the required version.
  // If the data reached that version without it, the members whose release has the migration would stop.
  const isRolledBack = !machine.migrations.has(failure.version) && failure.version !== upgrade.requiredVersion
  return isRolledBack ? Math.max(stored, reached) : null
}
