/** The replicated part of a map: reads and writes its keys, with their revisions, events and timers. */

import type { Encoded } from '../../common/encoded.ts'
import { CommandRejectedError } from '../../common/errors.ts'
import type { CommandContext } from '../api/definition.ts'
import { splitMapRow, toMapRow } from '../data/map-row.ts'
import type { BufferedTable, ReadonlyTable, Table } from '../data/table.ts'
import { sharedRow } from '../watch/history.ts'
import { type LeaseState, takeOver, timerOf } from './map-leases.ts'
import type { MapChange, MapEntry, MapPage, MapRange } from './map-types.ts'
import { fromStored, toStored } from './map-values.ts'

/** These limits bound the time for which one call blocks the event loop. */
const maxPageEntries = 10_000
const maxPageBytes = 2 ** 20

interface MapState<Value> extends LeaseState {
  readonly values: Table<Value>
}

type MapContext<Value> = CommandContext<MapState<Value>, MapChange<Value>>

function storedEntry(values: ReadonlyTable<unknown>, key: string): MapEntry<Encoded> | undefined {
  const row = (values as BufferedTable).getEncoded(key)
  return row === undefined ? undefined : splitMapRow(row)
}

export function getEntry(
  context: { state: { values: ReadonlyTable<unknown> } },
  key: string,
): MapEntry<unknown> | undefined {
  const entry = isExpired(context, key) ? undefined : storedEntry(context.state.values, key)
  return entry && { value: fromStored(entry.value), revision: entry.revision }
}

/** Leaves the key's time to live as it is. */
export function writeValue<Value>(context: MapContext<Value>, key: string, value: Value): void {
  const row = toMapRow(context.revision, toStored(value))
  ;(context.state.values as BufferedTable<Value>).setEncoded(key, row)
  context.emit({ type: 'set', key, [sharedRow]: row } as never)
  takeOver(context, key)
}

export function write<Value>(context: MapContext<Value>, key: string, value: Value, ttlMs?: number): void {
  writeValue(context, key, value)
  if (ttlMs === undefined) context.clearTimer(timerOf(key))
  else context.setTimer(timerOf(key), { afterMs: ttlMs })
}

/** Returns whether the key existed. */
export function remove<Value>(context: MapContext<Value>, key: string): boolean {
  if (!context.state.values.has(key)) return false
  const type = isExpired(context, key) ? 'expire' : 'delete'
  erase(context, key, type)
  return type === 'delete'
}

export function read<Value>(context: MapContext<Value>, key: string): MapEntry<Encoded> | undefined {
  if (isExpired(context, key)) remove(context, key)
  return storedEntry(context.state.values, key)
}

export function erase<Value>(context: MapContext<Value>, key: string, type: 'delete' | 'expire'): void {
  context.state.values.delete(key)
  context.emit({ type, key })
  context.clearTimer(timerOf(key))
  takeOver(context, key)
}

/**
 * After an outage, the first calls run before the timers have fired. The library adds `isOverdue` to the
 * contexts of a map.
 */
export function isExpired(context: object, key: string): boolean {
  return (context as { isOverdue(key: string): boolean }).isOverdue(timerOf(key))
}

export function readPage<Value>(
  values: ReadonlyTable<Value>,
  range: MapRange,
  isHidden: (key: string) => boolean,
): Omit<MapPage<Value>, 'position'> {
  const { limit, ...bounds } = range
  const entries: [string, Value][] = []
  let bytes = 0
  for (const key of values.keys(bounds)) {
    if (isHidden(key)) continue
    if (entries.length === limit || entries.length === maxPageEntries || bytes >= maxPageBytes) {
      if (limit !== undefined) return { entries, more: true }
      // A caller that expects all entries would take a page for the whole range.
      const summary = `Cannot list the range in one call, because a page ends after ${entries.length} of its entries`
      const fix =
        'Pass `limit`, and while the result has `more`, continue with its last key as `after`, or as `before` with `reverse`'
      throw new CommandRejectedError('range-too-large', { message: `${summary}. ${fix}` })
    }
    const { value } = storedEntry(values, key) as MapEntry<Encoded>
    entries.push([key, fromStored(value) as Value])
    bytes += key.length + value.length
  }
  return { entries, more: false }
}

/** @throws CommandRejectedError unless `value` is a number, and the sum is exact */
export function add(value: unknown, by: number): number {
  if (typeof value !== 'number') {
    const message = 'Cannot increment a key whose value is not a number'
    throw new CommandRejectedError('not-a-number', { message })
  }
  const sum = value + by
  // Subtracting the larger operand is exact, so it reveals any rounding of the sum.
  if (Math.abs(sum) <= Number.MAX_SAFE_INTEGER && sum - by === value && sum - value === by) return sum
  const message = 'Cannot increment the key, because the sum would be rounded or exceed the safe integers'
  throw new CommandRejectedError('inexact-result', { message })
}
