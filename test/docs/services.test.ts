/** Follows the instructions of the README and the guides with real processes. */

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { guidePorts } from '../../tools/support/ports.ts'
import { type NodeProcesses, TestProcess } from '../../tools/support/processes.ts'
import { execFileSync } from '../../tools/support/sync-processes.ts'
import { quorate } from '../support/command.ts'
import { cluster, useProject } from './project.ts'

const ports = await guidePorts()
const project = useProject(ports.substitute)

/** Returns the output of each process that has printed something. */
function outputs(nodes: NodeProcesses): string[] {
  return nodes.all.map(({ stdout }) => stdout).filter((text) => text !== '')
}

function request(n: number, path: string, init?: RequestInit): Promise<Response> {
  return fetch(`http://127.0.0.1:${ports.http(n)}${path}`, init)
}

async function post(n: number, path: string, headers: Record<string, string> = {}): Promise<string> {
  const response = await request(n, path, { method: 'POST', headers })
  return `${response.status} ${(await response.text()).trim()}`
}

/** Runs a program in a host that, like pm2, only logs unhandled errors. The host exits with 0 after 30 s. */
function runInHost(file: string, args: readonly string[], env: NodeJS.ProcessEnv = {}) {
  const cwd = join(project, 'docs/guide')
  const host = "process.on('uncaughtException', console.error); setTimeout(() => process.exit(0), 30_000)"
  return new TestProcess(['--import', `data:text/javascript,${host}`, join(cwd, file), ...args], {
    cwd,
    env,
  }).result()
}

function failure(text: string) {
  return { code: 1, error: expect.stringContaining(text) as unknown }
}

async function waitFor(nodes: readonly number[], path: string, body: string): Promise<void> {
  for (const n of nodes)
    await vi.waitFor(async () => expect(await (await request(n, path)).text()).toBe(`${body}\n`), 30_000)
}

test.each([
  ['cron.mts', '.', /^[bc] runs the job\. Last result: made by [abc] for \S+$/m],
  ['app.ts', 'docs/guide', /type: 'set', key: 'dark-mode'/],
])('%s keeps running its job after the loss of a node', async (file, folder, expected) => {
  const nodes = cluster(file, join(project, folder), ['a', 'b', 'c'])
  nodes.start(0, 1, 2)
  await vi.waitFor(() => expect(outputs(nodes).length).toBeGreaterThan(0), 30_000)
  await nodes.kill(0)
  for (const node of nodes.all) node.stdout = ''
  await vi.waitFor(() => expect(outputs(nodes).join('')).toMatch(expected), 60_000)
})

test('the script of the guide to clients prints its result and exits, also after the loss of a node', async () => {
  const cwd = join(project, 'docs/guide')
  rmSync(join(cwd, 'data'), { recursive: true, force: true })
  const nodes = cluster('app.ts', cwd, ['a', 'b', 'c'])
  const run = () => new TestProcess([join(cwd, 'maintenance.ts')], { cwd }).result()
  nodes.start(0, 1, 2)
  await vi.waitFor(() => expect(outputs(nodes).length).toBe(3), 60_000)
  expect(await run()).toMatchObject({ code: 0, out: 'read-only is true\n' })
  await vi.waitFor(() => expect(outputs(nodes).join('')).toContain("key: 'read-only'"), 30_000)
  await nodes.kill(0)
  expect(await run()).toMatchObject({ code: 0, out: 'read-only is true\n' })
})

test('the fourth member of the guide to membership is a learner, and takes over the vote of a dead one', async () => {
  const cwd = join(project, 'docs/guide')
  rmSync(join(cwd, 'data'), { recursive: true, force: true })
  const members = cluster('app.ts', cwd, ['a', 'b', 'c'])
  const fourth = cluster('fourth.ts', cwd)
  const status = async (): Promise<string> => {
    const { out, error } = await quorate('status', `--endpoints=127.0.0.1:${ports.raft(3)}`)
    return out + error
  }
  members.start(0, 1, 2)
  await vi.waitFor(() => expect(outputs(members).length).toBe(3), 60_000)
  fourth.start(0)
  await vi.waitFor(() => expect(fourth.get(0)!.stdout).toMatch(/^dark-mode is (true|false)\n$/), 30_000)
  await vi.waitFor(async () => expect(await status()).toMatch(/^d +learner/m), 30_000)
  await members.kill(0)
  await vi.waitFor(async () => expect(await status()).toMatch(/^d +(voter|leader)/m), 60_000)
})

