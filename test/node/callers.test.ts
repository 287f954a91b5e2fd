/** Callers that ask for what cannot be, do not wait, or ask at the same time. */

import type { Entry, MembershipChange, MemStorage } from 'quorate'
import { TransportError } from 'quorate/tcp'
import { MemTransport } from 'quorate/testing'
import { afterEach, expect, test } from 'vitest'
import { decodeProposed, encodeProposals } from '../../src/node/batch-question.ts'
import { sealOpen, unseal } from '../../src/node/envelope.ts'
import { decodeAnswer, encodeQuestion } from '../../src/node/questions.ts'
import { DriverCluster } from '../support/driver-cluster.ts'

let cluster: DriverCluster
afterEach(() => cluster.stop())

test('of two who hand leadership over at once, nobody waits for what cannot come any more', async () => {
  // Who takes over has an election timeout for it: 100 ms are too few on a busy machine.
  cluster = await DriverCluster.start(3, { electionTimeoutMs: 500 })
  const leader = await cluster.leader()
  const [one, other] = await cluster.followers()
  const begin = performance.now()
  const both = await Promise.allSettled([
    leader.transferLeadership(one!.id),
    leader.transferLeadership(other!.id),
  ])
  expect(both.filter(({ status }) => status === 'fulfilled')).toHaveLength(1)
  expect(performance.now() - begin).toBeLessThan(3000)
})

test('to hand leadership over has not failed while the other one is being elected', async () => {
  // The more often the waiting looks, the more often it does between the vote and the Ready that tells of it.
  cluster = await DriverCluster.start(3, { electionTimeoutMs: 500, heartbeatIntervalMs: 2 })
  for (let i = 0; i < 50; i++) {
    const leader = await cluster.leader()
    const [follower] = await cluster.followers()
    await expect(leader.transferLeadership(follower!.id)).resolves.toBe(follower!.id)
  }
})

test('what a later version asks is not taken for a wish to hand leadership over', async () => {
  cluster = await DriverCluster.start(3)
  const leader = await cluster.leader()
  const { term } = leader.status()
  const asking = new MemTransport(cluster.network)
  const [follower] = await cluster.followers()
  await cluster.remove(follower!.id)
  await asking.start(follower!.id, {
    receive() {},
    unreachable() {},
    snapshotSent() {},
    handleRequest: () => Promise.reject(new Error()),
  })
  const question = encodeQuestion({ type: 'somethingNew', timeoutMs: 100 } as never)
  const answer = await asking.request(leader.id, question, new AbortController().signal)
  expect(() => decodeAnswer(answer, leader.id)).toThrow(/unknown request/)
  await asking.stop()
  expect(leader.status()).toMatchObject({ role: 'leader', term })
})

test('what is no change, or no node, is a mistake of the caller, whichever node is asked', async () => {
  cluster = await DriverCluster.start(3)
  const before = cluster.node(1).status().confState
  const wrong = [
    { add: 0 },
    { remove: '1' },
    {},
    { replace: { voters: [1, 2, 3], learners: [3] } },
    { replace: { voters: [1, 1] } },
    null,
  ] as unknown as MembershipChange[]
  for (const node of cluster.nodes.values()) {
    for (const change of wrong)
      await expect(node.changeMembership(change)).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT' })
    await expect(node.transferLeadership(0)).rejects.toMatchObject({ code: 'ERR_INVALID_OPTION' })
  }
  expect(cluster.node(1).status().confState).toEqual(before)
})

test('of a change whose answer is lost on the way nobody knows what has become', async () => {
  cluster = await DriverCluster.start(3)
  const [follower] = await cluster.followers()
  await cluster.remove(follower!.id)
  const lost = new TransportError('ERR_TRANSPORT_REQUEST_FAILED', 'No answer', 'Look', {
    mayHaveArrived: true,
  })
  const transport = Object.assign(new MemTransport(cluster.network), { request: () => Promise.reject(lost) })
  const node = await cluster.add(follower!.id, { transport })
  await node.waitForLeader()
  const unknown = { code: 'ERR_OUTCOME_UNKNOWN', cause: lost }
  await expect(node.changeMembership({ add: 4 })).rejects.toMatchObject(unknown)
  await expect(node.transferLeadership()).rejects.toMatchObject(unknown)
})

test('bytes are no JSON, and would stop every node that applies them: they are refused', async () => {
  cluster = await DriverCluster.start(1)
  const bytes = new TextEncoder().encode('hello') as never
  await expect(cluster.node(1).propose(bytes)).rejects.toThrow(/bytesCodec/)
  expect(await cluster.node(1).propose({ add: 1, to: 'x' })).toMatchObject({ result: 1 })
})

