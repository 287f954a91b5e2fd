/**
 * One machine as this member's code defines it. A {@link Release} is computed when the member starts, and
 * never changes. The stored data may come from any other release of the application, so assess.ts compares
 * the two.
 *
 * A machine's `state()` returns its initial values, and its `initialVersion` is the last migration that those
 * values already reflect. A new machine runs only the later migrations.
 */

import { OptionsError } from '../../base/errors.ts'
import type { ResolvedMachine } from '../api/definition.ts'
import type { Store } from '../data/store.ts'
import { fieldsOf } from '../data/transaction.ts'
import { hasInitialized } from './declarations.ts'
import { convertedFields, findStartProblem } from './initial-version.ts'
import { initialStore } from './initialization.ts'
import { hasData } from './migrations.ts'

export interface Release {
  readonly name: string
  readonly machine: ResolvedMachine
  /** The machines and fields that this release drops on purpose, which therefore do not count as renamed. */
  readonly droppedNames: readonly string[]
  readonly initial: Store
  /**
   * Why this release must not initialize the machine: a skipped migration sets a timer, or a later one
   * changes the initial values. It is reported only if the machine has no data.
   */
  readonly startProblem: OptionsError | null
  /**
   * The fields whose initial values already have the result of a migration, each with the version of that
   * migration, which must not convert them again (initial-version.ts).
   */
  readonly convertedFields: ReadonlyMap<string, number>
  /** Returns whether the store has been initialized with every field of `state()`. */
  readonly isInitialized: (store: Store) => boolean
}

/**
 * Runs the application's `state()`, and tries its migrations on the result (initial-version.ts).
 * @throws OptionsError if the machine must declare `initialVersion`, or UsageError if `state()` is invalid
 */
export function examineRelease(
  name: string,
  machine: ResolvedMachine,
  supportedVersion: number,
  droppedNames: readonly string[],
): Release {
  const initial = initialStore(name, machine)
  const fields = fieldsOf(initial)

  // A start problem usually affects only a machine without data, but not if `initialVersion` is omitted.
  // Suppose that `state()` has a new field in cents, and that a migration converts that field from euros. An
  // existing cluster would initialize the field in cents, and then convert it again. `convertedFields` guards
  // against that only for the migrations up to `initialVersion`. If that is omitted, a start problem
  // therefore stops every member.
  const startProblem = findStartProblem(name, machine, initial, supportedVersion)
  if (startProblem !== null && machine.initialVersion === undefined) throw startProblem

  return {
    name,
    machine,
    droppedNames,
    initial,
    startProblem,
    convertedFields: convertedFields(name, machine, initial),
    isInitialized: (store) => hasData(store) && fields.every((field) => hasInitialized(store, field)),
  }
}

/**
 * @throws OptionsError if `holdVersion`, the latest version that the cluster may activate, is below
 * `minVersion`, the earliest data version that the machine understands. It would keep refusing its calls
 */
export function assertHoldVersion({ name, machine: { minVersion } }: Release, holdVersion: number): void {
  if (holdVersion >= minVersion) return
  const expected = `at least ${minVersion}, because the machine ${name} does not run on earlier data`
  const fix =
    'Raise or remove it. Alternatively, make the machine handle the earlier data, and declare that with `minVersion`'
  throw new OptionsError('holdVersion', expected, holdVersion, fix)
}
