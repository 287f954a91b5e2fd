/** Compares the throughput of three-process clusters in alternating turns. */

import type { Hello } from '../compare/protocol.ts'
import { atLeast, type Row, type Target } from '../report.ts'
import { median, medianRatio, roundTo, spread } from '../statistics.ts'
import { turnOrder } from '../worker.ts'
import { Cluster, type Load } from './cluster.ts'
import type { Library } from './libraries.ts'
import type { Turn } from './protocol.ts'
import { freeAddresses, withWorkspace } from './workspace.ts'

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

export const workloadNames: readonly string[] = workloads.map(({ name }) => name)

export interface Schedule {
  readonly turns: number
  readonly turnMs: number
  readonly warmUpMs: number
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
export function measureThroughput(
  libraries: readonly Library[],
  workload: Workload,
  schedule: Schedule,
): Promise<ThroughputResult> {
  return withWorkspace(async (start) => {
    const runs: { cluster: Cluster; samples: Samples }[] = []
    for (const { name: library, command } of libraries) {
      const members = Object.fromEntries(
        (await freeAddresses(3)).map((address, i) => [`${library}-${i + 1}`, address]),
      )
      const cluster = new Cluster(
        library,
        Object.keys(members).map((name) => start(command, { name, members })),
      )
      runs.push({ cluster, samples: { library, ...(await cluster.start()), turns: [] } })
      // With one operation in flight, the workload alone would run too few for V8 to optimize the code.
      await cluster.run({ inFlight: 64, payloadBytes: 100 }, schedule.warmUpMs)
      await cluster.run(workload, schedule.warmUpMs)
      await cluster.waitUntilIdle()
    }
    for (let turn = 0; turn < schedule.turns; turn++)
      for (const { cluster, samples } of turnOrder(runs, turn)) {
        samples.turns.push(await cluster.run(workload, schedule.turnMs))
        await cluster.waitUntilIdle()
      }
    return summarize(
      workload,
      runs.map(({ samples }) => samples),
    )
  })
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
    target: library === 'quorate' ? '' : (workload.target ?? ''),
    'loop p99 ms': eventLoopDelay?.p99 ?? '',
    'loop max ms': eventLoopDelay?.max ?? '',
  }))
}

/** Evaluates the workload's target against the fastest other library that ran. */
export function throughputTargets({ workload: { name, target }, libraries }: ThroughputResult): Target[] {
  if (target === undefined) return []
  return libraries
    .flatMap(({ library, ratio }) =>
      library === 'quorate' || ratio === null
        ? []
        : atLeast(`${name}: quorate vs. ${library}`, ratio, target),
    )
    .toSorted((a, b) => a.value - b.value)
    .slice(0, 1)
}

function rates(turns: readonly Turn[]): number[] {
  return turns.map(({ operations, wallMicros }) => (operations * 1e6) / wallMicros)
}
