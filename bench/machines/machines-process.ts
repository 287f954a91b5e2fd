/**
 * Runs machines for one turn of a measurement per request. It uses only an API that earlier commits have too,
 * so that the same program can be bundled with their source.
 */

import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { defineMachine, map } from 'quorate-raft/machines'
import { openNode } from 'quorate-raft/node'
import { freeAddresses } from '../node/workspace.ts'
import { respond } from '../worker.ts'

const [part, root = ''] = process.argv.slice(2)
const counter = defineMachine({
  state: () => ({ count: 0 }),
  commands: { add: ({ state }) => ++state.count },
})
const machines = { values: map(), counter }
/** A store skips a write that changes nothing, so each write has another value. */
let written = 0
const keys = 1_000_000

function open(name: string, options: { members?: Record<string, string>; snapshots?: false }) {
  return openNode({ ...options, name, directory: join(root, name), machines, logger: false })
}

/** All nodes share this process, so a rate is the number of writes per second of its CPU time. */
async function rateOf(write: (count: number) => Promise<unknown>): Promise<number> {
  const writes = 20_000
  const before = process.cpuUsage()
  let count = 0
  const client = async (): Promise<void> => {
    while (count < writes) await write(count++)
  }
  await Promise.all(Array.from({ length: 256 }, client))
  const { user, system } = process.cpuUsage(before)
  return (1e6 * writes) / (user + system)
}

async function startWrites(): Promise<Record<string, () => Promise<number>>> {
  const members = Object.fromEntries((await freeAddresses(3)).map((address, i) => [`n${i}`, address]))
  const nodes = await Promise.all(Object.keys(members).map((name) => open(name, { members })))
  const on = async (isLeader: boolean) => {
    await nodes[0]?.waitForLeader()
    const leader = nodes[0]?.clusterStatus().leader
    return (nodes.find(({ name }) => (name === leader) === isLeader) as (typeof nodes)[number]).machines
  }
  const setRate = async (isLeader: boolean): Promise<number> => {
    const { values } = await on(isLeader)
    return rateOf((count) => values.set(`key-${count % 10_000}`, String(written++).padStart(100, 'x')))
  }
  return {
    leader: () => setRate(true),
    follower: () => setRate(false),
    async counter() {
      const { add } = (await on(true)).counter
      return rateOf(() => add())
    },
  }
}

async function startLarge(): Promise<Record<string, () => Promise<number>>> {
  const node = await open('n0', { snapshots: false })
  const { values } = node.machines
  for (let first = 0; first < keys; first += 1000)
    await values.update(
      Array.from({ length: 1000 }, (_, i) => ({ key: `key-${first + i}`, value: { count: i } })),
    )
  return {
    async snapshot() {
      const progress = { isDone: false }
      const snapshot = node.snapshot().finally(() => (progress.isDone = true))
      let longestMs = 0
      while (!progress.isDone) {
        const startedAt = performance.now()
        await values.with({ timeoutMs: 120_000 }).set('key-0', { count: written++ })
        longestMs = Math.max(longestMs, performance.now() - startedAt)
      }
      await snapshot
      return longestMs
    },
    async list() {
      const startedAt = performance.now()
      for (let i = 100; i < 150; i++) await values.list({ prefix: `key-${i}`, limit: 100 })
      return (performance.now() - startedAt) / 50
    },
    async memory() {
      await sleep(100)
      globalThis.gc?.()
      return process.memoryUsage().heapUsed / 2 ** 20
    },
  }
}

const measurements = await (part === 'writes' ? startWrites() : startLarge())
for await (const name of createInterface({ input: process.stdin }))
  respond({ value: await measurements[name]?.() })
process.exit(0)
