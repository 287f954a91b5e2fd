/**
 * Checks and calls the application's function that runs under a lease: the callback of a lock or an election,
 * or a job.
 */

import { argumentError } from '../../../base/errors.ts'
import { isObject } from '../../../base/validate.ts'
import { assertNoGenerator, callbackAdvice, refuseGenerator } from '../../../common/api/generators.ts'
import { copyFence, type Fence } from '../../api/fence.ts'

/**
 * Refuses the functions that return before their work is done, which would then run without the lease.
 * @param operation - such as `request a lock`
 * @throws UsageError unless `callback` is a function with at most one parameter, and no generator
 */
export function checkCallback(operation: string, callback: unknown): void {
  if (typeof callback !== 'function') {
    const summary = `Cannot ${operation} with a callback that is not a function`
    throw argumentError(summary, callbackAdvice, callback)
  }
  assertNoGenerator(operation, callback)
  // The result of `util.promisify` supplies `done` itself, but has the `length` of the original function.
  const isPromisified = Reflect.get(callback, Symbol.for('nodejs.util.promisify.custom')) === callback
  if (callback.length > (isPromisified ? 2 : 1)) {
    const summary = `Cannot ${operation} with a callback that has a second parameter, such as \`done\``
    throw argumentError(summary, callbackAdvice, callback)
  }
}

/**
 * Refuses a job's result that does its work only when it is consumed, because the scheduler discards the
 * result. In contrast, a lock's callback may return an Observable, because the caller receives it.
 * @throws UsageError if the result is a generator or an Observable
 */
export function checkJobResult(result: unknown): void {
  refuseGenerator(result)
  // RxJS marks an Observable with the key `Symbol.observable`, or with `'@@observable'` if no polyfill had
  // defined that symbol when RxJS was loaded.
  const { observable = '@@observable' } = Symbol as { readonly observable?: symbol }
  if (!isObject(result) || !(observable in result || '@@observable' in result)) return
  const fix = 'Wait for its end, as in `await observable.forEach(() => {})`'
  throw argumentError('The job has returned an Observable, to which nothing subscribes', fix, result)
}

/**
 * Calls `callback` with an object that has `fields` and `signal`, and returns its result.
 *
 * A callback that has read the property `signal`, and returns after the abort, may have given up, so its
 * return is no success. Any other callback cannot have noticed the abort.
 * @param fields - must be a fence, which identifies the lease. The callback can pass its argument as the
 * `fence` of a command, which is then refused if the lease has ended
 * @param isAborted - tells whether the signal counts as aborted once the callback has returned
 * @throws the reason of `signal` if the callback may have given up
 */
export async function runCallback<Fields extends { readonly token: number }>(
  callback: (argument: Fields & Fence) => unknown,
  fields: Fields,
  signal: AbortSignal,
  isAborted: () => boolean = () => signal.aborted,
): Promise<unknown> {
  // Without the cast, TypeScript would overlook the getter's assignment, and narrow the type to `false`.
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
