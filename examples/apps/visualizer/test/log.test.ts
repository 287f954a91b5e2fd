import { describe, expect, test } from 'vitest'
import { append, compact, emptyLog, type LogView, type Slot, slotAt, truncate } from '../trace/log.ts'

const slot = (index: number, term = 1): Slot => ({ index, term, kind: 'command', text: `${index}/${term}` })
const textOf = (log: LogView): string[] => {
  const texts: string[] = []
  for (let index = log.base + 1; index <= log.last; index++) texts.push(slotAt(log, index)?.text ?? '?')
  return texts
}

describe('LogView', () => {
  test('shares its array between versions while the log only grows', () => {
    const original = append(emptyLog(3), [slot(4), slot(5)])
    const updated = append(original, [slot(6)])
    expect(textOf(original)).toEqual(['4/1', '5/1'])
    expect(textOf(updated)).toEqual(['4/1', '5/1', '6/1'])
    expect(updated.slots).toBe(original.slots)
    expect(slotAt(original, 6)).toBeUndefined()
  })

  test('keeps two appends to the same version independent', () => {
    const original = append(emptyLog(0), [slot(1), slot(2)])
    const first = append(original, [slot(3)])
    const second = append(original, [slot(3, 2), slot(4, 2)])
    expect(textOf(first)).toEqual(['1/1', '2/1', '3/1'])
    expect(textOf(second)).toEqual(['1/1', '2/1', '3/2', '4/2'])
  })

  test('replaces truncated entries without changing the earlier version', () => {
    const original = append(emptyLog(0), [slot(1), slot(2), slot(3)])
    const updated = append(truncate(original, 2), [slot(2, 5)])
    expect(textOf(updated)).toEqual(['1/1', '2/5'])
    expect(textOf(original)).toEqual(['1/1', '2/1', '3/1'])
  })

  test('appends after compaction', () => {
    const original = append(emptyLog(0), [slot(1), slot(2), slot(3)])
    const updated = append(compact(original, 2), [slot(4)])
    expect([updated.base, updated.last]).toEqual([2, 4])
    expect(textOf(updated)).toEqual(['3/1', '4/1'])
    expect(slotAt(updated, 2)).toBeUndefined()
    expect(textOf(compact(updated, 9))).toEqual([])
  })

  test('discards earlier entries when an append leaves a gap', () => {
    const updated = append(append(emptyLog(0), [slot(1)]), [slot(9)])
    expect([updated.base, updated.last]).toEqual([8, 9])
  })
})
