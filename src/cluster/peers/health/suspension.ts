/**
 * Records why a running member must do no work for the application, although it still votes and replicates.
 *
 * - `split`: the cluster was restored or recovered, but the old cluster still has a leader (`split.ts`).
 * - `diverged`: the checksum of this member's state differs from the majority's (`requests/checksums.ts`).
 */

import { type Cancellation, refusalError } from '../../../common/time/waiters.ts'
import type { Config } from '../../runtime/config.ts'
import type { Tasks } from '../../runtime/tasks.ts'

type Reason = 'split' | 'diverged'
type Cause = Cancellation & { readonly reason: Reason }
type Options = Config<'tickMs'>

interface Parts {
  readonly tasks: Pick<Tasks, 'wake' | 'sleep'>
}

export class Suspension {
  /** Called when the member is suspended for a new reason. */
  readonly listeners: Set<(cause: Cancellation) => void> = new Set()
  readonly #options: Options
  readonly #parts: Parts
  readonly #causes: Record<Reason, Cause | null> = { split: null, diverged: null }

  constructor(options: Options, parts: Parts) {
    this.#options = options
    this.#parts = parts
  }

  /**
   * `null` unless the member is suspended. A split has priority, because it also ends the held locks, which
   * the old cluster may grant too.
   */
  get cause(): Cause | null {
    return this.#causes.split ?? this.#causes.diverged
  }

  has(reason: Reason): boolean {
    return this.#causes[reason] !== null
  }

  begin(cause: Cause): void {
    this.#causes[cause.reason] = cause
    this.#parts.tasks.wake()
    for (const listener of this.listeners) listener(cause)
  }

  end(reason: Reason): void {
    this.#causes[reason] = null
    this.#parts.tasks.wake()
  }

  /**
   * Returns the rejection for a call of the application, or `null` if this member is not suspended. The
   * promise rejects after one tick. Without that delay, a caller's retry loop would starve the event loop,
   * and the member would never notice the end of the suspension.
   */
  refusal(): Promise<never> | null {
    if (this.cause === null) return null
    const error = refusalError('Cannot serve the request', this.cause)
    return this.#parts.tasks.sleep(this.#options.tickMs).then(() => Promise.reject(error))
  }
}
