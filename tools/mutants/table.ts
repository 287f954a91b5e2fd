/**
 * The seeded bugs. Each is one that somebody has had or could have: a search-and-replace on the source, and the invariants
 * that should notice. Numbers as in the literature of this project (M01-M50); single letters are more of them, and W, T and N stand
 * for M in the log on disk, the connections and the driver.
 */

import { bugsInAgreement } from './bugs-in-agreement.ts'
import { bugsInChange } from './bugs-in-change.ts'

/** One bug. */
export interface Mutant {
  readonly id: string
  /** The mistake, in one sentence. */
  readonly what: string
  readonly file: string
  /** What is replaced: it must be in the file exactly once. */
  readonly find: string
  readonly replace: string
}

/** A bug that is looked for by tests of its part: one of them must fail. */
export interface SuiteMutant extends Mutant {
  /** Files and folders of these tests. */
  readonly suites: readonly string[]
}

/** Those that the simulator hunts. */
export const mutants: readonly Mutant[] = [...bugsInAgreement, ...bugsInChange]
