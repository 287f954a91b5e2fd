import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { WebSocket } from 'ws'
import { TestProcess } from '../../../../../tools/support/processes.ts'
import { bundle, eventually, expectExit, run, TestCluster } from '../support/cluster.ts'

const token = 'a/token+with.symbols=='
const cluster = await TestCluster.create(1, 0, afterAll)
const directory = mkdtempSync(join(tmpdir(), 'quorate-kv-test-'))
const tokenFile = join(directory, 'token')

beforeAll(async () => {
  writeFileSync(tokenFile, `${token}\n`)
  await cluster.startAll(`--http=0.0.0.0:${cluster.httpPort(1)}`, '--token-file', tokenFile, '--verbose')
})
afterAll(() => rmSync(directory, { recursive: true }))

const get = (path: string, authorization?: string) =>
  cluster.request(1, 'GET', path, undefined, authorization === undefined ? {} : { authorization })

test('publishes the Raft host instead of 0.0.0.0', async () => {
  const members = () => get('/members', `Bearer ${token}`)
  await eventually(async () => !(await members()).text.includes('"http":null'))
  expect((await members()).json['members']).toMatchObject([{ http: cluster.httpAddress(1) }])
})

test.each([
  [undefined, 'missing'],
  [`Basic ${token}`, 'missing'],
  [`Bearer ${token}x`, 'wrong'],
  [`Bearer ${token.slice(0, -1)}`, 'wrong'],
])('rejects the authorization %j everywhere except /health and /ready', async (authorization, problem) => {
  for (const path of [
    '/kv/a',
    '/kv/health',
    '/status',
    '/members',
    '/metrics',
    '/overview',
    '/events',
    '/health/../status',
  ]) {
    expect(await get(path, authorization), path).toMatchObject({
      status: 401,
      headers: { 'www-authenticate': 'Bearer' },
      json: { code: 'ERR_TOKEN', error: `The API token is ${problem}` },
    })
  }
  for (const path of ['/health', '/ready']) expect((await get(path, authorization)).status).toBe(200)
})

test('applies a write only with the token, and does not log the token', async () => {
  expect((await cluster.request(1, 'PUT', '/kv/a', 'x')).status).toBe(401)
  expect((await get('/kv/a', `bearer ${token}`)).status).toBe(404)
  expect(cluster.process(1).output).not.toContain('symbols')
})

test('accepts the token as a WebSocket subprotocol, without echoing it', async () => {
  const connect = (value: string) =>
    new WebSocket(`ws://${cluster.endpoints}/events`, ['bearer', encodeURIComponent(value)])
  await expect(once(connect('wrong'), 'open')).rejects.toThrow('401')
  const socket = connect(token)
  onTestFinished(() => socket.terminate())
  await once(socket, 'message')
  expect(socket.protocol).toBe('bearer')
})

test('the client takes the token and the endpoints from flags or from the environment', async () => {
  const endpoints = `--endpoints=http://${cluster.endpoints}/`
  expectExit(await run(endpoints, 'put', 'b', '1'), 2, 'The API token is missing. Set QUORATE_KV_TOKEN')
  expectExit(await run(endpoints, 'put', 'b', '1', '--token-file', tokenFile), 0, 'created')
  const env = { QUORATE_KV_TOKEN: token, QUORATE_KV_ENDPOINTS: cluster.endpoints }
  const status = new TestProcess([bundle, 'status'], { env })
  expectExit({ code: await status.exited, output: status.output }, 0, 'node n1 is leader')
})

test('does not start off loopback without a token, or with a weak one', async () => {
  const args = [...cluster.startArgs(1), '--http=0.0.0.0:1']
  expectExit(await run(...args), 2, 'the API needs a token. Set QUORATE_KV_TOKEN')
  const weak = join(directory, 'weak')
  writeFileSync(weak, 'hunter2')
  expectExit(await run(...args, '--token-file', weak), 2, /^(?!.*hunter2).*at least 16/)
})
