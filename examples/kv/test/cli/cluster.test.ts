import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import {
  bundle,
  eventually,
  expectExit,
  run,
  stubServer,
  TestCluster,
  TestProcess,
} from '../support/cluster.ts'
import { nodeStatus } from '../support/node-status.ts'

test('changes members, transfers leadership and takes snapshots, even with a node down', async () => {
  const cluster = await TestCluster.start(3, 1)
  const kv = (...args: string[]) => run(...args, '--endpoints', cluster.endpoints)
  cluster.startNode(4, '--learner')
  await cluster.ready(4)
  await cluster.converged([1, 4])
  expectExit(await kv('members'), 0, /^n4 +learner /m)
  expectExit(await kv('members', 'promote', 'n4'), 0, /^n4 +voter /m)
  await cluster.announced(2)
  await cluster.process(1).kill()
  // A transfer must finish within one election timeout, which can fail on a loaded machine.
  await eventually(async () => (await kv('transfer', 'n4')).output === 'node n4 is leader\n')
  expectExit(await kv('status'), 0, /3 of 4 nodes reachable; node n4 is leader[^]*^n1 .*unreachable$/m)
  expectExit(await kv('snapshot'), 1, /^node n4: snapshot at index \d+$/m)
  expect(await kv('members', 'remove', 'n1')).toEqual({
    code: 0,
    output: expect.not.stringMatching(/^n1 /m) as string,
  })
  expectExit(await kv('members', 'remove', 'n1'), 1, 'No member is named "n1"')
})

test('counts a node with two HTTP addresses once', async () => {
  const cluster = await TestCluster.start(1)
  const kv = (...args: string[]) =>
    run(...args, `--endpoints=localhost:${cluster.httpPort(1)},${cluster.endpoints}`)
  await cluster.announced(1)
  expectExit(await kv('members'), 0, cluster.endpoints)
  expectExit(await kv('status'), 0, '1 of 1 nodes reachable')
})

test('abandons a pending request on Ctrl-C', async () => {
  // The server never responds.
  const server = createServer()
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const command = new TestProcess([
    bundle,
    'members',
    `--endpoints=127.0.0.1:${(server.address() as AddressInfo).port}`,
  ])
  await once(server, 'request')
  expect(await command.kill('SIGINT')).toBe(2)
  expect(command.output).toContain('Interrupted')
})

test.each(['status', 'watch', 'snapshot', 'members', 'transfer'])(
  '%s exits with 2 if the server is not a KV node',
  async (command) => {
    expectExit(await run(command, '--endpoints', await stubServer()), 2, 'not a KV node')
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

test('exits with 1 if there is no leader or a snapshot fails', async () => {
  const address = await stubServer({
    '/members': [200, { members: ['n1', 'n2'].map((name) => ({ name, http: null })) }],
    '/status': [200, nodeStatus(1, { leader: null })],
    '/snapshot': [500, { error: 'Disk full' }],
  })
  expectExit(await run('status', '--endpoints', address), 1, /^n2 +unknown +unreachable/m)
  expectExit(await run('status', '--json', '--endpoints', address), 1, '"status":null')
  expectExit(await run('snapshot', '--endpoints', address), 1, `node n1: ${address}: Disk full`)
})
