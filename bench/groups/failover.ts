/** Measures the time from SIGKILL of one host until every group has accepted a write. */

import { setTimeout as sleep } from 'node:timers/promises'
import { Cluster, startCluster } from '../node/cluster.ts'
import type { Library } from '../node/libraries.ts'
import { parseTurn } from '../node/protocol.ts'
import { withWorkspace } from '../node/workspace.ts'
import type { Row } from '../report.ts'
import { roundTo, sum } from '../statistics.ts'
import { type Fields, parseHello, parseObject, type Worker, WorkerError } from '../worker.ts'

/**
 * - `idle`: the groups are quiesced, and the writes start at the kill.
 * - `idle, no requests`: the writes start once every group has a leader, so only failure detection wakes the groups.
 * - `under load`: all hosts propose to the groups that they lead before and after the kill.
 */
export const scenarios = ['idle', 'idle, no requests', 'under load'] as const

export interface FailoverResult {
  readonly part: 'failover'
  readonly scenario: (typeof scenarios)[number]
  readonly groups: number
  readonly turns: readonly Failover[]
}

interface Failover {
  /** The time until the last write was acknowledged, in election timeouts. */
  readonly electionTimeouts: number
  /** The groups that the killed host led. Each needs one election. */
  readonly lostLeaders: number
  readonly elections: number
}

/** quorate's default. */
const electionTimeoutMs = 1000
const loadBeforeKillMs = 2000
const quiesceTimeoutMs = 60_000

/** Kills another host in each turn, then restarts it and validates that it reaches the state of the others. */
export function measureFailover(
  library: Library,
  scenario: FailoverResult['scenario'],
  inFlight: number,
  turnCount: number,
): Promise<FailoverResult> {
  return withWorkspace(async (start) => {
    const { cluster, restart } = await startCluster(start, library)
    const { groups } = cluster
    const turns: Failover[] = []
    let { commands } = await cluster.waitForIdenticalStates('any commands', () => true)
    for (let turn = 0; turn < turnCount; turn++) {
      const { nodes } = cluster
      const killed = turn % nodes.length
      const survivors = nodes.toSpliced(killed, 1)
      await cluster.balance()
      if (scenario === 'under load') {
        await requestAll(nodes, `start-load ${Math.ceil(inFlight / nodes.length)} 100`)
        await sleep(loadBeforeKillMs)
      } else await waitUntilQuiesced(nodes, groups)
      const lostLeaders = (await cluster.waitForLeaders())[killed] as number
      await requestAll(survivors, 'elections')

      const killedAt = performance.now()
      await nodes[killed]?.kill()
      if (scenario === 'idle, no requests')
        await new Cluster(library.name, survivors, groups).waitForLeaders()
      await Promise.all(
        survivors.map((node, i) => node.request(`write-all ${i} ${survivors.length} ${groups}`, parseObject)),
      )
      const electionTimeouts = roundTo((performance.now() - killedAt) / electionTimeoutMs, 2)

      const counts = await requestAll(survivors, 'elections')
      const elections = sum(counts.map((count) => Number(count['elections'])))
      turns.push({ electionTimeouts, lostLeaders, elections })

      let acknowledged = commands + groups
      if (scenario === 'under load') {
        const loads = await Promise.all(survivors.map((node) => node.request('stop-load', parseTurn)))
        acknowledged += sum(loads.map(({ operations }) => operations))
      }
      await restart(killed).receive(parseHello)
      // Retries and the load of the killed host add commands that were not acknowledged to the runner.
      const state = await cluster.waitForIdenticalStates(
        `at least ${acknowledged} commands`,
        (status) => status.commands >= acknowledged,
      )
      commands = state.commands
    }
    return { part: 'failover', scenario, groups, turns }
  })
}

export async function waitUntilQuiesced(nodes: readonly Worker[], groups: number): Promise<void> {
  const deadline = performance.now() + quiesceTimeoutMs
  for (;;) {
    const counts = (await requestAll(nodes, 'quiesced')).map((response) => Number(response['quiesced']))
    if (counts.every((count) => count === groups)) return
    if (performance.now() > deadline)
      throw new WorkerError(
        `timed out waiting for ${groups} quiesced replicas per host: ${counts.join(', ')}`,
      )
    await sleep(200)
  }
}

function requestAll(nodes: readonly Worker[], request: string): Promise<Fields[]> {
  return Promise.all(nodes.map((node) => node.request(request, parseObject)))
}

export function failoverRows({ scenario, groups, turns }: FailoverResult): Row[] {
  return turns.map(({ electionTimeouts, lostLeaders, elections }) => ({
    'kill -9': scenario,
    groups,
    'election timeouts': electionTimeouts,
    'lost leaders': lostLeaders,
    elections,
  }))
}
