import { IncompleteChangeError } from 'quorate'
import { afterEach, expect, test } from 'vitest'
import { DriverCluster, type RegisterNode } from '../support/driver-cluster.ts'

let cluster: DriverCluster
afterEach(() => cluster.stop())

test('any node may be asked, and to ask again changes nothing', async () => {
  cluster = await DriverCluster.start(3)
  const [follower] = await cluster.followers()
  await cluster.add(4)
  for (let i = 0; i < 2; i++)
    expect(await follower!.changeMembership({ add: 4, as: 'learner' })).toMatchObject({ learners: [4] })
  expect(await follower!.changeMembership({ promote: 4 })).toMatchObject({ voters: [1, 2, 3, 4] })
  expect(await follower!.changeMembership({ remove: 4 })).toMatchObject({ voters: [1, 2, 3], learners: [] })
  expect(await follower!.changeMembership({ remove: 4 })).toMatchObject({ voters: [1, 2, 3] })
})

test('all members but one are replaced at once, through joint consensus (thesis §4.3)', async () => {
  cluster = await DriverCluster.start(3)
  await cluster.node(1).propose({ add: 5, to: 'x' })
  for (const id of [4, 5]) await cluster.add(id)
  const [keep] = [(await cluster.leader([1, 2, 3])).id]
  const voters = [keep, 4, 5]
  const confState = await cluster.node(keep).changeMembership({ replace: { voters } })
  expect(confState).toMatchObject({
    voters: voters.toSorted((a, b) => a - b),
    votersOutgoing: [],
    learners: [],
  })
  for (const id of [1, 2, 3].filter((one) => one !== keep)) await cluster.remove(id)
  expect(await cluster.node(5).propose({ add: 1, to: 'x' })).toMatchObject({ result: 6 })
})

test('who hears from another node that a change is done has read of it, and needs nobody any more who has left', async () => {
  cluster = await DriverCluster.start(2)
  const [stays] = await cluster.followers()
  const leaves = (await cluster.leader()).id
  await stays!.changeMembership({ remove: leaves })
  cluster.network.isolate(leaves)
  expect(stays!.status().confState.voters).toEqual([stays!.id])
  expect(await stays!.propose({ add: 1, to: 'x' })).toMatchObject({ result: 1 })
})

test('a leader that is deposed while it is asked for a change says so, and the next one makes it', async () => {
  cluster = await DriverCluster.start(5)
  const leader = (await cluster.leader()).id
  const [asked, ...others] = await cluster.followers()
  for (const { id } of others) {
    cluster.network.cut(leader, id)
    cluster.network.cut(id, leader)
  }
  expect(await asked!.changeMembership({ add: 9, as: 'learner' })).toMatchObject({ learners: [9] })
})

test('a leader that removes itself goes, and the others elect one of them (thesis §4.2.2)', async () => {
  cluster = await DriverCluster.start(3)
  const leader = await cluster.leader()
  await leader.changeMembership({ remove: leader.id })
  await cluster.remove(leader.id)
  const next = await cluster.leader()
  expect(await next.propose({ add: 1, to: 'x' })).toMatchObject({ result: 1 })
  expect(next.status().confState.voters).toEqual([1, 2, 3].filter((id) => id !== leader.id))
})

test('a change that was decided on another membership is refused', async () => {
  cluster = await DriverCluster.start(3)
  const [follower] = await cluster.followers()
  await cluster.add(4)
  const { confIndex } = follower!.status()
  await follower!.changeMembership({ add: 4 }, { expectedConfIndex: confIndex })
  const late = follower!.changeMembership({ remove: 4 }, { expectedConfIndex: confIndex })
  await expect(late).rejects.toMatchObject({ reason: 'membership-changed' })
})

test('two changes at once: one is made, the other refused', async () => {
  cluster = await DriverCluster.start(3)
  await Promise.all([cluster.add(4), cluster.add(5)])
  const leader = await cluster.leader([1, 2, 3])
  const [first, second] = await Promise.allSettled([
    leader.changeMembership({ add: 4 }),
    leader.changeMembership({ add: 5 }),
  ])
  expect(first.status).toBe('fulfilled')
  expect(second).toMatchObject({ status: 'rejected', reason: { reason: 'conf-change-in-progress' } })
})

/** Adds a node that is not there as a voter, and gives up when it has become a learner. */
async function addedHalfway(leader: RegisterNode, id: number): Promise<unknown> {
  const patience = new AbortController()
  leader.on('membershipChanged', () => setTimeout(() => patience.abort(), 20))
  return leader.changeMembership({ add: id }, { signal: patience.signal }).catch((error: unknown) => error)
}

