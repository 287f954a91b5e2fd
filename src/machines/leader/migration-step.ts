/**
 * Turns the next step of a migration into an effect: the writes that the leader computes and every member
 * applies. A step reads the draft, the leader's state including unapplied effects. The steps convert a staged
 * copy of the machine's store (its rows), and each has one of three results:
 *
 * | Result      | Change                                                                  |
 * |-------------|-------------------------------------------------------------------------|
 * | `staged`    | Writes to the staged copy. A further step follows                       |
 * | `published` | Writes to the staged copy, which then replaces the store                |
 * | `failed`    | Discards the staged copy, and records the failure in the original store |
 *
 * A release is one deployment's code, whose `state()` returns the machine's fields with their initial values.
 * A declaration is the stored record of those fields. An edit is a change of `state()` that needs a
 * migration, such as a renamed field (releases/edits.ts).
 */

import { quotaAdvice, RefusedError, withoutFix } from '../../common/api/errors.ts'
import type { ApplyContext } from '../../common/api/state-machine.ts'
import { timeSliceMs } from '../../common/time/clock.ts'
import type { VersionedMigration } from '../api/migration.ts'
import { wouldExceed } from '../data/quota.ts'
import { usedInitialWrites } from '../releases/declarations.ts'
import { declarationWrites, findEdit, usageWrites } from '../releases/edits.ts'
import { type Attempt, failureOf, failureWrites } from '../releases/migrations.ts'
import { runStep, type StepLimits } from '../releases/steps.ts'
import { type Change, noResult, toOutcome } from '../replica/effect.ts'
import type { Instance } from '../replica/instance.ts'
import type { DraftState } from './draft-state.ts'
import { type Candidate, toCandidate } from './limit-guard.ts'

/**
 * Limits the rows of one step, because every replica needs about as long to apply them as to convert them.
 */
const maxCharactersPerStep = 256 * 1024
/** A generous estimate: converting a row may enlarge it, and an effect holds it as an escaped JSON string. */
const effectBytesPerCharacter = 16
const maxCauseLength = 500

interface StepInput {
  readonly draft: DraftState
  readonly instance: Instance
  readonly entry: ApplyContext
  readonly due: VersionedMigration
}

/**
 * Returns the next step of the migration, or its failure. The draft is not changed.
 * @throws RefusedError if the members have yet to confirm in this term that they support the migration's
 * version, since one may have been rolled back
 */
export function migrate(input: StepInput): Candidate {
  const { draft, instance, entry, due } = input
  const [version, { name }] = due
  if (version > instance.upgrade.confirmedVersion(entry.term))
    throw new RefusedError('version-not-active', `The members have yet to confirm version ${version}`)

  // A corrected migration must keep the name of the failed one. Members with the faulty release support the
  // same version, but could not run on the result of a migration with another name.
  const failure = failureOf(draft.rowsOf(instance).store)
  if (failure?.version === version && failure.name !== name) {
    const problem = `it was started as ${JSON.stringify(failure.name)}, which the leader's release lacks`
    // The failure keeps its original name. `isLate` is cleared, because it means that the leader will retry.
    return fail(instance, { ...failure, isLate: undefined }, { problem })
  }

  const attempt: Attempt = { version, name, term: entry.term }
  try {
    return draft.guard.retryIfSlow(instance.failures, 'migration', () => attemptStep(input, attempt))
  } catch (error) {
    // A step that is too slow is tried again later. Any other failure needs a corrected release.
    if (instance.failures.slowWork !== 'migration')
      return fail(instance, { ...attempt, leavesEdit: false }, { error })
    instance.failures.scheduleMigrationRetry(draft.limits.clock)
    const fix =
      'The leader tries again, at intervals that double. If every attempt fails, deploy a correction that does less work in each step'
    return fail(instance, { ...attempt, leavesEdit: false, isLate: true }, { error, fix })
  }
}

/**
 * Runs the step. Returns a failure if the step exceeds the quota, or if the release's last migration ends
 * without having carried out an edit.
 * @throws whatever the migration throws, or HandlerError if the step is too slow or its effect is too large
 */
