import { UsageError } from 'quorate-raft'
import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { confChange } from '../../support/entries.ts'
import { msgAppResp, msgSnap } from '../../support/messages.ts'

/** Returns a cluster in which node 1 has sent node 3 a snapshot at index 7, and the message was lost. */
function clusterWithLostSnapshot(): Cluster {
  const c = new Cluster()
  c.elect(1)
  c.partition([1, 2], [3])
  for (const command of 'abcde') c.propose(1, command)
  c.stabilize()
  c.snapshot(1)
  c.heal()
  const stopDropping = c.drop((m) => m.type === 'MsgSnap')
  c.tick(1)
  c.stabilize()
  stopDropping()
  c.sent = []
  expect(c.progress(1, 3)).toMatchObject({ state: 'StateSnapshot', pendingSnapshot: 7, match: 2, next: 8 })
  return c
}

test('a leader sends only heartbeats while a snapshot is in flight', () => {
  const c = clusterWithLostSnapshot()

  c.propose(1, 'x')
  c.run(5, [1])

  expect(c.sent.filter((m) => m.to === 3).map(({ type }) => type)).toEqual(Array(5).fill('MsgHeartbeat'))
})

test('after a reported failure the leader resends the snapshot on the next heartbeat response', () => {
  const c = clusterWithLostSnapshot()

  c.node(1).reportSnapshot(3, 'failure')
  expect(c.progress(1, 3)).toMatchObject({ state: 'StateProbe', match: 2, next: 3, paused: true })
  c.stabilize()
  expect(c.sentOf('MsgSnap')).toEqual([])

  c.tick(1)
  c.stabilize()
  expect(c.sentOf('MsgSnap').length).toBe(1)
  expect(c.applied(3)).toEqual(['a', 'b', 'c', 'd', 'e'])
})

test('after a reported success the leader probes from the index after the snapshot', () => {
  const c = clusterWithLostSnapshot()

  c.node(1).reportSnapshot(3, 'finish')

  expect(c.progress(1, 3)).toMatchObject({ state: 'StateProbe', match: 2, next: 8, paused: true })
})

test('the leader resends a snapshot that was wrongly reported as delivered', () => {
  const c = clusterWithLostSnapshot()
  c.node(1).reportSnapshot(3, 'finish')

  c.tick(1)
  c.stabilize()

  expect(c.sentOf('MsgAppResp', (m) => m.from === 3 && m.reject).length).toBe(1)
  expect(c.sentOf('MsgSnap').length).toBe(1)
  expect(c.applied(3)).toEqual(['a', 'b', 'c', 'd', 'e'])
})

test('replication resumes when the follower acknowledges a snapshot from another source', () => {
  const c = clusterWithLostSnapshot()
  c.propose(1, 'f')
  c.stabilize()

  // Node 3 installs a snapshot at index 8 that node 2 created.
  const installed = c.snapshot(2)
  c.step({
    type: 'MsgSnap',
    from: 1,
    to: 3,
    term: 1,
    session: c.progress(1, 3)?.session ?? 0,
    snapshot: installed,
  })
  c.stabilize()

  expect(installed.index).toBe(8)
  expect(c.progress(1, 3)).toMatchObject({ state: 'StateReplicate', match: 8 })
})

test('an acknowledgment of a compacted index does not end StateSnapshot', () => {
  const c = clusterWithLostSnapshot()

  c.step(msgAppResp([3, 1, 1], 4, c.progress(1, 3)?.session))

  expect(c.progress(1, 3)).toMatchObject({ state: 'StateSnapshot', match: 4, pendingSnapshot: 7 })
})

test('reportSnapshot() has no effect without a pending snapshot, and validates its arguments', () => {
  const c = new Cluster()
  c.elect(1)
  const before = c.status(1).progress

  c.node(1).reportSnapshot(2, 'failure')
  c.node(1).reportSnapshot(9, 'finish')
  c.node(2).reportSnapshot(1, 'finish')

  expect(c.status(1).progress).toEqual(before)
  expect(() => c.node(1).reportSnapshot(2, 'lost' as never)).toThrow(UsageError)
  expect(() => c.node(1).reportSnapshot(0, 'finish')).toThrow(UsageError)
})

test('a leader sends no snapshot to an inactive follower', () => {
  const c = new Cluster({ checkQuorum: true, electionTick: 10 })
  c.elect(1)
  c.crash(3)
  c.propose(1, 'x')
  c.stabilize()
  c.tick(1, 10)
  c.stabilize()
  c.snapshot(1)
  c.node(1).reportUnreachable(3)
  for (let i = 0; i < 30; i++) {
    c.tick(1)
    c.propose(1, '')
    c.stabilize()
  }
  expect(c.sentOf('MsgSnap')).toEqual([])

  c.restart(3)
  c.tick(1)
  c.stabilize()
  expect(c.sentOf('MsgSnap').length).toBe(1)
  expect(c.applied(3)[0]).toBe('x')
})

test('reportUnreachable() moves a follower to StateProbe until it responds', () => {
  const c = new Cluster()
  c.elect(1)
  const held = c.hold((m) => m.type === 'MsgAppResp' && m.from === 3)
  c.propose(1, 'a')
  c.stabilize()
  expect(c.progress(1, 3)).toMatchObject({ state: 'StateReplicate', match: 2, next: 4 })

  c.node(1).reportUnreachable(3)
  expect(c.progress(1, 3)).toMatchObject({ state: 'StateProbe', match: 2, next: 3 })

  held.release()
  c.stabilize()
  expect(c.progress(1, 3)).toMatchObject({ state: 'StateReplicate', match: 3, next: 4 })
})

test('a new member still catches up after the application sends it a snapshot without a session (§7)', () => {
  const c = new Cluster({ voters: 1, preVote: true, checkQuorum: true })
  c.elect(1)
  for (let i = 0; i < 5; i++) c.propose(1, 'x')
  c.stabilize()
  const snapshot = c.snapshot(1)
  c.proposeChange(1, confChange('AddLearnerNode', 2))
  c.stabilize()

  // The leader's probe is lost, and the application sends the snapshot without a session.
  c.inFlight = []
  c.add(2)
  c.step(msgSnap([1, 2, 1], snapshot))
  c.stabilize()
  c.run(50, [1])

  expect(c.status(2).lastIndex).toBe(c.status(1).lastIndex)
  expect(c.trace(1).map(({ type }) => type)).not.toContain('snapshotWithheld')
})
