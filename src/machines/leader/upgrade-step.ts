/**
 * Evaluates the command `upgradeStep` for draft.ts. The command takes one step to bring the data of a machine
 * up to date with the leader's release. It stores initial values, updates a record in the table `meta`, or
 * runs a step of a migration. releases/migrations.ts defines the terms and the records.
 */

import { timeSliceMs } from '../../common/clock.ts'
import { quotaAdvice, RefusedError, withoutFix } from '../../common/errors.ts'
import type { ApplyContext } from '../../common/state-machine.ts'
import type { VersionedMigration } from '../api/migration.ts'
import { wouldExceed } from '../data/quota.ts'
import type { Write } from '../data/store.ts'
import { usedInitialWrites } from '../releases/declarations.ts'
import { declarationWrites, usageWrites } from '../releases/edits.ts'
import { type Attempt, failureOf, failureWrites, progressOf, versionWrites } from '../releases/migrations.ts'
import { runStep } from '../releases/steps.ts'
import { type Change, type ChangeType, encodeEffect, noResult, toOutcome } from '../replica/effect.ts'
import type { Instance } from '../replica/instance.ts'
import type { DraftState } from './draft-state.ts'
import { type Candidate, toCandidate } from './limit-guard.ts'

/** Applying converted rows takes about as long as converting them, and every replica applies them. */
const maxCharactersPerStep = 256 * 1024

/**
 * Returns the effect of the first kind of work that is due. The result of the command is `initialized`,
 * `idle`, `staged`, `published` or `failed`. Only `staged` means that the migration has a further step.
 */
export function runUpgradeStep(draft: DraftState, instance: Instance, entry: ApplyContext): Uint8Array {
  const initialization = initialize(draft, instance, entry)
  if (initialization !== null) return initialization

  const { store, staged } = draft.rowsOf(instance)
  const record = (type: ChangeType, writes: readonly Write[]): Uint8Array =>
    draft.apply(instance, toCandidate(toOutcome('idle'), [instance.name, type, writes, []]))
  const due = instance.dueMigration(store, entry.version)

  // A staged copy is discarded if its migration is no longer due, or if another leader has begun it. That
  // leader may have run faulty code, since a corrected migration keeps the name of the faulty one.
  if (staged !== null && (due === null || progressOf(staged)?.term !== entry.term))
    return record('discard', [])

  // The records of the version and of the declaration are brought up to date before a migration runs.
  const reached = instance.versionToRecord(store)
  if (reached !== null) return record('discard', versionWrites(reached))
  const declaration = instance.declarationWrites(store)
  if (declaration.length > 0) return record('write', declaration)
  return due === null ? encodeEffect(toOutcome('idle'), []) : migrate(draft, instance, entry, due)
}

/**
 * Stores the initial values that the machine lacks. Returns `null` if no values are missing, or if the values
 * do not fit into an effect.
 */
function initialize(draft: DraftState, instance: Instance, entry: ApplyContext): Uint8Array | null {
  if (!instance.needsInitialValues(draft.rowsOf(instance).store) || instance.cannotInitialize) return null
  const [, writes] = draft.withInitialValues(instance, entry)
  const candidate = toCandidate(toOutcome('initialized'), [instance.name, 'write', writes, []])
  if (draft.guard.fits(candidate.effect)) return draft.apply(instance, candidate)
  const error = draft.guard.tooLarge(`The function state() of ${instance.name}`, candidate.effect)
  instance.cannotInitialize = true
  instance.logError(error.message, error)
  return null
}

/** Returns the effect of the migration's next step, or an effect that records the migration's failure. */
function migrate(
  draft: DraftState,
  instance: Instance,
  entry: ApplyContext,
  due: VersionedMigration,
): Uint8Array {
  const [version, { name }] = due
  if (version > instance.upgrade.confirmedVersion(entry.term))
    throw new RefusedError('version-not-active', `The members have yet to confirm version ${version}`)

  // A failed migration may be corrected only under its name. Members with the faulty release confirm the same
  // version, but could not run on the result of a migration with another name.
  const failure = failureOf(draft.rowsOf(instance).store)
  if (failure?.version === version && failure.name !== name) {
    const problem = `it was started as ${JSON.stringify(failure.name)}, which the leader's release lacks`
    return draft.apply(instance, fail(instance, failure, { problem }))
  }

  const attempt: Attempt = { version, name, term: entry.term }
  const review = { leavesEdit: false }
  try {
    const run = (): Candidate => computeStep(draft, instance, entry, due, review)
    const candidate = draft.guard.retryIfSlow(instance, 'migration', run)
    if (!exceedsQuota(draft, instance, entry, candidate.change)) return draft.apply(instance, candidate)
    const problem = `it would grow the data of the machines beyond the quota of ${draft.limits.maxDataBytes} bytes. ${quotaAdvice}`
    const fix = 'It is converted once the members have restarted with a sufficient quota'
    return draft.apply(instance, fail(instance, attempt, { problem, fix }))
  } catch (error) {
    const problem = withoutFix(error).slice(0, 500)
    return draft.apply(instance, fail(instance, { ...attempt, ...review }, { problem, error }))
  }
}

