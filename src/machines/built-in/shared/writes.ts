/**
 * Makes the writes of the built-in machines refuse options that they do not take. Otherwise a call such as
 * `delete(key, { expectedRevision })` would ignore the condition and delete the key. The check runs in the
 * caller's process, because most methods do not pass extra arguments on to the cluster.
 */

import { argumentError } from '../../../base/errors.ts'
import { isObject } from '../../../base/validate.ts'
import { isPlainObject } from '../../../common/encoding/plain-data.ts'
import { errorOfCall } from '../../api/errors.ts'
import { machineNameOf } from '../../api/fence.ts'

/** A method's name, its number of parameters, and the advice to a caller who passes options after them. */
type Signature = readonly [method: string, parameters: number, fix: string]

export const secondArgumentFix = 'Pass all options in the second argument'

/**
 * Returns whether an extra argument looks like options. Other extra arguments are allowed, such as the index
 * and the array that `forEach` passes to a callback.
 */
export function isOptions(argument: unknown): boolean {
  return isObject(argument) && isPlainObject(argument) && Object.keys(argument).length > 0
}

/** @throws UsageError if options follow the parameters */
export function refuseOptions([method, parameters, fix]: Signature, args: readonly unknown[]): void {
  const index = args.findIndex((one, i) => i >= parameters && isOptions(one))
  if (index >= 0)
    throw argumentError(`Cannot call ${method}() with options as argument ${index + 1}`, fix, undefined)
}

/** Adds {@link refuseOptions} to a method. A synchronous exception becomes a rejection. */
export function guardWrite<Args extends unknown[], Result>(
  machine: object,
  signature: Signature,
  write: (...args: Args) => Promise<Result>,
): (...args: Args) => Promise<Result> {
  return (...args) => {
    try {
      refuseOptions(signature, args)
      return write(...args)
    } catch (error) {
      return Promise.reject(errorOfCall(error, machineNameOf(machine), signature[0]))
    }
  }
}
