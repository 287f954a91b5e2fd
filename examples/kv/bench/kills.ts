/** How long writes stand still when the leader is killed: a cluster of its own, under load, whose leader is killed again and again. */

import type { Address } from '../arguments.ts'
import { LocalNodes, type LocalOptions } from '../local/local-nodes.ts'
import { settled, started } from '../local/settled.ts'
import { plainProgram } from '../local/program.ts'
import { Load } from './load.ts'
import { Latencies, putRequests } from './measure.ts'
import { within } from './within.ts'

/** What to do. */
export interface KillsOptions extends LocalOptions {
  readonly kills: number
  readonly connections: number
  /** Writes that stand still for so long are not waited for any more. */
  readonly patienceMs: number
  readonly stop: AbortSignal
  readonly tell: (line: string) => void
}

/** What came out. Times are milliseconds. */
export interface KillsReport {
  readonly kills: number
  /** From a kill to the answer to the first write that was begun after it. */
  readonly min: number
  readonly p50: number
  readonly p95: number
  readonly max: number
  /** Writes that were answered, all in all. */
  readonly puts: number
  /** Nodes that ended by themselves, and a cluster that did not come back. */
  readonly surprises: readonly string[]
}

export async function runKills(options: KillsOptions): Promise<KillsReport> {
  const nodes = new LocalNodes(options, () => [], await plainProgram(options.directory))
  nodes.startAll()
  try {
    await started(nodes, options.stop)
    const report = await killLeaders(nodes, options)
    if (report.kills === 0 && report.surprises.length === 0) throw new Error('Stopped')
    return report
  } finally {
    await nodes.end()
  }
}

async function killLeaders(nodes: LocalNodes, options: KillsOptions): Promise<KillsReport> {
  const { kills, connections, patienceMs, tell } = options
  const stop = nodes.untilSurprise(options.stop)
  const stuck: string[] = []
  const pauses = new Latencies()
  const addresses = nodes.ids.map((id) => nodes.address(id))
  let puts = 0
  let onAnswer: (sent: number, now: number) => void = () => {}
  const load = new Load({
    nodes: addresses,
    connections,
    requests: putRequests(addresses[0] as Address, 1000, 100),
    rate: null,
    answered: (sent, now, isDone) => {
      if (!isDone) return
      puts++
      onAnswer(sent, now)
    },
  })
  try {
    for (let done = 0; done < kills && !stop.aborted; done++) {
      const leader = await settled(nodes, stop)
      if (leader === null) {
        stuck.push('the nodes did not come together again')
        break
      }
      const resumed = new Promise<number>((resolve) => {
        const killed = performance.now()
        onAnswer = (sent, now) => {
          if (sent <= killed) return
          onAnswer = () => {}
          resolve(now - killed)
        }
        nodes.kill(leader)
      })
      const pause = await within(resumed, patienceMs, stop)
      if (pause === null) {
        stuck.push(`no write was answered within ${patienceMs / 1000} s of a kill`)
        break
      }
      pauses.add(pause, true)
      nodes.start(leader)
      if ((done + 1) % 10 === 0) tell(`${done + 1} kills, the last one cost ${Math.round(pause)} ms`)
    }
  } finally {
    load.stop()
  }
  const [min = 0, p50 = 0, p95 = 0, max = 0] = pauses.quantiles(Number.EPSILON, 0.5, 0.95, 1)
  return { kills: pauses.count, min, p50, p95, max, puts, surprises: stop.aborted ? nodes.surprises : stuck }
}

/** For people. */
export function formatKills({ kills, min, p50, p95, max, puts, surprises }: KillsReport): readonly string[] {
  return [
    `the leader was killed ${kills} times, while ${puts} puts were answered`,
    `until the next write was answered: the fastest ${min} ms, half within ${p50} ms, 95 % within ${p95} ms, the slowest ${max} ms`,
    ...surprises.map((line) => `UNEXPECTED: ${line}`),
  ]
}
