import { describe, expect, test } from 'vitest'
import { append, compact, emptyLog, type LogView, type Slot, slotAt, truncate } from '../trace/log.ts'

const slot = (index: number, term = 1): Slot => ({ index, term, kind: 'command', text: `${index}/${term}` })
const textOf = (log: LogView): string[] => {
  const texts: string[] = []
  for (let index = log.base + 1; index <= log.last; index++) texts.push(slotAt(log, index)?.text ?? '?')
  return texts
}

describe('a log that is never changed', () => {
  test('shares its array as long as it only grows', () => {
    const one = append(emptyLog(3), [slot(4), slot(5)])
    const two = append(one, [slot(6)])
    expect(textOf(one)).toEqual(['4/1', '5/1'])
    expect(textOf(two)).toEqual(['4/1', '5/1', '6/1'])
    expect(two.slots).toBe(one.slots)
    expect(slotAt(one, 6)).toBeUndefined()
  })

  test('another future does not show in the first one', () => {
    const one = append(emptyLog(0), [slot(1), slot(2)])
    const first = append(one, [slot(3)])
    const second = append(one, [slot(3, 2), slot(4, 2)])
    expect(textOf(first)).toEqual(['1/1', '2/1', '3/1'])
    expect(textOf(second)).toEqual(['1/1', '2/1', '3/2', '4/2'])
  })

  test('what is cut off is replaced, and still there before', () => {
    const one = append(emptyLog(0), [slot(1), slot(2), slot(3)])
    const two = append(truncate(one, 2), [slot(2, 5)])
    expect(textOf(two)).toEqual(['1/1', '2/5'])
    expect(textOf(one)).toEqual(['1/1', '2/1', '3/1'])
  })

  test('begins behind a snapshot, and goes on', () => {
    const one = append(emptyLog(0), [slot(1), slot(2), slot(3)])
    const two = append(compact(one, 2), [slot(4)])
    expect([two.base, two.last]).toEqual([2, 4])
    expect(textOf(two)).toEqual(['3/1', '4/1'])
    expect(slotAt(two, 2)).toBeUndefined()
    expect(textOf(compact(two, 9))).toEqual([])
  })

  test('a gap that nobody told of begins a new one', () => {
    const two = append(append(emptyLog(0), [slot(1)]), [slot(9)])
    expect([two.base, two.last]).toEqual([8, 9])
  })
})
