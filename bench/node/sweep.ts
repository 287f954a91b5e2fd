/**
 * Measures throughput and latency under an open-loop load, from a fraction of a cluster's capacity to a
 * multiple of it.
 */

import { median, medianRatio, roundTo } from '../../tools/support/statistics.ts'
import { bundledScript } from '../build.ts'
import { atLeast, type Row, type Target } from '../report.ts'
import { deployQuorate, roles } from '../services/deployment.ts'
import { parseObject } from '../worker.ts'
import { type Cluster, startCluster } from './cluster.ts'
import { type Offered, parseTurn } from './protocol.ts'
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
  readonly caller: 'leader' | 'client'
  readonly capacity: number[]
  readonly offered: number[]
  readonly succeeded: number[]
}

type Sweep = (typeof sweeps)[number]
type SweepSchedule = Schedule & { readonly levelMs: number }

/**
 * The leader's process generates the load, so only a slow state machine can be offered ten times its
 * capacity.
 */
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

/** Offers a leader with a slow state machine ten times its capacity. */
export function measureOverload(schedule: SweepSchedule): Promise<OverloadResult> {
  const [, slow] = sweeps
  return withCluster(slow, schedule, (cluster) =>
    alternate(
      'leader',
      schedule,
      (ms) => measureCapacity(cluster, slow, ms),
      (capacity) => offer(cluster, 10 * capacity, schedule.levelMs),
    ),
  )
}

/**
 * Offers the client of a follower three times its capacity. Its queue is as long as the timeout allows after
 * the lead-in.
 */
export function measureClientOverload(schedule: SweepSchedule): Promise<OverloadResult> {
  const { levelMs, warmUpMs, compileMs = warmUpMs } = schedule
  return withWorkspace(async (start) => {
    const deployment = await deployQuorate(start)
    const client = await deployment.startClient((await roles(deployment)).follower, timeoutMs)
    const closedLoop = async (ms: number): Promise<number> => {
      const [rate = 0] = rates([await client.request(`set ${ms} 256`, parseTurn)])
      return Math.round(rate)
    }
    await closedLoop(compileMs)
    return alternate('client', schedule, closedLoop, async (capacity) => {
      const offered = await client.request(`offer ${levelMs} ${3 * capacity} ${1.5 * timeoutMs}`, parseObject)
      return offered as unknown as Offered
    })
  })
}

/** Alternates between a closed loop, whose rate is the capacity, and an open loop that exceeds it. */
async function alternate(
  caller: OverloadResult['caller'],
  { turns, levelMs }: SweepSchedule,
  closedLoop: (ms: number) => Promise<number>,
  openLoop: (capacity: number) => Promise<Offered>,
): Promise<OverloadResult> {
  const result: OverloadResult = {
    bench: 'node',
    part: 'overload',
    caller,
    capacity: [],
    offered: [],
    succeeded: [],
  }
  for (let turn = 0; turn < turns; turn++) {
    const capacity = await closedLoop(levelMs / 2)
    const { offered, succeeded } = await openLoop(capacity)
    result.capacity.push(capacity)
    result.offered.push(offered)
    result.succeeded.push(succeeded)
  }
  return result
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

export function overloadRows({ caller, capacity, offered, succeeded }: OverloadResult): Row[] {
  return [
    {
      Caller: caller,
      'Capacity/s': median(capacity),
      'Offered/s': median(offered),
      'Successful/s': median(succeeded),
      'Share of the capacity': roundTo(medianRatio(succeeded, capacity), 2),
    },
  ]
}

export function overloadTargets({ caller, capacity, succeeded }: OverloadResult): Target[] {
  if (caller === 'client') return []
  return [
    atLeast('successful writes at ten times the capacity', roundTo(medianRatio(succeeded, capacity), 2), 0.8),
  ]
}
