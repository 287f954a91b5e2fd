/**
 * Enforces two limits on each run of the application's code on the leader: `maxCommandMs` on its duration,
 * and `maxEffectBytes` on its effect, the changes and result that the log stores. An effect that no message
 * can carry would block the log.
 */

import type { EvaluationLimits } from '../../cluster/api/effects.ts'
import { HandlerError } from '../../common/api/errors.ts'
import { tooSlowError } from '../api/errors.ts'
import { type Change, encodeEffect, type Outcome } from '../replica/effect.ts'
import type { LeaderFailures, Work } from '../replica/failures.ts'

/** A change with its encoded effect, before the leader decides whether to use it. */
export interface Candidate {
  readonly change: Change
  readonly effect: Uint8Array
}

export function toCandidate(outcome: Outcome, change: Change): Candidate {
  return { change, effect: encodeEffect(outcome, [change]) }
}

export class LimitGuard {
  readonly #limits: EvaluationLimits
  #deadline = 0

  constructor(limits: EvaluationLimits) {
    this.#limits = limits
  }

  startDeadline(): void {
    this.#deadline = this.#limits.clock.now() + this.#limits.maxCommandMs
  }

  isLate(): boolean {
    return this.#limits.clock.now() > this.#deadline
  }

  /**
   * A machine's tables call this function at each access, so its exception interrupts code that is too slow.
   */
  readonly assertInTime = (): void => {
    if (this.isLate()) throw this.tooSlow('The code')
  }

  fits(effect: Uint8Array): boolean {
    return effect.length <= this.#limits.maxEffectBytes
  }

  /**
   * Returns the candidate of a run that has ended. The time is checked again, because the application may
   * have caught the exception of `assertInTime`.
   * @throws HandlerError if the run has exceeded a limit
   */
  check(label: string, candidate: Candidate): Candidate {
    if (this.isLate()) throw this.tooSlow(label)
    if (!this.fits(candidate.effect)) throw this.tooLarge(label, candidate.effect)
    return candidate
  }

  /**
   * Runs a timer handler or a step of a migration. Code that is too slow gets a second attempt, because the
   * process may only have been paused.
   *
   * Two slow attempts may cost this leader its term, and the record of the failure then never commits. Every
   * later leader would block in the same way, forever. `failures.slowWork` therefore remembers `work`. When
   * this process leads again, the same work fails at once, without being run.
   */
  retryIfSlow(failures: LeaderFailures, work: Work, run: () => Candidate): Candidate {
    for (let attempt = 1; attempt <= 2 && failures.slowWork !== work; attempt++) {
      try {
        this.startDeadline()
        return run()
      } catch (error) {
        if (!this.isLate()) throw error
      }
    }
    failures.slowWork = work
    throw this.tooSlow('It')
  }

  tooSlow(label: string): HandlerError {
    return tooSlowError(label, this.#limits.maxCommandMs)
  }

  tooLarge(label: string, effect: Uint8Array): HandlerError {
    const size = `${effect.length} bytes of rows, events and result, and the limit is ${this.#limits.maxEffectBytes}`
    return new HandlerError('too-large', `${label} produced ${size}. It has changed nothing`)
  }
}