test('a learner that is not there is not promoted', async () => {
  cluster = await DriverCluster.start(3)
  const leader = await cluster.leader()
  for (let i = 0; i < 200; i++) void leader.propose({ add: 1, to: 'x' })
  expect(await addedHalfway(leader, 9)).toMatchObject({ reason: 'learner-behind' })
  expect(leader.status().confState).toMatchObject({ voters: [1, 2, 3], learners: [9] })
})

test('who is no member is not waited for, and does not keep others from changing something', async () => {
  cluster = await DriverCluster.start(3)
  const leader = await cluster.leader()
  const promoted = leader.changeMembership({ promote: 9 }, { timeoutMs: Infinity })
  await expect(promoted).rejects.toMatchObject({ reason: 'invalid-conf-change', applied: 'no' })
  expect(await leader.changeMembership({ add: 9, as: 'learner' })).toMatchObject({ learners: [9] })
})

test('a change that stops after its first step is not called refused, and says how far it has come', async () => {
  cluster = await DriverCluster.start(3)
  const leader = await cluster.leader()
  const error = await addedHalfway(leader, 9)
  expect(error).toBeInstanceOf(IncompleteChangeError)
  expect(error).toMatchObject({
    code: 'ERR_CHANGE_INCOMPLETE',
    applied: 'partly',
    reason: 'learner-behind',
    confState: { learners: [9], voters: [1, 2, 3] },
  })
  // The second of its steps by itself has nothing before it.
  const promoted = leader.changeMembership({ promote: 9 }, { timeoutMs: 300 })
  await expect(promoted).rejects.toMatchObject({
    code: 'ERR_REFUSED',
    applied: 'no',
    reason: 'learner-behind',
  })
  // And it goes on when it can.
  await cluster.add(9)
  expect(await leader.changeMembership({ add: 9 })).toMatchObject({ voters: [1, 2, 3, 9], learners: [] })
})

test.each(['the leader', 'a follower'])(
  'a change that %s was asked for goes on at the next leader, if leadership goes there between two steps',
  async (who) => {
    cluster = await DriverCluster.start(3)
    const leader = await cluster.leader()
    const [follower, other] = await cluster.followers()
    const asked = who === 'the leader' ? leader : follower!
    const begun = new Promise((resolve) => other!.once('membershipChanged', resolve))
    const added = asked.changeMembership({ add: 9 })
    await begun
    await cluster.lead(other!.id)
    await cluster.add(9)
    expect(await added).toMatchObject({ voters: [1, 2, 3, 9], learners: [] })
  },
)

test('it goes on also if the leader stops while a new voter catches up, which is not told as a learner that lags', async () => {
  cluster = await DriverCluster.start(3)
  const leader = await cluster.leader()
  const [follower] = await cluster.followers()
  const begun = new Promise((resolve) => follower!.once('membershipChanged', resolve))
  const added = follower!.changeMembership({ add: 9 })
  await begun
  await Promise.all([cluster.remove(leader.id), cluster.add(9)])
  expect(await added).toMatchObject({ voters: [1, 2, 3, 9], learners: [] })
})

test('a change that goes on at the next leader does not take the end of its own joint configuration for a change of somebody else', async () => {
  cluster = await DriverCluster.start(5)
  const leader = await cluster.leader()
  const [asked, stays, ...others] = await cluster.followers()
  const begun = new Promise((resolve) => leader.once('membershipChanged', resolve))
  const voters = [leader, asked!, stays!].map(({ id }) => id).toSorted((a, b) => a - b)
  const replaced = asked!.changeMembership({ replace: { voters } })
  await begun
  for (const { id } of [stays!, ...others]) cluster.network.cut(leader.id, id)
  // While somebody waits it does not go, and there is time for an election.
  const waiting = new AbortController()
  void leader.waitForApplied(Infinity, { signal: waiting.signal }).catch(() => {})
  void leader.stop({ transfer: false, timeoutMs: 5000 })
  expect(await replaced).toMatchObject({ voters, votersOutgoing: [] })
  waiting.abort()
})

test('who is to vote catches up first, also if the first step of a replacement was taken before', async () => {
  cluster = await DriverCluster.start(3)
  const leader = await cluster.leader()
  for (const as of [8, 9]) await leader.changeMembership({ add: as, as: 'learner' })
  await cluster.add(8)
  const replaced = leader.changeMembership({ replace: { voters: [1, 2, 3, 8, 9] } }, { timeoutMs: 500 })
  await expect(replaced).rejects.toMatchObject({ applied: 'no', reason: 'learner-behind' })
  await cluster.add(9)
  const changed = await leader.changeMembership({ replace: { voters: [1, 2, 3, 8, 9] } })
  expect(changed).toMatchObject({ voters: [1, 2, 3, 8, 9], learners: [] })
})