test('the member for local development keeps its data until its directory is deleted', async () => {
  const cwd = join(project, 'docs/guide')
  const nodes = cluster('dev.ts', cwd)
  const run = async (expected: string): Promise<void> => {
    nodes.start(0)
    await vi.waitFor(() => expect(nodes.get(0)!.stdout).toBe(expected), 30_000)
    await nodes.kill(0)
  }
  await run('apples: 1\n')
  await run('apples: 2\n')
  rmSync(join(cwd, 'data'), { recursive: true })
  await run('apples: 1\n')
})

test('the client of the recommended deployment outlasts the members, and all exit on SIGTERM', async () => {
  const cwd = join(project, 'docs/guide')
  const addresses = [0, 1, 2].map((n) => [`shop-${n}`, `127.0.0.1:${ports.raft(n)}`])
  const variablesOf = (n: number) => ({
    MEMBERS: JSON.stringify(Object.fromEntries(addresses)),
    CLUSTER_SECRET: 's'.repeat(16),
    NAME: `shop-${n}`,
    DATA: `data/shop-${n}`,
    PORT: `${ports.http(n)}`,
  })
  const members = cluster('member.mjs', cwd, [], variablesOf)
  const web = cluster('web.mjs', cwd, [], variablesOf)
  members.start(0, 1, 2)
  await waitFor([0, 1, 2], '/', 'ready')
  web.start(3)
  await waitFor([3], '/', 'undefined')
  expect(await runInHost('member.mjs', [], { ...variablesOf(0), MEMBERS: '{' })).toMatchObject(
    failure('SyntaxError'),
  )
  expect(await runInHost('member.mjs', [], variablesOf(0))).toMatchObject(failure('ERR_WAL_LOCKED'))
  expect(await runInHost('web.mjs', [], variablesOf(3))).toMatchObject(failure('EADDRINUSE'))
  expect(await runInHost('web.mjs', [], { ...variablesOf(3), PORT: '81030' })).toMatchObject(
    failure('ERR_SOCKET_BAD_PORT'),
  )
  await members.kill(0)
  expect(await post(3, '/')).toBe('200 true')
  await members.kill(1, 2)
  members.start(0)
  const statusOf = async (path: string) => (await fetch(`http://127.0.0.1:${ports.http(0)}${path}`)).status
  await expect.poll(() => statusOf('/live'), { timeout: 60_000 }).toBe(200)
  expect(await statusOf('/')).toBe(503)
  members.start(1)
  await waitFor([3], '/', 'true')
  await waitFor([0, 1], '/', 'ready')

  for (const node of [web.get(3)!, members.get(0)!, members.get(1)!])
    expect(await node.kill('SIGTERM')).toBe(0)
})

test('the counter survives the loss of each node and of all nodes, and accepts a fourth', async () => {
  const nodes = cluster('counter.mjs', join(project, 'docs/guide'))
  nodes.start(0, 1, 2)
  await waitFor([0, 1, 2], '/', '0')
  for (const n of [0, 1, 2]) {
    await nodes.kill(n)
    expect(await post((n + 1) % 3, '/')).toBe(`200 ${n + 1}`)
    nodes.start(n)
    await waitFor([n], '/', String(n + 1))
  }
  await nodes.kill(0, 1, 2)
  nodes.start(0, 1, 2)
  await waitFor([0, 1, 2], '/', '3')
  nodes.start(3)
  await waitFor([3], '/', '3')
})

