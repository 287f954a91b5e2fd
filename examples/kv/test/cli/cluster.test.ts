import { expect, test } from 'vitest'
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
  const kv = (...args: string[]) => run(...args, '--at', cluster.endpoints)
  cluster.startNode(4, '--join')
  expectExit(await kv('members', 'add', '4', cluster.raftAddress(4), '--learner'), 0, /^4 +learner /m)
  expectExit(await kv('members', 'promote', '4'), 0, /^4 +voter /m)
  await cluster.announced(2)
  await cluster.process(1).kill()
  // A transfer must finish within one election timeout, which can fail on a loaded machine.
  await eventually(async () => (await kv('transfer', '4')).output === 'node 4 is leader\n')
  expectExit(await kv('status'), 0, /3 of 4 nodes reachable; node 4 is leader[^]*^1 .*unreachable$/m)
  expectExit(await kv('snapshot'), 1, /^node 4: snapshot at index \d+$/m)
  expect(await kv('members', 'remove', '1')).toEqual({
    code: 0,
    output: expect.not.stringMatching(/^1 /m) as string,
  })
})

test('counts a node with two names once, and reports a change that has no effect', async () => {
  const cluster = await TestCluster.start(1)
  const kv = (...args: string[]) => run(...args, `--at=localhost:${cluster.httpPort(1)},${cluster.endpoints}`)
  await cluster.announced(1)
  expectExit(await kv('members'), 0, cluster.endpoints)
  expectExit(await kv('status'), 0, '1 of 1 nodes reachable')
  expectExit(await kv('members', 'add', '1', cluster.raftAddress(1)), 0, 'unchanged')
  const moved = await kv('members', 'add', '1', '127.0.0.1:1')
  expect([moved.code, moved.output]).toEqual([0, expect.not.stringContaining('unchanged')])
})

test('reports an unreachable new member through both leader and follower', async () => {
  const cluster = await TestCluster.start(2)
  const leader = await cluster.leader(1)
  const follower = 3 - leader
  await cluster.announced(follower)
  const add = (via: number, flag: string) =>
    run('members', 'add', '5', '127.0.0.1:1', flag, '--at', cluster.httpAddress(via))
  expectExit(await add(follower, '--timeout=1'), 1, 'Cannot reach node 5 at 127.0.0.1:1')
  expectExit(await add(leader, '--learner'), 0, 'Cannot reach node 5 at 127.0.0.1:1')
})

test('abandons a pending request on Ctrl-C', async () => {
  const cluster = await TestCluster.start(1)
  const command = new TestProcess([bundle, 'members', 'add', '5', '127.0.0.1:1', '--at', cluster.endpoints])
  await eventually(async () => (await cluster.request(1, 'GET', '/members')).text.includes('"id":5'))
  expect(await command.kill('SIGINT')).toBe(2)
  expect(command.output).toContain('Interrupted')
})

test.each(['status', 'watch', 'snapshot', 'members', 'transfer'])(
  '%s exits with 2 if the server is not a KV node',
  async (command) => {
    expectExit(await run(command, '--at', await stubServer()), 2, 'not a KV node')
  },
)

test('status prints the error of a node that is not a member', async () => {
  const address = await stubServer({ '/members': [503, { error: 'Not a member', fix: 'Try another node' }] })
  expectExit(
    await run('status', '--timeout=1', '--at', address),
    2,
    `${address}: Not a member. Try another node`,
  )
})

test('exits with 1 if there is no leader or a snapshot fails', async () => {
  const address = await stubServer({
    '/members': [200, { members: [1, 2].map((id) => ({ id, http: null })) }],
    '/status': [200, nodeStatus(1, { leader: null })],
    '/snapshot': [500, { error: 'Disk full' }],
  })
  expectExit(await run('status', '--at', address), 1, /^2 +unknown +unreachable/m)
  expectExit(await run('status', '--json', '--at', address), 1, '"status":null')
  expectExit(await run('snapshot', '--at', address), 1, `node 1: ${address}: Disk full`)
})
