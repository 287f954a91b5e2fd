/** Measures durable nodes that run as separate processes. See bench/README.md. */

import { writeFileSync } from 'node:fs'
import { bundleBaseline } from './node/baseline.ts'
import { type BurstResult, burstRows, burstTargets, measureBurst } from './node/burst.ts'
import { renderChart } from './node/chart.ts'
import { buildLibraries, onSqlite, variants } from './node/libraries.ts'
import {
  measureLog,
  measureRestart,
  measureSnapshot,
  type MemoryResult,
  type RestartResult,
} from './node/scale.ts'
import {
  measureClientOverload,
  measureOverload,
  measureSweep,
  type OverloadResult,
  overloadRows,
  overloadTargets,
  type SweepResult,
  sweepRows,
  sweeps,
} from './node/sweep.ts'
import {
  runTurns,
  type ThroughputResult,
  throughputRows,
  throughputTargets,
  workloads,
} from './node/throughput.ts'
import { type Benchmark, logProgress, type Row, type Target } from './report.ts'

export const partNames = [
  'throughput',
  'burst',
  'overload',
  'sweep',
  'restart',
  'log',
  'snapshot',
  'storage',
] as const

export interface NodeOptions {
  readonly parts: readonly (typeof partNames)[number][]
  readonly workloads: readonly string[]
  readonly libraries: readonly string[]
  /** A Git ref whose build runs as the library `baseline`. */
  readonly baseline?: string
  /** The file to which the sweep writes its chart. */
  readonly chart?: string
  readonly quick?: true
}

type NodeResult = ThroughputResult | BurstResult | OverloadResult | SweepResult | RestartResult | MemoryResult

const full = {
  turns: 5,
  turnMs: 700,
  leadInMs: 500,
  warmUpMs: 2000,
  compileMs: 8000,
  lightLoadMs: 3000,
  levelMs: 3000,
  databaseMb: 1000,
  logMb: 2000,
}
const quick = {
  turns: 2,
  turnMs: 200,
  leadInMs: 100,
  warmUpMs: 200,
  lightLoadMs: 200,
  levelMs: 500,
  databaseMb: 50,
  logMb: 100,
}
const smallDatabaseMb = 10
const storageWorkloads = new Set(['1x100B', '64x100B'])
const storagePlan = { ...full, turnMs: 500, leadInMs: 200, warmUpMs: 500, compileMs: 3000 }

export function nodeBenchmark(options: NodeOptions): Benchmark<NodeResult> {
  return { run: (report) => run(options, report), rows, targets }
}

async function run(options: NodeOptions, report: (result: NodeResult) => void): Promise<void> {
  const plan = options.quick ? quick : full
  const baseline = options.baseline === undefined ? [] : [bundleBaseline(options.baseline)]
  for (const part of options.parts) {
    logProgress(part)
    if (part === 'restart') report(await measureRestart(smallDatabaseMb, plan.databaseMb, plan.turns))
    else if (part === 'log') for (const result of await measureLog(plan.logMb)) report(result)
    else if (part === 'snapshot') for (const result of await measureSnapshot(plan.databaseMb)) report(result)
    else if (part === 'burst')
      report(await measureBurst([...(await buildLibraries(['quorate'])), ...baseline], plan))
    else if (part === 'overload')
      for (const measure of [measureOverload, measureClientOverload]) report(await measure(plan))
    else if (part === 'sweep') {
      const results: SweepResult[] = []
      for (const sweep of sweeps) results.push(await measureSweep(sweep, plan))
      for (const result of results) report(result)
      if (options.chart !== undefined) writeFileSync(options.chart, renderChart(results))
    } else if (part === 'storage') {
      const libraries = [...(await buildLibraries(['quorate'])), onSqlite]
      for (const workload of workloads.filter(({ name }) => storageWorkloads.has(name))) {
        const samples = await runTurns(libraries, workload, options.quick ? quick : storagePlan)
        report({ bench: 'node', part: 'throughput', workload, samples })
      }
    } else {
      const libraries = await buildLibraries(options.libraries)
      for (const workload of workloads.filter(({ name }) => options.workloads.includes(name))) {
        logProgress(`${part}: ${workload.name}`)
        const all = [...libraries, ...baseline]
        const selected = (workload.variants ?? []).filter((name) => options.libraries.includes(name))
        for (const name of selected) all.push({ name, ...variants[name] })
        report({ bench: 'node', part, workload, samples: await runTurns(all, workload, plan) })
      }
    }
  }
}

function rows(result: NodeResult): Row[] {
  if (result.part === 'throughput') return throughputRows(result)
  if (result.part === 'burst') return burstRows(result)
  if (result.part === 'overload') return overloadRows(result)
  if (result.part === 'sweep') return sweepRows(result)
  if (result.part === 'restart')
    return result.databases.map(({ megabytes, openMs }) => ({ 'SQLite MB': megabytes, 'restart ms': openMs }))
  const { activity, megabytes, peakRssMegabytes } = result
  return [{ activity, MB: megabytes, 'peak RSS MB': peakRssMegabytes }]
}

function targets(result: NodeResult): Target[] {
  if (result.part === 'throughput') return throughputTargets(result)
  if (result.part === 'burst') return burstTargets(result)
  return result.part === 'overload' ? overloadTargets(result) : []
}
