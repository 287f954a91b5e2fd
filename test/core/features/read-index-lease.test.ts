import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { confChangeV2 } from '../../support/entries.ts'

const leaseOptions = { preVote: true, checkQuorum: true, readOnly: 'lease-based', electionTick: 10 } as const

test('the lease starts at the newest round acknowledged by a majority', () => {
  const c = new Cluster({ ...leaseOptions, voters: 5 })
  c.elect(1)
  c.drop((m) => m.from === 4 || m.from === 5)
  c.tick(1)
  c.stabilize()
  c.drop((m) => m.from === 3)
  c.tick(1, 3)
  c.stabilize()

  // Node 2 acknowledged tick 4 and node 3 only tick 1, so the lease expires at tick 10.
  c.tick(1, 5)
  c.drop((m) => m.type === 'MsgHeartbeatResp')
  c.read(1, 'at 9')
  c.process(1)
  c.tick(1)
  c.read(1, 'at 10')
  c.process(1)

  expect(c.reads(1)).toEqual(['at 9@2'])
})

test('a new leader has no lease until its first heartbeat round is acknowledged', () => {
  const c = new Cluster(leaseOptions)
  c.elect(1)
  const held = c.hold((m) => m.type === 'MsgHeartbeatResp')

  c.read(1, 'r')
  c.stabilize()
  expect(c.reads(1)).toEqual([])

  held.release()
  c.stabilize()
  expect(c.reads(1)).toEqual(['r@2'])
})

test('a lease read waits until the leader has committed an entry in its term', () => {
  const c = new Cluster(leaseOptions)
  c.elect(1)
  const held = c.hold((m) => m.type === 'MsgAppResp')
  c.elect(2)
  c.tick(2)
  c.stabilize()

  c.read(2, 'r')
  c.process(2)
  expect(c.reads(2)).toEqual([])

  held.release()
  c.stabilize()
  expect(c.reads(2)).toEqual(['r@3'])
})

test('after sending MsgTimeoutNow a leader confirms reads by quorum, even if the transfer is aborted', () => {
  const c = new Cluster(leaseOptions)
  c.elect(1)
  c.tick(1)
  c.stabilize()
  c.drop((m) => m.type === 'MsgTimeoutNow')
  c.node(1).transferLeadership(2)
  c.run(12, [1])
  expect(c.status(1)).toMatchObject({ role: 'leader', transferee: null })
  c.sent = []

  c.read(1, 'r')
  c.process(1)
  expect(c.reads(1)).toEqual([])
  expect(c.sentOf('MsgHeartbeat').length).toBe(2)

  c.stabilize()
  expect(c.reads(1)).toEqual(['r@2'])
})

test.each([
  ['during the transfer', 3, 2],
  ['after the transfer was aborted', 15, null],
])('a repeated MsgTimeoutNow that arrives %s causes no stale lease read', (_, ticks, transferee) => {
  const c = new Cluster(leaseOptions)
  c.elect(1)
  const stopDropping = c.drop((m) => m.type === 'MsgTimeoutNow')
  c.node(1).transferLeadership(2)
  c.stabilize()
  stopDropping()
  const repeated = c.hold((m) => m.type === 'MsgTimeoutNow')
  // A quorum acknowledges each of these heartbeats, which would otherwise renew the lease.
  c.run(ticks, [1])
  c.drop((m) => m.to === 1)
  repeated.release()
  c.stabilize()
  c.propose(2, 'x')
  c.stabilize()
  expect(c.applied(2)).toEqual(['x'])
  expect(c.status(1)).toMatchObject({ role: 'leader', transferee })

  c.read(1, 'r')
  c.stabilize()

  expect(c.reads(1)).toEqual([])
})

test('a MsgTimeoutNow from an earlier term does not end the lease of a re-elected leader', () => {
  const c = new Cluster(leaseOptions)
  c.elect(1)
  const delayed = c.hold((m) => m.type === 'MsgTimeoutNow' && m.term === 1 && m.to === 2)
  c.node(1).transferLeadership(2)
  c.run(3, [1])
  c.node(1).transferLeadership(3)
  c.stabilize()
  c.node(3).transferLeadership(1)
  c.stabilize()
  c.run(1, [1])

  c.drop((m) => m.to === 1)
  delayed.release()
  c.stabilize()
  c.read(1, 'r')
  c.process(1)

  expect(c.status(2)).toMatchObject({ role: 'follower', term: 3, leader: 1 })
  expect(c.reads(1)).toEqual([`r@${c.status(2).commit}`])
})

test('a transfer keeps the lease until MsgTimeoutNow is sent', () => {
  const c = new Cluster(leaseOptions)
  c.elect(1)
  c.partition([1, 2], [3])
  c.propose(1, 'x')
  c.stabilize()
  c.tick(1)
  c.stabilize()

  c.node(1).transferLeadership(3)
  c.read(1, 'r')
  c.process(1)

  expect(c.sentOf('MsgTimeoutNow')).toEqual([])
  expect(c.reads(1)).toEqual(['r@3'])
})

