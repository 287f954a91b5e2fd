/** Refuses asynchronous code, whose changes after an `await` would belong to no transaction. */

import { OptionsError } from '../../base/errors.ts'
import { isThenable } from '../../common/time/async.ts'

const advice =
  'Code after an `await` would run after its transaction has ended. Do asynchronous work before ' +
  'the call and pass its result as an argument, or afterwards in a watcher or a scheduled job'

/** @throws OptionsError unless `value` is a function that is neither async nor a generator */
export function assertSynchronous(option: string, value: unknown): void {
  if (typeof value !== 'function') throw new OptionsError(option, 'a function', value)
  // Async functions and generator functions inherit this property, and ordinary functions do not.
  if (Symbol.toStringTag in value)
    throw new OptionsError(option, 'a function that is neither async nor a generator', value, advice)
}

/**
 * Returns the result of a handler. An async function that is wrapped or transpiled can be recognized only by
 * its result.
 * @throws TypeError if the result is a promise
 */
export function refusePromise<T>(result: T, subject = 'it'): T {
  if (!isThenable(result)) return result
  // An unhandled rejection would end the process. Other thenables are not called, because calling `then`
  // starts the work of a lazy thenable.
  if (Object.prototype.toString.call(result) === '[object Promise]') result.then(undefined, () => {})
  throw new TypeError(`${subject} returned a promise. ${advice}`)
}
