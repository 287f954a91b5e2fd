import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { Inflights } from '../../../src/core/tracker/inflights.ts'

describe('Inflights', () => {
  test('is full at the message limit', () => {
    const window = new Inflights(2, Infinity)
    window.add(1, 10)
    expect(window.full).toBe(false)
    window.add(2, 10)

    expect(window.full).toBe(true)
    expect([window.count, window.bytes]).toEqual([2, 20])
  })

  test('lets the last message overshoot the byte limit', () => {
    const window = new Inflights(100, 15)
    window.add(1, 10)
    expect(window.full).toBe(false)
    window.add(2, 10)

    expect(window.full).toBe(true)
    expect(window.bytes).toBe(20)
  })

  test('is full at exactly the byte limit', () => {
    const window = new Inflights(100, 20)
    window.add(1, 10)
    window.add(2, 10)
    expect(window.full).toBe(true)
  })

  test('keeps order and sizes when adding after a partial acknowledgment', () => {
    const window = new Inflights(100, Infinity)
    for (const index of [1, 2, 3, 4]) window.add(index, index)
    window.freeTo(2)
    for (const index of [5, 6, 7, 8, 9, 10, 11]) window.add(index, index)

    const left = [3, 4, 5, 6, 7, 8, 9, 10, 11].map((index) => {
      window.freeTo(index)
      return [window.count, window.bytes]
    })
    expect(left).toEqual([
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
    const window = new Inflights(1, Infinity)
    window.add(1, 1)
    expect(() => window.add(2, 1)).toThrow(/are not full/)
  })

  test('frees all messages up to the acknowledged index', () => {
    const window = new Inflights(3, Infinity)
    for (const index of [4, 7, 9]) window.add(index, 5)
    window.freeTo(8)

    expect([window.count, window.bytes, window.full]).toEqual([1, 5, false])
    window.freeTo(9)
    expect([window.count, window.bytes]).toEqual([0, 0])
  })

  test('ignores a stale acknowledgment', () => {
    const window = new Inflights(3, Infinity)
    for (const index of [4, 7]) window.add(index, 5)
    window.freeTo(3)

    expect([window.count, window.bytes]).toEqual([2, 10])
  })

  test('matches a bounded queue under random operations', () => {
    const command = fc.record({ add: fc.boolean(), by: fc.nat(5), bytes: fc.nat(8) })
    fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 9 }),
        fc.oneof(fc.constant(Infinity), fc.integer({ min: 1, max: 20 })),
        fc.array(command, { maxLength: 60, size: 'max' }),
        (maxCount, maxBytes, commands) => {
          const window = new Inflights(maxCount, maxBytes)
          let queue: { index: number; bytes: number }[] = []
          let last = 0
          for (const { add, by, bytes } of commands) {
            if (add && !window.full) {
              last += by
              window.add(last, bytes)
              queue.push({ index: last, bytes })
            } else if (!add) {
              window.freeTo(last - by)
              queue = queue.filter(({ index }) => index > last - by)
            }
            const sum = queue.reduce((total, message) => total + message.bytes, 0)
            expect([window.count, window.bytes]).toEqual([queue.length, sum])
            expect(window.full).toBe(queue.length === maxCount || sum >= maxBytes)
          }
        },
      ),
    )
  })
})
