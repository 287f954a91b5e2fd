/**
 * Measures the time that `elapsed` omits, so that the keys of a map can expire by it: the time in which no
 * member ran, and the idle time before a crash (ADR 0018).
 *
 * Such time increases the offset of `timestamp` from `elapsed`, and so does a step of the clocks. To tell
 * them apart, each leader keeps the offset and its own term in a row. A process that has known the leader of
 * that term has run ever since, so any change of the offset is a step. For any other process, it is downtime.
 */

import type { ClusterTime } from '../../common/state-machine.ts'
import type { Store, Write } from './store.ts'

export type TimeInTerm = ClusterTime & { readonly term: number }

type Row = readonly [term: number, offsetMs: number, downtimeMs: number]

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

/**
 * Returns the total downtime, and the write that records it if the row is outdated.
 * @param firstTerm - the first term whose leader this process has known, or `Infinity`
 */
export function measureDowntime(
  store: Store,
  now: TimeInTerm,
  firstTerm: number,
): [downtimeMs: number, writes: Write[]] {
  const offsetMs = now.timestamp - now.elapsed
  const [term, recordedOffsetMs, recordedMs] = readRow(store) ?? [-1, offsetMs, 0]
  const changeMs = offsetMs - recordedOffsetMs
  if (term === now.term && Math.abs(changeMs) <= toleranceMs) return [recordedMs, []]

  // A key may have been written at an offset above the recorded one, and must not expire early.
  const addedMs = term < Math.min(now.term, firstTerm) ? Math.max(0, changeMs - toleranceMs) : 0
  const row: Row = [now.term, offsetMs, recordedMs + addedMs]
  return [row[2], [['meta', 'downtime', JSON.stringify(row)]]]
}
