/**
 * Decides which commands the leader must propose for a machine without a caller: firing its timers, and the
 * next step of its upgrade. A release is a build of the application. Data is `servable` if it suits this
 * release, and has **reached** a version if it needs no migration up to it.
 *
 * The leader calls these functions on the applied rows before it proposes a command (leader/leader-work.ts),
 * and again when it runs the command, with the changes in flight added.
 */

import type { ApplyContext } from '../../common/api/state-machine.ts'
import type { VersionedMigration } from '../api/migration.ts'
import type { MachineRows, Store, Write } from '../data/store.ts'
import { hasCause, lacksInitialValues } from '../releases/assess.ts'
import { failureOf, hasData, nextMigration, progressOf, reachedVersion } from '../releases/migrations.ts'
import type { Instance } from './instance.ts'

type Rows = Readonly<MachineRows>

/** The steps that bring a machine's data up to date with the leader's release, in the order of precedence. */
export type UpgradeStep =
  /** Stores the missing initial values. */
  | { readonly type: 'initialize' }
  /** Discards the staged copy: the copy of the store that an abandoned migration was converting. */
  | { readonly type: 'discard' }
  /** See {@link versionToRecord}. */
  | { readonly type: 'record-version'; readonly version: number }
  /** Records the fields that this release declares (releases/edits.ts). */
  | { readonly type: 'record-declaration'; readonly writes: readonly Write[] }
  | { readonly type: 'migrate'; readonly migration: VersionedMigration }

/** Returns the step that this process would take as the leader of `term`, with `version` in effect. */
export function nextUpgradeStep(
  instance: Instance,
  { store, staged }: Rows,
  { term, version: activeVersion }: Pick<ApplyContext, 'term' | 'version'>,
): UpgradeStep | null {
  // If the data must be migrated first, `lacksValues` is false, and the migration stores the initial values.
  // Stored earlier, they would outlive a rollback and override those of a corrected release.
  const lacksValues = !instance.isServable && lacksInitialValues(instance.assess(store))
  if (lacksValues && !instance.failures.areInitialValuesTooLarge) return { type: 'initialize' }

  // A migration is abandoned if it is no longer due, or if another leader has begun it. That leader may have
  // run faulty code, since a corrected migration keeps the name of the faulty one.
  const migration = dueMigration(instance, store, activeVersion)
  if (staged !== null && (migration === null || progressOf(staged)?.term !== term)) return { type: 'discard' }

  const version = versionToRecord(instance, store)
  if (version !== null) return { type: 'record-version', version }
  const writes = instance.declarationWrites(store)
  if (writes.length > 0) return { type: 'record-declaration', writes }
  return migration === null ? null : { type: 'migrate', migration }
}

/** Returns whether this release may fire the timers of the rows now. */
export function firesTimers(instance: Instance, rows: Rows, activeVersion: number): boolean {
  if (instance.machine.onTimer === undefined || isMigrating(instance, rows, activeVersion)) return false
  if (instance.isServable) return true
  const { state } = instance.assess(rows.store)
  return state === 'servable' || state === 'uninitialized'
}

/** Returns whether commands and timers must wait for a migration. */
export function isMigrating(instance: Instance, rows: Rows, activeVersion: number): boolean {
  return rows.staged !== null || dueMigration(instance, rows.store, activeVersion) !== null
}

/**
 * Returns the migration, up to `activeVersion`, that this process would run now as the leader. None runs if
 * it would damage the data: after a skipped migration (`conflict`), or by converting a new field's initial
 * value again (`early-field`).
 */
export function dueMigration(
  instance: Instance,
  store: Store,
  activeVersion: number,
): VersionedMigration | null {
  const next = nextMigration(instance.machine, store, activeVersion)
  if (next === null) return null
  if (!instance.isServable && hasCause(instance.assess(store), 'conflict', 'early-field')) return null
  const [version] = next
  // This process does not repeat its own failed attempt, unless the record of the failure did not commit.
  if (instance.failures.failedVersion === version && failureOf(store) !== undefined) return null
  // The migrations of all machines run one at a time, in the order of their versions.
  const first = instance.upgrade.firstPending()
  return first?.instance === instance && first.version === version ? next : null
}

/**
 * Returns the version that the leader should record as reached without running a migration, or `null`.
 * Recording a version also deletes the record of a failed migration. There are two occasions:
 * - Another machine has completed its migration to a version for which this machine has none. This machine's
 *   data has then reached that version unchanged.
 * - A migration has failed, and its release has been rolled back, so the record of the failure is obsolete.
 */
function versionToRecord({ name, machine, upgrade }: Instance, store: Store): number | null {
  const reached = reachedVersion(store)
  const recordable = upgrade.recordableVersion(name)
  // The data stays below the version of a migration that has not run.
  const [pendingVersion] = nextMigration(machine, store, recordable) ?? []
  const target = pendingVersion === undefined ? recordable : pendingVersion - 1
  const failure = failureOf(store)
  if (failure === undefined) return hasData(store) && target > reached ? target : null

  // If this release lacks the failed migration, assume a rollback, unless that migration leads to the version
  // that the cluster already requires. Recording that version without the migration would stop the members
  // that have it.
  const isRolledBack = !machine.migrations.has(failure.version) && failure.version !== upgrade.requiredVersion
  return isRolledBack ? Math.max(reached, target) : null
}
