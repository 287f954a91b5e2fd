/** Starts three hosts, adds a fourth under load, and verifies every acknowledged write. Usage: demo-main.ts [base port] */

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { setTimeout } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import type { Health } from 'quorate'
import type { HostMetrics } from 'quorate/host'
import { shards } from './shard.ts'

const names = ['a', 'b', 'c', 'd']
const portOf = (name: string): number => Number(process.argv[2] ?? 3300) + 1 + names.indexOf(name)
const urlOf = (name: string): string => `http://127.0.0.1:${portOf(name)}`
const raftAddressOf = (name: string): string => `127.0.0.1:${portOf(name) + 10}`
const directory = mkdtempSync(join(tmpdir(), 'quorate-sharded-kv-'))
const running: string[] = []
const acknowledged: string[] = []

// Any error ends the process. The exit listeners kill the hosts, and then delete their data.
process.on('exit', () => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }))
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(130))

async function start(name: string): Promise<void> {
  const env = {
    ...process.env,
    NAME: name,
    PORT: String(portOf(name)),
    DIRECTORY: join(directory, name),
    MEMBERS: JSON.stringify(Object.fromEntries(['a', 'b', 'c'].map((peer) => [peer, raftAddressOf(peer)]))),
    LISTEN: raftAddressOf(name),
    URLS: JSON.stringify(Object.fromEntries(names.map((peer) => [peer, urlOf(peer)]))),
  }
  const args = [...process.execArgv, fileURLToPath(new URL('main.ts', import.meta.url))]
  const child = spawn(process.execPath, args, { env, stdio: ['ignore', 'ignore', 'inherit'], detached: true })
  process.prependListener('exit', () => child.kill('SIGKILL'))
  child.on('exit', (code, signal) => assert.fail(`Host ${name} exited with ${signal ?? `code ${code}`}`))
  await retry(async () => {
    const { pid, health, groups } = await status(name)
    assert.deepEqual({ pid, health, groups }, { pid: child.pid, health: 'ready', groups: shards.length })
  })
  running.push(name)
}

async function retry<T>(action: () => Promise<T>, deadline = Date.now() + 60_000): Promise<T> {
  return action().catch((error: unknown) => {
    if (Date.now() > deadline) throw error
    return setTimeout(100).then(() => retry(action, deadline))
  })
}

/** Sends a request to any host, and follows redirects. All requests of the demo are idempotent, so it can retry them. */
function send(path: string, init?: RequestInit): Promise<string> {
  return retry(async () => {
    const response = await fetch(urlOf(running[randomInt(running.length)] ?? 'a') + path, init)
    const body = await response.text()
    assert(response.ok || response.status === 404, `${path} returned ${response.status}: ${body}`)
    return body
  })
}

async function status(name: string): Promise<HostMetrics & { pid: number; health: Health }> {
  return (await fetch(`${urlOf(name)}/status`)).json() as ReturnType<typeof status>
}

/** Prints the progress every second, and at the end of the step. */
async function step(title: string, action: () => Promise<unknown>): Promise<void> {
  const print = async (): Promise<void> => {
    const hosts = await Promise.all(
      running.toSorted().map(async (name) => Object.assign(await status(name), { name })),
    )
    const cells = hosts.map(({ name, replicas, leaders }) => `${name} ${replicas}/${leaders}`.padEnd(10))
    console.log(`  ${cells.join('').padEnd(40)}${acknowledged.length} writes`)
  }
  console.log(title)
  const timer = setInterval(() => running.length > 0 && void print(), 1000)
  await action().finally(() => clearInterval(timer))
  await print()
}

/** Calls `action` for every item, 16 at a time. */
async function forEach<T>(items: Iterable<T>, action: (item: T) => Promise<unknown>): Promise<void> {
  await Readable.from(items).forEach(async (item: T) => void (await action(item)), { concurrency: 16 })
}

await step(`Starting hosts a, b and c with ${shards.length} shards (replicas/leaders per host)`, () =>
  Promise.all(['a', 'b', 'c'].map(start)),
)
const stopLoad = new AbortController()
const load = Array.from({ length: 8 }, async (_, client) => {
  for (let i = 0; !stopLoad.signal.aborted; i++) {
    await send(`/kv/${client}-${i}`, { method: 'PUT', body: `value of ${client}-${i}` })
    acknowledged.push(`${client}-${i}`)
  }
})
await step('Writing from 8 clients while host d joins', () => start('d'))
await step('Moving a quarter of the replicas to d', () =>
  forEach(shards.entries(), ([i, shard]) => {
    const body = JSON.stringify(names.toSpliced(i % names.length, 1))
    return send(`/shards/${shard}/hosts`, {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body,
    })
  }),
)
await step('Balancing the leaders', () => send('/balance-leaders', { method: 'POST' }))
stopLoad.abort()
await Promise.all(load)

console.log('Reading every key')
await forEach(acknowledged, async (key) => assert.equal(await send(`/kv/${key}`), `value of ${key}`))
const { replicas, leaders } = await status('d')
console.log(
  `Verified all ${acknowledged.length} acknowledged writes. Host d has ${replicas} replicas and leads ${leaders}.`,
)
process.exit()
