/**
 * An immutable log. Successive versions share one array for as long as the log only grows, so keeping
 * every version costs little more than keeping the entries.
 */

import type { Entry } from 'quorate-raft'
import { readWrite } from '../../../../tools/sim/core/index.ts'
import { nodeName } from './names.ts'
import { formatPair } from './text.ts'

/** The displayed form of a log entry. */
export interface Slot {
  readonly index: number
  readonly term: number
  readonly kind: 'command' | 'empty' | 'change'
  /** A short label. */
  readonly text: string
  readonly write?: Effect
}

/** The effect of a simulated command on the state machine. */
export interface Effect {
  readonly key: string
  readonly value: string
}

export interface LogView {
  /** The last compacted index. */
  readonly base: number
  readonly last: number
  /** Entry `index` is at `slots[index - origin - 1]`. Elements after `last` belong to other versions. */
  readonly origin: number
  readonly slots: readonly Slot[]
}

/** Returns a log that is compacted up to `base` and has no entries. */
export function emptyLog(base: number): LogView {
  return { base, last: base, origin: base, slots: [] }
}

export function createLog(base: number, slots: readonly Slot[]): LogView {
  return { base, last: base + slots.length, origin: base, slots }
}

export function slotAt(log: LogView, index: number): Slot | undefined {
  if (index <= log.base || index > log.last) return undefined
  return log.slots[index - log.origin - 1]
}

/** Appends entries, replacing any existing entries from the first new index onward. */
export function append(log: LogView, added: readonly Slot[]): LogView {
  const [first] = added
  if (first === undefined) return log
  // A gap means that a live feed skipped events, so the earlier entries may be out of date.
  if (first.index > log.last + 1) return createLog(first.index - 1, added)
  const length = Math.max(0, first.index - log.origin - 1)
  const canShareArray = added.every((slot, i) => {
    const existing = log.slots[length + i]
    return existing === undefined ? length + i >= log.slots.length : existing === slot
  })
  const last = first.index + added.length - 1
  if (!canShareArray || first.index <= log.origin) {
    const kept = first.index <= log.origin ? [] : log.slots.slice(0, length)
    const origin = first.index <= log.origin ? first.index - 1 : log.origin
    return { base: Math.min(log.base, first.index - 1), last, origin, slots: [...kept, ...added] }
  }
  // Growing in place is safe, because older versions never read past their own `last`.
  const slots = log.slots as Slot[]
  for (let i = slots.length - length; i < added.length; i++) slots.push(added[i] as Slot)
  return { ...log, last }
}

/** Removes the entries from `index` onward. */
export function truncate(log: LogView, index: number): LogView {
  return index > log.last ? log : { ...log, last: Math.max(log.base, index - 1) }
}

/** Removes the entries up to and including `index`. */
export function compact(log: LogView, index: number): LogView {
  return index <= log.base ? log : index >= log.last ? emptyLog(index) : { ...log, base: index }
}

/** Returns a log with at most the last `count` entries. Unlike `compact`, it releases the others. */
export function keepLast({ base, last, origin, slots }: LogView, count: number): LogView {
  const newBase = Math.max(base, last - count)
  return createLog(newBase, slots.slice(newBase - origin, last - origin))
}

const slotCache = new WeakMap<Entry, Slot>()

/** Returns the displayed form of an entry. It is cached, so that `append` can compare by identity. */
export function slotOf(entry: Entry): Slot {
  let slot = slotCache.get(entry)
  if (slot === undefined) slotCache.set(entry, (slot = makeSlot(entry)))
  return slot
}

/** Sets the displayed form of an entry that does not come from the simulator. */
export function registerSlot(entry: Entry, slot: Slot): void {
  slotCache.set(entry, slot)
}

function makeSlot(entry: Entry): Slot {
  const { index, term } = entry
  if (entry.type !== 'EntryNormal') return { index, term, kind: 'change', text: formatChange(entry) }
  if (entry.data === null || entry.data.length === 0) return { index, term, kind: 'empty', text: 'no-op' }
  const write = readWrite(entry.data)
  if (write === null) return { index, term, kind: 'command', text: `${entry.data.length} bytes` }
  return { index, term, kind: 'command', text: formatPair(write), write }
}

const changeWords = {
  AddNode: 'add ',
  AddLearnerNode: 'learner ',
  RemoveNode: 'remove ',
  UpdateNode: 'update ',
}
const changeSigns = { ...changeWords, AddNode: '+', RemoveNode: '−' }

function formatChange({ change }: Exclude<Entry, { type: 'EntryNormal' }>): string {
  const changes = change === null ? [] : change.version === 1 ? [change] : change.changes
  if (changes.length === 0) return 'leave joint'
  // Several words would not fit in a log cell.
  const labels = changes.length === 1 ? changeWords : changeSigns
  return changes.map(({ type, nodeId }) => `${labels[type]}${nodeName(nodeId)}`).join(' ')
}
