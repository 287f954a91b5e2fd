/** The parts of the comparison with etcd. Each part takes turns on two new clusters. */

import { setTimeout as sleep } from 'node:timers/promises'
import { roundTo } from '../../tools/support/statistics.ts'
import { parseTurn, type Turn } from '../node/protocol.ts'
import { rates } from '../node/throughput.ts'
import { logProgress } from '../report.ts'
import { field, parseObject, turnOrder, type Worker, WorkerError } from '../worker.ts'
import { type Deployment, type Instance, roles } from './deployment.ts'
import { measureUsage, writtenBytes } from './usage.ts'
import { type Workload, workloads } from './workloads.ts'

export interface Clusters {
  readonly quorate: Deployment
  readonly etcd: Deployment
}

export interface Plan {
  readonly workloads: readonly Workload[]
  readonly turns: number
  readonly turnMs: number
  readonly warmUpMs: number
  readonly events: number
  readonly settleMs: number
  readonly idleMs: number
  readonly registeredKeys: number
}

/** The application is a member of quorate, a client of quorate, or a client of etcd. */
type Side = 'member' | 'client' | 'etcd'
type Turns = Partial<Record<Side, number[]>>

/** The arrays have one value per turn. */
export interface Measurement extends Turns {
  readonly name: string
  /** The targets for quorate's values divided by etcd's. */
  readonly minRatios?: { readonly member: number; readonly client: number }
  readonly maxRatio?: number
  /** The target for quorate's value itself. */
  readonly max?: number
}

/** Longer than an election timeout, during which a restarted member may refuse to vote. */
const rejoinMs = 1500
const registeringClients = 10

export async function* measureRates(clusters: Clusters, plan: Plan): AsyncGenerator<Measurement> {
  const [ours, theirs] = [(await roles(clusters.quorate)).follower, (await roles(clusters.etcd)).follower]
  const client = await clusters.quorate.startClient(ours)
  const callers = { member: ours.application, client, etcd: theirs.application }

  for (const workload of plan.workloads) {
    const { name, valueBytes, minRatios } = workload
    const index = workloads.indexOf(workload)
    for (const caller of [callers.member, callers.etcd]) await caller.request(`prepare ${index}`, parseObject)

    const operations = { member: 0, client: 0, etcd: 0 }
    const run = async (side: Side, ms: number): Promise<number> => {
      const turn = await runTurn(callers[side], `run ${index} ${ms}`)
      operations[side] += turn.operations
      return roundTo(rates([turn])[0] as number, 2)
    }
    const reportsDisk = valueBytes !== undefined && process.platform === 'linux'
    const disk = reportsDisk ? { ours: countWrites(ours), theirs: countWrites(theirs) } : null
    const turns = await alternate(name, ['member', 'client', 'etcd'], plan, async (side, turn) => {
      if (turn === 0) await run(side, plan.warmUpMs)
      return run(side, plan.turnMs)
    })
    yield { ...turns, name: `${name}, per second`, minRatios: { member: 1, client: 0.9, ...minRatios } }

    if (disk === null || valueBytes === undefined) continue
    // A snapshot is too rare to occur in every turn, so this is one value for all turns.
    yield {
      name: `${name}, bytes on a follower's disk per byte`,
      member: [disk.ours() / (valueBytes * (operations.member + operations.client))],
      etcd: [disk.theirs() / (valueBytes * operations.etcd)],
      max: 1.5,
    }
  }
}

/** Returns a function that gives the bytes that the member has written to its disk since this call. */
function countWrites({ member }: Instance): () => number {
  const before = writtenBytes(member)
  return () => writtenBytes(member) - before
}

export async function* measureWatch(clusters: Clusters, plan: Plan): AsyncGenerator<Measurement> {
  yield await alternate('watch delay, ms', ['member', 'etcd'], plan, async (side) => {
    const { leader, follower } = await roles(clusterOf(clusters, side))
    await follower.application.request('watch', parseObject)
    await leader.application.request(`publish ${plan.events}`, parseObject)
    return follower.application.request(`delay ${plan.events}`, field('ms'))
  })
}

export async function* measureIdle({ quorate, etcd }: Clusters, plan: Plan): AsyncGenerator<Measurement> {
  const processesOf = ({ instances }: Deployment): Worker[] => instances.flatMap(({ processes }) => processes)
  const [ours, theirs] = await idleUsage([processesOf(quorate), processesOf(etcd)], plan)
  const perInstance = (totals: number[]): number[] => totals.map((total) => total / quorate.instances.length)
  const [member, other] = [perInstance(ours.cpu), perInstance(theirs.cpu)]
  yield { name: 'idle CPU, % of a core', member, etcd: other, maxRatio: 1.5 }
  yield { name: 'idle memory, MB', member: perInstance(ours.memory), etcd: perInstance(theirs.memory) }
}