test('a lease in a joint configuration needs both majorities', () => {
  const c = new Cluster({ ...leaseOptions, voters: 3, learners: [4, 5, 6] })
  c.elect(1)
  const added = [4, 5, 6].map((id) => ['AddNode', id] as const)
  c.proposeChange(1, confChangeV2('explicit', ...added, ['RemoveNode', 2], ['RemoveNode', 3]))
  const stopDropping = c.drop((m) => m.type === 'MsgHeartbeatResp' && m.from >= 4)
  c.stabilize()
  c.tick(1)
  c.stabilize()
  c.read(1, 'old majority only')
  c.process(1)
  expect(c.reads(1)).toEqual([])

  stopDropping()
  c.tick(1)
  c.stabilize()
  c.read(1, 'both')
  c.process(1)
  expect(c.reads(1)).toEqual(['old majority only@3', 'both@3'])
})

test('a single voter reads immediately, but needs heartbeats once a second voter joins', () => {
  const c = new Cluster({ ...leaseOptions, voters: 1 })
  c.elect(1)
  c.read(1, 'alone')
  c.process(1)
  expect(c.reads(1)).toEqual(['alone@2'])

  c.join(2, 1, 'AddNode')
  c.hold((m) => m.type === 'MsgHeartbeat')
  c.read(1, 'two')
  c.process(1)

  expect(c.status(1).confState.voters).toEqual([1, 2])
  expect(c.reads(1)).toEqual(['alone@2'])
})

// A message with a higher term (here a delayed pre-vote rejection) clears `leader`, so the lease cannot
// depend on that field.
test('a follower honors a lease that it confirmed, even after seeing a higher term', () => {
  const c = new Cluster(leaseOptions)
  c.elect(1)
  c.drop((m) => Math.min(m.from, m.to) === 1 && Math.max(m.from, m.to) === 3)
  const stopDropping = c.drop((m) => m.from === 1)
  c.run(9, [1, 2, 3])
  c.tick(2, 8)
  c.tick(3, 9)
  stopDropping()

  const votes = c.hold((m) => m.type === 'MsgVote' && m.from === 3)
  const rejection = c.hold((m) => m.type === 'MsgPreVoteResp' && m.from === 3 && m.reject)
  c.tick(3)
  c.stabilize(2, 3)
  c.tick(2, 2)
  c.stabilize(2, 3)
  c.tick(1)
  c.stabilize(1, 2)
  rejection.release()
  c.stabilize(2)
  c.partition([1], [2, 3])
  votes.release()
  c.stabilize(2, 3)
  c.propose(3, 'new')
  c.stabilize(2, 3)
  c.read(1, 'r')
  c.process(1)

  // The old leader must not serve a read that misses a write by a new leader.
  expect([c.applied(3), c.reads(1)]).not.toEqual([['new'], ['r@2']])
})

test('campaign() does not break the lease that this node has confirmed', () => {
  const c = new Cluster(leaseOptions)
  c.elect(1)
  c.partition([1, 2], [3])
  c.tick(3, 10)
  c.tick(1)
  c.stabilize()
  c.partition([1], [2, 3])

  c.node(2).campaign()
  c.stabilize()
  c.propose(2, 'new')
  c.stabilize()
  c.read(1, 'r')
  c.process(1)

  expect([c.applied(2), c.reads(1)]).not.toEqual([['new'], ['r@2']])
})

test('after releaseLease, a read waits for a new heartbeat round', () => {
  const c = new Cluster(leaseOptions)
  c.elect(1)
  c.run(1, [1])
  const held = c.hold((m) => m.type === 'MsgHeartbeatResp')

  c.read(1, 'before')
  c.node(1).releaseLease()
  c.read(1, 'after')
  c.stabilize()
  expect(c.reads(1)).toEqual(['before@2'])

  held.release()
  c.stabilize()
  expect(c.reads(1)).toEqual(['before@2', 'after@2'])
})

test('a leader that alone is a joint quorum confirms a read whose round a tick has started', () => {
  const c = new Cluster({ ...leaseOptions, voters: 1 })
  c.elect(1)
  c.proposeChange(1, confChangeV2('explicit', ['AddNode', 1]))
  c.stabilize()

  c.read(1, 'r', true)
  c.tick(1)
  c.stabilize()

  expect(c.reads(1)).toEqual(['r@3'])
})

test('a leader that has just become the only voter confirms a read whose round a tick has started', () => {
  const c = new Cluster({ ...leaseOptions, voters: 2, asyncStorageWrites: true })
  c.elect(1)
  c.stalled(1).add('applies')
  c.proposeChange(1, confChangeV2('auto', ['RemoveNode', 2]))
  c.stabilize()

  c.read(1, 'r', true)
  c.processApply(1)
  c.tick(1)
  c.stabilize()

  expect(c.reads(1)).toEqual(['r@3'])
})
