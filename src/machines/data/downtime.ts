/**
 * Measures downtime: the time that the cluster's `elapsed` clock omits (ADR 0018). After a restart of all
 * members, that clock continues from the last command, so it omits the outage and any idle time before a
 * crash. The keys of a map expire by `elapsed` plus downtime. No other machine records it.
 *
 * Downtime increases the offset, which is `timestamp - elapsed`. A step of the wall clocks also changes the
 * offset, but must not expire keys. To tell the two apart, each leader records the offset and its own term in
 * the row `downtime` of the table `meta`. If the row has term 7, and the offset has since grown by an hour:
 *
 * | This process has known the leaders since | It follows that               | Downtime |
 * |------------------------------------------|-------------------------------|----------|
 * | term 7 or earlier                        | the cluster has kept running  | none     |
 * | term 8 or later                          | the cluster may have stopped  | an hour  |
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
  const row = readRow(store)
  if (row === undefined) return withRow([now.term, offsetMs, 0])

  const [recordedTerm, recordedOffsetMs, totalMs] = row
  const changeMs = offsetMs - recordedOffsetMs
  if (recordedTerm === now.term && Math.abs(changeMs) <= toleranceMs) return { totalMs, writes: [] }

  // This process knows the leader of the current term, even if `firstTerm` does not reflect that yet.
  const hasKeptRunning = Math.min(now.term, firstTerm) <= recordedTerm
  // A key may have been written at an offset up to the tolerance above the recorded one. The tolerance is
  // subtracted, so that such a key does not expire early.
  const addedMs = hasKeptRunning ? 0 : Math.max(0, changeMs - toleranceMs)
  return withRow([now.term, offsetMs, totalMs + addedMs])
}

function withRow(row: Row): Downtime {
  const [, , totalMs] = row
  return { totalMs, writes: [['meta', 'downtime', JSON.stringify(row)]] }
}