test('thousands may wait for what is not applied yet, and the node goes on', async () => {
  cluster = await DriverCluster.start(3)
  const [follower] = await cluster.followers()
  const { index } = await follower!.propose({ add: 1, to: 'x' })
  const reached = Array.from({ length: 3000 }, (_, i) => follower!.waitForApplied(index + 1 + (i % 3000)))
  const leader = await cluster.leader()
  for (let i = 0; i < 60; i++)
    await Promise.all(Array.from({ length: 50 }, () => leader.propose({ add: 1, to: 'x' })))
  await Promise.all(reached)
})

test('who has given up before it asks has changed nothing, on any node', async () => {
  cluster = await DriverCluster.start(3)
  const leader = await cluster.leader()
  const [follower, other] = await cluster.followers()
  const signal = AbortSignal.abort('enough')
  const refused = { reason: 'aborted', cause: 'enough' }
  for (const node of [leader, follower!]) {
    await expect(node.changeMembership({ remove: other!.id }, { signal })).rejects.toMatchObject(refused)
    await expect(node.transferLeadership(other!.id, { signal })).rejects.toMatchObject(refused)
  }
  await leader.barrier()
  expect(leader.status()).toMatchObject({ role: 'leader', confState: { voters: [1, 2, 3] } })
})

test('of who repeats an old request to add a learner no vote is taken away', async () => {
  cluster = await DriverCluster.start(3)
  const refused = cluster.node(1).changeMembership({ add: 2, as: 'learner' })
  await expect(refused).rejects.toMatchObject({ reason: 'invalid-conf-change', applied: 'no' })
  expect(cluster.node(1).status().confState.voters).toEqual([1, 2, 3])
})

test('many may wait for one signal, and all hear of it', async () => {
  cluster = await DriverCluster.start(1)
  const given = new AbortController()
  const waiting = Array.from({ length: 50 }, (_, i) =>
    cluster.node(1).waitForApplied(1000 + i, { signal: given.signal }),
  )
  await cluster.node(1).propose({ add: 1, to: 'x' }, { signal: given.signal })
  given.abort(new Error('enough'))
  for (const one of await Promise.allSettled(waiting))
    expect(one).toMatchObject({
      status: 'rejected',
      reason: { reason: 'aborted', cause: { message: 'enough' } },
    })
})

test('who has no time to wait can stop a leader at once', async () => {
  cluster = await DriverCluster.start(3)
  const leader = await cluster.leader()
  await leader.stop({ timeoutMs: 0 })
  await leader.stopped
  cluster.nodes.delete(leader.id)
})

test('who reads events can leave while it waits for one', async () => {
  cluster = await DriverCluster.start(1)
  const stream = cluster.node(1).events()
  await cluster.node(1).propose({ add: 1, to: 'x' })
  const seen: string[] = []
  const reading = (async () => {
    for (let one = await stream.next(); one.done !== true; one = await stream.next())
      seen.push(one.value.type)
  })()
  await new Promise((resolve) => setTimeout(resolve, 100))
  expect(await stream.return()).toEqual({ done: true, value: undefined })
  await reading
  expect(seen).toContain('applied')
})

test('who is no member, such as one that was removed, changes nothing and writes nothing', async () => {
  cluster = await DriverCluster.start(3)
  const leader = await cluster.leader()
  const { confState, lastIndex } = leader.status()
  const stranger = new MemTransport(cluster.network)
  await stranger.start(9, { receive: () => {}, unreachable: () => {}, snapshotSent: () => {} })
  const change = {
    type: 'changeMembership',
    change: { remove: 1 },
    expectedConfIndex: null,
    timeoutMs: 500,
  } as const
  const refused = await stranger.request(leader.id, encodeQuestion(change))
  expect(() => decodeAnswer(refused, leader.id)).toThrow(expect.objectContaining({ reason: 'not-leader' }))
  const asked = encodeProposals([{ data: sealOpen() }])
  const [answer] = decodeProposed(await stranger.request(leader.id, asked), leader.id)
  expect(answer).toMatchObject({ code: 'ERR_REFUSED', applied: 'no' })
  expect(leader.status().confState).toEqual(confState)
  // The leader itself may write down meanwhile who has taken part.
  const storage = cluster.storages.get(leader.id) as MemStorage
  const since = storage.entries(lastIndex + 1, storage.lastIndex() + 1, Infinity) as readonly Entry[]
  const isRollCall = (entry: Entry) =>
    entry.type === 'EntryNormal' && entry.data !== null && unseal(entry.data).type === 'present'
  expect(since.filter((entry) => !isRollCall(entry))).toEqual([])
  await stranger.stop()
})
