import { expect, it } from 'vitest'
import { evaluateTargets, summarize } from './results.ts'
import type { Measurement } from './runner.ts'

/** Builds a measurement from the CPU and wall microseconds of turns of 100 entries. */
function measurement(name: string, nodes: number, cpu: number[], wall = cpu): Measurement {
  return {
    name,
    version: '1',
    runtime: 'none',
    workload: { nodes, inFlight: 64, payloadBytes: 100, compactEvery: 10_000 },
    turns: cpu.map((cpuMicros, i) => ({
      entries: 100,
      cpuMicros,
      wallMicros: wall[i] ?? 0,
      applied: [],
      payloadBytes: [],
    })),
    bytesPerEntry: 301,
  }
}

it('computes median rates and per-turn ratios by CPU time and wall time', () => {
  const results = summarize([
    measurement('quorate', 3, [10, 20, 10], [10, 40, 10]),
    measurement('other', 3, [30, 60, 20], [50, 80, 20]),
  ])
  expect(results).toMatchObject([
    { implementation: 'quorate', ratio: 1, wallRatio: 1, entriesPerCpuSecond: 10_000_000 },
    {
      ratio: 3,
      wallRatio: 2,
      entriesPerCpuSecond: 3_333_333,
      entriesPerSecond: 2_000_000,
      spreadPercent: 50,
    },
  ])
})

it('keeps the cluster size ratio stable when the machine slows down mid-run', () => {
  const targets = evaluateTargets([
    measurement('quorate', 3, [10, 10, 20]),
    measurement('quorate', 5, [15, 30, 30]),
  ])
  expect(targets.at(-1)?.value).toBe(1.5)
})

it('evaluates targets only for the libraries that were run', () => {
  const targets = evaluateTargets([
    measurement('quorate', 3, [100]),
    measurement('quorate, not coalesced', 3, [250]),
    measurement('etcd-io/raft', 3, [500]),
    measurement('raft-rs', 3, [99]),
    measurement('quorate', 5, [200]),
  ])
  expect(targets.map(({ name, met }) => [name, met])).toEqual([
    ['bytes allocated per entry, 64 in flight', false],
    ['quorate vs. etcd-io/raft, 64 in flight', true],
    ['quorate, not coalesced vs. etcd-io/raft, 64 in flight', true],
    ['quorate vs. raft-rs, 64 in flight', false],
    ['cost of 5 nodes vs. 3, 64 in flight', false],
  ])
})
