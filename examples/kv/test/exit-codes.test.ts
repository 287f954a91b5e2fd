/** A command ends with 1 if what it shows does not hold, and with 2 if it cannot run: soon, and in plain words. */

import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { runCli } from '../cli.ts'
import { bundled, eventually, Processes, run } from './processes.ts'

/** Below the range that the system hands out. */
const anyPort = (): number => 20_000 + Math.floor(Math.random() * 10_000)

/** A server that answers so, by path, and else with a page. @returns its address */
async function fake(answers: Record<string, [number, object]>, port = 0): Promise<string> {
  const server = createServer(({ url = '' }, response) => {
    const [status, body] = answers[url] ?? [200, null]
    response.writeHead(status).end(body === null ? '<html>' : JSON.stringify(body))
  })
  await once(server.listen(port, '127.0.0.1'), 'listening')
  onTestFinished(() => {
    server.close()
  })
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** Runs a command in this process. */
async function kv(line: string): Promise<[number, string]> {
  const lines: string[] = []
  const out = (text: string) => lines.push(text)
  const terminal = { out, error: out, raw: () => {}, screen: null, stop: new AbortController().signal }
  return [await runCli(line.split(' '), terminal), lines.join('\n')]
}

/** Where commands put their temporary folders during this test. */
async function temporary(): Promise<string> {
  await bundled()
  const folder = mkdtempSync(join(tmpdir(), 'quorate-kv-test-'))
  vi.stubEnv('TMPDIR', folder)
  onTestFinished(() => {
    vi.unstubAllEnvs()
    rmSync(folder, { recursive: true })
  })
  return folder
}

test.each(['status', 'watch', 'snapshot', 'bench', 'members', 'transfer'])(
  '%s asks what is no node',
  async (name) => {
    expect(await kv(`${name} --at ${await fake({})}`)).toEqual([
      2,
      expect.stringContaining('not that of a node'),
    ])
  },
)

test('a node that is no member is quoted', async () => {
  const at = await fake({ '/members': [503, { error: 'No member', fix: 'Ask another one' }] })
  expect(await kv(`status --timeout 1 --at ${at}`)).toEqual([2, `${at}: No member. Ask another one`])
})

test('no leader, a member without an address, and a snapshot that fails are all told', async () => {
  const at = await fake({
    '/members': [200, { members: [1, 2].map((id) => ({ id, http: null })) }],
    '/status': [200, { id: 1, role: 'follower', learners: [] }],
    '/snapshot': [500, { error: 'Disk full' }],
  })
  expect(await kv(`status --at ${at}`)).toEqual([1, expect.stringMatching(/^2 +not known yet +no answer/m)])
  expect((await kv(`status --json --at ${at}`))[0]).toBe(1)
  expect(await kv(`snapshot --at ${at}`)).toEqual([1, expect.stringContaining(`node 1: ${at}: Disk full`)])
})

test.each([
  ['up --nodes 2', 1],
  ['chaos --nodes 3', 1],
  ['bench --kills 1', 1],
  ['bench --soak --minutes 0.01 --rate 50 --connections 3 --join-mb 1', 4],
])('%s cannot run if the port of node %i is in use', async (line, id) => {
  await temporary()
  const port = anyPort()
  await fake({}, port + id)
  const { code, output } = await run(...`${line} --port ${port}`.split(' '))
  expect([code, output]).toEqual([2, expect.stringContaining(`node ${id} cannot run: listen EADDRINUSE`)])
  expect(output).not.toMatch(/^ +at /m)
})

test('a run that has passed leaves nothing behind', async () => {
  const folder = await temporary()
  const line = `bench --soak --minutes 0.01 --rate 50 --connections 3 --election-ms 500 --port ${anyPort()}`
  const { code, output } = await run(...line.split(' '))
  expect([code, output, readdirSync(folder)]).toEqual([0, expect.stringContaining('holds: no put fails'), []])
})

test('the help has the connections of kills and soak', async () => {
  expect((await kv('bench --help'))[1]).toContain('16 with --kills, 256 with --soak')
})

test('without --http a node goes for port 8000 + id', async () => {
  const port = anyPort()
  const [at, id] = [await fake({}, port), port - 8000]
  const line = `start --id ${id} --peers ${id}=127.0.0.1:${port + 1} --data ${await temporary()} --segment-mb 1`
  expect(await kv(line)).toEqual([2, expect.stringContaining(`already in use ${at}`)])
})

test('leader and follower both say that nobody answers at the address of a new member', async () => {
  const nodes = await Processes.start(2)
  const leader = await nodes.leader(1)
  await eventually(async () => !(await nodes.ask(3 - leader, 'GET', '/members')).text.includes('"http":null'))
  const add = (id: number, flag: string) =>
    kv(`members add 5 127.0.0.1:1 ${flag} --at 127.0.0.1:${nodes.http(id)}`)
  const told: unknown = expect.stringContaining('Nobody answers as node 5 at 127.0.0.1:1')
  expect(await add(3 - leader, '--timeout 1')).toEqual([1, told])
  expect(await add(leader, '--learner')).toEqual([0, told])
})
