/** Compares the throughput of three-process clusters in alternating turns. */

import { median, medianRatio, roundTo, spread, sum } from '../../tools/support/statistics.ts'
import { atLeast, type Row, type Target } from '../report.ts'
import { type Hello, turnOrder } from '../worker.ts'
import { type Cluster, type Load, startCluster } from './cluster.ts'
import type { Library, variants } from './libraries.ts'
import type { Turn } from './protocol.ts'
import { withWorkspace } from './workspace.ts'

/** The minimum ratio of one library's rate to another's. */
type Comparison = readonly [subject: string, reference: string, min: number]

export interface Workload extends Load {
  readonly name: string
  readonly variants?: readonly (keyof typeof variants)[]
  readonly targets?: readonly Comparison[]
}

export const workloads: readonly Workload[] = [
  { name: '1x100B', inFlight: 1, payloadBytes: 100, targets: [['quorate', 'dragonboat', 1.5]] },
  { name: '64x100B', inFlight: 64, payloadBytes: 100, targets: [['quorate', 'dragonboat', 1.5]] },
  {
    name: '1024x100B',
    inFlight: 1024,
    payloadBytes: 100,
    variants: ['jsonBytes', 'objects', 'keys', 'follower', 'heap'],
    targets: [['objects', 'dragonboat', 0.5]],
  },
  {
    name: '64x16KiB',
    inFlight: 64,
    payloadBytes: 16 * 1024,
    variants: ['heap'],
  },
  { name: '1xread', inFlight: 1, payloadBytes: null },
  { name: '64xread', inFlight: 64, payloadBytes: null },
]

const baselineTarget: Comparison = ['quorate', 'baseline', 0.9]

export const workloadNames: readonly string[] = workloads.map(({ name }) => name)

export interface Schedule {
  readonly turns: number
  readonly turnMs: number
  readonly warmUpMs: number
  /**
   * A longer first warm-up for Node.js. V8 has optimized the code that runs once per batch only after
   * thousands of batches.
   */
  readonly compileMs?: number
  /**
   * The duration of an unmeasured run before each turn, so that no cluster is measured just after it has been
   * idle.
   */
  readonly leadInMs: number
}

interface Samples extends Hello {
  readonly library: string
  readonly turns: Turn[]
}

export interface ThroughputResult {
  readonly bench: 'node'
  readonly part: 'throughput'
  readonly workload: Workload
  readonly samples: readonly Samples[]
}

/** Starts a new cluster of each library, so that no workload inherits the log of another. */
export function runTurns(
  libraries: readonly Library[],
  workload: Load,
  schedule: Schedule,
): Promise<Samples[]> {
  return withWorkspace(async (start) => {
    const runs: { cluster: Cluster; samples: Samples }[] = []
    for (const library of libraries) {
      // It has no ReadIndex. See go/hashicorp.go.
      if (workload.payloadBytes === null && library.name.startsWith('hashicorp')) continue
      const { cluster, hello } = await startCluster(start, library)
      runs.push({ cluster, samples: { library: library.name, ...hello, turns: [] } })
      await warmUp(
        cluster,
        workload,
        hello.runtime.startsWith('Node') ? schedule : { warmUpMs: schedule.warmUpMs },
      )
      await cluster.waitUntilIdle()
    }
    for (let turn = 0; turn < schedule.turns; turn++)
      for (const { cluster, samples } of turnOrder(runs, turn)) {
        await cluster.run(workload, schedule.leadInMs)
        samples.turns.push(await cluster.run(workload, schedule.turnMs))
        await cluster.waitUntilIdle()
      }
    return runs.map(({ samples }) => samples)
  })
}

export async function warmUp(
  cluster: Cluster,
  load: Load,
  { warmUpMs, compileMs = warmUpMs }: Pick<Schedule, 'warmUpMs' | 'compileMs'>,
): Promise<void> {
  // This load has both many batches and many operations.
  await cluster.run({ inFlight: 32, payloadBytes: load.payloadBytes === null ? null : 100 }, compileMs)
  await cluster.run(load, warmUpMs)
}

/** All values are medians over the turns, except for the longest stall. */
export function throughputRows({ workload, samples }: ThroughputResult): Row[] {
  return samples.map(({ library, turns }) => {
    const cpu = (select: (micros: readonly number[]) => number): number =>
      roundTo(median(turns.map(({ cpuMicros = [], operations }) => select(cpuMicros) / operations)), 1)
    return {
      Workload: workload.name,
      Library: library,
      'Operations/s': Math.round(median(rates(turns))),
      '± %': Math.round(spread(rates(turns)) * 100),
      'Relative to quorate': ratio(samples, library, 'quorate') ?? '',
      'Leader CPU µs': cpu(([leader = 0]) => leader),
      'Follower CPU µs': cpu(([, ...followers]) => sum(followers) / followers.length),
      'Longest stall ms':
        Math.round(Math.max(...turns.map(({ longestStallMs = 0 }) => longestStallMs))) || '',
    }
  })
}

export function throughputTargets({ workload, samples }: ThroughputResult): Target[] {
  return [...(workload.targets ?? []), baselineTarget].flatMap(([subject, reference, min]) => {
    const value = ratio(samples, subject, reference)
    return value === null ? [] : atLeast(`${workload.name}: ${subject} vs. ${reference}`, value, min)
  })
}

/** Returns the median of the per-turn ratios of the rates, or `null` if one of the libraries did not run. */
function ratio(samples: readonly Samples[], ...names: [string, string]): number | null {
  const [subject, reference] = names.map((name) => samples.find(({ library }) => library === name))
  return subject && reference ? roundTo(medianRatio(rates(subject.turns), rates(reference.turns)), 2) : null
}

/** Returns the operations per second of each turn. */
export function rates(turns: readonly Turn[]): number[] {
  return turns.map(({ operations, wallMicros }) => (operations * 1e6) / wallMicros)
}
