/**
 * Runs the command `upgradeStep`, which takes one step to bring a machine's data up to date with the leader's
 * release of the application. It runs on the draft, the leader's state including unapplied changes, and
 * returns an effect: the changes and the result, which the log stores instead of the command.
 *
 * The result is `initialized` if the step has stored the initial values from `state()`, the result from
 * migration-step.ts if it has run a migration, and otherwise `idle`.
 */

import type { ApplyContext } from '../../common/api/state-machine.ts'
import { versionWrites } from '../releases/migrations.ts'
import { nextUpgradeStep } from '../replica/due-work.ts'
import { encodeEffect, toOutcome } from '../replica/effect.ts'
import type { Instance } from '../replica/instance.ts'
import type { DraftState } from './draft-state.ts'
import { toCandidate } from './limit-guard.ts'
import { migrate } from './migration-step.ts'

export function runUpgradeStep(draft: DraftState, instance: Instance, entry: ApplyContext): Uint8Array {
  const { name } = instance
  const idle = toOutcome('idle')
  const step = nextUpgradeStep(instance, draft.rowsOf(instance), entry)
  if (step === null) return encodeEffect(idle, [])

  switch (step.type) {
    case 'initialize':
      return initialize(draft, instance, entry)
    case 'discard':
      // A migration converts a staged copy of the data. This drops the copy of an abandoned migration.
      return draft.apply(instance, toCandidate(idle, [name, 'discard', [], []]))
    case 'record-version':
      // Records that the data needs no migration up to this version. Drops any staged copy, which lacks that.
      return draft.apply(instance, toCandidate(idle, [name, 'discard', versionWrites(step.version), []]))
    case 'record-declaration':
      // Records the fields of this release's `state()`, to detect changes that need a migration later.
      return draft.apply(instance, toCandidate(idle, [name, 'write', step.writes, []]))
    case 'migrate':
      return draft.apply(instance, migrate({ draft, instance, entry, due: step.migration }))
  }
}

/** Stores the missing initial values. If they do not fit into an effect, takes the next step instead. */
function initialize(draft: DraftState, instance: Instance, entry: ApplyContext): Uint8Array {
  const [, writes] = draft.withInitialValues(instance, entry)
  const candidate = toCandidate(toOutcome('initialized'), [instance.name, 'write', writes, []])
  if (draft.guard.fits(candidate.effect)) return draft.apply(instance, candidate)

  const error = draft.guard.tooLarge(`The function state() of ${instance.name}`, candidate.effect)
  // This flag makes `nextUpgradeStep` skip the initialization, so the recursion ends.
  instance.failures.areInitialValuesTooLarge = true
  instance.logError(error.message, error)
  return runUpgradeStep(draft, instance, entry)
}
