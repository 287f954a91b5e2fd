/** Measures durable nodes that run as separate processes. See docs/performance.md. */

import { bundledScript } from './build.ts'
import { bundleBaseline } from './node/baseline.ts'
import { buildLibraries } from './node/libraries.ts'
import {
  measureLog,
  measureRestart,
  measureSnapshot,
  type MemoryResult,
  type RestartResult,
} from './node/scale.ts'
import {
  runTurns,
  summarize,
  type ThroughputResult,
  throughputRows,
  throughputTargets,
  workloads,
} from './node/throughput.ts'
import { atMost, type Benchmark, logProgress, type Row, type Target } from './report.ts'

export const partNames = ['throughput', 'restart', 'log', 'snapshot'] as const

export interface NodeOptions {
  readonly parts: readonly (typeof partNames)[number][]
  readonly workloads: readonly string[]
  readonly libraries: readonly string[]
  /** A Git ref whose build runs as the library `baseline`. */
  readonly baseline?: string
  readonly quick?: true
}

type NodeResult = ThroughputResult | RestartResult | MemoryResult

const full = { turns: 7, turnMs: 1000, warmUpMs: 2000, databaseMb: 1000, logMb: 2000 }
const quick = { turns: 5, turnMs: 200, warmUpMs: 500, databaseMb: 50, logMb: 100 }
const smallDatabaseMb = 10
const maxRestartRatio = 2
const maxRssMegabytes = 300

export function nodeBenchmark(options: NodeOptions): Benchmark<NodeResult> {
  return { run: (report) => run(options, report), rows, targets, targetsAreAdvisory: true }
}

async function run(options: NodeOptions, report: (result: NodeResult) => void): Promise<void> {
  const plan = options.quick ? quick : full
  for (const part of options.parts) {
    logProgress(part)
    if (part === 'restart') report(await measureRestart(smallDatabaseMb, plan.databaseMb, plan.turns))
    else if (part === 'log') for (const result of await measureLog(plan.logMb)) report(result)
    else if (part === 'snapshot') for (const result of await measureSnapshot(plan.databaseMb)) report(result)
    else {
      const libraries = await buildLibraries(options.libraries)
      if (options.baseline !== undefined) {
        bundleBaseline(options.baseline)
        libraries.push({ name: 'baseline', command: bundledScript('baseline-process') })
      }
      for (const workload of workloads.filter(({ name }) => options.workloads.includes(name))) {
        logProgress(`${part}: ${workload.name}`)
        report(summarize(workload, await runTurns(libraries, workload, plan)))
      }
    }
  }
}

function rows(result: NodeResult): Row[] {
  if (result.part === 'throughput') return throughputRows(result)
  if (result.part === 'restart')
    return result.databases.map(({ megabytes, openMs, processMs }) => ({
      'SQLite MB': megabytes,
      'restart ms': openMs,
      'with process start ms': processMs,
    }))
  const { activity, megabytes, seconds, peakRssMegabytes } = result
  return [{ activity, MB: megabytes, seconds, 'peak RSS MB': peakRssMegabytes }]
}

function targets(result: NodeResult): Target[] {
  if (result.part === 'throughput') return throughputTargets(result)
  if (result.part === 'restart') {
    const sizes = result.databases.map(({ megabytes }) => `${megabytes} MB`).toReversed()
    return [atMost(`restart time, ${sizes.join(' vs. ')}`, result.ratio, maxRestartRatio)]
  }
  const { activity, megabytes, peakRssMegabytes } = result
  return [atMost(`peak RSS MB to ${activity} of ${megabytes} MB`, peakRssMegabytes, maxRssMegabytes)]
}
