/** Does it stay the same for long? A cluster of its own under a steady load: its memory, its log on disk, and the cost of a late joiner. */

import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { Address } from '../arguments.ts'
import { ClusterClient, type NodeClient } from '../client/client.ts'
import { LocalNodes, type LocalOptions } from '../local/local-nodes.ts'
import { answers, started, statusOf, whyNot } from '../local/settled.ts'
import { plainProgram } from '../local/program.ts'
import { Load } from './load.ts'
import { Latencies, putRequests } from './measure.ts'
import { within } from './within.ts'

/** What to do. */
export interface SoakOptions extends LocalOptions {
  readonly minutes: number
  /** Puts a second. */
  readonly rate: number
  readonly connections: number
  /** Megabytes of values that are put first, and that a joiner has to get in the end; 0 for no joiner. */
  readonly joinMegabytes: number
  readonly stop: AbortSignal
  readonly tell: (line: string) => void
}

/** How things stood at a time. */
interface Sample {
  readonly seconds: number
  readonly putsPerSecond: number
  readonly p99: number
  /** Of all nodes, in MiB: resident memory, and the files of the log. */
  readonly memory: readonly number[]
  readonly log: readonly number[]
}

/** What came out. Times are milliseconds, sizes MiB. */
export interface SoakReport {
  readonly minutes: number
  readonly putsPerSecond: number
  readonly failed: number
  readonly p50: number
  readonly p99: number
  readonly max: number
  /** The largest node's memory: the median of the second fifth of the time and of the last, and the growth in percent. */
  readonly memoryEarly: number
  readonly memoryLate: number
  readonly memoryGrowthPercent: number
  readonly largestLog: number
  /** The joiner: how long it took to catch up, and p99 of the writes meanwhile as a multiple of the one before. */
  readonly join: { readonly seconds: number; readonly p99: number; readonly timesNormal: number } | null
  readonly samples: readonly Sample[]
  /** Samples in which not one put was answered: then the memory says nothing either. */
  readonly stoodStill: number
  readonly surprises: readonly string[]
}

const chunkBytes = 256 * 1024
const samplesPerRun = 60

export async function runSoak(options: SoakOptions): Promise<SoakReport> {
  const { minutes, rate, connections, joinMegabytes, tell, directory } = options
  // To write a large state again and again would be what is measured.
  const more = joinMegabytes > 0 ? ['--snapshot-entries', '1000000'] : []
  const nodes = new LocalNodes(options, () => more, await plainProgram(directory))
  const addresses = nodes.ids.map((id) => nodes.address(id))
  const cluster = new ClusterClient(addresses, 60_000)
  const stop = nodes.untilSurprise(options.stop)
  let load: Load | null = null
  nodes.startAll()
  try {
    await started(nodes, stop)
    if (joinMegabytes > 0) await fill(nodes, cluster, { ...options, stop })
    const all = new Latencies()
    let recent = new Latencies()
    load = new Load({
      nodes: addresses,
      connections,
      requests: putRequests(addresses[0] as Address, 10_000, 100),
      rate,
      answered: (sent, now, isDone) => {
        all.add(now - sent, isDone)
        recent.add(now - sent, isDone)
      },
    })
    const samples: Sample[] = []
    const before: Latencies[] = []
    const begin = performance.now()
    const seconds = Math.max((minutes * 60) / samplesPerRun, 1)
    while (performance.now() - begin < minutes * 60_000 && !stop.aborted) {
      recent = new Latencies()
      // A sample that was cut short would look like a standstill.
      if (!(await pause(seconds * 1000, true, { signal: stop }).catch(() => false))) break
      const sample = await sampleOf(nodes, recent, { begin, seconds, directory })
      samples.push(sample)
      before.push(recent)
      tell(lineOf(sample))
    }
    if (samples.length === 0 && nodes.surprises.length === 0) throw new Error('Stopped')
    const joined =
      joinMegabytes > 0 && !stop.aborted
        ? await joinLate(nodes, cluster, stop, { before, seconds }, (next) => (recent = next))
        : null
    const took = (performance.now() - begin) / 1000
    const [p50 = 0, p99 = 0, max = 0] = all.quantiles(0.5, 0.99, 1)
    const memory = growthOf(samples)
    return {
      minutes: Math.round(took / 6) / 10,
      putsPerSecond: Math.round(all.count / took),
      failed: all.failed,
      p50,
      p99,
      max,
      ...memory,
      largestLog: Math.max(0, ...samples.flatMap(({ log }) => log)),
      join: joined,
      samples,
      stoodStill: samples.filter(({ putsPerSecond }) => putsPerSecond === 0).length,
      surprises: nodes.surprises,
    }
  } finally {
    load?.stop()
    cluster.close()
    await nodes.end()
  }
}

