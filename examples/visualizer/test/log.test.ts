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
    const item = append(emptyLog(3), [slot(4), slot(5)])
    const two = append(item, [slot(6)])
    expect(textOf(item)).toEqual(['4/1', '5/1'])
    expect(textOf(two)).toEqual(['4/1', '5/1', '6/1'])
    expect(two.slots).toBe(item.slots)
    expect(slotAt(item, 6)).toBeUndefined()
  })

  test('keeps two appends to the same version independent', () => {
    const item = append(emptyLog(0), [slot(1), slot(2)])
    const first = append(item, [slot(3)])
    const second = append(item, [slot(3, 2), slot(4, 2)])
    expect(textOf(first)).toEqual(['1/1', '2/1', '3/1'])
    expect(textOf(second)).toEqual(['1/1', '2/1', '3/2', '4/2'])
  })

  test('replaces truncated entries without changing the earlier version', () => {
    const item = append(emptyLog(0), [slot(1), slot(2), slot(3)])
    const two = append(truncate(item, 2), [slot(2, 5)])
    expect(textOf(two)).toEqual(['1/1', '2/5'])
    expect(textOf(item)).toEqual(['1/1', '2/1', '3/1'])
  })

  test('appends after compaction', () => {
    const item = append(emptyLog(0), [slot(1), slot(2), slot(3)])
    const two = append(compact(item, 2), [slot(4)])
    expect([two.base, two.last]).toEqual([2, 4])
    expect(textOf(two)).toEqual(['3/1', '4/1'])
    expect(slotAt(two, 2)).toBeUndefined()
    expect(textOf(compact(two, 9))).toEqual([])
  })

  test('discards earlier entries when an append leaves a gap', () => {
    const two = append(append(emptyLog(0), [slot(1)]), [slot(9)])
    expect([two.base, two.last]).toEqual([8, 9])
  })
})
