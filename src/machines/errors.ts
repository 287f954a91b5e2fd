/** The errors of machines. */

import { describeCause, RaftError } from '../core/errors.ts'

/** Returns a copy of an exception and its causes for the log. Other properties, such as `input`, may hold a caller's arguments. */
export function withoutProperties(thrown: unknown, depth = 0): Error | undefined {
  if (thrown === undefined || depth > 4) return undefined
  const { name = 'Error', stack, cause } = Object(thrown) as Partial<Error>
  const copy = new Error(describeCause(thrown), { cause: withoutProperties(cause, depth + 1) })
  return Object.assign(copy, { name, stack: typeof stack === 'string' ? stack : copy.message })
}

/** A watcher cannot continue from its position (`ERR_WATCH_POSITION`). Read the state, and watch from its position. */
export class PositionError extends RaftError {
  static override readonly name = 'PositionError'
  /**
   * - `expired`: the position is older than the events that this member retains.
   * - `unknown`: the position is malformed, lies in the future, or belongs to another machine or cluster. That includes
   *   positions that a restored backup does not contain.
   */
  readonly reason: 'expired' | 'unknown'

  constructor(reason: PositionError['reason'], summary: string, position?: unknown) {
    const fix = 'Read the state with a query that returns its `position`, and watch after that position'
    super('ERR_WATCH_POSITION', summary, fix, position)
    this.reason = reason
  }
}

/** A lock's lease was not renewed in time, or it was released by force (`ERR_LOCK_LOST`). Another request may now hold it. */
export class LockLostError extends RaftError {
  static override readonly name = 'LockLostError'

  constructor(name: string, problem: string, cause?: unknown) {
    super('ERR_LOCK_LOST', `Lost the lock ${JSON.stringify(name)}: ${problem}`, '', name, cause)
  }
}
