/** Compares an application that embeds quorate with one that uses etcd through etcd3. See docs/performance.md. */

import { setTimeout as sleep } from 'node:timers/promises'
import { UnavailableError } from '../test/support/compile.ts'
import { measureUsage } from './services/usage.ts'
import { parseTurn } from './node/protocol.ts'
import { rates } from './node/throughput.ts'
import { withWorkspace } from './node/workspace.ts'
import { atMost, type Benchmark, logProgress } from './report.ts'
import { deployEtcd, type Deployment, deployQuorate, prepareEtcd, roles } from './services/deployment.ts'
import { median, medianRatio, roundTo } from './statistics.ts'
import { field, parseObject, turnOrder, WorkerError } from './worker.ts'

export const servicesPartNames = ['rates', 'watch', 'idle', 'outage'] as const

export interface ServicesOptions {
  readonly parts: readonly (typeof servicesPartNames)[number][]
  readonly quick?: true
}

/** The arrays have one value per turn. */
interface ServicesResult {
  readonly bench: 'services'
  readonly name: string
  readonly quorate: number[]
  readonly etcd: number[]
  /** The target for quorate's value divided by etcd's. */
  readonly maxRatio?: number
}

const full = {
  turns: 5,
  warmUpMs: 1500,
  leadInMs: 200,
  turnMs: 500,
  events: 15,
  settleMs: 10_000,
  idleMs: 3000,
}
const quick = { turns: 2, warmUpMs: 100, leadInMs: 0, turnMs: 100, events: 3, settleMs: 500, idleMs: 500 }
const workloads = [
  ['set', 64],
  ['set', 1],
  ['get', 64],
  ['get', 1],
  ['lock', 1],
] as const
/** Longer than an election timeout, during which a restarted member may refuse to vote. */
const rejoinMs = 1500

export function servicesBenchmark(options: ServicesOptions): Benchmark<ServicesResult> {
  return {
    async run(report) {
      prepareEtcd()
      if (process.platform !== 'linux' && options.parts.includes('idle'))
        throw new UnavailableError(`The part idle reads /proc, which ${process.platform} does not have`)
      await withWorkspace(async (start, startProgram) => {
        const sides = { quorate: await deployQuorate(start), etcd: await deployEtcd(start, startProgram) }
        logProgress(`etcd ${sides.etcd.instances[0]?.version}`)
        for await (const result of measure(sides, options)) report(result)
        // etcd does not exit when its stdin closes.
        await Promise.all(sides.etcd.instances.flatMap(({ processes }) => processes.map((one) => one.kill())))
      })
    },
    rows: ({ name, quorate, etcd }) => [
      { Measurement: name, quorate: median(quorate), etcd: median(etcd), Ratio: medianRatio(quorate, etcd) },
    ],
    targets: ({ name, quorate, etcd, maxRatio }) =>
      maxRatio === undefined
        ? []
        : [atMost(`${name}: quorate vs. etcd`, roundTo(medianRatio(quorate, etcd), 2), maxRatio)],
  }
}

async function* measure(
  sides: Record<'quorate' | 'etcd', Deployment>,
  options: ServicesOptions,
): AsyncGenerator<ServicesResult> {
  const plan = options.quick ? quick : full
  async function alternate(name: string, takeTurn: (side: Deployment, turn: number) => Promise<number>) {
    logProgress(name)
    const result = newResult(name)
    for (let turn = 0; turn < plan.turns; turn++)
      for (const side of turnOrder(['quorate', 'etcd'] as const, turn))
        result[side].push(await takeTurn(sides[side], turn))
    return result
  }

  if (options.parts.includes('rates'))
    for (const [operation, inFlight] of workloads)
      yield await alternate(`${operation} per second, ${inFlight} in flight`, async (side, turn) => {
        await measureRate(side, operation, inFlight, turn === 0 ? plan.warmUpMs : plan.leadInMs)
        return measureRate(side, operation, inFlight, plan.turnMs)
      })
  if (options.parts.includes('watch')) {
    const result = await alternate('watch delay, ms', (side) => measureWatch(side, plan.events))
    yield { ...result, maxRatio: 1 }
  }
  if (options.parts.includes('idle')) {
    await sleep(plan.settleMs)
    const [cpu, memory] = [newResult('idle CPU, % of a core'), newResult('idle memory, MB')]
    // Idle clusters hardly compete for the cores, so their turns can cover the same periods.
    const takeTurn = async (side: keyof typeof sides): Promise<void> => {
      const { instances } = sides[side]
      const processes = instances.flatMap((instance) => instance.processes)
      const { cpuPercent, rssMegabytes } = await measureUsage(processes, plan.idleMs)
      cpu[side].push((cpuPercent * processes.length) / instances.length)
      memory[side].push((rssMegabytes * processes.length) / instances.length)
    }
    for (let turn = 0; turn < plan.turns; turn++) await Promise.all([takeTurn('quorate'), takeTurn('etcd')])
    yield* [{ ...cpu, maxRatio: 1.5 }, memory]
  }
  if (options.parts.includes('outage')) yield await alternate('outage after a leader kill, ms', measureOutage)
}

function newResult(name: string): ServicesResult {
  return { bench: 'services', name, quorate: [], etcd: [] }
}

async function measureRate(
  side: Deployment,
  operation: string,
  inFlight: number,
  ms: number,
): Promise<number> {
  const { name, application } = (await roles(side)).follower
  const turn = await application.request(`${operation} ${ms} ${inFlight}`, parseTurn)
  if (turn.failures > 0)
    throw new WorkerError(`${name}: ${turn.failures} operations failed: ${turn.firstError}`)
  return Math.round(rates([turn])[0] as number)
}

async function measureWatch(side: Deployment, events: number): Promise<number> {
  const { leader, follower } = await roles(side)
  await follower.application.request('watch', parseObject)
  await leader.application.request(`publish ${events}`, parseObject)
  return follower.application.request(`delay ${events}`, field('ms'))
}

async function measureOutage(side: Deployment): Promise<number> {
  await measureRate(side, 'set', 1, 100)
  const { leader, follower } = await roles(side)
  const killedAt = performance.now()
  await Promise.all(leader.processes.map((one) => one.kill()))
  await follower.application.request('probe', parseObject)
  const ms = Math.round(performance.now() - killedAt)
  side.instances[side.instances.indexOf(leader)] = await side.start(leader.name)
  await sleep(rejoinMs)
  return ms
}
