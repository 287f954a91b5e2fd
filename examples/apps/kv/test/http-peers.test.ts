/** `--transport http`, with real processes. */

import { rmSync } from 'node:fs'
import { expect, test } from 'vitest'
import { withHttpTransport } from '../cli/http-peers.ts'
import type { ServiceOptions } from '../server/service.ts'
import { eventually, expectExit, run, TestCluster } from './support/cluster.ts'

const [secret, token] = ['secret-of-the-nodes', 'token-of-the-clients']

async function createCluster(voters: number, spares = 0): Promise<TestCluster> {
  const cluster = await TestCluster.create(voters, spares)
  cluster.transport = 'http'
  return cluster
}

test('forwards requests, and recovers from a crash and from a lost disk', async () => {
  const cluster = await createCluster(3)
  await cluster.startAll()
  const leader = await cluster.leader(1)
  const [a, b] = [1, 2, 3].filter((id) => id !== leader) as [number, number]
  const large = 'x'.repeat(2 ** 20)
  expect((await cluster.request(a, 'PUT', '/kv/large', large)).status).toBe(201)
  expect((await cluster.request(b, 'GET', '/kv/large')).text).toBe(large)

  await cluster.process(leader).kill()
  await eventually(async () => (await cluster.request(a, 'PUT', '/kv/b', 'later')).status < 300)
  cluster.startNode(leader)
  await cluster.ready(leader)
  expect((await cluster.request(leader, 'GET', '/kv/b')).text).toBe('later')

  for (const id of [leader, b]) await cluster.request(id, 'POST', '/snapshot')
  await cluster.process(a).kill()
  rmSync(cluster.dataDirectory(a), { recursive: true })
  cluster.startNode(a)
  await cluster.ready(a)
  await cluster.converged([1, 2, 3])
  const { id, voters, firstIndex } = (await cluster.request(a, 'GET', '/status')).json
  expect(id).not.toBe(a)
  expect(voters).toHaveLength(3)
  expect(firstIndex, 'the node has received a snapshot').toBeGreaterThan(4)
  expect(await cluster.process(a).kill('SIGTERM')).toBe(0)
})

test('admits a node and the quorate-raft command with the secret, but not with the token', async () => {
  const cluster = await createCluster(1, 1)
  cluster.env = { QUORATE_SECRET: secret, QUORATE_KV_TOKEN: token }
  await cluster.startAll()
  const asClient = await cluster.request(1, 'POST', '/raft/describe', '', {
    authorization: `Bearer ${token}`,
  })
  expect(asClient.status).toBe(403)

  cluster.env = { QUORATE_SECRET: token }
  expect((await cluster.quorate(1, 'status')).error).toContain('a different `secret`')
  const intruder = cluster.startNode(2)
  expectExit(
    { code: await intruder.exited, output: intruder.output },
    2,
    'has a different secret or cluster name',
  )

  cluster.env = { QUORATE_SECRET: secret }
  cluster.startNode(2, '--learner')
  await cluster.ready(2)
  for (const args of [
    ['member', 'promote', 'n2'],
    ['backup', `${cluster.dataDirectory(1)}.backup`],
  ])
    expect(await cluster.quorate(2, ...args)).toMatchObject({ code: 0 })
  // The members learn of each other's health from periodic reports.
  await expect.poll(() => cluster.quorate(2, 'status'), { timeout: 20_000 }).toMatchObject({ code: 0 })
  expect((await cluster.request(2, 'GET', '/status')).json['voters']).toEqual(['n1', 'n2'])
})

test('explains why a node with another transport cannot join', async () => {
  const [tcp, http] = [await TestCluster.create(1, 1), await createCluster(1, 1)]
  await Promise.all([tcp.startAll(), http.startAll()])
  for (const address of [tcp.raftAddress(1), tcp.httpAddress(1)])
    expectExit(await run(...http.startArgs(2), `--join=${address}`), 2, 'must use the same transport')
  expectExit(await run(...tcp.startArgs(2), `--join=${http.raftAddress(1)}`), 2, 'uses --transport http')
})

const http = { host: '127.0.0.1', port: 8000 }

test.each<[Partial<ServiceOptions>, string | undefined, string]>([
  [{ tls: { ca: 'a', cert: 'b', key: 'c' } }, undefined, '--tls options do not apply'],
  [{ members: { n1: '127.0.0.1:9000' } }, undefined, '--members takes HTTP addresses'],
  [{ advertise: '0.0.0.0:8000', secret }, undefined, 'peers cannot connect to 0.0.0.0:8000'],
  [{ join: ['10.0.0.2:8000'] }, undefined, 'needs a secret'],
  [{}, token, 'needs a secret'],
  [{ secret: 'short' }, undefined, 'at least 16 characters'],
  [{ secret: token }, token, 'differ from the API token'],
])('refuses %o with the token %s', (options, apiToken, message) => {
  const api = { http, advertiseHttp: http, token: apiToken }
  expect(() => withHttpTransport({ name: 'n1', directory: 'data', ...options }, api)).toThrow(message)
})
