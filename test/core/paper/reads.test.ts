import { OptionsError } from 'quorate-raft'
import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'

test('step 1: a read waits until the leader has committed an entry in its term (thesis §6.4)', () => {
  const c = new Cluster()
  c.elect(1)
  c.propose(1, 'x')
  const stopDropping = c.drop((m) => m.type === 'MsgAppResp')
  c.stabilize()
  stopDropping()
  c.crash(1)

  // Entry 3 is on a majority, but the commit index of node 2 is still 2.
  const held = c.hold((m) => m.type === 'MsgAppResp')
  c.elect(2)
  expect(c.status(2).commit).toBe(2)
  c.read(2, 'r')
  c.tick(2)
  c.stabilize()
  expect(c.reads(2)).toEqual([])

  held.release()
  c.stabilize()
  expect(c.reads(2)).toEqual(['r@4'])
})

test('step 2: the read index is the commit index at the time of the request (thesis §6.4)', () => {
  const c = new Cluster()
  c.elect(1)
  const held = c.hold((m) => m.type === 'MsgHeartbeatResp')
  c.read(1, 'r')
  c.propose(1, 'later')
  c.stabilize()
  expect(c.status(1).commit).toBe(3)

  held.release()
  c.stabilize()

  expect(c.reads(1)).toEqual(['r@2'])
})

test('step 3: heartbeats sent before a read do not confirm it (thesis §6.4)', () => {
  const c = new Cluster()
  c.elect(1)
  const held = c.hold((m) => m.type === 'MsgHeartbeat')
  c.read(1, 'first')
  c.process(1)
  c.tick(1)
  c.process(1)
  const earlierHeartbeats = held.messages.length

  c.read(1, 'second')
  c.process(1)
  held.release((m) => held.messages.indexOf(m) < earlierHeartbeats)
  c.stabilize()

  expect(c.reads(1)).toEqual(['first@2'])
})

test.each([
  { voters: 3, responses: 0, confirmed: false },
  { voters: 3, responses: 1, confirmed: true },
  { voters: 4, responses: 1, confirmed: false },
  { voters: 4, responses: 2, confirmed: true },
  { voters: 5, responses: 1, confirmed: false },
  { voters: 5, responses: 2, confirmed: true },
])(
  'step 3: a read needs a majority: $voters voters, $responses follower responses (thesis §6.4)',
  ({ voters, responses, confirmed }) => {
    const c = new Cluster({ voters })
    c.elect(1)
    c.drop((m) => m.type === 'MsgHeartbeatResp' && m.from > 1 + responses)

    c.read(1, 'r')
    c.stabilize()

    expect(c.reads(1)).toEqual(confirmed ? ['r@2'] : [])
  },
)

test('step 4: the read index may exceed the applied index, so the caller must wait for it (thesis §6.4)', () => {
  const c = new Cluster({ asyncStorageWrites: true })
  c.elect(1)
  c.stalled(1).add('applies')
  c.propose(1, 'x')
  c.stabilize()

  c.read(1, 'r')
  c.stabilize()
  expect([c.reads(1), c.status(1).applied]).toEqual([['r@3'], 2])

  c.stalled(1).clear()
  c.stabilize()
  expect([c.applied(1), c.status(1).applied]).toEqual([['x'], 3])
})

test('one heartbeat round confirms all pending reads (thesis §6.4)', () => {
  const c = new Cluster()
  c.elect(1)
  c.sent = []

  for (let i = 0; i < 100; i++) c.read(1, `${i}`)
  c.stabilize()

  expect(c.reads(1).length).toBe(100)
  expect(c.sentOf('MsgHeartbeat').length).toBe(2)
})

test('a follower obtains the read index from the leader (thesis §6.4)', () => {
  const c = new Cluster()
  c.elect(1)
  c.propose(1, 'x')
  c.stabilize()

  expect(c.read(3, 'r')).toEqual({ leader: 1 })
  c.stabilize()

  expect(c.reads(3)).toEqual(['r@3'])
  expect(c.reads(1)).toEqual([])
  expect(c.applied(3)).toEqual(['x'])
})

