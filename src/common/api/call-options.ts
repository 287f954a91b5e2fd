/**
 * Members and clients validate the options of a call with the same function, so a client sends none that a
 * member rejects.
 */

import { OptionsError, redacted } from '../../base/errors.ts'

const consistencies = /* @__PURE__ */ new Set<unknown>([undefined, 'linearizable', 'lease', 'local'])
const priorities = /* @__PURE__ */ new Set<unknown>([undefined, 'normal', 'high'])

/** @throws OptionsError if one of the options is set and invalid */
export function checkCallOptions(options: {
  readonly consistency?: unknown
  readonly priority?: unknown
  readonly idempotencyKey?: unknown
}): void {
  const { consistency, priority, idempotencyKey: key } = options
  if (!consistencies.has(consistency))
    throw new OptionsError('consistency', '"linearizable", "lease" or "local"', consistency)
  if (!priorities.has(priority)) throw new OptionsError('priority', '"normal" or "high"', priority)
  if (key === undefined) return
  if (typeof key !== 'string' || key.length === 0 || key.length > 256)
    throw new OptionsError('idempotencyKey', 'a string of 1 to 256 characters', redacted)
  // UTF-8 encodes all lone surrogates alike, so different keys would collide.
  if (/\p{Cs}/u.test(key))
    throw new OptionsError('idempotencyKey', 'a string without a lone surrogate', redacted)
}
