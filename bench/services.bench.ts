/**
 * Compares an application that embeds quorate with one that uses etcd through etcd3. See docs/performance.md.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { UnavailableError } from '../tools/support/compile.ts'
import { median, medianRatio, roundTo } from '../tools/support/statistics.ts'
import { parseTurn } from './node/protocol.ts'
import { rates } from './node/throughput.ts'
import { withWorkspace } from './node/workspace.ts'
import { atLeast, atMost, type Benchmark, logProgress } from './report.ts'
import { deployEtcd, type Deployment, deployQuorate, prepareEtcd, roles } from './services/deployment.ts'
import { measureUsage } from './services/usage.ts'
import { field, parseObject, turnOrder, type Worker, WorkerError } from './worker.ts'

export const servicesPartNames = ['rates', 'client', 'watch', 'idle', 'outage'] as const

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
  readonly minRatio?: number | undefined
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
/** The operation, the number in flight, and the targets on a member and through a client. */
const workloads: readonly [string, number, { rates?: number; client?: number }][] = [
  ['set', 64, { client: 3 }],
  ['set', 1, { rates: 0.7 }],
  ['get', 64, { client: 6 }],
  ['get', 1, { client: 2 }],
  ['lock', 1, { rates: 1.3 }],
]
/** Longer than an election timeout, during which a restarted member may refuse to vote. */
const rejoinMs = 1500

export function servicesBenchmark(options: ServicesOptions): Benchmark<ServicesResult> {
  return {
    async run(report) {
      if (process.platform !== 'linux' && options.parts.includes('idle'))
        throw new UnavailableError(`The part idle reads /proc, which ${process.platform} does not have`)
      const etcdProgram = await prepareEtcd()
      await withWorkspace(async (start, startProgram) => {
        const sides = {
          quorate: await deployQuorate(start),
          etcd: await deployEtcd(etcdProgram, start, startProgram),
        }
        logProgress(`etcd ${sides.etcd.instances[0]?.version}`)
        for await (const result of measure(sides, options)) report(result)
        // etcd does not exit when its stdin closes.
        await Promise.all(sides.etcd.instances.flatMap(({ processes }) => processes.map((one) => one.kill())))
      })
    },
    rows: ({ name, quorate, etcd }) => [
      { Measurement: name, quorate: median(quorate), etcd: median(etcd), Ratio: medianRatio(quorate, etcd) },
    ],
    targets({ name, quorate, etcd, minRatio, maxRatio }) {
      const [label, ratio] = [`${name}: quorate vs. etcd`, roundTo(medianRatio(quorate, etcd), 2)]
      if (minRatio !== undefined) return [atLeast(label, ratio, minRatio)]
      return maxRatio === undefined ? [] : [atMost(label, ratio, maxRatio)]
    },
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

  for (const part of (['rates', 'client'] as const).filter((one) => options.parts.includes(one))) {
    const client =
      part === 'client' ? await sides.quorate.startClient?.((await roles(sides.quorate)).follower) : undefined
    for (const [operation, inFlight, targets] of workloads) {
      const name = `${part === 'client' ? 'client: ' : ''}${operation} per second, ${inFlight} in flight`
      const result = await alternate(name, async (side, turn) => {
        const caller =
          (side === sides.quorate ? client : undefined) ?? (await roles(side)).follower.application
        await measureRate(caller, operation, inFlight, turn === 0 ? plan.warmUpMs : plan.leadInMs)
        return measureRate(caller, operation, inFlight, plan.turnMs)
      })
      yield { ...result, minRatio: targets[part] }
    }
    await client?.kill()
  }
  if (options.parts.includes('watch'))
    yield await alternate('watch delay, ms', (side) => measureWatch(side, plan.events))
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
  if (options.parts.includes('outage'))
    for (const isClient of [false, true]) {
      const name = `${isClient ? 'client: ' : ''}outage after a leader kill, ms`
      yield { ...(await alternate(name, (side) => measureOutage(side, isClient))), maxRatio: 0.15 }
    }
}

function newResult(name: string): ServicesResult {
  return { bench: 'services', name, quorate: [], etcd: [] }
}

async function measureRate(
  application: Worker,
  operation: string,
  inFlight: number,
  ms: number,
): Promise<number> {
  const turn = await application.request(`${operation} ${ms} ${inFlight}`, parseTurn)
  if (turn.failures > 0)
    throw new WorkerError(`${operation}: ${turn.failures} operations failed: ${turn.firstError}`)
  return Math.round(rates([turn])[0] as number)
}

async function measureWatch(side: Deployment, events: number): Promise<number> {
  const { leader, follower } = await roles(side)
  await follower.application.request('watch', parseObject)
  await leader.application.request(`publish ${events}`, parseObject)
  return follower.application.request(`delay ${events}`, field('ms'))
}

/** A client of quorate is connected to the leader that is killed. That of etcd always uses a follower. */
async function measureOutage(side: Deployment, isClient: boolean): Promise<number> {
  const { leader, follower } = await roles(side)
  const client = isClient ? await side.startClient?.(leader) : undefined
  const caller = client ?? follower.application
  await measureRate(caller, 'set', 1, 100)
  const killedAt = performance.now()
  await Promise.all(leader.processes.map((one) => one.kill()))
  await caller.request('probe', parseObject)
  const ms = Math.round(performance.now() - killedAt)
  await client?.kill()
  side.instances[side.instances.indexOf(leader)] = await side.start(leader.name)
  await sleep(rejoinMs)
  return ms
}
