/**
 * Decides whether a release, the code that this member runs, can run on the stored data of a machine.
 * Refusals, the status, warnings and the leader's work all follow from the result of {@link assess}:
 *
 * | State           | The data                            | Calls            | Timers | The leader          |
 * |-----------------|-------------------------------------|------------------|--------|---------------------|
 * | `new`           | Does not exist yet                  | Run (1)          |        | Initializes it      |
 * | `uninitialized` | Lacks a field that `state()` has    | Run (1)          | Fire   | Adds that field     |
 * | `servable`      | Suits the release                   | Run              | Fire   | Runs due migrations |
 * | `behind`        | Needs a migration of the release    | Wait or fail (2) | Wait   | Runs due migrations |
 * | `incompatible`  | Would be misread. See {@link Cause} | Fail             | Wait   | Runs due ones (3)   |
 *
 * A field is a top-level property of the state, and `state()` returns the fields' initial values.
 *
 * 1. A command stores the initial values itself. A query first waits for the leader to store them.
 * 2. Calls fail if the migration has failed, or the cluster cannot activate its version (replica/refusal.ts).
 * 3. Except with the cause `conflict` or `early-field`, where a migration would damage the data.
 *
 * In any state, commands and timers also wait while a migration is due or running (replica/due-work.ts).
 *
 * A release understands the data from its `minVersion` to the version of its latest migration. Outside that
 * range, its code would misread rows, and would write rows that a migration converts twice or not at all.
 */

import type { Store } from '../data/store.ts'
import { findChangedField } from './declarations.ts'
import { describeRenamedMachine, findEdit } from './edits.ts'
import { findEarlyField } from './initial-version.ts'
import { dataVersion, failureOf, findConflict, hasData } from './migrations.ts'
import type { Release } from './release.ts'

export type Assessment =
  | { readonly state: 'new' | 'uninitialized' | 'servable' }
  | { readonly state: 'behind'; readonly neededVersion: number }
  /** `problem` describes the first of the causes. */
  | { readonly state: 'incompatible'; readonly causes: readonly Cause[]; readonly problem: string }

export type Cause =
  /** A new machine would lack a migration's timer, or convert an initial value twice (initial-version.ts). */
  | 'start-problem'
  /** The data has had a migration that this release lacks, as after a rollback. */
  | 'ahead'
  /** The data has reached a version without this release's migration for it, which would thus never run. */
  | 'conflict'
  /** A pending migration would convert the initial value of a new field again (initial-version.ts). */
  | 'early-field'
  /** The release renames the machine or a field, or adds a property, without a migration (edits.ts). */
  | 'edit'
  /** A field has changed between a table and a plain value, and no migration is left to convert it. */
  | 'changed-field'

/**
 * @param droppedMachine - a stored machine that the release lacks, unless `droppedNames` marks it as dropped
 * @param callerMinVersion - the earliest version that the caller understands, which may be a newer client
 */
export function assess(
  release: Release,
  store: Store,
  droppedMachine?: string,
  callerMinVersion = 1,
): Assessment {
  const { name, machine, initial } = release
  if (!hasData(store)) return assessNew(release, droppedMachine)

  const version = dataVersion(store)
  const aheadProblem = `its data has had the migration to version ${version}, which this release lacks`
  // An edit (see `Cause`) is no problem while a pending migration may still adapt the data to it.
  // `leavesEdit` records that the migration was tried, and did not adapt the data.
  const mayMigrate = version < machine.version && failureOf(store)?.leavesEdit !== true
  const mismatch = incompatibility([
    ['ahead', version > machine.version ? aheadProblem : undefined],
    ['conflict', findConflict(name, machine, store)],
    ['early-field', findEarlyField(release.convertedFields, store)],
    ['edit', mayMigrate ? undefined : findEdit(release, store)],
  ])
  if (mismatch !== null) return mismatch

  // Any pending migration may convert a changed field, so the machine then needs all of its migrations.
  const changedField = findChangedField(initial, store)
  const minVersion = changedField === undefined ? machine.minVersion : machine.version
  const neededVersion = Math.max(minVersion, callerMinVersion)
  if (version < neededVersion) return { state: 'behind', neededVersion }
  if (changedField !== undefined) {
    const problem = `${changedField}. That change needs a migration that assigns the field`
    return { state: 'incompatible', causes: ['changed-field'], problem }
  }
  return { state: release.isInitialized(store) ? 'servable' : 'uninitialized' }
}

function assessNew({ startProblem }: Release, droppedMachine: string | undefined): Assessment {
  const cannotStart = startProblem === null ? undefined : `it cannot be initialized. ${startProblem.message}`
  const mismatch = incompatibility([
    ['start-problem', cannotStart],
    // A new machine may be `droppedMachine` under a new name, and would then start without its data.
    ['edit', droppedMachine === undefined ? undefined : describeRenamedMachine(droppedMachine)],
  ])
  return mismatch ?? { state: 'new' }
}

/** Returns `null` if no check has found a problem. */
function incompatibility(checks: readonly [Cause, problem: string | undefined][]): Assessment | null {
  const found = checks.filter(([, problem]) => problem !== undefined)
  const problem = found[0]?.[1]
  return problem === undefined
    ? null
    : { state: 'incompatible', causes: found.map(([cause]) => cause), problem }
}

export function lacksInitialValues({ state }: Assessment): boolean {
  return state === 'new' || state === 'uninitialized'
}

/** Returns whether the data is incompatible for any of these causes. */
export function hasCause(assessment: Assessment, ...causes: Cause[]): boolean {
  return assessment.state === 'incompatible' && assessment.causes.some((cause) => causes.includes(cause))
}
