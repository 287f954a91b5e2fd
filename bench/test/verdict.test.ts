/** What a benchmark says of its figures, and how it ends. */

import { expect, test } from 'vitest'
import { coreAims, kvAims } from '../aims.ts'
import type { CoreResult } from '../core.bench.ts'
import type { KvResult } from '../kv.bench.ts'
import { type Aim, judge } from '../verdict.ts'

function verdictOn(aims: readonly Aim[]): [number, ...string[]] {
  const words: string[] = []
  return [judge(aims, (line) => words.push(line.slice(0, 15).trim())), ...words]
}

test('a slow machine is told of and fails no run; too many bytes do', () => {
  const of = (entriesPerSecond: number, bytesPerEntry: number) =>
    verdictOn(
      coreAims({ outstanding: 1, coalesceAppends: true, entriesPerSecond, bytesPerEntry } as CoreResult, []),
    )
  expect(of(300_000, 2500)).toEqual([0, 'holds', 'holds'])
  expect(of(299_999, 2500)).toEqual([0, 'short here', 'holds'])
  expect(of(300_000, 2501)).toEqual([1, 'holds', 'does not hold'])
})

test('a put that failed fails the run, and so does a ratio that is short', () => {
  const of = (failed: number, timesEtcd: number) => {
    const result = { connections: 64, quorate: { failed }, timesEtcd, p99OfEtcd: 0.4, p50LessSyncOfEtcd: 0.3 }
    return verdictOn(kvAims(result as KvResult, []))[0]
  }
  expect([of(0, 3), of(1, 3), of(0, 2.99)]).toEqual([0, 1, 1])
})
