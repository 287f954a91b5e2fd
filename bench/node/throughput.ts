/** Compares the throughput of three-process clusters in alternating turns. */

import { atLeast, type Row, type Target } from '../report.ts'
import { median, medianRatio, roundTo, spread } from '../statistics.ts'
import { type Hello, turnOrder } from '../worker.ts'
import { type Cluster, type Load, startCluster } from './cluster.ts'
import type { Library } from './libraries.ts'
import type { Turn } from './protocol.ts'
import { withWorkspace } from './workspace.ts'

export interface Workload extends Load {
  readonly name: string
  /** The minimum speedup of quorate over the fastest other library. */
  readonly target?: number
}

export const workloads: readonly Workload[] = [
  { name: '1x100B', inFlight: 1, payloadBytes: 100, target: 1.2 },
  { name: '64x100B', inFlight: 64, payloadBytes: 100, target: 2 },
  { name: '1024x100B', inFlight: 1024, payloadBytes: 100, target: 1.5 },
  { name: '64x16KiB', inFlight: 64, payloadBytes: 16 * 1024, target: 1 },
  { name: '1xread', inFlight: 1, payloadBytes: null },
  { name: '64xread', inFlight: 64, payloadBytes: null },
]

/** The minimum ratio of quorate's rate to that of the commit given as `--baseline`. */
const minBaselineRatio = 0.9

export const workloadNames: readonly string[] = workloads.map(({ name }) => name)

export interface Schedule {
  readonly turns: number
  readonly turnMs: number
  readonly warmUpMs: number
  /** The duration of an unmeasured run before each turn, which wakes quiesced groups and suspended processes. */
  readonly leadInMs?: number
}

export interface Samples extends Hello {
  readonly library: string
  readonly turns: Turn[]
}

export interface ThroughputResult {
  readonly bench: 'node'
  readonly part: 'throughput'
  readonly workload: Workload
  readonly libraries: readonly LibraryResult[]
}

interface LibraryResult extends Hello {
  readonly library: string
  /** Median over the turns. */
  readonly operationsPerSecond: number
  /** Half the range of the rates, as a percentage of their median. */
  readonly spreadPercent: number
  /** Speedup of quorate over this library: the median of the per-turn ratios. `null` if quorate did not run. */
  readonly ratio: number | null
  /** The leader's delay in milliseconds: the median of the turns' p99, and the maximum of all turns. */
  readonly eventLoopDelay: NonNullable<Turn['eventLoopDelay']> | null
}

/** Starts a new cluster of each library, so that no workload inherits the log of another. */
export function runTurns(
  libraries: readonly Library[],
  workload: Load,
  schedule: Schedule,
): Promise<Samples[]> {
  return withWorkspace(async (start) => {
    const runs: { cluster: Cluster; library: Library; samples: Samples }[] = []
    for (const library of libraries) {
      const { cluster, hello } = await startCluster(start, library)
      runs.push({ cluster, library, samples: { library: library.name, ...hello, turns: [] } })
      await cluster.balance()
      // With one operation in flight, the workload alone would run too few for V8 to optimize the code.
      await cluster.run({ inFlight: 64, payloadBytes: 100 }, schedule.warmUpMs)
      await cluster.run(workload, schedule.warmUpMs)
      await endTurn(cluster, library)
    }
    for (let turn = 0; turn < schedule.turns; turn++)
      for (const { cluster, library, samples } of turnOrder(runs, turn)) {
        resume(cluster, library)
        if (schedule.leadInMs !== undefined) await cluster.run(workload, schedule.leadInMs)
        await cluster.balance()
        samples.turns.push(await cluster.run(workload, schedule.turnMs))
        await endTurn(cluster, library)
      }
    for (const { cluster, library } of runs) resume(cluster, library)
    return runs.map(({ samples }) => samples)
  })
}

async function endTurn(cluster: Cluster, { isSuspendedBetweenTurns }: Library): Promise<void> {
  if (isSuspendedBetweenTurns === true) for (const node of cluster.nodes) node.signal('SIGSTOP')
  else await cluster.waitUntilIdle()
}

function resume(cluster: Cluster, { isSuspendedBetweenTurns }: Library): void {
  if (isSuspendedBetweenTurns === true) for (const node of cluster.nodes) node.signal('SIGCONT')
}

export function summarize(workload: Workload, samples: readonly Samples[]): ThroughputResult {
  const quorate = samples.find(({ library }) => library === 'quorate')
  const libraries = samples.map(({ turns, ...library }): LibraryResult => {
    const delays = turns.flatMap(({ eventLoopDelay }) => eventLoopDelay ?? [])
    return {
      ...library,
      operationsPerSecond: Math.round(median(rates(turns))),
      spreadPercent: Math.round(spread(rates(turns)) * 100),
      ratio: quorate ? roundTo(medianRatio(rates(quorate.turns), rates(turns)), 2) : null,
      eventLoopDelay:
        delays.length === 0
          ? null
          : {
              p99: roundTo(median(delays.map(({ p99 }) => p99)), 1),
              max: roundTo(Math.max(...delays.map(({ max }) => max)), 1),
            },
    }
  })
  return { bench: 'node', part: 'throughput', workload, libraries }
}

export function throughputRows({ workload, libraries }: ThroughputResult): Row[] {
  return libraries.map(({ library, version, operationsPerSecond, spreadPercent, ratio, eventLoopDelay }) => ({
    workload: workload.name,
    library: `${library} ${version}`,
    'ops/s': operationsPerSecond,
    '± %': spreadPercent,
    'quorate speedup': library === 'quorate' ? '' : (ratio ?? ''),
    target: library === 'quorate' ? '' : (minRatio(workload, library) ?? ''),
    'loop p99 ms': eventLoopDelay?.p99 ?? '',
    'loop max ms': eventLoopDelay?.max ?? '',
  }))
}

/** Evaluates the ratios to the fastest other library that ran, and to the baseline. */
export function throughputTargets({ workload, libraries }: ThroughputResult): Target[] {
  const evaluate = ({ library, ratio }: LibraryResult): Target[] => {
    const min = minRatio(workload, library)
    if (ratio === null || min === undefined) return []
    return [atLeast(`${workload.name}: quorate vs. ${library}`, ratio, min)]
  }
  const others = libraries.filter(({ library }) => library !== 'quorate' && library !== 'baseline')
  return [
    ...others
      .flatMap(evaluate)
      .toSorted((a, b) => a.value - b.value)
      .slice(0, 1),
    ...libraries.filter(({ library }) => library === 'baseline').flatMap(evaluate),
  ]
}

function minRatio(workload: Workload, library: string): number | undefined {
  return library === 'baseline' ? minBaselineRatio : workload.target
}

/** Returns the operations per second of each turn. */
export function rates(turns: readonly Turn[]): number[] {
  return turns.map(({ operations, wallMicros }) => (operations * 1e6) / wallMicros)
}
