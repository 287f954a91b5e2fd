/** Follows the instructions of the README and the guides with real processes. */

import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test, vi } from 'vitest'
import { quorate } from '../support/command.ts'
import { freePorts } from '../support/tcp-network.ts'
import { cluster } from './processes.ts'
import { runnable, useProject } from './project.ts'

const free = await freePorts(8)
const raftPorts = free.slice(0, 4)
const httpPorts = free.slice(4)

// The ports in the docs may be in use.
const project = useProject((code) =>
  code
    .replace('7100 + n', `${JSON.stringify(raftPorts)}[n]`)
    .replace('8100 + n', `${JSON.stringify(httpPorts)}[n]`)
    .replaceAll(/:710(\d)/g, (_, n: string) => `:${raftPorts[Number(n)]}`),
)

function request(n: number, path: string, init?: RequestInit): Promise<Response> {
  return fetch(`http://127.0.0.1:${httpPorts[n]}${path}`, init)
}

async function post(n: number, path: string, headers: Record<string, string> = {}): Promise<string> {
  const response = await request(n, path, { method: 'POST', headers })
  return `${response.status} ${(await response.text()).trim()}`
}

async function waitFor(nodes: readonly number[], path: string, body: string): Promise<void> {
  for (const n of nodes)
    await vi.waitFor(async () => expect(await (await request(n, path)).text()).toBe(`${body}\n`), 30_000)
}

test.each([
  ['cron.mts', '.', /^[bc] counts \S+$/m],
  ['app.ts', 'docs/guide', /type: 'set', key: 'dark-mode'/],
])('%s keeps running its job after the loss of a node', async (file, folder, expected) => {
  const { start, kill, output } = cluster(file, join(project, folder), ['a', 'b', 'c'])
  start(0, 1, 2)
  await vi.waitFor(() => expect(output.size).toBeGreaterThan(0), 30_000)
  await kill(0)
  output.clear()
  await vi.waitFor(() => expect([...output.values()].join('')).toMatch(expected), 60_000)
})

test('the script of the guide to clients prints its result and exits, also after the loss of a node', async () => {
  const cwd = join(project, 'docs/guide')
  rmSync(join(cwd, 'data'), { recursive: true, force: true })
  const { start, kill, output } = cluster('app.ts', cwd, ['a', 'b', 'c'])
  const run = () => promisify(execFile)(process.execPath, [runnable(cwd, 'maintenance.ts')], { cwd })
  start(0, 1, 2)
  await vi.waitFor(() => expect(output.size).toBe(3), 60_000)
  expect((await run()).stdout).toBe('read-only is true\n')
  await vi.waitFor(() => expect([...output.values()].join('')).toContain("key: 'read-only'"), 30_000)
  await kill(0)
  expect((await run()).stdout).toBe('read-only is true\n')
})

test('the fourth member of the guide to membership is a learner, and takes over the vote of a dead one', async () => {
  const cwd = join(project, 'docs/guide')
  rmSync(join(cwd, 'data'), { recursive: true, force: true })
  const members = cluster('app.ts', cwd, ['a', 'b', 'c'])
  const fourth = cluster('fourth.ts', cwd)
  const status = async () => (await quorate('status', `--endpoints=127.0.0.1:${raftPorts[3]}`)).out
  members.start(0, 1, 2)
  await vi.waitFor(() => expect(members.output.size).toBe(3), 60_000)
  fourth.start(0)
  await vi.waitFor(() => expect(fourth.output.get(0)).toMatch(/^dark-mode is (true|false)\n$/), 30_000)
  expect(await status()).toMatch(/^d +learner/m)
  await members.kill(0)
  await vi.waitFor(async () => expect(await status()).toMatch(/^d +(voter|leader)/m), 60_000)
})

test('the member for local development keeps its data until its directory is deleted', async () => {
  const cwd = join(project, 'docs/guide')
  const { start, kill, output } = cluster('dev.ts', cwd)
  const run = async (expected: string): Promise<void> => {
    output.clear()
    start(0)
    await vi.waitFor(() => expect(output.get(0)).toBe(expected), 30_000)
    await kill(0)
  }
  await run('apples: 1\n')
  await run('apples: 2\n')
  rmSync(join(cwd, 'data'), { recursive: true })
  await run('apples: 1\n')
})

