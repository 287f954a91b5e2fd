/**
 * Validation for the built-in machines, which cannot depend on a schema library. A **schema** checks one
 * argument of a command or a query. A **rule** checks one property of an object of options.
 */

import { OptionsError, redacted } from '../../../base/errors.ts'
import { runSchema, type StandardSchema } from '../../api/schema.ts'

/** Returns a schema that accepts the values for which `isValid` returns true. */
export function schema<T>(expected: string, isValid: (value: unknown) => boolean): StandardSchema<T> {
  const issues = [{ message: `expected ${expected}` }]
  return { '~standard': { validate: (value) => (isValid(value) ? { value: value as T } : { issues }) } }
}

const isString = (value: unknown): boolean => typeof value === 'string'
export const text: StandardSchema<string> = /* @__PURE__ */ schema('a string', isString)

export interface Rule {
  /** Describes the valid values. */
  readonly expected: string
  readonly accepts: (value: unknown) => boolean
}

type Rules = Readonly<Record<string, Rule>>

/** @throws OptionsError if an option is unknown, or is set and breaks its rule */
export function checkOptions(options: unknown, rules: Rules): void {
  // The errors omit the value (`redacted`) of a misplaced argument or an unknown option, because it may be
  // the user's data.
  if (typeof options !== 'object' || options === null)
    throw new OptionsError('options', 'an object', redacted)
  for (const [name, value] of Object.entries(options)) {
    const rule = Object.hasOwn(rules, name) ? rules[name] : undefined
    if (rule === undefined)
      throw new OptionsError(name, null, redacted, `The valid options are ${Object.keys(rules).join(', ')}`)
    if (value !== undefined && !rule.accepts(value)) throw new OptionsError(name, rule.expected, value)
  }
}

export const positiveInteger: Rule = {
  expected: 'an integer >= 1',
  accepts: (value) => Number.isSafeInteger(value) && (value as number) >= 1,
}
export const leaseTime: Rule = {
  expected: 'a number from 100 to 86,400,000',
  accepts: (value) => typeof value === 'number' && value >= 100 && value <= 86_400_000,
}
export const string: Rule = { expected: 'a string', accepts: isString }
export const boolean: Rule = { expected: 'true or false', accepts: (value) => typeof value === 'boolean' }
export const abortSignal: Rule = {
  expected: 'an AbortSignal',
  accepts: (value) => typeof (value as AbortSignal | null)?.throwIfAborted === 'function',
}

export function optional<Value>(inner: StandardSchema<Value>): StandardSchema<Value | undefined> {
  return {
    '~standard': {
      validate: (value) => (value === undefined ? { value } : runSchema(inner, value)),
    },
  }
}