/**
 * Runs the next step of a migration, without changing the draft.
 * @param review - receives {@link Attempt.leavesEdit}, which the caller records with the failure
 * @throws whatever the migration throws, or an error if the step exceeds a limit or leaves an edit
 */
function computeStep(
  draft: DraftState,
  instance: Instance,
  entry: ApplyContext,
  due: VersionedMigration,
  review: { leavesEdit: boolean },
): Candidate {
  const { guard, limits } = draft
  const { name, machine, initial } = instance
  const [version, migration] = due
  const endsAt = limits.clock.now() + timeSliceMs
  // An effect escapes its rows, and a converted row may be larger than the original row.
  const maxCharacters = Math.min(maxCharactersPerStep, limits.maxEffectBytes / 16)
  const isFull = (characters: number): boolean => characters > maxCharacters || limits.clock.now() >= endsAt

  // Initial values that do not fit must fail the first migration, while a rollback is still possible.
  const rows = draft.rowsOf(instance)
  const [store, initialWrites] = draft.withInitialValues(instance, entry, rows.staged ?? rows.store)
  if (rows.staged === null)
    guard.check(`The function state() of ${name}`, toCandidate(noResult, [name, 'write', initialWrites, []]))

  const stepEntry = { ...entry, maxEffectBytes: limits.maxEffectBytes }
  const step = runStep(name, store, due, stepEntry, { onAccess: guard.assertInTime, isFull })
  const isLastMigration = version >= machine.version

  // The recorded declaration (releases/edits.ts) notes the fields whose data a `step` function may have
  // moved. Row functions move nothing. The release's last migration replaces the declaration at its end.
  let declaration = 'step' in migration ? usageWrites(initial, store, step.usedFields) : []
  if (step.isDone && isLastMigration) {
    const result = store.withWrites([...step.writes, ...declaration])
    declaration = declarationWrites(initial, result, version)
    const edit = instance.findEdit(result)
    review.leavesEdit = edit !== undefined
    // The migration fails rather than completes, so that a rollback is still possible.
    if (review.leavesEdit) throw new Error(edit)
  }

  const keptInitialWrites = isLastMigration
    ? initialWrites
    : usedInitialWrites(initialWrites, step.usedFields)
  const writes = [...keptInitialWrites, ...step.writes, ...declaration]
  const candidate = step.isDone
    ? toCandidate(toOutcome('published'), [instance.name, 'publish', writes, []])
    : toCandidate(toOutcome('staged'), [instance.name, 'stage', writes, []])
  return guard.check(`The migration of ${name} to version ${version}`, candidate)
}

/**
 * The quota applies to the result of a migration. Before the last step, there is room to copy all rows and
 * then delete the originals. Without any limit, a migration that multiplies the data would exhaust the heap
 * of every member before its last step.
 */
function exceedsQuota(draft: DraftState, instance: Instance, entry: ApplyContext, change: Change): boolean {
  const [, type, writes] = change
  const { store, staged } = draft.rowsOf(instance)
  const { maxDataBytes, maxEffectBytes } = draft.limits
  const maxGrowth =
    type === 'publish' ? draft.freeBytes() : Math.max(maxDataBytes, store.bytes) + maxEffectBytes
  const [before] = draft.withInitialValues(instance, entry)
  return wouldExceed(staged ?? store, writes, before.bytes + maxGrowth)
}

/**
 * Logs the failure of a migration, and keeps this process from trying it again. Returns the change that
 * discards the staged copy and records the failure.
 */
function fail(
  instance: Instance,
  attempt: Attempt,
  { problem, error, fix }: { readonly problem: string; readonly error?: unknown; readonly fix?: string },
): Candidate {
  const message = `The migration of ${instance.name} to version ${attempt.version} has failed: ${problem}`
  const advice =
    fix ??
    `Deploy a corrected migration with the same version and the name ${JSON.stringify(attempt.name)}. It must store the same shape; another shape needs a further migration`
  const rollback = 'You can also roll back, unless another migration of the release has completed'
  instance.failedVersion = attempt.version
  instance.logError(`${message}. The data is unchanged. ${advice}. ${rollback}`, error)
  return toCandidate(toOutcome('failed'), [instance.name, 'discard', failureWrites(attempt, message), []])
}