test('the client of the recommended deployment outlasts the members, and all exit on SIGTERM', async () => {
  const cwd = join(project, 'docs/guide')
  const addresses = raftPorts.slice(0, 3).map((port, n) => [`shop-${n}`, `127.0.0.1:${port}`])
  const variablesOf = (n: number) => ({
    MEMBERS: JSON.stringify(Object.fromEntries(addresses)),
    CLUSTER_SECRET: 's'.repeat(16),
    NAME: `shop-${n}`,
    DATA: `data/shop-${n}`,
    PORT: `${httpPorts[n]}`,
  })
  const members = cluster('member.mjs', cwd, [], variablesOf)
  const web = cluster('web.mjs', cwd, [], variablesOf)
  members.start(0, 1, 2)
  await waitFor([0, 1, 2], '/', 'ready')
  web.start(3)
  await waitFor([3], '/', 'undefined')
  await members.kill(0)
  expect(await post(3, '/')).toBe('200 true')
  await members.kill(1, 2)
  members.start(0, 1)
  await waitFor([3], '/', 'true')
  await waitFor([0, 1], '/', 'ready')

  for (const child of [web.processes.get(3)!, members.processes.get(0)!, members.processes.get(1)!]) {
    child.kill('SIGTERM')
    expect(await once(child, 'exit')).toEqual([0, null])
  }
})

test('the counter survives the loss of each node and of all nodes, and accepts a fourth', async () => {
  const { start, kill } = cluster('counter.mjs', join(project, 'docs/guide'))
  start(0, 1, 2)
  await waitFor([0, 1, 2], '/', '0')
  for (const n of [0, 1, 2]) {
    await kill(n)
    expect(await post((n + 1) % 3, '/')).toBe(`200 ${n + 1}`)
    start(n)
    await waitFor([n], '/', String(n + 1))
  }
  await kill(0, 1, 2)
  start(0, 1, 2)
  await waitFor([0, 1, 2], '/', '3')
  start(3)
  await waitFor([3], '/', '3')
})

test('the service of the tutorial survives a lost disk, and is restored from a backup', async () => {
  const cwd = join(project, 'docs/guide')
  const { start, kill } = cluster('server.ts', cwd)
  const sold = '{"state":"sold","customer":"ann"}'
  start(0, 1, 2)
  await waitFor([0, 1, 2], '/health', '"ready"')
  const held = await post(0, '/A1/hold/ann', { 'idempotency-key': 'a' })
  expect(held).toMatch(/^200 {"state":"held","customer":"ann","expiresAt":\d+}$/)
  expect(await post(1, '/A1/hold/ann', { 'idempotency-key': 'a' })).toBe(held)
  expect(await post(1, '/A1/hold/bob')).toBe('409 "taken"')
  expect(await post(1, '/A1/steal/bob')).toMatch(/^400 /)

  await kill(0)
  rmSync(join(cwd, 'data/seats-0'), { recursive: true })
  expect(await post(2, '/A1/buy/ann')).toBe(`200 ${sold}`)
  start(0)
  await waitFor([0], '/health', '"ready"')
  await waitFor([0], '/A1', sold)

  const backup = join(cwd, 'seats.backup')
  expect(await quorate('backup', backup, `--endpoints=127.0.0.1:${raftPorts[0]}`)).toMatchObject({ code: 0 })
  expect(await post(0, '/A2/hold/bob')).toMatch(/^200 /)
  await kill(0, 1, 2)
  rmSync(join(cwd, 'data'), { recursive: true })
  expect(
    await quorate('restore', backup, join(cwd, 'data/seats-0'), '--name=seats-0', '--yes'),
  ).toMatchObject({ code: 0 })
  start(0)
  await waitFor([0], '/health', '"ready"')
  start(1, 2)
  await waitFor([0, 1, 2], '/A1', sold)
  await waitFor([0, 1, 2], '/A2', 'null')
})
