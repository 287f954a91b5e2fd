/** Measures the heap retained per log entry. Nodes in one process share entry objects. */

import { Cluster } from './cluster.ts'
import { atMost, type Benchmark } from './report.ts'
import { roundTo } from './statistics.ts'

interface RetainedResult {
  readonly bench: 'retained'
  readonly nodes: number
  readonly inFlight: number
  readonly payloadBytes: number
  readonly entries: number
  /** Total for all nodes, excluding the payload. */
  readonly bytesPerEntry: number
  /** Bytes per entry added by each node after the first; `null` for a single node. */
  readonly bytesPerExtraNode: number | null
}

const entries = 1_000_000

export const retainedBenchmark: Benchmark<RetainedResult> = {
  run,
  rows: (result) => [
    {
      nodes: result.nodes,
      entries: result.entries,
      'bytes/entry': result.bytesPerEntry,
      'per extra node': result.bytesPerExtraNode ?? '',
    },
  ],
  targets: (result) => [
    result.bytesPerExtraNode === null
      ? atMost('bytes retained per entry', result.bytesPerEntry, 80)
      : atMost('bytes retained per entry and extra node', result.bytesPerExtraNode, 16),
  ],
}

function run(report: (result: RetainedResult) => void): void {
  const oneNode = bytesPerEntry(1)
  const threeNodes = bytesPerEntry(3)
  const common = { bench: 'retained', inFlight: 64, payloadBytes: 100, entries } as const
  report({ ...common, nodes: 1, bytesPerEntry: roundTo(oneNode, 1), bytesPerExtraNode: null })
  report({
    ...common,
    nodes: 3,
    bytesPerEntry: roundTo(threeNodes, 1),
    bytesPerExtraNode: roundTo((threeNodes - oneNode) / 2, 1),
  })
}

function bytesPerEntry(nodes: number): number {
  const cluster = new Cluster({
    nodes,
    inFlight: 64,
    payloadBytes: 100,
    coalesceAppends: true,
    compactEvery: Number.POSITIVE_INFINITY,
  })
  cluster.run(1_000)
  const [heapBefore, committedBefore] = [heapUsage(), cluster.committed]
  cluster.run(entries)
  cluster.drain()
  return (heapUsage() - heapBefore) / (cluster.committed - committedBefore)
}

function heapUsage(): number {
  globalThis.gc?.()
  globalThis.gc?.()
  return process.memoryUsage().heapUsed
}
