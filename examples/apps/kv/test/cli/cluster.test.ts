import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { freeBasePort } from '../../../../../tools/support/ports.ts'
import { TestProcess } from '../../../../../tools/support/processes.ts'
import { temporaryDirectory } from '../../../../../tools/support/temporary.ts'
import { httpAddress } from '../../cli/local-node.ts'
import { fetchStatus } from '../../client.ts'
import { bundle, eventually, expectExit, run, stubServer, TestCluster } from '../support/cluster.ts'
import { nodeStatus } from '../support/node-status.ts'

test('the quorate-raft command backs up a cluster, and `up` lets empty nodes join the restored one', async () => {
  const [original, directory, port] = [
    await TestCluster.start(2),
    temporaryDirectory(),
    await freeBasePort(3),
  ]
  const file = join(directory, 'kv.backup')
  await original.announced(1)
  const { json } = await original.request(1, 'PUT', '/kv/a', 'kept')
  expect(await original.quorate(2, 'backup', file)).toMatchObject({ code: 0 })
  const restore = ['restore', file, join(directory, 'n2'), '--name=n2']
  expect(await original.quorate(2, ...restore)).toMatchObject({ code: 0 })

  // The old cluster is still running. The backup has its HTTP addresses, under the same names.
  const up = new TestProcess([bundle, 'up', '--nodes=3', `--port=${port}`, `--data=${directory}`])
  onTestFinished(async () => void (await up.kill('SIGINT')))
  const endpoints = `--endpoints=127.0.0.1:${port}`
  await eventually(
    async () => (await fetchStatus(httpAddress(port, 1), 5000))?.voters.length === 3,
    () => up.output,
  )
  expectExit(await run('get', 'a', '--json', endpoints), 0, `"kept","version":${String(json['version'])}`)
  expect((await run('status', endpoints)).output).not.toContain(original.httpAddress(2))

  await eventually(
    () => up.stdout.includes('src/cli/main.ts'),
    () => up.output,
  )
  const [, printedArgs = ''] = /^ {2}node (.+)$/m.exec(up.stdout)!
  const { out } = await new TestProcess(printedArgs.split(' ')).result()
  expect(out.match(/^n\d/gm)).toHaveLength(3)
})

test('shows a learner and a node that is down', async () => {
  const cluster = await TestCluster.start(1, 2)
  for (const id of [2, 3]) cluster.startNode(id, '--learner')
  for (const id of [2, 3]) await cluster.ready(id)
  await cluster.announced(1)
  await cluster.process(3).kill()
  // Node 1 responds at both addresses.
  const endpoints = `--endpoints=localhost:${cluster.httpPort(1)},${cluster.endpoints}`
  const table = /^2 of 3 nodes reachable; node n1 is leader[^]*^n2 +\S+ +learner [^]*^n3 .*unreachable$/m
  expectExit(await run('status', endpoints), 0, table)
})

test('every command reports a lost quorum before its timeout', { timeout: 60_000 }, async () => {
  const cluster = await TestCluster.start(3)
  const kv = (commandLine: string) => run('--endpoints', cluster.endpoints, ...commandLine.split(' '))
  await cluster.request(1, 'PUT', '/kv/a', 'kept')
  await cluster.converged([1, 2, 3])
  await Promise.all([2, 3].map((id) => cluster.process(id).kill()))
  await eventually(async () => (await cluster.request(1, 'GET', '/ready')).json['health'] === 'no-quorum')

  // A command that waited for its timeout would outlast the test.
  const commands = ['put a b', 'get a', 'get --prefix a', 'del --prefix b']
  for (const result of await Promise.all(commands.map((command) => kv(`${command} --timeout=60`))))
    expectExit(result, 1, /^Node n1 is not ready: no-quorum. Restart or reconnect the other voters.*\n$/)
  for (const command of ['status', 'watch --seconds=1'])
    expectExit(await kv(command), 1, '1 of 3 nodes reachable; the quorum is lost')
  expectExit(await kv('get a --consistency=local'), 0, /^kept$/)
})

test('warns that a write without a response may have been applied', async () => {
  const server = createServer(({ method }, response) =>
    method === 'GET' ? response.end() : response.destroy(),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const endpoints = `--endpoints=127.0.0.1:${(server.address() as AddressInfo).port}`
  expectExit(await run('put', 'a', 'b', endpoints), 2, 'The request may have been applied')
})

test('abandons a pending request on Ctrl-C', async () => {
  // The server never responds.
  const server = createServer()
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const command = new TestProcess([
    bundle,
    'get',
    'a',
    `--endpoints=127.0.0.1:${(server.address() as AddressInfo).port}`,
  ])
  await once(server, 'request')
  expect(await command.kill('SIGINT')).toBe(2)
  expect(command.output).toContain('Interrupted')
})

test.each(['status', 'watch'])('%s exits with 2 if the server is not a KV node', async (command) => {
  expectExit(await run(command, '--endpoints', await stubServer()), 2, 'not a KV node')
})

test('status prints the error of a node that is not a member', async () => {
  const address = await stubServer({ '/members': [503, { error: 'Not a member', fix: 'Try another node' }] })
  expectExit(
    await run('status', '--timeout=1', '--endpoints', address),
    2,
    `${address}: Not a member. Try another node`,
  )
})

test('exits with 1 if there is no leader', async () => {
  const address = await stubServer({
    '/members': [200, { members: ['n1', 'n2'].map((name) => ({ name, http: null })) }],
    '/status': [200, nodeStatus(1, { leader: null })],
  })
  expectExit(await run('status', '--endpoints', address), 1, /^n2 +unknown +unreachable/m)
  expectExit(await run('status', '--json', '--endpoints', address), 1, '"status":null')
})
