/** The contents of a simulated node's state machine, as the list of the writes that it has applied. */

import { type Effect, type LogView, slotAt } from './log.ts'
import { formatPairs, formatText } from './text.ts'

/** An applied write. It links to the previous one, so successive states share their history. */
export interface Write extends Effect {
  readonly index: number
  readonly previous: State
}

/** The most recent write, or `null` for an empty state machine. */
export type State = Write | null

/** Returns the index of the most recent write, or 0. */
export function versionOf(state: State): number {
  return state?.index ?? 0
}

/** Applies the writes among the entries after index `after`, up to index `last`. */
export function applyEntries(state: State, log: LogView, after: number, last: number): State {
  let next = state
  for (let index = Math.max(after, log.base) + 1; index <= Math.min(last, log.last); index++) {
    const write = slotAt(log, index)?.write
    if (write !== undefined) next = { ...write, index, previous: next }
  }
  return next
}

/** Returns the state as it was after entry `index`. */
export function stateAt(state: State, index: number): State {
  let earlier = state
  while (earlier !== null && earlier.index > index) earlier = earlier.previous
  return earlier
}

const valueCache = new WeakMap<Write, readonly Write[]>()

/** Returns the last write of each key, newest first. */
export function valuesOf(state: State): readonly Write[] {
  if (state === null) return []
  let values = valueCache.get(state)
  if (values === undefined) {
    const latest = new Map<string, Write>()
    for (let write: State = state; write !== null; write = write.previous)
      if (!latest.has(write.key)) latest.set(write.key, write)
    values = [...latest.values()]
    valueCache.set(state, values)
  }
  return values
}

/** Formats the most recently written keys that fit in `maxLength` characters, such as `x=1 y=2 …`. */
export function formatState(state: State, maxLength: number): string {
  const values = valuesOf(state).map(({ key, value }) => ({ key, value: formatText(value) }))
  return values.length === 0 ? 'no data' : formatPairs(values, maxLength)
}
