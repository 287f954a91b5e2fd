/**
 * The replicated timers of one machine. The table `timers` has the clock and the time of each key. The tables `elapsed` and
 * `timestamp` index the timers of one clock by their time, and then by their key.
 */

import { unexpectedArgumentError } from '../core/errors.ts'
import type { ClusterTime } from '../node/api/state-machine.ts'
import type { Store } from './store.ts'
import type { Transaction } from './transaction.ts'

/** When a timer is due. It fires shortly afterwards if the cluster has a quorum, and never earlier. */
export type TimerOptions =
  /** After this many milliseconds of the cluster's `elapsed` time, which no wall clock affects. */
  | { readonly afterMs: number; readonly at?: undefined }
  /** Once the cluster's `timestamp` reaches this time, in milliseconds since the epoch, even if the clocks are wrong. */
  | { readonly at: number; readonly afterMs?: undefined }

type Timer = readonly [clock: keyof ClusterTime, dueAt: number]

export const clocks: readonly (keyof ClusterTime)[] = ['elapsed', 'timestamp']

export function setTimer(transaction: Transaction, key: string, when: TimerOptions, now: ClusterTime): void {
  const { afterMs, at } = when
  const given = [afterMs, at].filter((time) => time !== undefined)
  if (given.length !== 1 || !Number.isFinite(given[0]))
    throw unexpectedArgumentError('when', '{ afterMs } or { at }, with a finite number', '', afterMs ?? at)
  clearTimer(transaction, key)
  const clock = afterMs === undefined ? 'timestamp' : 'elapsed'
  // The addition turns -0 into 0.
  const dueAt = (at ?? now.elapsed + afterMs) + 0
  transaction.table<Timer>('timers').set(key, [clock, dueAt])
  transaction.table(clock).set(sortable(dueAt) + key, dueAt)
}

export function clearTimer(transaction: Transaction, key: string): void {
  const timers = transaction.table<Timer>('timers')
  const timer = timers.get(key)
  if (timer === undefined) return
  timers.delete(key)
  transaction.table(timer[0]).delete(sortable(timer[1]) + key)
}

/** Returns the timer of a clock that is due first. */
export function firstTimer(
  store: Store,
  clock: keyof ClusterTime,
): { key: string; dueAt: number } | undefined {
  const row = store.rows(clock).getPairOrNextHigher('')
  return row && { key: row[0].slice(float.byteLength), dueAt: Number(row[1]) }
}

export interface DueTimer {
  readonly key: string
  readonly dueAt: number
  readonly lateMs: number
}

/** Returns the timer that has been due for the longest time, if any is due. */
export function dueTimer(store: Store, now: ClusterTime): DueTimer | undefined {
  let due: DueTimer | undefined
  for (const clock of clocks) {
    const timer = firstTimer(store, clock)
    if (timer === undefined || timer.dueAt > now[clock]) continue
    const lateMs = now[clock] - timer.dueAt
    if (lateMs > (due?.lateMs ?? -1)) due = { ...timer, lateMs }
  }
  return due
}

const float = /* @__PURE__ */ new DataView(/* @__PURE__ */ new ArrayBuffer(8))

/** Returns one character for each byte of a number, such that the strings are in the order of the numbers. */
function sortable(time: number): string {
  // The bytes of a negative number grow with its magnitude, so they are inverted. The other numbers get the sign bit.
  float.setFloat64(0, -Math.abs(time))
  const codes: number[] = []
  for (let i = 0; i < float.byteLength; i++) codes.push(float.getUint8(i) ^ (time < 0 ? 0xff : 0))
  return String.fromCharCode(...codes)
}