test('a read appends no entry (thesis §6.4)', () => {
  const c = new Cluster()
  c.elect(1)

  c.read(1, 'r')
  c.stabilize()

  expect(c.status(1).lastIndex).toBe(2)
})

const leaseOptions = { preVote: true, checkQuorum: true, readOnly: 'lease-based', electionTick: 10 } as const

/** Returns a cluster whose leader, node 1, has just renewed its lease. */
function clusterWithLease(voters = 3): Cluster {
  const c = new Cluster({ ...leaseOptions, voters })
  c.elect(1)
  c.tick(1)
  c.stabilize()
  c.sent = []
  return c
}

test('a read within the lease sends no messages (thesis §6.4.1)', () => {
  const c = clusterWithLease()

  c.read(1, 'r')
  c.process(1)

  expect(c.reads(1)).toEqual(['r@2'])
  expect(c.sent).toEqual([])
})

test('the lease starts when the heartbeat is sent and expires before another leader can be elected (thesis §6.4.1)', () => {
  const c = clusterWithLease()
  c.partition([1], [2, 3])
  const served = []
  for (let ticks = 0; ticks <= 9; ticks++) {
    c.read(1, `${ticks}`)
    c.process(1)
    served.push(c.reads(1).includes(`${ticks}@2`))
    c.tick(1)
    c.tick(2)
    c.tick(3)
  }

  // A follower may vote on its tenth tick, and its first tick can come right after the heartbeat.
  expect(served).toEqual([true, true, true, true, true, true, true, true, true, false])
})

test('no leader is elected during the lease (thesis §6.4.1)', () => {
  const c = clusterWithLease()
  c.partition([1], [2, 3])

  for (let ticks = 0; ticks < 9; ticks++) {
    c.tick(1)
    c.tick(2)
    c.tick(3)
    c.server(3).setElectionTimeout(10)
    c.stabilize()
  }
  expect(c.role(3)).toBe('follower')
  c.tick(2)
  c.tick(3)
  c.stabilize()

  expect(c.role(3)).toBe('leader')
})

test('a read after the lease expires falls back to a heartbeat round, which renews the lease (thesis §6.4.1)', () => {
  const c = clusterWithLease()
  const stopDropping = c.drop((m) => m.type === 'MsgHeartbeatResp')
  c.tick(1, 9)
  c.stabilize()
  stopDropping()

  c.read(1, 'pending')
  expect(c.reads(1)).toEqual([])
  c.stabilize()
  expect(c.reads(1)).toEqual(['pending@2'])

  c.read(1, 'immediate')
  c.process(1)
  expect(c.reads(1)).toEqual(['pending@2', 'immediate@2'])
})

test('responses from a minority do not establish a lease (thesis §6.4.1)', () => {
  const c = new Cluster({ ...leaseOptions, voters: 5 })
  c.elect(1)
  c.drop((m) => m.type === 'MsgHeartbeatResp' && m.from > 2)

  c.tick(1)
  c.stabilize()
  c.read(1, 'r')
  c.stabilize()

  expect(c.reads(1)).toEqual([])
})

test('a leadership transfer revokes the lease (thesis §6.4.1)', () => {
  const c = clusterWithLease()
  c.hold((m) => m.from === 1)

  c.node(1).transferLeadership(2)
  c.read(1, 'r')
  c.process(1)

  expect(c.reads(1)).toEqual([])
})

test('a restarted server does not vote for an election timeout, because it may have confirmed a lease (thesis §6.4.1)', () => {
  const c = clusterWithLease()
  c.partition([1], [2, 3])
  c.tick(3, 10)
  c.crash(2)
  c.restart(2)

  c.node(3).campaign()
  c.stabilize()
  expect(c.role(3)).toBe('pre-candidate')

  c.tick(2, 10)
  c.node(3).campaign()
  c.stabilize()
  expect(c.role(3)).toBe('leader')
})

test('lease reads require checkQuorum and disable forgetLeader() (thesis §6.4.1)', () => {
  expect(() => new Cluster({ readOnly: 'lease-based', checkQuorum: false })).toThrow(OptionsError)

  const c = clusterWithLease()
  c.node(2).forgetLeader()
  expect(c.status(2).leader).toBe(1)
})
