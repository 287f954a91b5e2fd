/**
 * Checks and calls the application's function that runs under a lease: the callback of a lock or an election,
 * or a job.
 */

import { argumentError } from '../../base/errors.ts'
import { copyFence } from '../api/fence.ts'

const advice = 'Pass an async function with one parameter, and return from it when the work is done'

/**
 * Refuses the functions that return before their work is done, which would then run without the lease.
 * @param operation - such as `request a lock`
 * @throws UsageError unless `callback` is a function with at most one parameter, and no generator
 */
export function checkCallback(operation: string, callback: unknown): void {
  const refuse = (problem: string): Error => argumentError(`Cannot ${operation} ${problem}`, advice, callback)
  if (typeof callback !== 'function') throw refuse('with a callback that is not a function')
  if (callback.length > 1) throw refuse('with a callback that has a second parameter, such as `done`')
  if (isGenerator(callback)) throw refuse('with a generator as its callback')
}

/**
 * Returns the result of a callback. A wrapped generator function can be recognized only by its result.
 * @throws UsageError if the result is a generator
 */
export function refuseGenerator<T>(result: T): T {
  if (!isGenerator(result)) return result
  throw argumentError('The callback has returned a generator, whose code has not run', advice, result)
}

/** Recognizes generators and generator functions, whether they are async or not. */
function isGenerator(value: unknown): boolean {
  return /^\[object (Async)?Generator(Function)?]$/.test(Object.prototype.toString.call(value))
}

/**
 * Calls `callback` with an object that has `fields` and `signal`, and returns its result.
 *
 * A callback that has read the property `signal`, and returns after the abort, may have given up, so its
 * return is no success. Any other callback cannot have noticed the abort.
 * @param fields - must be a fence (api/fence.ts). The callback's argument becomes the same fence
 * @param isAborted - tells whether the signal counts as aborted once the callback has returned
 * @throws the reason of `signal` if the callback may have given up
 */
export async function runCallback<Fields extends object>(
  callback: (argument: Fields & { readonly signal: AbortSignal }) => unknown,
  fields: Fields,
  signal: AbortSignal,
  isAborted: () => boolean = () => signal.aborted,
): Promise<unknown> {
  let hasReadSignal = false as boolean
  const argument = {
    ...fields,
    get signal() {
      hasReadSignal = true
      return signal
    },
  }

  const result = await refuseGenerator(callback(copyFence(argument, fields)))
  if (hasReadSignal && isAborted()) throw signal.reason
  return result
}
