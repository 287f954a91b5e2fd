/** Refuses a generator as the application's callback, because calling a generator runs none of its code. */

import { argumentError } from '../../base/errors.ts'

export const callbackAdvice =
  'Pass an async function with one parameter, and return from it when the work is done'

/**
 * @param operation - such as `request a lock`
 * @throws UsageError if `callback` is a generator function
 */
export function assertNoGenerator(operation: string, callback: unknown): void {
  if (isGenerator(callback))
    throw argumentError(`Cannot ${operation} with a generator as its callback`, callbackAdvice, callback)
}

/**
 * Returns the result of a callback. A wrapped generator function can be recognized only by its result.
 * @throws UsageError if the result is a generator
 */
export function refuseGenerator<T>(result: T): T {
  if (!isGenerator(result)) return result
  throw argumentError('The callback has returned a generator, whose code has not run', callbackAdvice, result)
}

/** Recognizes generators and generator functions, whether they are async or not. */
function isGenerator(value: unknown): boolean {
  return /^\[object (Async)?Generator(Function)?]$/.test(Object.prototype.toString.call(value))
}
