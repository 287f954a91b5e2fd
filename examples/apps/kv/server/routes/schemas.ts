/** Validation shared by the routes. */

import { HttpError } from '../errors.ts'

const maxTimeoutMs = 60_000

/** JSON Schema for a non-negative safe integer in a path or query string. */
export const digits = { type: 'string', pattern: '^[0-9]{1,15}$' }

export const consistency = { enum: ['linearizable', 'lease', 'local'] }

/** Returns a JSON Schema for an object that has no properties other than these. */
export function strictObject(properties: object, required: readonly string[] = []): object {
  return { type: 'object', properties, required, additionalProperties: false }
}

export interface TimeoutQuery {
  readonly timeout?: string
}

export const timeoutQuery = strictObject({ timeout: digits })

/** Returns the `timeout` query parameter in milliseconds. */
export function parseTimeout({ timeout }: TimeoutQuery): number | undefined {
  if (timeout === undefined) return undefined
  const ms = Number(timeout)
  if (ms >= 1 && ms <= maxTimeoutMs) return ms
  throw new HttpError(400, 'ERR_INVALID_TIMEOUT', `timeout must be 1 to ${maxTimeoutMs} ms, got ${timeout}`)
}
