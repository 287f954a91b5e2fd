/** Measures throughput and latency under an open-loop load, from a fraction of a cluster's capacity to a multiple of it. */

import { bundledScript } from '../build.ts'
import { atLeast, type Row, type Target } from '../report.ts'
import { median, medianRatio, roundTo } from '../statistics.ts'
import { parseObject } from '../worker.ts'
import { type Cluster, startCluster } from './cluster.ts'
import type { Offered } from './protocol.ts'
import { rates, type Schedule, warmUp } from './throughput.ts'
import { withWorkspace } from './workspace.ts'

export interface Level extends Offered {
  /** The intended load as a multiple of the capacity. */
  readonly multiple: number
}

export interface SweepResult {
  readonly bench: 'node'
  readonly part: 'sweep'
  readonly name: string
  readonly levels: readonly Level[]
}

/** The arrays have the writes per second of each turn. */
export interface OverloadResult {
  readonly bench: 'node'
  readonly part: 'overload'
  readonly capacity: readonly number[]
  /** At ten times the capacity. */
  readonly succeeded: readonly number[]
}

type Sweep = (typeof sweeps)[number]
type SweepSchedule = Schedule & { readonly levelMs: number }

/** The leader's process generates the load, so only a slow state machine can be offered ten times its capacity. */
export const sweeps = [
  { name: 'trivial apply', applyMs: 0, inFlight: 1024, multiples: [0.05, 0.25, 0.5, 0.75, 1, 2] },
  { name: 'apply takes 1 ms', applyMs: 1, inFlight: 128, multiples: [0.25, 0.5, 0.75, 1, 2, 10] },
] as const

/** Shorter than a level, so that each level reaches a steady state. */
const timeoutMs = 2000
const payloadBytes = 100

export function measureSweep(sweep: Sweep, schedule: SweepSchedule): Promise<SweepResult> {
  return withCluster(sweep, schedule, async (cluster) => {
    const capacity = await measureCapacity(cluster, sweep, schedule.levelMs)
    const levels: Level[] = []
    for (const multiple of sweep.multiples)
      levels.push({ multiple, ...(await offer(cluster, multiple * capacity, schedule.levelMs)) })
    return { bench: 'node', part: 'sweep', name: sweep.name, levels }
  })
}

/** Alternates between a closed loop and ten times its rate. */
export function measureOverload(schedule: SweepSchedule): Promise<OverloadResult> {
  const [, slow] = sweeps
  return withCluster(slow, schedule, async (cluster) => {
    const result = { capacity: [] as number[], succeeded: [] as number[] }
    for (let turn = 0; turn < schedule.turns; turn++) {
      const capacity = await measureCapacity(cluster, slow, schedule.levelMs / 2)
      result.capacity.push(capacity)
      result.succeeded.push((await offer(cluster, 10 * capacity, schedule.levelMs)).succeeded)
    }
    return { bench: 'node', part: 'overload', ...result }
  })
}

function withCluster<T>(
  { applyMs, inFlight }: Sweep,
  schedule: Schedule,
  measure: (cluster: Cluster) => Promise<T>,
): Promise<T> {
  return withWorkspace(async (start) => {
    const command = bundledScript('quorate-process')
    const { cluster } = await startCluster(start, { name: 'sweep', command, settings: { applyMs } })
    await warmUp(
      cluster,
      { inFlight, payloadBytes },
      applyMs === 0 ? schedule : { warmUpMs: schedule.warmUpMs },
    )
    return measure(cluster)
  })
}

async function measureCapacity(cluster: Cluster, { inFlight }: Sweep, ms: number): Promise<number> {
  const [rate = 0] = rates([await cluster.run({ inFlight, payloadBytes }, ms)])
  return Math.round(rate)
}

async function offer(cluster: Cluster, rate: number, ms: number): Promise<Offered> {
  const leader = await cluster.leader()
  const offered = await leader.request(`offer ${ms} ${rate} ${payloadBytes} ${timeoutMs}`, parseObject)
  // Proposals that timed out may still be in the log. All of them are applied before a later one.
  await leader.request(`propose 0 1 ${payloadBytes}`, parseObject)
  await cluster.adoptState()
  return offered as unknown as Offered
}

export function sweepRows({ name, levels }: SweepResult): Row[] {
  return levels.map(({ multiple, offered, succeeded, p50, p99 }) => ({
    'State machine': name,
    'Load / capacity': multiple,
    'Offered/s': offered,
    'Successful/s': succeeded,
    'Median ms': roundTo(p50, 1),
    'p99 ms': roundTo(p99, 1),
  }))
}

export function overloadRows({ capacity, succeeded }: OverloadResult): Row[] {
  return [{ 'Capacity/s': median(capacity), 'Successful/s at ten times that': median(succeeded) }]
}

export function overloadTargets({ capacity, succeeded }: OverloadResult): Target[] {
  return [
    atLeast('successful writes at ten times the capacity', roundTo(medianRatio(succeeded, capacity), 2), 0.8),
  ]
}
