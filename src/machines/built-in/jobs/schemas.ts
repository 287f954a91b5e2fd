/**
 * Validates the arguments of the scheduler's commands, so that no caller can store a row that the members
 * cannot read.
 *
 * A slot is a time at which a job is due. A process moves a job along its schedule with a step, adds a claim
 * to ask to run a slot, and may receive a grant. It contests a stored schedule that differs from its own.
 */

import { isObject } from '../../../base/validate.ts'
import type { StandardSchema } from '../../api/schema.ts'
import { boolean, leaseTime, positiveInteger, schema } from '../shared/schemas.ts'
import { type jobCommands, maxErrorLength } from './table.ts'

type Check = (value: unknown) => boolean

export function isJobName(value: unknown): boolean {
  return typeof value === 'string' && value.length > 0 && value.length <= 256
}

/**
 * Returns the schemas of each command's arguments. They are typed as an empty list, so that `defineMachine`
 * takes the types of the arguments from the commands and not from the schemas.
 */
export function jobSchemas(): Record<keyof typeof jobCommands, []> {
  // The limit is the range of a `Date`.
  const isTime: Check = (value) => typeof value === 'number' && Math.abs(value) <= 8.64e15
  const isText: Check = (value) => typeof value === 'string' && value.length <= maxErrorLength
  const isCount = positiveInteger.accepts
  const schedule = shape({ description: isText, after: isTime, next: orNull(isTime) })
  const skipped = shape({ outcome: oneOf('skipped'), from: isTime, to: isTime, reason: isText })
  const step = shape({ revision: isCount, skipped: orNull(skipped), slot: orNull(isTime), schedule })
  const claim = shape({ id: isText, member: isText, ttlMs: leaseTime.accepts, maxAttempts: isCount })
  const grant = shape({ slot: isTime, attempt: isCount, token: isCount })
  const outcome = oneOf('completed', 'failed', 'interrupted', 'not-started')
  return {
    register: nameAnd(schedule, isTime, boolean.accepts),
    contest: nameAnd(schedule, isTime),
    advance: nameAnd(step, isTime, orNull(claim)),
    renew: nameAnd(isCount),
    finish: nameAnd(grant, outcome, isText),
    pause: nameAnd(),
    resume: nameAnd(),
    trigger: nameAnd(),
    remove: nameAnd(),
  }
}

/** Returns the schemas for the name of a job, followed by one argument for each check. */
function nameAnd(...checks: Check[]): [] {
  const schemas: StandardSchema[] = [
    schema('the name of a job', isJobName),
    ...checks.map((check) => schema("a value from the scheduler's client", check)),
  ]
  return schemas as []
}

/** Accepts an object with exactly these fields. */
function shape(fields: Readonly<Record<string, Check>>): Check {
  const entries = Object.entries(fields)
  return (value) =>
    isObject(value) &&
    Object.keys(value).length === entries.length &&
    entries.every(([name, check]) => check((value as Record<string, unknown>)[name]))
}

function orNull(check: Check): Check {
  return (value) => value === null || check(value)
}

function oneOf(...values: unknown[]): Check {
  return (value) => values.includes(value)
}
