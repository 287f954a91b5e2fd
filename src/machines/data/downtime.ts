/**
 * Measures downtime: the time that the cluster's `elapsed` clock omits, because no member ran, or because the
 * cluster was idle before a crash (ADR 0018). The keys of a map expire by `elapsed` plus downtime. No other
 * machine records it.
 *
 * Downtime increases the offset, which is `timestamp - elapsed`. A step of the wall clocks also changes the
 * offset, but must not expire keys. To tell the two apart, each leader records the offset and its own term in
 * the row `downtime` of the table `meta`. A process that has known the leader of that term has run ever
 * since, so it takes a change of the offset for a step. Any other process takes it for downtime.
 */

import type { ClusterTime } from '../../common/state-machine.ts'
import type { Store, Write } from './store.ts'

export type TimeInTerm = ClusterTime & { readonly term: number }

type Row = readonly [term: number, offsetMs: number, totalMs: number]

export interface Downtime {
  readonly totalMs: number
  /** The write that updates the row, or none if the row is current. */
  readonly writes: readonly Write[]
}

export const noDowntime: Downtime = { totalMs: 0, writes: [] }

/** The offset varies a little with each comparison of the clocks. A smaller change is not recorded. */
const toleranceMs = 100

function readRow(store: Store): Row | undefined {
  const text = store.rows('meta').get('downtime')
  return text === undefined ? undefined : (JSON.parse(text) as Row)
}

/** Returns the total downtime that the store has recorded. */
export function recordedDowntime(store: Store): number {
  return readRow(store)?.[2] ?? 0
}

/** @param firstTerm - the first term whose leader this process has known, or `Infinity` */
export function measureDowntime(store: Store, now: TimeInTerm, firstTerm: number): Downtime {
  const offsetMs = now.timestamp - now.elapsed
  // Without a row, the offset counts as unchanged. No term is -1, so the row is then written.
  const [recordedTerm, recordedOffsetMs, recordedMs] = readRow(store) ?? [-1, offsetMs, 0]
  const changeMs = offsetMs - recordedOffsetMs
  if (recordedTerm === now.term && Math.abs(changeMs) <= toleranceMs)
    return { totalMs: recordedMs, writes: [] }

  const hasRunSince = recordedTerm >= Math.min(now.term, firstTerm)
  // A key may have been written at an offset up to the tolerance above the recorded one. The tolerance is
  // subtracted, so that such a key does not expire early.
  const totalMs = recordedMs + (hasRunSince ? 0 : Math.max(0, changeMs - toleranceMs))
  const row: Row = [now.term, offsetMs, totalMs]
  return { totalMs, writes: [['meta', 'downtime', JSON.stringify(row)]] }
}