test('a membership is not called changed because somebody has begun with a snapshot since', async () => {
  cluster = await DriverCluster.start(3, { snapshots: { everyEntries: 10, trailingEntries: 0 } })
  const [restarted, other] = await cluster.followers()
  for (let i = 0; i < 30; i++) await other!.propose({ add: 1, to: 'x' })
  await cluster.remove(restarted!.id)
  const next = await cluster.add(restarted!.id)
  expect(next.status().firstIndex).toBeGreaterThan(10)
  await cluster.lead(next.id)
  const { confIndex } = other!.status()
  await other!.changeMembership({ add: 4, as: 'learner' }, { expectedConfIndex: confIndex })
  await expect(next.changeMembership({ remove: 4 }, { expectedConfIndex: confIndex })).rejects.toMatchObject({
    reason: 'membership-changed',
  })
})

test('a change that goes on at the next leader does not undo what somebody else has decided meanwhile', async () => {
  cluster = await DriverCluster.start(3)
  const leader = await cluster.leader()
  const [next] = await cluster.followers()
  const begun = new Promise((resolve) => next!.once('membershipChanged', resolve))
  const added = leader.changeMembership({ add: 9 }).catch((error: unknown) => error)
  await begun
  cluster.network.isolate(leader.id)
  const others = await cluster.leader([1, 2, 3].filter((id) => id !== leader.id))
  await others.changeMembership({ remove: 9 })
  cluster.network.heal()
  expect(await added).toMatchObject({ applied: 'partly', reason: 'membership-changed' })
  expect(others.status().confState).toMatchObject({ voters: [1, 2, 3], learners: [] })
})

test('nor what was decided before its leader heard that its first step was taken', async () => {
  cluster = await DriverCluster.start(3)
  const leader = await cluster.leader()
  const others = [1, 2, 3].filter((id) => id !== leader.id)
  await leader.changeMembership({ add: 8, as: 'learner' })
  // The others get the first step, and the leader gets no answer.
  const step = new Promise<number>((resolve) => {
    leader.on('logAppended', function cut({ to, entries }) {
      if (entries.every(({ type }) => type === 'EntryNormal')) return
      for (const id of others) cluster.network.cut(id, leader.id)
      leader.off('logAppended', cut)
      resolve(to)
    })
  })
  const added = leader.changeMembership({ add: 9 }).catch((error: unknown) => error)
  const index = await step
  await expect.poll(() => others.every((id) => cluster.node(id).status().lastIndex >= index)).toBe(true)
  cluster.network.isolate(leader.id)
  const next = await cluster.leader(others)
  expect(await next.changeMembership({ remove: 9 })).toMatchObject({ voters: [1, 2, 3], learners: [8] })
  cluster.network.heal()
  expect(await added).toMatchObject({
    applied: 'partly',
    reason: 'membership-changed',
    confState: { learners: [8, 9] },
  })
  expect(next.status().confState).toMatchObject({ voters: [1, 2, 3], learners: [8] })
})

test('a change that another leader has overwritten is made again, for it is in no log that lasts', async () => {
  cluster = await DriverCluster.start(3)
  const leader = await cluster.leader()
  const others = [1, 2, 3].filter((id) => id !== leader.id)
  leader.on('logAppended', function cut({ entries }) {
    if (entries.every(({ type }) => type === 'EntryNormal')) return
    cluster.network.isolate(leader.id)
    leader.off('logAppended', cut)
  })
  const added = leader.changeMembership({ add: 9, as: 'learner' })
  const next = await cluster.leader(others)
  await next.propose({ add: 1, to: 'x' })
  cluster.network.heal()
  expect(await added).toMatchObject({ voters: [1, 2, 3], learners: [9] })
})

test('a leader that has just been elected removes also whom it has not read of yet', async () => {
  cluster = await DriverCluster.start(3)
  const leader = await cluster.leader()
  await leader.changeMembership({ add: 9, as: 'learner' })
  cluster.network.isolate(leader.id)
  const [next] = [1, 2, 3].filter((id) => id !== leader.id).map((id) => cluster.node(id))
  await expect.poll(() => next!.leader, { interval: 1 }).not.toBe(leader.id)
  await next!.changeMembership({ remove: 9 })
  await next!.barrier()
  expect(next!.status().confState).toMatchObject({ voters: [1, 2, 3], learners: [] })
})

