/** Measures throughput and latency under an open-loop load, from a fraction of a cluster's capacity to a multiple of it. */

import { bundledScript } from '../build.ts'
import { atLeast, type Row, type Target } from '../report.ts'
import { roundTo } from '../statistics.ts'
import { parseObject, type Worker } from '../worker.ts'
import { startCluster } from './cluster.ts'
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
  /** Writes per second in a closed loop. */
  readonly capacity: number
  readonly levels: readonly Level[]
}

/** The leader's process generates the load, so only a slow state machine can be offered ten times its capacity. */
export const sweeps = [
  { name: 'trivial apply', applyMs: 0, inFlight: 1024, multiples: [0.05, 0.25, 0.5, 0.75, 1, 2] },
  { name: 'apply takes 1 ms', applyMs: 1, inFlight: 128, multiples: [0.25, 0.5, 0.75, 1, 2, 10] },
] as const

/** Shorter than a level, so that each level reaches a steady state. */
const timeoutMs = 2000

export function measureSweep(
  { name, applyMs, inFlight, multiples }: (typeof sweeps)[number],
  schedule: Schedule & { readonly levelMs: number },
): Promise<SweepResult> {
  return withWorkspace(async (start) => {
    const command = bundledScript('quorate-process')
    const { cluster } = await startCluster(start, { name: 'sweep', command, settings: { applyMs } })
    const load = { inFlight, payloadBytes: 100 }
    await warmUp(cluster, load, applyMs === 0 ? schedule : { warmUpMs: schedule.warmUpMs })
    const [capacity = 0] = rates([await cluster.run(load, schedule.levelMs)]).map(Math.round)
    const levels: Level[] = []
    for (const multiple of multiples) {
      const leader = cluster.nodes[(await cluster.waitForLeaders()).indexOf(1)] as Worker
      const request = `offer ${schedule.levelMs} ${multiple * capacity} ${load.payloadBytes} ${timeoutMs}`
      levels.push({ multiple, ...((await leader.request(request, parseObject)) as unknown as Offered) })
      await cluster.waitForIdenticalStates('any commands', () => true)
    }
    return { bench: 'node', part: 'sweep', name, capacity, levels }
  })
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

export function sweepTargets({ capacity, levels }: SweepResult): Target[] {
  return levels
    .filter(({ multiple }) => multiple === 10)
    .map(({ succeeded }) =>
      atLeast('successful writes at 10 times capacity', roundTo(succeeded / capacity, 2), 0.8),
    )
}
