/**
 * Checks the arguments of a map's commands and queries. A check either throws an `OptionsError`, or returns a
 * **problem**, which is the message for an invalid argument.
 */

import type { SchemaResult, StandardSchema } from '../../api/schema.ts'
import { assertSelector } from '../../data/table.ts'
import { boolean, checkOptions, optional, positiveInteger, schema, string, text } from '../shared/schemas.ts'
import { isOptions } from '../shared/writes.ts'
import { isLeaseName } from './leases.ts'
import type { MapRange, MapUpdate, SetOptions } from './types.ts'
import { maxUpdates, validateExpected, validateValue } from './values.ts'

const anyValue = { expected: 'any value', accepts: () => true }

export function mapSchemas(): ReadonlyMap<string, readonly StandardSchema[]> {
  const setOptions = schema<SetOptions>('options', checkSetOptions)
  // Other writes take `{ ttlMs }` as their last argument, which `update` must not ignore silently.
  const noOptions = schema('no options; set `ttlMs` in each update', (value) => typeof value !== 'object')
  // `delete` and `increment` must not ignore options either. client.ts never passes them any, but a caller
  // with another definition of the map can.
  const noCondition = schema('no options; for a condition, call update()', (value) => !isOptions(value))
  const noTtl = schema('no options; for `ttlMs`, call incrementWithTtl()', (value) => !isOptions(value))
  const updates = { '~standard': { validate: validateUpdates } }
  const amount = optional(schema<number>('a finite number', Number.isFinite))
  const leaseName = schema<string>('the name of a lease', isLeaseName)
  const registrationId = schema<number>(positiveInteger.expected, positiveInteger.accepts)
  const flag = schema<boolean>(boolean.expected, boolean.accepts)

  return new Map(
    Object.entries<StandardSchema[]>({
      set: [text, valueSchema(validateValue), setOptions],
      delete: [text, noCondition],
      compareAndSet: [text, valueSchema(validateExpected), valueSchema(validateValue), setOptions],
      update: [updates, noOptions],
      updateUnlessRegistered: [updates, schema('an array', Array.isArray)],
      increment: [text, amount, noTtl],
      incrementWithTtl: [text, amount, setOptions],
      register: [text, valueSchema(validateValue), leaseName, registrationId, flag],
      renew: [leaseName],
      revoke: [leaseName],
      unregister: [leaseName, registrationId],
      registrations: [leaseName, optional(registrationId)],
      get: [text],
      getEntry: [text],
      describe: [text],
      list: [optional(schema<MapRange>('a range', checkRange))],
    }),
  )
}

/** @throws OptionsError if the options are invalid */
export function checkSetOptions(options: unknown): true {
  if (options !== undefined) checkOptions(options, { ttlMs: positiveInteger })
  return true
}

/** @throws OptionsError if the range is invalid */
function checkRange(range: unknown): true {
  checkOptions(range, {
    prefix: string,
    after: string,
    before: string,
    reverse: boolean,
    limit: positiveInteger,
  })
  assertSelector(range as object, 'prefix')
  return true
}

export function isDeletion(update: object): boolean {
  return 'delete' in update && update.delete === true
}

function isWrite(update: object): boolean {
  return 'value' in update || isDeletion(update)
}

function valueSchema(findProblem: (value: unknown) => string | null): StandardSchema {
  const validate = (value: unknown): SchemaResult<unknown> => {
    const message = findProblem(value)
    return message === null ? { value } : { issues: [{ message }] }
  }
  return { '~standard': { validate } }
}

function validateUpdates(input: unknown): SchemaResult<unknown> {
  const updates = input as readonly MapUpdate<unknown>[]
  if (!Array.isArray(input) || updates.some((one) => typeof (Object(one) as typeof one).key !== 'string'))
    return { issues: [{ message: 'expected an array of objects with a string as `key`' }] }
  if (updates.length > maxUpdates)
    return { issues: [{ message: `expected at most ${maxUpdates} updates, got ${updates.length}` }] }

  const writes = new Map<string, object>()
  for (const [i, update] of updates.entries()) {
    const message =
      validateUpdate(update) ??
      validateExpected(update.expected) ??
      findConflict(writes.get(update.key), update)
    if (message !== null) return { issues: [{ message, path: [i] }] }
    if (isWrite(update)) writes.set(update.key, update)
  }
  return { value: updates }
}

/**
 * Returns a problem if the update conflicts with an earlier write of its key, or `null`. A second write would
 * silently replace the first, so a transfer from an account to itself would keep the credit and lose the
 * debit.
 */
function findConflict(earlier: object | undefined, update: object): string | null {
  if (earlier === undefined || !isWrite(update) || (isDeletion(earlier) && isDeletion(update))) return null
  return 'expected a key that no earlier update of this call writes'
}

/**
 * Returns the problem of an update, or `null`.
 * @throws OptionsError if a property is unknown or has the wrong type
 */
function validateUpdate(update: { readonly value?: unknown; readonly ttlMs?: unknown }): string | null {
  checkOptions(update, {
    key: string,
    value: anyValue,
    delete: boolean,
    expected: anyValue,
    expectedRevision: positiveInteger,
    ttlMs: positiveInteger,
  })

  if ('value' in update) {
    // `undefined` usually comes from a lookup that found nothing, so it must not delete the key.
    if (update.value === undefined)
      return 'expected a `value` other than undefined; to delete the key, pass `delete: true` instead'
    return isDeletion(update)
      ? 'expected either `value` or `delete: true`, but not both'
      : validateValue(update.value)
  }
  if (update.ttlMs !== undefined) return 'expected a `value` to store with `ttlMs`'
  return 'expected' in update || 'expectedRevision' in update || isDeletion(update)
    ? null
    : 'expected `value`, `delete: true`, `expected` or `expectedRevision`'
}