test('who asks a follower for a change hears how far it has come, and not only that the time is over', async () => {
  cluster = await DriverCluster.start(3)
  const [follower] = await cluster.followers()
  const added = follower!.changeMembership({ add: 9 }, { timeoutMs: 500 })
  await expect(added).rejects.toMatchObject({ applied: 'partly', reason: 'learner-behind' })
})

test('a change that leaves no majority of those who are there is refused', async () => {
  cluster = await DriverCluster.start(3)
  const leader = await cluster.leader()
  const [gone, stays] = (await cluster.followers()).map(({ id }) => id)
  await cluster.remove(gone!)
  // So that the leader looks at who has answered, and forgets who was there before.
  await new Promise((resolve) => setTimeout(resolve, 300))
  const removed = leader.changeMembership({ remove: stays! })
  await expect(removed).rejects.toMatchObject({ reason: 'quorum-at-risk' })
  expect(await leader.changeMembership({ remove: gone! })).toMatchObject({
    voters: [leader.id, stays!].toSorted((a, b) => a - b),
  })
})

test('leadership goes to whom it is handed, and stopping hands it over first if asked to (thesis §3.10)', async () => {
  cluster = await DriverCluster.start(3, { electionTimeoutMs: 500 })
  const [first, second] = await cluster.followers()
  expect(await first!.transferLeadership(second!.id)).toBe(second!.id)
  const leader = await cluster.leader()
  expect(leader.id).toBe(second!.id)
  // At once: it was elected a moment ago, and has heard from nobody yet.
  const { term } = leader.status()
  await leader.stop({ transfer: true })
  cluster.nodes.delete(leader.id)
  expect(leader.status().term).toBe(term + 1)
  expect((await cluster.leader()).status().term).toBe(term + 1)
})

test('leadership is not handed to who cannot have it', async () => {
  cluster = await DriverCluster.start(3)
  const leader = await cluster.leader()
  await expect(leader.transferLeadership(9)).rejects.toMatchObject({ reason: 'invalid-transferee' })
  const [follower] = await cluster.followers()
  cluster.network.isolate(follower!.id)
  await expect(leader.transferLeadership(follower!.id, { timeoutMs: 2000 })).rejects.toMatchObject({
    reason: 'timeout',
  })
  expect(await leader.propose({ add: 1, to: 'x' })).toMatchObject({ result: 1 })
})

test('members that stay may get new addresses with a replacement, also if nothing else changes', async () => {
  cluster = await DriverCluster.start(3)
  const [follower] = await cluster.followers()
  const addresses = { 2: 'elsewhere:4000', 3: 'elsewhere:4001' }
  await follower!.changeMembership({ replace: { voters: [1, 2, 3], learners: undefined }, addresses })
  const { confIndex } = follower!.status()
  expect([...follower!.addresses()]).toEqual([
    [2, 'elsewhere:4000'],
    [3, 'elsewhere:4001'],
  ])
  await follower!.changeMembership({ replace: { voters: [1, 2, 3] }, addresses })
  expect(follower!.status()).toMatchObject({
    confIndex,
    confState: { voters: [1, 2, 3], votersOutgoing: [] },
  })
})

test('a voter that has moved is added again at its new address, and nothing else changes', async () => {
  cluster = await DriverCluster.start(3)
  const leader = await cluster.leader()
  const moved = { add: 2, address: 'elsewhere:4000' }
  expect(await leader.changeMembership(moved)).toMatchObject({ voters: [1, 2, 3], learners: [] })
  const { confIndex } = leader.status()
  await leader.changeMembership(moved)
  expect(leader.status().confIndex).toBe(confIndex)
  for (const id of [1, 2, 3]) {
    await cluster.node(id).barrier()
    expect([...cluster.node(id).addresses()]).toEqual([[2, 'elsewhere:4000']])
  }
})

test('addresses come with the change that adds a member, stay through snapshots, and go with it', async () => {
  cluster = await DriverCluster.start(3)
  await cluster.add(4)
  const leader = await cluster.leader([1, 2, 3])
  await leader.changeMembership({ add: 4, address: 'four:4000' })
  for (const id of [1, 2, 3, 4]) {
    await cluster.node(id).barrier()
    expect([...cluster.node(id).addresses()]).toEqual([[4, 'four:4000']])
  }
  await leader.snapshot()
  const { id } = leader
  await cluster.remove(id)
  await cluster.add(id)
  expect([...cluster.node(id).addresses()]).toEqual([[4, 'four:4000']])
  await (await cluster.leader()).changeMembership({ remove: 4 })
  await cluster.node(id).barrier()
  expect([...cluster.node(id).addresses()]).toEqual([])
})
