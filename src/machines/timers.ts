/** The replicated timers of one machine. They are plain data, so that a snapshot stores them like the state. */

import { unexpectedArgumentError } from '../core/errors.ts'
import type { ClusterTime } from '../node/api/state-machine.ts'

/** When a timer is due. It fires shortly afterwards if the cluster has a quorum, and never earlier. */
export type TimerOptions =
  /** After this many milliseconds of the cluster's `elapsed` time, which no wall clock affects. */
  | { readonly afterMs: number; readonly at?: undefined }
  /** Once the cluster's `timestamp` reaches this time, in milliseconds since the epoch, even if the clocks are wrong. */
  | { readonly at: number; readonly afterMs?: undefined }

interface Timer {
  readonly key: string
  readonly clock: keyof ClusterTime
  readonly dueAt: number
  /** The position in the heap of its clock. */
  index: number
}

/** The timers by key, and a binary heap for each clock. */
export interface Timers extends Record<keyof ClusterTime, Timer[]> {
  readonly byKey: Map<string, Timer>
}

export function createTimers(): Timers {
  return { byKey: new Map(), elapsed: [], timestamp: [] }
}

/** Returns whether the timer is now the first one of its clock. */
export function setTimer(timers: Timers, key: string, when: TimerOptions, now: ClusterTime): boolean {
  const { afterMs, at } = when
  if (typeof key !== 'string') throw unexpectedArgumentError('key', 'a string', '', key)
  const given = [afterMs, at].filter((time) => time !== undefined)
  if (given.length !== 1 || !Number.isFinite(given[0]))
    throw unexpectedArgumentError('when', '{ afterMs } or { at }, with a finite number', '', afterMs ?? at)
  clearTimer(timers, key)
  const clock = afterMs === undefined ? 'timestamp' : 'elapsed'
  const heap = timers[clock]
  const timer = { key, clock, dueAt: at ?? now.elapsed + afterMs, index: heap.length } as const
  timers.byKey.set(key, timer)
  place(heap, timer, heap.length)
  return heap[0] === timer
}

export function clearTimer(timers: Timers, key: string): void {
  const timer = timers.byKey.get(key)
  if (timer === undefined) return
  timers.byKey.delete(key)
  const heap = timers[timer.clock]
  const last = heap.pop() as Timer
  if (last !== timer) place(heap, last, timer.index)
}

/** Removes the next timer that is due and returns its key, or returns `null`. */
export function takeDueTimer(timers: Timers, now: ClusterTime): string | null {
  const timer = [timers.elapsed[0], timers.timestamp[0]].find(
    (first) => first && first.dueAt <= now[first.clock],
  )
  if (timer === undefined) return null
  clearTimer(timers, timer.key)
  return timer.key
}

/** Returns the milliseconds until the first timer of a clock is due, or `Infinity`. */
export function timeUntilDue(timers: Timers, clock: keyof ClusterTime, now: ClusterTime): number {
  return (timers[clock][0]?.dueAt ?? Infinity) - now[clock]
}

/** Puts a timer into the vacant position `start`, and moves it up or down until the heap is in order. */
function place(heap: Timer[], timer: Timer, start: number): void {
  let index = start
  const fillFrom = (from: number): void => {
    const moved = heap[from] as Timer
    heap[index] = moved
    moved.index = index
    index = from
  }
  for (
    let parent = (index - 1) >> 1;
    parent >= 0 && precedes(timer, heap[parent]);
    parent = (parent - 1) >> 1
  )
    fillFrom(parent)
  for (;;) {
    const left = 2 * index + 1
    const child = precedes(heap[left + 1], heap[left]) ? left + 1 : left
    if (!precedes(heap[child], timer)) break
    fillFrom(child)
  }
  heap[index] = timer
  timer.index = index
}

function precedes(a: Timer | undefined, b: Timer | undefined): boolean {
  if (a === undefined || b === undefined) return false
  return a.dueAt < b.dueAt || (a.dueAt === b.dueAt && a.key < b.key)
}
