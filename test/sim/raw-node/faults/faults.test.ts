import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { Rng } from '../../../../src/sim/env/rng.ts'
import {
  randomFaultRates,
  type FaultKind,
  faultKinds,
  Faults,
} from '../../../../src/sim/raw-node/faults/faults.ts'
import { always, faultsWith, rates } from '../fixtures.ts'

/** The kinds whose rate is an interval. */
const intervals: ReadonlySet<FaultKind> = new Set<FaultKind>([
  'clog',
  'reset',
  'partition',
  'flap',
  'filter',
  'crash',
  'pause',
  'stall',
  'churn',
  'transfer',
  'campaign',
  'duelingLeaders',
  'overload',
  'readFlood',
])

const runs = 3_000
const samples = Array.from({ length: runs }, (_, key) => randomFaultRates(new Rng(key)))

function kindsOn(runRates: Partial<Record<FaultKind, number>>): FaultKind[] {
  return faultKinds.filter((kind) => (runRates[kind] ?? 0) > 0)
}

/** Counts how often each rate of a kind was chosen in runs with several kinds. */
function ratesOf(kind: FaultKind): Map<number, number> {
  const counts = new Map<number, number>()
  for (const runRates of samples) {
    const rate = runRates[kind]
    if (rate > 0 && kindsOn(runRates).length > 1) counts.set(rate, (counts.get(rate) ?? 0) + 1)
  }
  return counts
}

describe('randomFaultRates', () => {
  test('enables no kind in 10% of runs and a single kind in another 10%', () => {
    const none = samples.filter((runRates) => kindsOn(runRates).length === 0).length
    const single = samples.filter((runRates) => kindsOn(runRates).length === 1).length
    for (const count of [none, single]) expect(Math.abs(count - runs / 10)).toBeLessThan(runs / 40)
  })

  test('uses the harshest rate when it enables a single kind', () => {
    const alone = samples.filter((runRates) => kindsOn(runRates).length === 1)
    const seen = new Map(
      alone.flatMap((runRates) => kindsOn(runRates).map((kind) => [kind, runRates[kind]] as const)),
    )
    expect(seen.size).toBe(faultKinds.length)
    for (const kind of faultKinds) {
      const all = [...ratesOf(kind).keys()]
      // For an interval, the shortest is the harshest.
      const harshest = intervals.has(kind) ? Math.min(...all) : Math.max(...all)
      expect([kind, seen.get(kind)]).toEqual([kind, harshest])
    }
  })

  test('enables half of the kinds, at uniformly chosen rates, in multi-fault runs', () => {
    const swarms = samples.filter((runRates) => kindsOn(runRates).length > 1)
    const average = swarms.reduce((sum, runRates) => sum + kindsOn(runRates).length, 0) / swarms.length
    expect(Math.abs(average / faultKinds.length - 0.5)).toBeLessThan(0.02)
    for (const kind of faultKinds) {
      const counts = ratesOf(kind)
      expect(counts.size).toBeGreaterThan(1)
      const expected = swarms.length / 2 / counts.size
      for (const count of counts.values())
        expect(Math.abs(count - expected)).toBeLessThan(6 * Math.sqrt(expected))
    }
  })

  test('is deterministic', () => {
    expect(randomFaultRates(new Rng(12))).toEqual(randomFaultRates(new Rng(12)))
  })

  test('draws a rate for disabled kinds too, so they do not shift the other rates', () => {
    const rng = new Rng(12)
    randomFaultRates(rng)
    expect(rng.drawn).toBe(1 + 2 * faultKinds.length)
  })
})

describe('Faults', () => {
  test('always injects at the maximum rate, never at rate 0, and counts injections', () => {
    const faults = faultsWith({ drop: always })
    const rng = new Rng(1)
    for (let i = 0; i < 100; i++)
      expect([faults.shouldInject('drop', rng, 1, 2), faults.shouldInject('duplicate', rng, 1, 2)]).toEqual([
        true,
        false,
      ])
    expect([...faults.counts]).toEqual([['drop', 100]])
  })

  test('injects at approximately the configured rate', () => {
    const faults = faultsWith({ drop: 100_000 })
    const rng = new Rng(1)
    for (let i = 0; i < 10_000; i++) faults.shouldInject('drop', rng)
    expect(Math.abs((faults.counts.get('drop') ?? 0) - 1_000)).toBeLessThan(150)
  })

  test('counts a permanent condition once', () => {
    expect([...faultsWith({ skew: 20, slowNode: 10, applyLag: 50, drop: 5, churn: 500 }).counts]).toEqual([
      ['skew', 1],
      ['slowNode', 1],
      ['applyLag', 1],
    ])
  })

  test('gives each fault a unique name', () => {
    const faults = faultsWith({ drop: always, duplicate: always })
    for (const kind of ['drop', 'duplicate'] as const)
      for (const from of [1, 2, 3])
        for (const to of [1, 2, 3]) {
          const rng = new Rng(9)
          for (let i = 0; i < 20; i++) faults.shouldInject(kind, rng, from, to)
        }
    expect(new Set(faults.injected).size).toBe(2 * 3 * 3 * 20)
    expect(faults.injected.every((name) => /^(drop|duplicate)-[0-9a-z]+$/.test(name))).toBe(true)
  })

  test('records names only on request', () => {
    const unrecorded = new Faults(rates({ drop: always }), new Set(), false)
    expect(unrecorded.shouldInject('drop', new Rng(1))).toBe(true)
    expect(unrecorded.injected).toEqual([])
  })
})

/** Returns the messages dropped out of 40 on each of two links. */
function lostIn(faults: Faults): string[] {
  const lost: string[] = []
  for (const from of [1, 2]) {
    const rng = new Rng(from)
    for (let i = 0; i < 40; i++) if (faults.shouldInject('drop', rng, from, 3)) lost.push(`${from}.${i}`)
  }
  return lost
}

describe('exclusion', () => {
  test('suppresses the named faults without affecting the others', () => {
    const overrides = { drop: 300_000 }
    const before = faultsWith(overrides)
    const lost = lostIn(before)
    expect(lost.length).toBeGreaterThan(10)
    fc.assert(
      fc.property(fc.subarray([...lost.keys()]), (excluded) => {
        const faults = faultsWith(
          overrides,
          excluded.map((i) => before.injected[i] ?? ''),
        )
        expect(lostIn(faults)).toEqual(lost.filter((_, i) => !excluded.includes(i)))
        expect(faults.injected).toEqual(before.injected.filter((_, i) => !excluded.includes(i)))
        expect(faults.counts.get('drop') ?? 0).toBe(lost.length - excluded.length)
      }),
    )
  })
})

describe('stop', () => {
  test('ends injection and keeps the counts', () => {
    const faults = faultsWith({ drop: always, skew: 20 })
    const rng = new Rng(1)
    faults.shouldInject('drop', rng)
    expect([faults.isActive, faults.rate('skew')]).toEqual([true, 20])
    faults.stop()

    expect([faults.isActive, faults.rate('skew'), faults.shouldInject('drop', rng)]).toEqual([
      false,
      0,
      false,
    ])
    expect(faults.counts.get('drop')).toBe(1)
  })
})
