/**
 * The rules of `maxDataBytes`. Only the leader enforces them, before it appends an effect. A replica that refused a committed
 * effect or a snapshot would diverge from the others.
 */

import { quotaAdvice } from '../../common/errors.ts'
import { rowBytes } from './size.ts'
import type { Store, Write } from './store.ts'

/** Locks and jobs continue at the quota, because a job or the holder of a lock may be what deletes old data. */
export function isExempt({ kind }: { readonly kind: string | undefined }): boolean {
  return kind === 'locks' || kind === 'scheduler'
}

/** Returns whether the store would have more than `maxBytes` after the writes. It does not change the store. */
export function wouldExceed(store: Store, writes: readonly Write[], maxBytes: number): boolean {
  let upperBound = store.bytes
  for (const [, key = '', text = null] of writes) upperBound += rowBytes(key, text)
  if (upperBound <= maxBytes) return false
  const result = store.clone()
  result.apply(writes)
  return result.bytes > maxBytes
}

/** The text omits the current size, so that the logger recognizes it as repeated. */
export function quotaWarning(member: string, dataBytes: number, maxDataBytes: number): string | null {
  if (dataBytes < 0.8 * maxDataBytes) return null
  return `The data of the machines uses at least 80% of the quota of ${member}, which is ${maxDataBytes} bytes. At the quota, the leader refuses commands that add data. Delete data that you do not need. ${quotaAdvice}`
}