/** Puts so much that a snapshot is that large. */
async function fill(nodes: LocalNodes, cluster: ClusterClient, options: SoakOptions): Promise<void> {
  const { joinMegabytes: megabytes, stop, tell } = options
  const body = new Uint8Array(chunkBytes).fill(0x79)
  const count = Math.ceil((megabytes * 2 ** 20) / chunkBytes)
  for (let i = 0; i < count; i += 8) {
    const puts = Promise.all(
      Array.from({ length: Math.min(8, count - i) }, (_, k) =>
        cluster.ask({ method: 'PUT', path: `/kv/large-${i + k}`, body }),
      ),
    )
    const done = await within(puts, 60_000, stop)
    if (done === null || done.some(({ status }) => status >= 400))
      throw whyNot(nodes, stop, `The ${megabytes} MiB cannot be put`)
  }
  // Else the last snapshot lacks up to a fifth of it, which a joiner would get from the log.
  const taken = await within(Promise.all(cluster.nodes.map(takeSnapshot)), 120_000, stop)
  if (taken === null || taken.includes(false)) throw whyNot(nodes, stop, 'No snapshot can be made')
  tell(`${megabytes} MiB are put, and in a snapshot`)
}

/** Of now: behind the one that may be in the making. @returns whether there is one */
async function takeSnapshot(node: NodeClient): Promise<boolean> {
  for (;;) {
    const { status, body } = await node.ask({ method: 'POST', path: '/snapshot' }, 120_000)
    if (status !== 200) return false
    if ((JSON.parse(body.toString()) as { index: number | null }).index !== null) return true
    await pause(200)
  }
}

/** A fourth node joins under the same load. */
async function joinLate(
  nodes: LocalNodes,
  cluster: ClusterClient,
  stop: AbortSignal,
  { before, seconds: each }: { readonly before: readonly Latencies[]; readonly seconds: number },
  measureInto: (latencies: Latencies) => void,
): Promise<SoakReport['join']> {
  const id = nodes.ids.length + 1
  const latencies = new Latencies()
  nodes.start(id, '--join')
  const { host, port } = nodes.peerAddress(id)
  // That a process starts costs this machine as much as the snapshot does, and is not what is asked.
  await answers(nodes, id, stop)
  const begin = performance.now()
  measureInto(latencies)
  const body = JSON.stringify({ id, address: `${host}:${port}`, as: 'voter' })
  const asked = cluster.ask({ method: 'POST', path: '/members?timeout=60000', body }, 65_000)
  const answer = await within(
    asked.catch(() => null),
    65_000,
    stop,
  )
  const seconds = (performance.now() - begin) / 1000
  if (answer?.status !== 200) {
    if (!stop.aborted)
      nodes.surprises.push(`the joiner was not taken: ${answer?.body.toString() ?? 'no answer'}`)
    return null
  }
  const [p99 = 0] = latencies.quantiles(0.99)
  const normal = usualP99(before, Math.round(seconds / each))
  return { seconds: round(seconds), p99, timesNormal: round(p99 / normal) }
}

