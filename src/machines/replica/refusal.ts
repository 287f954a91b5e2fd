/**
 * Refuses a command or query unless this member's release (its code) and the caller understand the machine's
 * data. A machine whose calls are refused is **paused**.
 *
 * The **data version** is that of the data's latest migration. Code understands the data from its
 * `minVersion` to its `version`. Stored data is migrated only up to the cluster's `activeVersion`, which
 * rises only with the support of all members.
 */

import { RefusedError } from '../../common/api/errors.ts'
import type { VersionRange } from '../../common/api/version-range.ts'
import type { MachineRows } from '../data/store.ts'
import { dataVersion, failureOf } from '../releases/migrations.ts'
import type { Instance } from './instance.ts'

type Versions = { readonly neededVersion: number; readonly activeVersion: number }

/**
 * Returns why a call cannot run on the rows, or `null` if it can. With the reason `migrating`, the call
 * waits.
 * @param caller - the versions that the caller's definition understands
 */
export function findRefusal(
  instance: Instance,
  rows: Readonly<MachineRows>,
  activeVersion: number,
  caller?: VersionRange,
): RefusedError | null {
  const callerMinVersion = caller?.minVersion ?? 1
  if (instance.isServable && callerMinVersion <= instance.machine.minVersion) return null

  const assessment = instance.assess(rows.store, callerMinVersion)
  switch (assessment.state) {
    case 'servable':
    case 'uninitialized': // The data only lacks a field's initial value.
      return null
    case 'new': {
      // The machine has no data yet. Its initial values pass through the migrations when they are created,
      // but may still end below the needed version, for example if a migration fails.
      const [store] = instance.withInitialValues(rows.store, activeVersion)
      const neededVersion = Math.max(callerMinVersion, instance.machine.minVersion)
      if (dataVersion(store) >= neededVersion) return null
      return refuseBehind(instance, { ...rows, store }, { neededVersion, activeVersion })
    }
    case 'behind':
      return refuseBehind(instance, rows, { neededVersion: assessment.neededVersion, activeVersion })
    case 'incompatible': {
      const problem = `The machine ${instance.name} is paused, because ${assessment.problem}`
      return new RefusedError('incompatible-data', problem)
    }
  }
}

/** Refuses a call that needs a later data version. The call waits only if the migration can still run. */
function refuseBehind(instance: Instance, rows: Readonly<MachineRows>, versions: Versions): RefusedError {
  const problem = `The machine ${instance.name} is paused until its data has version ${versions.neededVersion} instead of ${dataVersion(rows.store)}`
  const failure = describeFailure(instance, rows)
  if (failure !== null) return new RefusedError('incompatible-data', `${problem}, and ${failure}`)
  const obstacle = describeObstacle(instance, versions)
  if (obstacle !== null) return new RefusedError('version-not-active', problem + obstacle)
  return new RefusedError('migrating', problem)
}

/** Describes a failed migration of the machine, or of another machine whose migration must run first. */
function describeFailure(instance: Instance, rows: Readonly<MachineRows>): string | null {
  if (hasFailed(rows)) return `the migration ${failureEnding(rows)}`
  const first = instance.upgrade.firstPending()?.instance ?? instance
  if (first === instance || !hasFailed(first.rows)) return null
  return `the preceding migration of ${first.name} ${failureEnding(first.rows)}`
}

function failureEnding({ store }: Readonly<MachineRows>): string {
  return failureOf(store)?.isLate === true ? 'was too slow. The leader will try it again' : 'has failed'
}

/** `staged` is the copy that a running migration converts. With one, a recorded failure is out of date. */
function hasFailed({ store, staged }: Readonly<MachineRows>): boolean {
  return staged === null && failureOf(store) !== undefined
}

/** Returns the end of the message if members block the version, or this release lacks its migration. */
function describeObstacle(instance: Instance, { neededVersion, activeVersion }: Versions): string | null {
  const blockers = activeVersion < neededVersion ? instance.host.blockers() : []
  if (blockers.length > 0) return `. These members are down or run an earlier release: ${blockers.join(', ')}`
  return neededVersion > instance.machine.version ? ", but the members' release lacks that migration" : null
}

/**
 * Refuses an outdated caller. Arguments and results have the shape of the caller's release, so a caller that
 * loads a row and saves it again would store the old shape after a migration.
 * @throws RefusedError if this release no longer handles the caller's version
 */
export function assertCaller({ name, machine }: Instance, { version }: VersionRange): void {
  if (version >= machine.minVersion) return
  const problem = `The client has version ${version} of the machine ${name}, but the cluster's release needs at least version ${machine.minVersion}`
  throw new RefusedError('outdated-client', problem)
}
