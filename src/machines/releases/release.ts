/**
 * One machine as this member's code defines it. A release is computed at the start, and never changes. The
 * stored data may come from any other release, so assess.ts compares the two.
 */

import { OptionsError } from '../../base/errors.ts'
import type { ResolvedMachine } from '../api/definition.ts'
import type { Store } from '../data/store.ts'
import { fieldsOf } from '../data/transaction.ts'
import { hasInitialized } from './declarations.ts'
import { convertedFields, findStartProblem } from './initial-version.ts'
import { initialStore } from './initialization.ts'
import { hasData } from './migrations.ts'

export class Release {
  readonly name: string
  readonly machine: ResolvedMachine
  /** The member's option `droppedNames`. */
  readonly droppedNames: readonly string[]
  /** The result of `state()`. */
  readonly initial: Store
  /** Why this release must not initialize the machine. A machine that has data is not affected. */
  readonly startProblem: OptionsError | null
  /** The fields whose initial values are already migrated (initial-version.ts). */
  readonly convertedFields: ReadonlyMap<string, number>
  readonly #fields: readonly string[]

  /**
   * @param releaseVersion - the number of the latest migration of any machine
   * @throws OptionsError if the machine must declare `initialVersion`, or UsageError if `state()` is invalid
   */
  constructor(
    name: string,
    machine: ResolvedMachine,
    releaseVersion: number,
    droppedNames: readonly string[],
  ) {
    this.name = name
    this.machine = machine
    this.droppedNames = droppedNames
    this.initial = initialStore(name, machine)
    this.#fields = fieldsOf(this.initial)
    this.startProblem = findStartProblem(name, machine, this.initial, releaseVersion)
    // Without a declared version, `findEarlyField` could not protect the data of an existing cluster.
    if (this.startProblem !== null && machine.initialVersion === undefined) throw this.startProblem
    this.convertedFields = convertedFields(name, machine, this.initial)
  }

  /** Returns whether the store has been initialized with every field of `state()`. */
  isInitialized(store: Store): boolean {
    return hasData(store) && this.#fields.every((field) => hasInitialized(store, field))
  }

  /** @throws OptionsError if the option `holdVersion` would keep the machine paused */
  assertHoldVersion(holdVersion: number): void {
    const { minVersion } = this.machine
    if (holdVersion >= minVersion) return
    const expected = `at least ${minVersion}, because the machine ${this.name} does not run on earlier data`
    const fix =
      'Raise or remove it. Alternatively, make the machine handle the earlier data, and declare that with `minVersion`'
    throw new OptionsError('holdVersion', expected, holdVersion, fix)
  }
}
