/**
 * Decodes an operator's call of a machine, and describes it for the log. Values may be secret, so neither the
 * error for a malformed call nor the description includes one.
 */

import { argumentError } from '../../base/errors.ts'
import { parseValue } from '../../common/encoding/codecs.ts'
import type { Encoded } from '../../common/encoding/encoded.ts'

const maxLoggedLength = 1000

/** Returns the name of the machine, the name of the method or the operation, and the arguments. */
export function decodeCall(encoded: Encoded): readonly unknown[] {
  try {
    const call = parseValue(encoded)
    if (Array.isArray(call)) return call
  } catch {
    // Reported below.
  }
  throw argumentError('Expected an encoded array as the call of a machine', '', undefined)
}

/**
 * Describes a call by its first argument only. That is a key, the name of a lock or a job, or a batch. A
 * batch of one item is shown as its key, and a larger one as its number of items.
 */
export function describeCall([machine, method, first]: readonly unknown[]): string {
  const items: readonly unknown[] = Array.isArray(first) ? first : []
  const key = items.length === 1 ? (Object(items[0]) as { readonly key?: unknown }).key : first
  const count = items.length > 1 ? items.length : undefined
  return JSON.stringify({ machine: textOf(machine), operation: textOf(method), key: textOf(key), count })
}

function textOf(value: unknown): string | undefined {
  return typeof value === 'string' ? value.slice(0, maxLoggedLength) : undefined
}
