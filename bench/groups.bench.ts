/** Measures three hosts that run many groups. See docs/performance.md. */

import { UnavailableError } from '../test/support/compile.ts'
import { bundledScript } from './build.ts'
import { type BurstResult, burstRows, measureBurst } from './groups/burst.ts'
import { type FailoverResult, failoverRows, measureFailover, scenarios } from './groups/failover.ts'
import { type IdleResult, idleRows, measureIdle } from './groups/idle.ts'
import { measureSize, type ScaleResult, scaleRows, type Size } from './groups/scale.ts'
import { type ThroughputResult, throughputRows } from './groups/throughput.ts'
import { buildGoWorker, type Library } from './node/libraries.ts'
import { runTurns } from './node/throughput.ts'
import { type Benchmark, logProgress, type Row } from './report.ts'

export const groupsPartNames = ['idle', 'scale', 'throughput', 'burst', 'failover'] as const

type Part = (typeof groupsPartNames)[number]

export interface GroupsOptions {
  readonly parts: readonly Part[]
  readonly libraries: readonly string[]
  readonly quick?: true
}

type PartResult = IdleResult | ScaleResult | ThroughputResult | BurstResult | FailoverResult
type GroupsResult = PartResult & { readonly bench: 'groups' }

const full = {
  idle: { settleMs: 25_000, windowMs: 15_000 },
  scale: { settleMs: 15_000, windowMs: 10_000 },
  throughput: { turns: 5, turnMs: 3000, warmUpMs: 2000, leadInMs: 1000 },
  failoverTurns: 3,
}
const quick: typeof full = {
  idle: { settleMs: 2000, windowMs: 3000 },
  scale: { settleMs: 2000, windowMs: 2000 },
  throughput: { turns: 3, turnMs: 1000, warmUpMs: 500, leadInMs: 300 },
  failoverTurns: 1,
}
const groups = 1000
const fewGroups = 16
const load = { inFlight: 1024, payloadBytes: 100 }
/** With the defaults, dragonboat spends much of its CPU time on heartbeats, and overload causes it to hold elections. */
const throughputTimeouts = { heartbeatIntervalMs: 500, electionTimeoutMs: 5000 }

export function groupsBenchmark(options: GroupsOptions): Benchmark<GroupsResult> {
  return {
    async run(report) {
      for await (const result of measure(options)) report({ bench: 'groups', ...result })
    },
    rows,
  }
}

async function* measure(options: GroupsOptions): AsyncGenerator<PartResult> {
  const { parts, libraries } = options
  const plan = options.quick ? quick : full
  // A missing prerequisite is reported before the first measurement.
  if (process.platform !== 'linux' && (parts.includes('idle') || parts.includes('scale')))
    throw new UnavailableError(`The parts idle and scale read /proc, which ${process.platform} does not have`)
  const dragonboat = await buildDragonboat(options)
  const quorate = { name: 'quorate', command: bundledScript('host-process', ['--expose-gc']) }
  const host = (count: number): Library => ({ ...quorate, settings: { groups: count } })
  const compared = (settings: NonNullable<Library['settings']>): Library[] => [
    ...(libraries.includes('quorate') ? [{ ...quorate, settings }] : []),
    ...(dragonboat === null ? [] : [{ ...dragonboat, settings }]),
  ]
  const size = (count: number): Promise<Size> => measureSize(host(count), plan.scale)

  for (const part of parts) {
    logProgress(part)
    switch (part) {
      case 'idle':
        yield await measureIdle(compared({ groups }), groups, plan.idle)
        break
      case 'scale':
        yield { part, sizes: [await size(0), await size(groups), await size(10 * groups)] }
        break
      case 'throughput':
        for (const count of [fewGroups, groups]) {
          const samples = await runTurns(
            compared({ groups: count, ...throughputTimeouts }),
            load,
            plan.throughput,
          )
          yield { part, groups: count, samples }
        }
        break
      case 'burst':
        yield await measureBurst(host(10 * groups))
        break
      case 'failover':
        for (const scenario of scenarios)
          yield await measureFailover(host(groups), scenario, load.inFlight, plan.failoverTurns)
        break
    }
  }
}

/** Returns `null` if no selected part runs dragonboat. */
async function buildDragonboat({ parts, libraries }: GroupsOptions): Promise<Library | null> {
  if (!libraries.includes('dragonboat') || !(parts.includes('idle') || parts.includes('throughput')))
    return null
  const program = await buildGoWorker()
  // dragonboat sends heartbeats for 20 election timeouts after a turn, which would take CPU time from quorate's turn.
  return {
    name: 'dragonboat',
    command: { program, args: ['dragonboat'] },
    isSuspendedBetweenTurns: true,
  }
}

function rows(result: GroupsResult): Row[] {
  if (result.part === 'idle') return idleRows(result)
  if (result.part === 'scale') return scaleRows(result)
  if (result.part === 'burst') return burstRows(result)
  return result.part === 'failover' ? failoverRows(result) : throughputRows(result)
}
