import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { Rng, mix } from '../../../src/sim/env/rng.ts'

function draws(rng: Rng, count = 50): number[] {
  return Array.from({ length: count }, () => rng.next())
}

describe('Rng', () => {
  test('returns the same unsigned 32-bit integers for the same key', () => {
    fc.assert(
      fc.property(fc.integer(), (key) => {
        const numbers = draws(new Rng(key))
        expect(draws(new Rng(key))).toEqual(numbers)
        expect(numbers.every((n) => Number.isInteger(n) && n >= 0 && n < 2 ** 32)).toBe(true)
      }),
    )
  })

  test('returns the pinned values that seeds depend on', () => {
    expect(draws(new Rng(1), 5)).toEqual([2637560096, 1457554417, 3639383406, 2277824838, 3019002847])
    expect(draws(new Rng(1).fork('network', 2, 3), 3)).toEqual([4074653014, 3379184083, 2192600449])
    const rng = new Rng(0xffff_ffff)
    expect([rng.next(), rng.below(6), rng.exponential(1_000), rng.between(3, 9)]).toEqual([
      1385021762, 2, 1908, 3,
    ])
    expect([mix(0, 0), mix(1, 2), mix(2, 1)]).toEqual([1581759359, -655583890, -901932635])
  })

  test('counts its draws', () => {
    const rng = new Rng(7)
    rng.next()
    rng.below(5)
    rng.chance(0)
    expect(rng.drawn).toBe(2)
  })

  test('produces distinct values for adjacent keys', () => {
    const numbers = [0, 1, 2, 3].flatMap((key) => draws(new Rng(key), 1_000))
    expect(new Set(numbers).size).toBeGreaterThan(3_995)
  })
})

describe('fork', () => {
  test('neither depends on nor advances the parent stream', () => {
    fc.assert(
      fc.property(fc.integer(), fc.nat(20), fc.string(), fc.nat(), fc.nat(), (key, count, name, a, b) => {
        const rng = new Rng(key)
        const early = draws(rng.fork(name, a, b))
        draws(rng, count)
        expect(draws(rng.fork(name, a, b))).toEqual(early)
        expect(rng.drawn).toBe(count)
      }),
    )
  })

  test('derives a different stream for each label and pair of numbers', () => {
    const rng = new Rng(3)
    const names = ['', 'a', 'b', 'ab', 'ba', 'tick', 'disk']
    const forks = names.flatMap((name) =>
      [0, 1, 2].flatMap((a) => [0, 1, 2].map((b) => draws(rng.fork(name, a, b), 3).join(' '))),
    )
    expect(new Set([...forks, draws(new Rng(3), 3).join(' ')]).size).toBe(names.length * 9 + 1)
  })

  test('distinguishes nested labels from concatenated or reordered ones', () => {
    const rng = new Rng(3)
    expect(draws(rng.fork('a').fork('b'))).not.toEqual(draws(rng.fork('ab')))
    expect(draws(rng.fork('a').fork('b'))).not.toEqual(draws(rng.fork('b').fork('a')))
  })
})

describe('below and between', () => {
  test('stay within the range', () => {
    fc.assert(
      fc.property(fc.integer(), fc.nat(2 ** 31), fc.nat(1_000), (key, low, width) => {
        const rng = new Rng(key)
        for (let i = 0; i < 10; i++) {
          const below = rng.below(width + 1)
          expect(below).toBeGreaterThanOrEqual(0)
          expect(below).toBeLessThanOrEqual(width)
          const between = rng.between(low, low + width)
          expect(between).toBeGreaterThanOrEqual(low)
          expect(between).toBeLessThanOrEqual(low + width)
        }
      }),
    )
  })

  test('are uniform, including both ends of the range', () => {
    const counts = new Map<number, number>()
    const rng = new Rng(5)
    for (let i = 0; i < 6_000; i++) {
      const n = rng.between(-2, 3)
      counts.set(n, (counts.get(n) ?? 0) + 1)
    }
    expect([...counts.keys()].sort((a, b) => a - b)).toEqual([-2, -1, 0, 1, 2, 3])
    for (const count of counts.values()) expect(Math.abs(count - 1_000)).toBeLessThan(150)
  })
})

describe('chance', () => {
  test('is never true at 0 ppm and always true at 1,000,000 ppm', () => {
    const rng = new Rng(1)
    for (let i = 0; i < 1_000; i++) expect([rng.chance(0), rng.chance(1_000_000)]).toEqual([false, true])
  })

  test.each([1_000, 30_000, 500_000])('is true at the expected rate for %i ppm', (ppm) => {
    const rng = new Rng(ppm)
    let count = 0
    for (let i = 0; i < 100_000; i++) if (rng.chance(ppm)) count++
    const expected = ppm / 10
    expect(Math.abs(count - expected)).toBeLessThan(5 * Math.sqrt(expected))
  })
})

describe('sampling', () => {
  test('pick eventually returns every element', () => {
    const rng = new Rng(2)
    const items = ['a', 'b', 'c']
    expect(new Set(Array.from({ length: 100 }, () => rng.pick(items)))).toEqual(new Set(items))
  })

  test('subset keeps the order and includes each element half of the time', () => {
    const rng = new Rng(2)
    const choices = Array.from({ length: 1_000 }, () => rng.subset([1, 2, 3]).join(''))
    expect([...new Set(choices)].sort()).toEqual(['', '1', '12', '123', '13', '2', '23', '3'])
    for (const item of ['1', '2', '3']) {
      const count = choices.filter((choice) => choice.includes(item)).length
      expect(Math.abs(count - 500)).toBeLessThan(80)
    }
  })
})

describe('exponential', () => {
  test('has the mean and median of an exponential distribution', () => {
    const mean = 1_000_000
    const rng = new Rng(4)
    const waits = Array.from({ length: 200_000 }, () => rng.exponential(mean))
    const average = waits.reduce((sum, wait) => sum + wait, 0) / waits.length
    expect(Math.abs(average / mean - 1)).toBeLessThan(0.02)
    const median = waits.sort((a, b) => a - b)[waits.length / 2] ?? 0
    expect(Math.abs(median / mean - Math.LN2)).toBeLessThan(0.02)
  })

  test('returns one of 64 quantiles', () => {
    const rng = new Rng(4)
    const lengths = new Set(Array.from({ length: 5_000 }, () => rng.exponential(1_000)))
    const quantiles = Array.from({ length: 64 }, (_, i) =>
      Math.round(-1_000 * Math.log(1 - (2 * i + 1) / 128)),
    )
    expect([...lengths].sort((a, b) => a - b)).toEqual(quantiles)
  })

  test('returns an integer from 1 to five times the mean', () => {
    fc.assert(
      fc.property(fc.integer(), fc.nat(10_000_000), (key, mean) => {
        const wait = new Rng(key).exponential(mean)
        expect(Number.isInteger(wait)).toBe(true)
        expect(wait).toBeGreaterThanOrEqual(1)
        expect(wait).toBeLessThanOrEqual(Math.max(1, 5 * mean))
      }),
    )
  })
})
