/** Runs a query of a machine on the applied rows of this replica, for `MachineSet`. */

import { copyValue } from '../../common/plain-data.ts'
import type { QueryContext } from '../api/definition.ts'
import { copyRejection, tooSlowError } from '../api/errors.ts'
import { validateArguments } from '../api/schema.ts'
import { refusePromise } from '../api/synchronous.ts'
import type { Store } from '../data/store.ts'
import { storedDueAt } from '../data/timers.ts'
import { storedVersion } from '../releases/migrations.ts'
import type { History } from '../watch/history.ts'
import type { Instance } from './instance.ts'

/**
 * A query ignores a key of a map once its timer is this late. A member's estimate of the time may be ahead of
 * the leader's, and a command must not find a key that an earlier query has reported as missing.
 */
const overdueMs = 1000

/**
 * Returns a copy of the result, which does not refer to the tables.
 * @param version - the version in effect
 * @throws UsageError if a schema rejects an argument
 * @throws CommandRejectedError if the query throws a rejection, and HandlerError if the query fails in any
 * other way
 */
export function runQuery(instance: Instance, method: string, input: unknown[], version: number): unknown {
  const { clock, maxCommandMs } = instance.owner.queryLimits()
  const deadline = clock.now() + maxCommandMs
  const assertInTime = (): void => {
    if (clock.now() > deadline) throw tooSlowError('The query', maxCommandMs)
  }
  const query = instance.machine.queries.get(method) as (...args: unknown[]) => unknown
  const args = validateArguments(instance, 'schemas', method, input)

  try {
    const store = instance.view(version)
    const transaction = instance.begin(store, assertInTime)
    const context = new LazyQueryContext(transaction.state, storedVersion(store), instance.history)
    if (instance.machine.kind === 'map') context.isOverdue = overdueKeys(instance, store)
    try {
      const result = copyValue(refusePromise(query(context, ...args)))
      // The application may have caught the exception of a table.
      assertInTime()
      return result
    } finally {
      transaction.close()
    }
  } catch (error) {
    const label = `The query ${instance.name}.${method}`
    if (clock.now() > deadline) throw tooSlowError(label, maxCommandMs)
    throw copyRejection(error) ?? instance.reportException(label, error)
  }
}

/** Returns the test for the keys of a map that have expired, although their timer has yet to fire. */
function overdueKeys(instance: Instance, store: Store): (key: string) => boolean {
  const now = instance.hasExpiringKeys(store) ? instance.owner.now() : null
  if (now === null) return () => false
  const downtimeMs = instance.downtime(store, now).totalMs
  return (key) => storedDueAt(store, key) <= now.elapsed + downtimeMs - overdueMs
}

/** Computes the position only for the queries that use it. */
class LazyQueryContext implements QueryContext<unknown> {
  readonly state: unknown
  readonly version: number
  /** Only for a map. */
  declare isOverdue?: (key: string) => boolean
  readonly #history: History

  constructor(state: unknown, version: number, history: History) {
    this.state = state
    this.version = version
    this.#history = history
  }

  get position(): string {
    return this.#history.positionOf(this.#history.last)
  }
}
