/**
 * Compares an application that embeds quorate, or is its client, with one that uses etcd through etcd3. See
 * bench/README.md.
 */

import { UnavailableError } from '../tools/support/compile.ts'
import { median, medianRatio, ratios, roundTo } from '../tools/support/statistics.ts'
import { bundleAt } from './node/baseline.ts'
import { withWorkspace } from './node/workspace.ts'
import { atLeast, atMost, type Benchmark, logProgress, type Row, type Target } from './report.ts'
import { buildEtcd, deployEtcd, deployQuorate, installEtcd3 } from './services/deployment.ts'
import {
  type Measurement,
  measureIdle,
  measureOutage,
  measureRates,
  measureRegistered,
  measureStart,
  measureWatch,
  type Plan,
} from './services/measurements.ts'
import { workloads } from './services/workloads.ts'

const parts = {
  rates: measureRates,
  watch: measureWatch,
  idle: measureIdle,
  registered: measureRegistered,
  outage: measureOutage,
  start: measureStart,
}
export const servicesPartNames: readonly string[] = Object.keys(parts)

export interface ServicesOptions {
  readonly parts: readonly ('rates' | 'watch' | 'idle' | 'registered' | 'outage' | 'start')[]
  /** Selects the workloads whose names contain one of these strings. */
  readonly rows?: readonly string[]
  /** Omits the workloads whose names contain this string. */
  readonly without?: string
  readonly turnMs?: number
  readonly registeredKeys: number
  /** The commit to measure instead of the working tree. */
  readonly commit?: string
  /** The path of an etcd server, which then is not built. */
  readonly etcd?: string
  readonly quick?: true
}

type ServicesResult = Measurement & { readonly bench: 'services' }

const full = { turns: 5, warmUpMs: 700, turnMs: 400, events: 15, settleMs: 10_000, idleMs: 3000 }
const quick = { turns: 2, warmUpMs: 100, turnMs: 100, events: 3, settleMs: 500, idleMs: 500 }

export function servicesBenchmark(options: ServicesOptions): Benchmark<ServicesResult> {
  return {
    async run(report) {
      const plan = planOf(options)
      if (
        process.platform !== 'linux' &&
        options.parts.some((part) => part === 'idle' || part === 'registered')
      )
        throw new UnavailableError(
          `The parts idle and registered read /proc, which ${process.platform} does not have`,
        )
      if (options.commit !== undefined)
        bundleAt(options.commit, 'embedded-process', 'bench/services/embedded-process.ts', true)
      installEtcd3()
      const etcdProgram = options.etcd ?? (await buildEtcd())

      for (const part of options.parts) {
        await withWorkspace(async (start, startProgram) => {
          const [quorate, etcd] = await Promise.all([
            deployQuorate(start),
            deployEtcd(etcdProgram, start, startProgram),
          ])
          logProgress(`${part}, with etcd ${etcd.instances[0]?.version}`)
          for await (const result of parts[part]({ quorate, etcd }, plan))
            report({ bench: 'services', ...result })
          // etcd does not exit when its stdin closes.
          await Promise.all(etcd.instances.map(({ member }) => member.kill()))
        })
      }
    },
    rows: (result) => [rowOf(result)],
    targets: targetsOf,
  }
}

function planOf(options: ServicesOptions): Plan {
  const schedule = options.quick ? quick : full
  const { rows = [''], without, turnMs = schedule.turnMs, registeredKeys } = options
  if (!(turnMs > 0)) throw new RangeError('--turn-ms must be a positive number')
  if (!(registeredKeys > 0)) throw new RangeError('--registered-keys must be a positive number')
  const names = workloads.map(({ name }) => name)
  const unknown = rows.find((row) => !names.some((name) => name.includes(row)))
  if (unknown !== undefined)
    throw new RangeError(`No row contains "${unknown}". The rows are:\n${names.join('\n')}`)
  const selected = workloads.filter(({ name }) => rows.some((row) => name.includes(row)))
  const kept = selected.filter(({ name }) => without === undefined || !name.includes(without))
  return { ...schedule, turnMs, registeredKeys, workloads: kept }
}

function rowOf({ name, member, client, etcd = [] }: Measurement): Row {
  return {
    Measurement: name,
    etcd: median(etcd),
    ...(member && cellsOf('Member', member, etcd)),
    ...(client && cellsOf('Client', client, etcd)),
  }
}

function cellsOf(side: string, values: readonly number[], etcd: readonly number[]): Row {
  const turns = ratios(values, etcd)
  return {
    [side]: median(values),
    [`${side} / etcd`]: median(turns),
    [`${side}, range`]: `${roundTo(Math.min(...turns), 2)}–${roundTo(Math.max(...turns), 2)}`,
  }
}

function targetsOf(result: Measurement): Target[] {
  const { name, etcd = [], minRatios, maxRatio, max } = result
  return (['member', 'client'] as const).flatMap((side) => {
    const values = result[side]
    if (values === undefined) return []
    if (max !== undefined) return atMost(name, roundTo(median(values), 2), max)
    const [label, ratio] = [`${name}: ${side} vs. etcd`, roundTo(medianRatio(values, etcd), 2)]
    if (minRatios !== undefined) return atLeast(label, ratio, minRatios[side])
    return maxRatio === undefined ? [] : atMost(label, ratio, maxRatio)
  })
}
