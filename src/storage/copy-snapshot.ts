import { canonicalConfState } from '../core/conf-state.ts'
import type { Snapshot } from '../core/types.ts'

/** Returns the snapshot that a storage keeps, so that the caller may reuse its buffer and its lists. */
export function copySnapshot({ index, term, confState, data }: Snapshot): Snapshot {
  return { index, term, confState: canonicalConfState(confState), data: new Uint8Array(data) }
}