function attemptStep(input: StepInput, attempt: Attempt): Candidate {
  const { draft, instance, entry, due } = input
  const { guard } = draft
  const { maxEffectBytes, maxDataBytes } = draft.limits
  const { name, machine, initial } = instance.release
  const [version, migration] = due
  const limits = startStep(draft)

  // The step sees the initial values of new fields. If those do not fit into an effect, the first step fails,
  // while a rollback is still possible.
  const rows = draft.rowsOf(instance)
  const [store, initialWrites] = draft.withInitialValues(instance, entry, rows.staged ?? rows.store)
  if (rows.staged === null)
    guard.check(`The function state() of ${name}`, toCandidate(noResult, [name, 'write', initialWrites, []]))
  const step = runStep(name, store, due, { ...entry, maxEffectBytes }, limits)

  // `findEdit` must know which fields a migration's `step` function has used, because it may have moved their
  // data. A migration that only converts single rows moves nothing.
  let declaration = 'step' in migration ? usageWrites(initial, store, step.usedFields) : []
  const isLastMigration = version >= machine.version
  if (step.isDone && isLastMigration) {
    // The release has no further migration, so the data must match its `state()` now. If it does not, the
    // migration fails rather than completes, so that a rollback is still possible.
    const result = store.withWrites([...step.writes, ...declaration])
    const edit = findEdit(instance.release, result)
    if (edit !== undefined) {
      // If the step was too slow, its interruption may explain the edit. This call then throws, for a retry.
      guard.assertInTime()
      return fail(instance, { ...attempt, leavesEdit: true }, { error: new Error(edit) })
    }
    // The declaration of this release replaces the record of the used fields.
    declaration = declarationWrites(initial, result, version)
  }

  // Until the last migration, only the initial values that a step has used are stored. A later migration may
  // still fail, and the other values would outlive a rollback.
  const keptInitialWrites = isLastMigration
    ? initialWrites
    : usedInitialWrites(initialWrites, step.usedFields)
  const writes = [...keptInitialWrites, ...step.writes, ...declaration]
  const candidate = step.isDone
    ? toCandidate(toOutcome('published'), [name, 'publish', writes, []])
    : toCandidate(toOutcome('staged'), [name, 'stage', writes, []])
  guard.check(`The migration of ${name} to version ${version}`, candidate)
  if (!exceedsQuota(input, candidate.change)) return candidate

  const problem = `it would grow the data of the machines beyond the quota of ${maxDataBytes} bytes. ${quotaAdvice}`
  const fix = 'It is converted once the members have restarted with a sufficient quota'
  return fail(instance, attempt, { problem, fix })
}

function startStep({ guard, limits: { clock, maxEffectBytes } }: DraftState): StepLimits {
  const endsAt = clock.now() + timeSliceMs
  const maxCharacters = Math.min(maxCharactersPerStep, maxEffectBytes / effectBytesPerCharacter)
  const isFull = (characters: number): boolean => characters > maxCharacters || clock.now() >= endsAt
  return { onAccess: guard.assertInTime, isFull }
}

/**
 * The last step may grow the data only up to the quota. An earlier step may grow it by about a whole quota,
 * so that a migration can copy all rows before it deletes the originals. Without that second limit, a
 * migration that multiplies the data would exhaust the heap of every member before its last step.
 */
function exceedsQuota({ draft, instance, entry }: StepInput, [, type, writes]: Change): boolean {
  const { store, staged } = draft.rowsOf(instance)
  const { maxDataBytes, maxEffectBytes } = draft.limits
  const maxGrowth =
    type === 'publish' ? draft.freeBytes() : Math.max(maxDataBytes, store.bytes) + maxEffectBytes
  // The initial values do not count as growth.
  const [before] = draft.withInitialValues(instance, entry)
  return wouldExceed(staged ?? store, writes, before.bytes + maxGrowth)
}

/** Why a migration has failed: an `error` or a `problem`. `fix` replaces the default advice. */
type Cause = { readonly error?: unknown; readonly problem?: string; readonly fix?: string }

/** Logs the failure of a migration, keeps this process from repeating it at once, and returns `failed`. */
function fail(instance: Instance, attempt: Attempt, { error, problem, fix }: Cause): Candidate {
  const cause = problem ?? withoutFix(error).slice(0, maxCauseLength)
  const message = `The migration of ${instance.name} to version ${attempt.version} has failed: ${cause}`
  const advice =
    fix ??
    `Deploy a corrected migration with the same version and the name ${JSON.stringify(attempt.name)}. It must store the same shape; another shape needs a further migration`
  const rollback =
    'You can also roll back, unless another migration of the release has completed, or the activation has raised the format level above what the earlier release reads'
  instance.failures.failedVersion = attempt.version
  instance.logError(`${message}. The data is unchanged. ${advice}. ${rollback}`, error)
  return toCandidate(toOutcome('failed'), [instance.name, 'discard', failureWrites(attempt, message), []])
}
