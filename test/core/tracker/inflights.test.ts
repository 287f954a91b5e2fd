import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { Inflights } from '../../../src/core/tracker/inflights.ts'

describe('Inflights', () => {
  test('is full at the message limit', () => {
    const inflights = new Inflights(2, Infinity)
    inflights.add(1, 10)
    expect(inflights.full).toBe(false)
    inflights.add(2, 10)

    expect(inflights.full).toBe(true)
    expect([inflights.count, inflights.bytes]).toEqual([2, 20])
  })

  test('lets the last message overshoot the byte limit', () => {
    const inflights = new Inflights(100, 15)
    inflights.add(1, 10)
    expect(inflights.full).toBe(false)
    inflights.add(2, 10)

    expect(inflights.full).toBe(true)
    expect(inflights.bytes).toBe(20)
  })

  test('is full at exactly the byte limit', () => {
    const inflights = new Inflights(100, 20)
    inflights.add(1, 10)
    inflights.add(2, 10)
    expect(inflights.full).toBe(true)
  })

  test('keeps order and sizes when adding after a partial acknowledgment', () => {
    const inflights = new Inflights(100, Infinity)
    for (const index of [1, 2, 3, 4]) inflights.add(index, index)
    inflights.freeTo(2)
    for (const index of [5, 6, 7, 8, 9, 10, 11]) inflights.add(index, index)

    const remaining = [3, 4, 5, 6, 7, 8, 9, 10, 11].map((index) => {
      inflights.freeTo(index)
      return [inflights.count, inflights.bytes]
    })
    expect(remaining).toEqual([
      [8, 60],
      [7, 56],
      [6, 51],
      [5, 45],
      [4, 38],
      [3, 30],
      [2, 21],
      [1, 11],
      [0, 0],
    ])
  })

  test('throws on add when full', () => {
    const inflights = new Inflights(1, Infinity)
    inflights.add(1, 1)
    expect(() => inflights.add(2, 1)).toThrow(/are not full/)
  })

  test('frees all messages up to the acknowledged index', () => {
    const inflights = new Inflights(3, Infinity)
    for (const index of [4, 7, 9]) inflights.add(index, 5)
    inflights.freeTo(8)

    expect([inflights.count, inflights.bytes, inflights.full]).toEqual([1, 5, false])
    inflights.freeTo(9)
    expect([inflights.count, inflights.bytes]).toEqual([0, 0])
  })

  test('ignores a stale acknowledgment', () => {
    const inflights = new Inflights(3, Infinity)
    for (const index of [4, 7]) inflights.add(index, 5)
    inflights.freeTo(3)

    expect([inflights.count, inflights.bytes]).toEqual([2, 10])
  })

  test('matches a bounded queue under random operations', () => {
    const command = fc.record({ add: fc.boolean(), by: fc.nat(5), bytes: fc.nat(8) })
    fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 9 }),
        fc.oneof(fc.constant(Infinity), fc.integer({ min: 1, max: 20 })),
        fc.array(command, { maxLength: 60, size: 'max' }),
        (maxCount, maxBytes, commands) => {
          const inflights = new Inflights(maxCount, maxBytes)
          let queue: { index: number; bytes: number }[] = []
          let last = 0
          for (const { add, by, bytes } of commands) {
            if (add && !inflights.full) {
              last += by
              inflights.add(last, bytes)
              queue.push({ index: last, bytes })
            } else if (!add) {
              inflights.freeTo(last - by)
              queue = queue.filter(({ index }) => index > last - by)
            }
            const sum = queue.reduce((total, message) => total + message.bytes, 0)
            expect([inflights.count, inflights.bytes]).toEqual([queue.length, sum])
            expect(inflights.full).toBe(queue.length === maxCount || sum >= maxBytes)
          }
        },
      ),
    )
  })
})