/** Ten clients keep keys alive. On both sides, each client has one lease. */
export async function* measureRegistered(clusters: Clusters, plan: Plan): AsyncGenerator<Measurement> {
  const keysPerClient = Math.ceil(plan.registeredKeys / registeringClients)
  const total = keysPerClient * registeringClients
  const register = async ({ instances, startClient }: Deployment): Promise<Worker[]> => {
    const starts = Array.from({ length: registeringClients }, (_, i) =>
      startClient(instances[i % instances.length] as Instance),
    )
    const clients = await Promise.all(starts)
    await Promise.all(clients.map((client) => client.request(`register ${keysPerClient}`, parseObject)))
    return [...instances.map(({ member }) => member), ...clients]
  }
  const [ours, theirs] = await idleUsage(
    [await register(clusters.quorate), await register(clusters.etcd)],
    plan,
  )

  // A service that had let its keys expire would have less to do.
  for (const cluster of [clusters.quorate, clusters.etcd]) {
    const keys = await (await roles(cluster)).leader.application.request('registered', field('keys'))
    if (keys !== total) throw new WorkerError(`Only ${keys} of ${total} registered keys are left`)
  }
  const name = `idle CPU of all processes with ${total.toLocaleString('en-US')} registered keys, % of a core`
  yield { name, client: ours.cpu, etcd: theirs.cpu, maxRatio: 1 }
}

/** The totals of a group of processes, for each turn. */
interface IdleUsage {
  readonly cpu: number[]
  readonly memory: number[]
}

/** Idle clusters hardly compete for the cores, so their turns can cover the same periods. */
async function idleUsage([ours, theirs]: [Worker[], Worker[]], plan: Plan): Promise<[IdleUsage, IdleUsage]> {
  const takeTurns = async (processes: Worker[]): Promise<IdleUsage> => {
    const usage: IdleUsage = { cpu: [], memory: [] }
    for (let turn = 0; turn < plan.turns; turn++) {
      const { cpuPercent, rssMegabytes } = await measureUsage(processes, plan.idleMs)
      usage.cpu.push(cpuPercent * processes.length)
      usage.memory.push(rssMegabytes * processes.length)
    }
    return usage
  }
  await sleep(plan.settleMs)
  return Promise.all([takeTurns(ours), takeTurns(theirs)])
}

/** The client of quorate is connected to the leader that is killed. That of etcd uses a follower. */
export async function* measureOutage(clusters: Clusters, plan: Plan): AsyncGenerator<Measurement> {
  const name = 'outage after a leader kill, ms'
  const turns = await alternate(name, ['member', 'client', 'etcd'], plan, async (side) => {
    const cluster = clusterOf(clusters, side)
    const { leader, follower } = await roles(cluster)
    const client = side === 'client' ? await cluster.startClient(leader) : undefined
    const caller = client ?? follower.application
    await runTurn(caller, 'set 100 1')
    const killedAt = performance.now()
    await Promise.all(leader.processes.map((one) => one.kill()))
    await caller.request('probe', parseObject)
    const ms = Math.round(performance.now() - killedAt)
    await client?.kill()
    cluster.instances[cluster.instances.indexOf(leader)] = await cluster.start(leader.name)
    await sleep(rejoinMs)
    return ms
  })
  yield { ...turns, maxRatio: 0.15 }
}

/** Each time runs from the start of the processes until their first write has succeeded. */
export async function* measureStart(clusters: Clusters, plan: Plan): AsyncGenerator<Measurement> {
  const oneWrite = 'set 0 1'
  yield await alternate('restart of a follower, ms', ['member', 'etcd'], plan, async (side) => {
    const cluster = clusterOf(clusters, side)
    const { follower } = await roles(cluster)
    await Promise.all(follower.processes.map((one) => one.kill()))
    const startedAt = performance.now()
    const restarted = await cluster.start(follower.name)
    await runTurn(restarted.application, oneWrite)
    const ms = Math.round(performance.now() - startedAt)
    cluster.instances[cluster.instances.indexOf(follower)] = restarted
    await sleep(rejoinMs)
    return ms
  })
  yield await alternate('start of a client, ms', ['client', 'etcd'], plan, async (side) => {
    const cluster = clusterOf(clusters, side)
    const { follower } = await roles(cluster)
    const startedAt = performance.now()
    const client = await cluster.startClient(follower)
    await runTurn(client, oneWrite)
    const ms = Math.round(performance.now() - startedAt)
    await client.kill()
    return ms
  })
}

async function alternate(
  name: string,
  sides: readonly Side[],
  plan: Plan,
  takeTurn: (side: Side, turn: number) => Promise<number>,
): Promise<Measurement> {
  logProgress(name)
  const turns: Turns = {}
  for (let turn = 0; turn < plan.turns; turn++)
    for (const side of turnOrder(sides, turn)) (turns[side] ??= []).push(await takeTurn(side, turn))
  return { name, ...turns }
}

async function runTurn(caller: Worker, request: string): Promise<Turn> {
  const turn = await caller.request(request, parseTurn)
  if (turn.failures > 0) throw new WorkerError(`${turn.failures} operations failed: ${turn.firstError}`)
  return turn
}

function clusterOf({ quorate, etcd }: Clusters, side: Side): Deployment {
  return side === 'etcd' ? etcd : quorate
}
