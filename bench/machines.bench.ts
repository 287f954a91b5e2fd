/** Measures the cost of `machines` over a hand-written state machine. See bench/README.md. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import type { RaftNode } from 'quorate-raft/cluster'
import { map } from 'quorate-raft/machines'
import { openNode } from 'quorate-raft/node'
import { median, medianRatio } from '../tools/support/statistics.ts'
import { compareWith } from './machines/comparison.ts'
import { freeAddresses } from './node/workspace.ts'
import { atLeast, atMost, type Benchmark, logProgress, type Target } from './report.ts'

type Member = Pick<Parameters<typeof openNode>[0], 'name' | 'directory' | 'members' | 'logger'>
type Set = (key: string, value: string) => Promise<unknown>

const turns = 9
const writesPerTurn = 20_000
const inFlight = 256
/** A store skips a write that changes nothing, so each write has another value. */
let written = 0

export function machinesBenchmark(baseline?: string): Benchmark<Target> {
  return {
    async run(report) {
      const root = mkdtempSync(join(tmpdir(), 'quorate-machines-'))
      try {
        if (baseline !== undefined) return await compareWith(baseline, root, report)
        for (const target of await measureWrites(root)) report(target)
        report(await measureSnapshot(root))
      } finally {
        rmSync(root, { recursive: true })
      }
    },
    rows: () => [],
    targets: (target) => [target],
  }
}

function handWritten() {
  let values = new Map<string, string>()
  return {
    apply: (command: { key: string; value: string }) => void values.set(command.key, command.value),
    snapshot: () => Buffer.from(JSON.stringify([...values])),
    restore: (bytes: Uint8Array) => void (values = new Map(JSON.parse(Buffer.from(bytes).toString()) as [])),
  }
}

/** All nodes share this process, so a rate is the number of writes per second of its CPU time. */
async function measureWrites(root: string): Promise<Target[]> {
  const nodes: { stop(options: { transfer: false }): Promise<void> }[] = []
  async function startLeader<Node extends Pick<RaftNode<never, unknown>, 'name' | 'waitForLeader' | 'stop'>>(
    cluster: string,
    open: (member: Member) => Promise<Node>,
  ): Promise<Node> {
    const members = Object.fromEntries((await freeAddresses(3)).map((address, i) => [`n${i}`, address]))
    const start = (name: string) =>
      open({ name, members, directory: join(root, cluster, name), logger: false })
    const started = await Promise.all(Object.keys(members).map(start))
    nodes.push(...started)
    const leader = await started[0]?.waitForLeader()
    return started.find(({ name }) => name === leader) as Node
  }
  try {
    const plain = await startLeader('plain', (member) => openNode({ ...member, stateMachine: handWritten() }))
    const typed = await startLeader('typed', (member) =>
      openNode({ ...member, machines: { values: map<string>() } }),
    )
    const { values } = typed.machines
    const rates = { plain: [] as number[], map: [] as number[], watched: [] as number[] }
    // The first turn warms up.
    for (let turn = -1; turn < turns; turn++) {
      const plainRate = await measureRate((key, text) => plain.propose({ key, value: text }))
      const mapRate = await measureRate(values.set)
      const watchers = Array.from({ length: 1000 }, (_, i) =>
        values.watch(i % 2 === 0 ? { key: `other-${i}` } : { prefix: `${i}/` }),
      )
      for (const watcher of watchers) void watcher.next()
      const watchedRate = await measureRate(values.set)
      for (const watcher of watchers) await watcher.return?.()
      if (turn < 0) continue
      rates.plain.push(plainRate)
      rates.map.push(mapRate)
      rates.watched.push(watchedRate)
    }
    for (const [name, list] of Object.entries(rates))
      logProgress(`${name}: ${Math.round(median(list))} writes per CPU second`)
    logProgress(`map set / hand-written: ${medianRatio(rates.map, rates.plain).toFixed(2)}`)
    return [
      atLeast(
        'map set with 1,000 watchers of other keys / without',
        medianRatio(rates.watched, rates.map),
        0.8,
      ),
    ]
  } finally {
    await Promise.all(nodes.map((node) => node.stop({ transfer: false })))
  }
}

async function measureRate(set: Set): Promise<number> {
  const startedAt = cpuMs()
  let count = 0
  const client = async (): Promise<void> => {
    while (count < writesPerTurn) await set(`key-${count++ % 10_000}`, String(written++).padStart(100, 'x'))
  }
  await Promise.all(Array.from({ length: inFlight }, client))
  return (1000 * writesPerTurn) / (cpuMs() - startedAt)
}

async function measureSnapshot(root: string): Promise<Target> {
  const machines = { values: map<{ count: number }>() }
  const directory = join(root, 'snapshot')
  await using node = await openNode({ name: 'n0', directory, machines, snapshots: false, logger: false })
  for (let first = 0; first < 1_000_000; first += 1000)
    await node.machines.values.update(
      Array.from({ length: 1000 }, (_, i) => ({ key: `key-${first + i}`, value: { count: i } })),
    )
  const progress = { isDone: false, startedAt: cpuMs() }
  const snapshot = node.snapshot().finally(() => (progress.isDone = true))
  let longestMs = 0
  while (!progress.isDone) {
    const [wall, cpu] = [performance.now(), cpuMs()]
    await setImmediate()
    // The wall time includes other processes, and the CPU time includes other threads.
    longestMs = Math.max(longestMs, Math.min(performance.now() - wall, cpuMs() - cpu))
  }
  await snapshot
  logProgress(`snapshot: ${Math.round(cpuMs() - progress.startedAt)} ms of CPU time`)
  return atMost('longest stall in a snapshot of a million keys, ms', longestMs, 50)
}

function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}