/**
 * p99 of so many samples in a row, as it mostly is. Of a longer time it is higher than of each of its parts in the middle: what is slow comes
 * in bursts. So only times of the same length can be compared.
 */
export function usualP99(samples: readonly Latencies[], inARow: number): number {
  const length = Math.min(Math.max(inARow, 1), samples.length)
  const all = Array.from({ length: samples.length - length + 1 }, (_, from) => {
    const together = new Latencies()
    for (const one of samples.slice(from, from + length)) together.merge(one)
    return together.quantiles(0.99)[0] ?? 0
  })
  return median(all)
}

async function sampleOf(
  nodes: LocalNodes,
  latencies: Latencies,
  { begin, seconds, directory }: { begin: number; seconds: number; directory: string },
): Promise<Sample> {
  const statuses = await Promise.all(nodes.ids.map((id) => statusOf(nodes, id)))
  const [p99 = 0] = latencies.quantiles(0.99)
  return {
    seconds: Math.round((performance.now() - begin) / 1000),
    putsPerSecond: Math.round(latencies.count / seconds),
    p99,
    memory: statuses.map((status) => mebibytes(status?.memoryBytes ?? 0)),
    log: nodes.ids.map((id) => mebibytes(sizeOf(join(directory, `node-${id}`, 'log')))),
  }
}

function sizeOf(folder: string): number {
  let total = 0
  for (const name of readdirSync(folder))
    // One may just have been removed.
    total += statSync(join(folder, name), { throwIfNoEntry: false })?.size ?? 0
  return total
}

/** Of the node with the most memory in the end. */
function growthOf(
  samples: readonly Sample[],
): Pick<SoakReport, 'memoryEarly' | 'memoryLate' | 'memoryGrowthPercent'> {
  const part = (from: number, to: number): number =>
    round(
      median(
        samples
          .slice(Math.floor(samples.length * from), Math.max(Math.ceil(samples.length * to), 1))
          .map(({ memory }) => Math.max(...memory)),
      ),
    )
  const [memoryEarly, memoryLate] = [part(0.2, 0.4), part(0.8, 1)]
  return {
    memoryEarly,
    memoryLate,
    memoryGrowthPercent: memoryEarly === 0 ? 0 : round((memoryLate / memoryEarly - 1) * 100),
  }
}

const median = (values: readonly number[]): number =>
  values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)] ?? 0
const mebibytes = (bytes: number): number => round(bytes / 2 ** 20)
const round = (value: number): number => Math.round(value * 10) / 10

function lineOf({ seconds, putsPerSecond, p99, memory, log }: Sample): string {
  return `${seconds} s: ${putsPerSecond} puts/s, p99 ${p99} ms, memory ${memory.join(' ')} MiB, log ${log.join(' ')} MiB`
}

/** For people. */
export function formatSoak(report: SoakReport): readonly string[] {
  const { memoryEarly, memoryLate, memoryGrowthPercent, join: joined } = report
  return [
    `${report.putsPerSecond} puts/s for ${report.minutes} minutes, ${report.failed} failed`,
    `latency: half within ${report.p50} ms, 99 % within ${report.p99} ms, the slowest ${report.max} ms`,
    `memory of the largest node: ${memoryEarly} MiB early, ${memoryLate} MiB in the end: ${memoryGrowthPercent} %`,
    `the log of a node took no more than ${report.largestLog} MiB`,
    ...(joined === null
      ? []
      : [
          `a joiner was there after ${joined.seconds} s; p99 meanwhile ${joined.p99} ms, ${joined.timesNormal} times normal`,
        ]),
    ...(report.stoodStill === 0
      ? []
      : [`STOOD STILL in ${report.stoodStill} of ${report.samples.length} samples`]),
    ...report.surprises.map((line) => `UNEXPECTED: ${line}`),
  ]
}
