/** Decodes an operator's call of a machine, and describes it for the log. Neither reveals a value. */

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

/** Of the arguments, only the first is shown: a key, the name of a lock or a job, or the keys of a batch. */
export function describeCall([machine, method, first]: readonly unknown[]): string {
  const items: readonly unknown[] = Array.isArray(first) ? first : []
  const key = items.length === 1 ? (Object(items[0]) as { readonly key?: unknown }).key : first
  const count = items.length > 1 ? items.length : undefined
  return JSON.stringify({ machine: textOf(machine), operation: textOf(method), key: textOf(key), count })
}

function textOf(value: unknown): string | undefined {
  return typeof value === 'string' ? value.slice(0, maxLoggedLength) : undefined
}
