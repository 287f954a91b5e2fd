import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../../../../test/support/temporary.ts'
import { TestProcess } from '../../../../test/support/child.ts'
import { nodeName } from '../../cli/local-node.ts'
import { bundle, eventually, expectExit, run, stubServer, TestCluster } from '../support/cluster.ts'
import { nodeStatus } from '../support/node-status.ts'

test('changes members and transfers leadership, even with a node down', async () => {
  const cluster = await TestCluster.start(3, 1)
  const kv = (...args: string[]) => run(...args, '--endpoints', cluster.endpoints)
  cluster.startNode(4, '--learner')
  await cluster.ready(4)
  await cluster.converged([1, 4])
  expectExit(await kv('member', 'list'), 0, /^n4 +learner /m)
  expectExit(await kv('member', 'promote', 'n4'), 0, /^n4 +voter /m)
  await cluster.announced(2)
  await cluster.process(1).kill()
  // A transfer must finish within one election timeout, which can fail on a loaded machine.
  await eventually(async () => (await kv('transfer', 'n4')).output === 'node n4 is leader\n')
  expectExit(await kv('status'), 0, /3 of 4 nodes reachable; node n4 is leader[^]*^n1 .*unreachable$/m)
  expect(await kv('member', 'remove', '1')).toEqual({
    code: 0,
    output: expect.not.stringMatching(/^n1 /m) as string,
  })
  for (const member of ['n1', '1'])
    expectExit(await kv('member', 'remove', member), 1, `No member has the name or ID '${member}'`)
})

test('every command reports a lost quorum before its timeout', async () => {
  const cluster = await TestCluster.start(5)
  const kv = (commandLine: string) => run('--endpoints', cluster.endpoints, ...commandLine.split(' '))
  await cluster.request(1, 'PUT', '/kv/a', 'kept')
  await cluster.converged([1, 2, 3, 4, 5])
  const leader = await cluster.leader(1)
  const victims = [1, 2, 3, 4, 5].filter((id) => id !== leader).slice(1)
  await Promise.all(victims.map((id) => cluster.process(id).kill()))

  const lost = 'The quorum is lost: 2 of 5 voters reachable, 3 needed'
  const file = join(temporaryDirectory(), 'backup')
  const start = performance.now()
  await Promise.all(
    ['put a b', 'get a', 'del --prefix b', 'member remove n1', 'transfer', `snapshot save ${file}`].map(
      async (command) =>
        expectExit(
          await kv(`${command} --timeout=60`),
          1,
          `${lost}. Restart or reconnect the others: ${victims.map(nodeName).join(', ')}`,
        ),
    ),
  )
  expect(performance.now() - start).toBeLessThan(60_000)
  for (const command of ['status', 'member list', 'watch --seconds=1']) expectExit(await kv(command), 1, lost)
  expect(await kv('put a c')).toEqual({
    code: 1,
    output: expect.not.stringContaining('may have been') as string,
  })
  expectExit(await kv('get a --consistency=local'), 0, /^kept$/)
  expectExit(await kv(`snapshot save ${file} --consistency=local`), 0, 'saved')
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

test('counts a node with two HTTP addresses once', async () => {
  const cluster = await TestCluster.start(1)
  const kv = (...args: string[]) =>
    run(...args, `--endpoints=localhost:${cluster.httpPort(1)},${cluster.endpoints}`)
  await cluster.announced(1)
  expectExit(await kv('member', 'list'), 0, cluster.endpoints)
  expectExit(await kv('status'), 0, '1 of 1 node reachable')
})

test('abandons a pending request on Ctrl-C', async () => {
  // The server never responds.
  const server = createServer()
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const command = new TestProcess([
    bundle,
    'member',
    'list',
    `--endpoints=127.0.0.1:${(server.address() as AddressInfo).port}`,
  ])
  await once(server, 'request')
  expect(await command.kill('SIGINT')).toBe(2)
  expect(command.output).toContain('Interrupted')
})

test.each(['status', 'watch', 'member list', 'transfer'])(
  '%s exits with 2 if the server is not a KV node',
  async (command) => {
    expectExit(await run(...command.split(' '), '--endpoints', await stubServer()), 2, 'not a KV node')
  },
)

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

test('status exits with 1 if a node belongs to another cluster', async () => {
  const first = await stubServer({ '/members': [200, { members: [] }], '/status': [200, nodeStatus(1)] })
  const second = await stubServer({ '/status': [200, nodeStatus(2, { clusterId: '0000000000001' })] })
  for (const flags of [[], ['--json']])
    expectExit(
      await run('status', ...flags, `--endpoints=${first},${second}`),
      1,
      'node n2 belongs to another cluster; node n1 is leader',
    )
})
