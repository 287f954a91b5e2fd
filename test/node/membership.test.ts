/** Bootstrapping, joining and returning to a cluster through `openNode`. */

import { readdirSync, rmSync } from 'node:fs'
import { expect, test } from 'vitest'
import { until } from '../support/recorder.ts'
import { bootstrapCluster, freeAddress, Member, untilMembers } from './nodes.ts'

test('a single node without addresses is durable, and can grow', async () => {
  const a = await Member.create('a', { listen: undefined })
  const first = await a.open()
  await first.propose(5)
  await first.stop()
  expect(readdirSync(a.directory)).toEqual(['raft'])

  const b = await Member.create('b', { join: [a.address] })
  const node = await a.open({ listen: a.address, join: [b.address] })
  expect(await node.read(null)).toBe(5)
  await until(() => node.health() === 'ready', 'readiness')
  const joiner = await b.open()
  await untilMembers(node, 'a:voter b:learner')
  expect((await joiner.propose(1)).result).toBe(6)
  expect([a.logs.warn, b.logs.warn]).toEqual([[], []])
})

test('initial members start one after another, and resume after all have stopped', async () => {
  const { members, nodes } = await bootstrapCluster()
  await nodes[2].propose(5)
  expect(nodes[0].members()).toEqual(
    members.map(({ name, address }, index) => ({ id: index + 1, name, address, role: 'voter' })),
  )
  expect(members.flatMap(({ handshakeWarnings }) => handshakeWarnings)).toEqual([])
  await Promise.all(nodes.map((node) => node.stop({ transfer: false })))
  const [b] = [await members[1].open(), await members[2].open()]
  expect(await b.read(null)).toBe(5)
})

test('a node joins through a follower, after the log was compacted', async () => {
  const { members, nodes } = await bootstrapCluster({ snapshots: false })
  await nodes[0].propose(5)
  for (const node of nodes) await node.barrier().then(() => node.snapshot())
  const follower = members[nodes.findIndex(({ name, leader }) => name !== leader)]!
  const joiner = await (await Member.create('d', { join: [await freeAddress(), follower.address] })).open()
  await untilMembers(joiner, 'a:voter b:voter c:voter d:learner')
  expect(await joiner.read(null)).toBe(5)
  expect(joiner.metrics().snapshotsInstalled).toBe(1)
})

test.for(['up', 'down'])(
  'a wiped initial member returns under a new id if its peers are %s at first',
  async (peers) => {
    const { members, nodes } = await bootstrapCluster()
    await nodes[0].propose(5)
    for (const node of peers === 'up' ? [nodes[0]] : nodes) await node.stop({ transfer: false })
    rmSync(members[0].directory, { recursive: true })
    const returned = await members[0].open()
    const [second] = peers === 'up' ? [nodes[1]] : [await members[1].open(), await members[2].open()]
    await untilMembers(returned, 'a:voter b:voter c:voter')
    await until(() => returned.members().some(({ id, role }) => id === returned.id && role === 'voter'))
    expect(returned.id).not.toBe(nodes[0].id)
    await second.stop()
    expect((await returned.propose(1)).result).toBe(6)
    expect(members.flatMap(({ handshakeWarnings }) => handshakeWarnings)).toEqual([])
  },
)

test('a wiped joiner returns under its name with a new id', async () => {
  const { members, nodes } = await bootstrapCluster()
  const d = await Member.create('d', { join: [members[0].address] })
  const first = await d.open()
  await untilMembers(first, 'a:voter b:voter c:voter d:learner')
  await first.propose(5)
  await first.stop()
  rmSync(d.directory, { recursive: true })
  const returned = await d.open()
  await until(() => nodes[0].members().some(({ id }) => id === returned.id))
  expect(nodes[0].members().map(({ id }) => id)).toEqual([1, 2, 3, returned.id])
  expect(returned.id).not.toBe(first.id)
  expect(await returned.read(null)).toBe(5)
  expect([...members, d].flatMap(({ handshakeWarnings }) => handshakeWarnings)).toEqual([])
})

test.each(['voter', 'learner'] as const)(
  'a %s restarts at another address and keeps its role',
  async (role) => {
    const a = await Member.create('a', { voterCount: 2 })
    const node = await a.found()
    const b = await Member.create('b', { join: [a.address], role })
    const first = await b.open()
    await untilMembers(first, `a:voter b:${role}`)
    await first.stop()
    const address = await freeAddress()
    const moved = await b.open({ listen: address })
    await until(() => node.members()[1]?.address === address, 'the new address', 30_000)
    await node.propose(5)
    expect(await moved.read(null)).toBe(5)
    await until(() => moved.health() === 'ready', 'readiness')
    expect(node.members()[1]).toEqual({ id: first.id, name: 'b', address, role })
  },
)

test('all initial members restart at other addresses', async () => {
  const { members, nodes } = await bootstrapCluster()
  await nodes[0].propose(5)
  await Promise.all(nodes.map((node) => node.stop({ transfer: false })))
  const addresses = { a: await freeAddress(), b: await freeAddress(), c: await freeAddress() }
  const [a] = await Promise.all(members.map((member) => member.open({ members: addresses })))
  expect(await a!.read(null)).toBe(5)
  const recorded = (): string =>
    a!
      .members()
      .map(({ address }) => address)
      .join()
  await until(() => recorded() === Object.values(addresses).join(), 'the new addresses', 30_000)
})

test('errors refer to members by name, not by their generated ids', async () => {
  const first = await Member.create('first')
  const leader = await first.found()
  const learner = await (await Member.create('joiner')).open({ join: [first.address], role: 'learner' })
  await untilMembers(learner, 'first:voter joiner:learner')
  await expect(leader.transferLeadership('joiner')).rejects.toThrow('Node joiner is not a voter')
})
