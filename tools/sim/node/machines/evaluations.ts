/**
 * Records each evaluation of a command, so that the checkers know the call and the release from which an
 * effect has come.
 */

/* oxlint-disable no-restricted-globals, no-restricted-properties -- this file replaces them with seeded values */

import type { LogIndex } from '../../../../src/core/types.ts'
import type { Machines } from '../../../../src/machines/api/definition.ts'
import { mix } from '../../common/env/rng.ts'

/** The external input of an evaluation. */
export interface Inputs {
  /** Determines the values of `Math.random()`. */
  readonly seed: number
  /** The value of `Date.now()`. */
  readonly now: number
}

export interface Evaluated extends Inputs {
  /** The encoded call. */
  readonly bytes: Uint8Array
  readonly effect: Uint8Array
  /** The last entry that the leader had started to apply. */
  readonly appliedIndex: LogIndex
  /** The simulated time of the evaluation. */
  readonly evaluatedAt: number
  /** The required version as of that entry. */
  readonly requiredVersion: number
  /** The release of the leader. */
  readonly machines: Machines
}

/**
 * Calls a synchronous function with `Math.random` and `Date.now` replaced, so that a seed replays exactly.
 */
export function withInputs<T>({ seed, now }: Inputs, run: () => T): T {
  const original = [Math.random, Date.now] as const
  let calls = 0
  Math.random = () => (mix(seed, calls++) >>> 0) / 2 ** 32
  Date.now = () => now
  try {
    return run()
  } finally {
    ;[Math.random, Date.now] = original
  }
}
