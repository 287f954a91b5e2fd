/** Hosts on real sockets and directories. */

import { createReadStream, existsSync } from 'node:fs'
import { openHost, type OpenHostOptions, openNode, recoverCluster } from 'quorate/node'
import { expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../support/temporary.ts'
import { counter, freeAddress, secret } from './nodes.ts'

type Options = OpenHostOptions<number, number, null, number>

const common = {
  heartbeatIntervalMs: 100,
  electionTimeoutMs: 1000,
  timeoutMs: 30_000,
  logger: false,
} as const

async function open(options: Pick<Options, 'name' | 'directory'> & Partial<Options>) {
  const host = await openHost({ ...common, stateMachine: counter, ...options })
  onTestFinished(() => host.stop({ transfer: false }))
  return host
}

test('hosts keep their groups across a restart, and move one to a new host', async () => {
  const members = { a: await freeAddress(), b: await freeAddress(), c: await freeAddress() }
  const options = ['a', 'b', 'c'].map((name) => ({ name, directory: temporaryDirectory(), members, secret }))
  const first = await Promise.all(options.map(open))
  for (const [i, host] of first.entries()) {
    await host.createGroup(`g${i}`)
    await (await host.group(`g${i}`)).propose(i + 1)
  }
  await Promise.all(first.map((host) => host.stop()))
  await Promise.all(options.map(open))
  const d = await open({
    name: 'd',
    directory: temporaryDirectory(),
    listen: await freeAddress(),
    members,
    secret,
  })
  await d.moveReplica('g2', { from: 'a', to: 'd' })
  expect(await (await d.group('g2')).read(null)).toBe(3)
  expect(d.groups().map(({ hosts }) => hosts.join(''))).toEqual(['abc', 'abc', 'bcd'])
})

test("a host and a node refuse each other's directory", async () => {
  const [ofHost, ofNode] = [1, 2].map(() => ({ name: 'a', directory: temporaryDirectory() })) as [
    Options,
    Options,
  ]
  await (await open(ofHost)).stop()
  await (await openNode({ ...ofNode, stateMachine: counter() })).stop()
  await expect(open(ofNode)).rejects.toThrow(/openNode/)
  await expect(openNode({ ...ofHost, stateMachine: counter() })).rejects.toThrow(/openHost/)
  await expect(recoverCluster({ ...ofHost, acceptDataLoss: true })).rejects.toThrow(/openHost/)
})

test('a host and a node cannot join each other', async () => {
  const [hostAddress, nodeAddress] = [await freeAddress(), await freeAddress()]
  await open({ name: 'host', directory: temporaryDirectory(), listen: hostAddress })
  await using _ = await openNode({
    ...common,
    name: 'node',
    directory: temporaryDirectory(),
    listen: nodeAddress,
    stateMachine: counter(),
  })
  const joining = { name: 'new', directory: temporaryDirectory(), listen: await freeAddress() }
  const rejection = {
    code: 'ERR_JOIN',
    reason: 'rejected',
    message: expect.stringMatching(/RaftHost/) as string,
  }
  await expect(open({ ...joining, join: [nodeAddress] })).rejects.toMatchObject(rejection)
  await expect(
    openNode({ ...common, ...joining, join: [hostAddress], stateMachine: counter() }),
  ).rejects.toMatchObject(rejection)
})

test('rejects a backup file that does not exist', async () => {
  const directory = temporaryDirectory()
  const host = await open({ name: 'a', directory })
  await expect(host.createGroup('g', { backup: createReadStream(`${directory}/missing`) })).rejects.toThrow(
    /ENOENT/,
  )
  expect(host.groups()).toEqual([])
})

test.each<[object, RegExp]>([
  [{ stateMachine: counter() }, /`stateMachine` to be a function/],
  [{ quiesceAfterMs: 0 }, /`quiesceAfterMs`/],
  [{ maxConcurrentSnapshots: 0 }, /`maxConcurrentSnapshots`/],
  [{ onReplicaDeleted: true }, /`onReplicaDeleted`/],
  [{ bootstrap: {} }, /Unknown option `bootstrap`/],
  [{ random: Math.random }, /Unknown option `random`/],
  [{ raft: { maxInflightMsgs: -1 } }, /`maxInflightMsgs`/],
  [{ maxCommandBytes: 16 * 2 ** 20 - 4096 }, /`maxCommandBytes`/],
])('rejects the options %o, and leaves no log behind', async (options, message) => {
  const directory = temporaryDirectory()
  await expect(open({ name: 'a', directory, ...options })).rejects.toThrow(message)
  expect(existsSync(`${directory}/raft`)).toBe(false)
})