test('the service on RawNode needs a bootstrap, and keeps its total after the loss of all nodes', async () => {
  const cwd = join(project, 'docs/guide')
  const ids = ['1', '2', '3']
  const run = (file: string, id: string) => new TestProcess([join(cwd, file), id], { cwd }).result()
  expect(await run('raw-server.ts', '1')).toMatchObject(failure('Node 1 has no data'))
  for (const id of ids) expect(await run('raw-init.ts', id)).toMatchObject({ code: 0 })

  const nodes = cluster('raw-server.ts', cwd, ids)
  const total = (n: number) => Number(/(\d+)\n$/.exec(nodes.get(n)!.stdout)?.[1] ?? 0)
  nodes.start(0, 1, 2)
  await vi.waitFor(() => expect(total(1)).toBeGreaterThan(0), 30_000)
  await nodes.kill(0)
  const before = total(1)
  await vi.waitFor(() => expect(total(1)).toBeGreaterThan(before + 3), 60_000)

  // Alone, the node commits nothing, so its total comes from its disk.
  await nodes.kill(1, 2)
  nodes.start(1)
  await vi.waitFor(() => expect(total(1)).toBeGreaterThan(before), 30_000)
})

test('the service of the tutorial survives a lost disk, and is restored from a backup', async () => {
  const cwd = join(project, 'docs/guide')
  const nodes = cluster('server.ts', cwd)
  const sold = '{"state":"sold","customer":"ann"}'
  nodes.start(0, 1, 2)
  await waitFor([0, 1, 2], '/health', '"ready"')
  const held = await post(0, '/A1/hold/ann', { 'idempotency-key': 'a' })
  expect(held).toMatch(/^200 {"state":"held","customer":"ann","expiresAt":\d+}$/)
  expect(await post(1, '/A1/hold/ann', { 'idempotency-key': 'a' })).toBe(held)
  expect(await post(1, '/A1/hold/bob')).toBe('409 "taken"')
  expect(await post(1, '/A1/steal/bob')).toMatch(/^400 /)

  await nodes.kill(0)
  rmSync(join(cwd, 'data/seats-0'), { recursive: true })
  expect(await post(2, '/A1/buy/ann')).toBe(`200 ${sold}`)
  nodes.start(0)
  await waitFor([0], '/health', '"ready"')
  await waitFor([0], '/A1', sold)

  const backup = join(cwd, 'seats.backup')
  expect(await quorate('backup', backup, `--endpoints=127.0.0.1:${ports.raft(0)}`)).toMatchObject({ code: 0 })
  expect(await post(0, '/A2/hold/bob')).toMatch(/^200 /)
  await nodes.kill(0, 1, 2)
  rmSync(join(cwd, 'data'), { recursive: true })
  expect(
    await quorate('restore', backup, join(cwd, 'data/seats-0'), '--name=seats-0', '--yes'),
  ).toMatchObject({ code: 0 })
  nodes.start(0)
  await waitFor([0], '/health', '"ready"')
  nodes.start(1, 2)
  await waitFor([0, 1, 2], '/A1', sold)
  await waitFor([0, 1, 2], '/A2', 'null')
})

test.for([
  { file: 'member.ts', names: ['a', 'b', 'c'], started: 'waiting for the initial members' },
  { file: 'server.ts', names: ['0', '1', '2'], started: 'waiting for the initial members' },
  { file: 'raw-server.ts', names: ['1', '2', '3'], started: 'total 0', setUp: 'raw-init.ts' },
])(
  '$file exits with 1 after a failed write to its log',
  async ({ file, names, started, setUp }, { skip }) => {
    skip(process.platform !== 'linux', 'requires prlimit')
    const cwd = join(project, 'docs/guide')
    rmSync(join(cwd, 'data'), { recursive: true, force: true })
    if (setUp !== undefined)
      for (const name of names)
        expect(await new TestProcess([join(cwd, setUp), name], { cwd }).exited).toBe(0)
    const nodes = cluster(file, cwd, names)
    nodes.start(0)
    const node = nodes.get(0)!
    await vi.waitFor(() => expect(node.output).toContain(started), 30_000)

    // The node writes to its log once its peers are running.
    execFileSync('prlimit', [`--pid=${node.child.pid}`, '--fsize=1'])
    nodes.start(1, 2)
    expect(await node.result()).toMatchObject(failure('ERR_WAL_FAILED'))
  },
)
