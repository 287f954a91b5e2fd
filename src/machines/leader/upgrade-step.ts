/**
 * Evaluates the command `upgradeStep` for draft.ts. The command takes one step to bring the data of a machine
 * up to date with the leader's release: the first of these that is due (replica/due-work.ts).
 *
 * | Step                                                   | Result of the command             |
 * |--------------------------------------------------------|-----------------------------------|
 * | Store the missing initial values                       | `initialized`                     |
 * | Discard the staged copy of an abandoned migration      | `idle`                            |
 * | Record the version that the data has reached           | `idle`                            |
 * | Record the declaration of the release                  | `idle`                            |
 * | Run the next step of a migration (migration-step.ts)   | `staged`, `published` or `failed` |
 * | None                                                   | `idle`                            |
 */

import type { ApplyContext } from '../../common/api/state-machine.ts'
import { progressOf, versionWrites } from '../releases/migrations.ts'
import { dueMigration, needsInitialValues, versionToRecord } from '../replica/due-work.ts'
import { encodeEffect, toOutcome } from '../replica/effect.ts'
import type { Instance } from '../replica/instance.ts'
import type { DraftState } from './draft-state.ts'
import { type Candidate, toCandidate } from './limit-guard.ts'
import { migrate } from './migration-step.ts'

export function runUpgradeStep(draft: DraftState, instance: Instance, entry: ApplyContext): Uint8Array {
  const candidate = initialize(draft, instance, entry) ?? upgrade(draft, instance, entry)
  return candidate === null ? encodeEffect(toOutcome('idle'), []) : draft.apply(instance, candidate)
}

/** Returns `null` if no initial values are due, or if they do not fit into an effect. */
function initialize(draft: DraftState, instance: Instance, entry: ApplyContext): Candidate | null {
  if (!needsInitialValues(instance, draft.rowsOf(instance).store) || instance.cannotInitialize) return null
  const [, writes] = draft.withInitialValues(instance, entry)
  const candidate = toCandidate(toOutcome('initialized'), [instance.name, 'write', writes, []])
  if (draft.guard.fits(candidate.effect)) return candidate
  const error = draft.guard.tooLarge(`The function state() of ${instance.name}`, candidate.effect)
  instance.cannotInitialize = true
  instance.logError(error.message, error)
  return null
}

/** Returns the first of the other steps that is due, or `null`. */
function upgrade(draft: DraftState, instance: Instance, entry: ApplyContext): Candidate | null {
  const { store, staged } = draft.rowsOf(instance)
  const due = dueMigration(instance, store, entry.version)
  const idle = toOutcome('idle')

  // A migration is abandoned if it is no longer due, or if another leader has begun it. That leader may have
  // run faulty code, since a corrected migration keeps the name of the faulty one.
  if (staged !== null && (due === null || progressOf(staged)?.term !== entry.term))
    return toCandidate(idle, [instance.name, 'discard', [], []])

  // A staged copy is discarded here too, because it would not have the new version.
  const version = versionToRecord(instance, store)
  if (version !== null) return toCandidate(idle, [instance.name, 'discard', versionWrites(version), []])

  const declaration = instance.declarationWrites(store)
  if (declaration.length > 0) return toCandidate(idle, [instance.name, 'write', declaration, []])
  return due === null ? null : migrate({ draft, instance, entry, due })
}
