/** Measures three hosts that run many groups. See docs/performance.md. */

import { resolve } from 'node:path'
import { UnavailableError } from '../test/support/compile.ts'
import { bundledScript } from './build.ts'
import { type BurstResult, burstRows, burstTargets, measureBurst } from './groups/burst.ts'
import {
  type FailoverResult,
  failoverRows,
  failoverTargets,
  measureFailover,
  scenarios,
} from './groups/failover.ts'
import { type IdleResult, idleRows, idleTargets, measureIdle } from './groups/idle.ts'
import { measureSize, type ScaleResult, scaleRows, scaleTargets, type Size } from './groups/scale.ts'
import { type ThroughputResult, throughputRows, throughputTargets } from './groups/throughput.ts'
import { bundleBaseline } from './node/baseline.ts'
import { buildGoWorker, type Library } from './node/libraries.ts'
import { runTurns } from './node/throughput.ts'
import { type Benchmark, logProgress, type Row, type Target } from './report.ts'

export const groupsPartNames = ['idle', 'scale', 'throughput', 'burst', 'failover'] as const

type Part = (typeof groupsPartNames)[number]

export interface GroupsOptions {
  readonly parts: readonly Part[]
  readonly libraries: readonly string[]
  readonly groups: number
  readonly inFlight: number
  readonly heartbeatMs: number
  readonly baseline?: string
  readonly dragonboatShards?: number
  readonly profile?: string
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
const payloadBytes = 100
const fewGroups = 16

export function groupsBenchmark(options: GroupsOptions): Benchmark<GroupsResult> {
  return {
    async run(report) {
      for await (const result of measure(options)) report({ bench: 'groups', ...result })
    },
    rows,
    targets,
    targetsAreAdvisory: true,
  }
}

async function* measure(options: GroupsOptions): AsyncGenerator<PartResult> {
  const { parts, libraries, groups, inFlight, heartbeatMs, baseline, profile } = options
  const plan = options.quick ? quick : full
  // A missing prerequisite is reported before the first measurement.
  if (process.platform !== 'linux' && (parts.includes('idle') || parts.includes('scale')))
    throw new UnavailableError(`The parts idle and scale read /proc, which ${process.platform} does not have`)
  const dragonboat = await buildDragonboat(options)
  if (baseline !== undefined) bundleBaseline(baseline)

  /** The name of the current measurement, which is also the subdirectory of its profiles. */
  let step = ''
  const begin = (...words: (string | number)[]): void => {
    step = words.join(' ').replaceAll(/\W+/g, '-')
    logProgress(step)
  }
  const quorate = (name: string, script: string): Library => {
    const profileFlags =
      profile === undefined ? [] : ['--cpu-prof', `--cpu-prof-dir=${resolve(profile, step, name)}`]
    return { name, command: bundledScript(script, ['--expose-gc', ...profileFlags]) }
  }
  const host = (count: number, name = 'quorate'): Library => ({
    ...quorate(name, name === 'baseline' ? 'baseline-host-process' : 'host-process'),
    settings: { groups: count },
  })
  const compared = (settings: NonNullable<Library['settings']>): Library[] => [
    ...(libraries.includes('quorate') ? [{ ...quorate('quorate', 'host-process'), settings }] : []),
    ...(dragonboat === null ? [] : [{ ...dragonboat, settings }]),
  ]
  const size = (count: number, name = 'quorate'): Promise<Size> => {
    begin('scale', count, name)
    return measureSize(host(count, name), plan.scale)
  }

  for (const part of parts)
    switch (part) {
      case 'idle':
        begin(part, groups)
        yield await measureIdle(compared({ groups }), groups, plan.idle)
        break
      case 'scale':
        yield {
          part,
          sizes: [await size(0), await size(groups), await size(10 * groups)],
          baseline: baseline === undefined ? null : await size(10 * groups, 'baseline'),
        }
        break
      case 'throughput':
        for (const count of new Set([fewGroups, groups])) {
          begin(part, count)
          // With 100 ms, dragonboat spends much of its CPU time on heartbeats, and overload causes it to hold elections.
          const settings = {
            groups: count,
            heartbeatIntervalMs: heartbeatMs,
            electionTimeoutMs: 10 * heartbeatMs,
          }
          const samples = await runTurns(compared(settings), { inFlight, payloadBytes }, plan.throughput)
          yield { part, groups: count, inFlight, samples }
        }
        break
      case 'burst':
        begin(part, 10 * groups)
        yield await measureBurst(host(10 * groups))
        break
      case 'failover':
        for (const scenario of scenarios) {
          begin(part, scenario)
          yield await measureFailover(host(groups), scenario, inFlight, plan.failoverTurns)
        }
        break
    }
}

/** Returns `null` if no selected part runs dragonboat. */
async function buildDragonboat({
  parts,
  libraries,
  dragonboatShards,
}: GroupsOptions): Promise<Library | null> {
  if (!libraries.includes('dragonboat') || !(parts.includes('idle') || parts.includes('throughput')))
    return null
  const program = await buildGoWorker()
  logProgress(
    'dragonboat: Quiesce, CheckQuorum, the same timeouts as quorate, no-op sessions, no snapshots, ' +
      `Pebble with fsync, ${dragonboatShards ?? 'the default 16'} log store and execution shards`,
  )
  const env = dragonboatShards === undefined ? {} : { DRAGONBOAT_SHARDS: String(dragonboatShards) }
  // dragonboat sends heartbeats for 20 election timeouts after a turn, which would take CPU time from quorate's turn.
  return {
    name: 'dragonboat',
    command: { program, args: ['dragonboat'], env },
    isSuspendedBetweenTurns: true,
  }
}

function rows(result: GroupsResult): Row[] {
  if (result.part === 'idle') return idleRows(result)
  if (result.part === 'scale') return scaleRows(result)
  if (result.part === 'burst') return burstRows(result)
  return result.part === 'failover' ? failoverRows(result) : throughputRows(result)
}

function targets(result: GroupsResult): Target[] {
  if (result.part === 'idle') return idleTargets(result)
  if (result.part === 'scale') return scaleTargets(result)
  if (result.part === 'burst') return burstTargets(result)
  return result.part === 'failover' ? failoverTargets(result) : throughputTargets(result)
}
