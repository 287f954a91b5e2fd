import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { fastify } from 'fastify'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { TestProcess } from '../../../../test/support/child.ts'
import { temporaryDirectory } from '../../../../test/support/temporary.ts'
import { httpAddress } from '../../cli/local-node.ts'
import { findJoiners } from '../../cli/up.ts'
import { fetchStatus } from '../../client.ts'
import { sendError } from '../../server/errors.ts'
import { clusterRoutes } from '../../server/routes/cluster.ts'
import { announcedAddress, startService } from '../../server/service.ts'
import { bundle, eventually, expectExit, randomBasePort, run, TestCluster } from '../support/cluster.ts'

const original = await TestCluster.create(2, 0, afterAll)
const value = 'x'.repeat(2 ** 20)

beforeAll(async () => {
  await original.startAll()
  await original.announced(1)
  await original.request(1, 'PUT', '/kv/a', value)
})

const download = async () =>
  Buffer.from(await (await fetch(`http://${original.httpAddress(2)}/backup`)).arrayBuffer())

test('restores a backup as a new cluster that has the same names, while the old one is running', async () => {
  const directory = temporaryDirectory()
  const file = join(directory, 'kv.backup')
  const { headers } = await original.request(1, 'GET', '/kv/a')
  expectExit(
    await run('snapshot', 'save', file, '--endpoints', original.endpoints),
    0,
    /^saved .* at index \d+/,
  )
  expect([readdirSync(directory), statSync(file).mode & 0o777]).toEqual([['kv.backup'], 0o600])
  await original.request(1, 'PUT', '/kv/later', 'x')

  const restored = await TestCluster.create(1, 1)
  const restore = () => run('snapshot', 'restore', file, '--name=n1', `--data=${restored.dataDirectory(1)}`)
  expectExit(await restore(), 0, 'Start node n1')
  expectExit(await restore(), 1, 'already has a log')
  await restored.startAll()

  // This node joins but never announces an HTTP address. The backup has one for its name.
  const service = await startService({
    name: 'n2',
    cluster: 'kv',
    directory: restored.dataDirectory(2),
    listen: restored.raftAddress(2),
    join: [restored.raftAddress(1)],
    heartbeatIntervalMs: 100,
    electionTimeoutMs: 500,
    wal: { segmentSize: 2 ** 20 },
  })
  onTestFinished(() => service.node.stop())
  await eventually(async () => (await announcedAddress(service, 'n1')) === restored.httpAddress(1))
  expectExit(await run('status', '--endpoints', restored.endpoints), 0, /^1 of 2 nodes[^]*^n2 +unknown /m)
  await service.node.stop()

  restored.startNode(2)
  await restored.ready(2)
  const copy = await restored.request(2, 'GET', '/kv/a')
  expect([copy.text === value, copy.headers.etag]).toEqual([true, headers.etag])
  expect((await restored.request(2, 'PUT', '/kv/later', 'y')).status).toBe(201)
  expect((await original.request(2, 'GET', '/kv/later')).text).toBe('x')
  await restored.announced(2)
  expect((await restored.request(2, 'GET', '/members')).json).toMatchObject({
    members: [1, 2].map((id) => ({ http: restored.httpAddress(id) })),
  })
})

test('up lets the empty nodes join a restored node', async () => {
  const [directory, port] = [temporaryDirectory(), randomBasePort()]
  const args = [bundle, 'snapshot', 'restore', '-', '--name=n2', `--data=${join(directory, 'n2')}`]
  execFileSync(process.execPath, args, { input: await download() })
  expect(await findJoiners(directory, 3)).toEqual([1, 3])
  const up = new TestProcess([bundle, 'up', '--nodes=3', `--port=${port}`, `--data=${directory}`])
  onTestFinished(async () => void (await up.kill('SIGINT')))
  for (const id of [1, 2, 3])
    await eventually(
      async () => {
        const status = await fetchStatus(httpAddress(port, id), 5000)
        return status?.voters.length === 3 && status.bytes >= value.length
      },
      () => up.output,
    )
})

test('snapshot status verifies a backup', async () => {
  const [file, backup] = [join(temporaryDirectory(), 'kv.backup'), await download()]
  writeFileSync(file, backup)
  expectExit(await run('snapshot', 'status', file), 0, /is valid: cluster \w+ at index \d+/)
  writeFileSync(file, backup.subarray(0, -1))
  expectExit(await run('snapshot', 'status', file), 1, 'truncated')
})

test.each([
  ['is corrupt', 1, 'is corrupt'],
  ['is interrupted', 2, 'ECONNRESET'],
])('keeps the previous backup if the download %s', async (fault, exitCode, message) => {
  const backup = (await download()).fill(0, 500_000, 500_001)
  const server = createServer(({ url }, response) => {
    if (!url?.startsWith('/backup')) response.end()
    else if (fault === 'is corrupt') response.end(backup)
    else response.write(backup.subarray(0, 1000), () => response.destroy())
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const directory = temporaryDirectory()
  const file = join(directory, 'kv.backup')
  writeFileSync(file, 'previous')
  const endpoints = `--endpoints=127.0.0.1:${(server.address() as AddressInfo).port}`
  expectExit(await run('snapshot', 'save', file, endpoints), exitCode, message)
  expect([readdirSync(directory), readFileSync(file, 'utf8')]).toEqual([['kv.backup'], 'previous'])
})

test('responds with 503 if the node refuses the backup', async () => {
  const layout = await TestCluster.create(1)
  const service = await startService({
    name: 'n1',
    directory: layout.dataDirectory(1),
    wal: { segmentSize: 2 ** 20 },
  })
  onTestFinished(() => service.node.stop())
  // Without a quorum, the node would wait ten seconds before it refuses.
  const backup = service.node.backup.bind(service.node)
  service.node.backup = () => backup({ signal: AbortSignal.abort() })
  const app = fastify().setErrorHandler(sendError).register(clusterRoutes, { service })
  const response = await app.inject('/backup')
  expect([response.statusCode, response.json()]).toMatchObject([503, { code: 'ERR_REFUSED' }])
})

test('does not create the data directory if the backup is missing', async () => {
  const data = join(temporaryDirectory(), 'data')
  expectExit(await run('snapshot', 'restore', 'missing', '--name=n1', `--data=${data}`), 2, 'ENOENT')
  expect(existsSync(data)).toBe(false)
})
