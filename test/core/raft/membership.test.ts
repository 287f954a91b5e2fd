import { type ConfChangeEntry, type Message, type Ready, seededRandom } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { etcdCompat } from '../../../src/core/deviations.ts'
import { maybeStepDownOnRemoval, startStepDownOnRemoval } from '../../../src/core/raft/membership.ts'
import { SafetyChecker } from '../../../tools/sim/core/safety/checker.ts'
import { Cluster, type ClusterOptions } from '../../support/cluster.ts'
import { bytes, confChange, confState, entriesOf, snapshotAt } from '../../support/entries.ts'
import { message } from '../../support/messages.ts'
import { leaderFixture, type FixtureOptions, drainOutbox, typesOf } from '../../support/raft-fixture.ts'
import { TestNode } from '../../support/test-node.ts'

function electedCluster(options: ClusterOptions): Cluster {
  const c = new Cluster({
    preVote: true,
    checkQuorum: true,
    electionTick: 5,
    random: seededRandom(1),
    reportSnapshots: true,
    observer: new SafetyChecker(),
    ...options,
  })
  c.elect(1)
  return c
}

function electedLeader(options = {}): TestNode {
  return new TestNode(options).elect().acknowledge()
}

describe('applying a configuration change', () => {
  test('probes a new member immediately', () => {
    const testNode = electedLeader()
    testNode.node.proposeConfChange(confChange('AddNode', 4))
    testNode.stabilize()
    testNode.takeSent()
    testNode.step(message('MsgAppResp', { session: 2, match: 3 }))

    const added = testNode.node.status().progress.find(({ id }) => id === 4)
    expect(added).toMatchObject({ state: 'StateProbe', match: 0, recentActive: true, isLearner: false })
    expect(testNode.takeSent().some(({ to }) => to === 4)).toBe(true)
  })

  test.each([
    ['cannot be skipped with autoLeave', 'implicit' as const, true],
    ['can be skipped without autoLeave', 'explicit' as const, false],
  ])('that leaves a joint configuration %s', (_, transition, mustApply) => {
    const testNode = new TestNode()
    const changes = [{ type: 'AddNode', nodeId: 4 }] as const
    const enter: ConfChangeEntry = {
      type: 'EntryConfChangeV2',
      term: 1,
      index: 2,
      change: { version: 2, transition, changes, context: null },
    }
    const leave: ConfChangeEntry = { type: 'EntryConfChangeV2', term: 1, index: 3, change: null }
    testNode.node.step(message('MsgApp', { entries: [enter, leave], commit: 3 }))
    const ready = testNode.node.ready()
    testNode.storage.append(ready)
    const joint = testNode.node.applyConfChange(enter)
    if (mustApply) expect(() => testNode.node.skipConfChange(leave)).toThrow(/Cannot skip the automatic exit/)
    else expect(testNode.node.skipConfChange(leave)).toEqual(joint)
  })
})

describe('a commit caused by a smaller quorum', () => {
  test('is broadcast to the followers', () => {
    const testNode = electedLeader({ voters: [1, 2, 3, 4] })
    testNode.node.proposeConfChange(confChange('RemoveNode', 4))
    testNode.node.propose(bytes('pending'))
    testNode.stabilize().takeSent()
    testNode.step(message('MsgAppResp', { from: 3, session: null, match: 3 }))
    testNode.step(message('MsgAppResp', { from: 2, session: null, match: 4 }))
    expect(testNode.confState.voters).toEqual([1, 2, 3])
    expect(testNode.node.status().commit).toBe(4)
    expect(
      testNode
        .takeSentOf('MsgApp')
        .filter(({ commit }) => commit === 4)
        .map(({ to }) => to),
    ).toEqual([2, 3])
  })
})

test('auto-leave is proposed only once', () => {
  const testNode = new TestNode({ maxCommittedSizePerReady: 1 }).elect().acknowledge()
  const changes = [
    { type: 'AddNode', nodeId: 4 },
    { type: 'RemoveNode', nodeId: 3 },
  ] as const
  testNode.node.proposeConfChange({ version: 2, transition: 'implicit', changes, context: null })
  testNode.node.propose(bytes('x'))
  testNode.stabilize()
  for (const from of [2, 3]) testNode.step(message('MsgAppResp', { from, session: null, match: 4 }))
  expect(testNode.confState.autoLeave).toBe(true)
  expect(testNode.node.status()).toMatchObject({ applied: 4, commit: 4, lastIndex: 5 })
})

test('a duplicate storage response for a snapshot does not restore its old configuration', () => {
  const testNode = new TestNode({ asyncStorageWrites: true })
  testNode.node.step(message('MsgSnap'))
  const { storageAppend } = testNode.node.ready()
  testNode.storage.append({ ...storageAppend!, mustSync: true })
  const responses = storageAppend!.responses.filter(({ to }) => to === 1)
  for (const response of responses) testNode.node.step(response)
  const votersAfterChange = (
    index: number,
    type: 'AddNode' | 'RemoveNode',
    nodeId: number,
  ): readonly number[] => {
    const change = { version: 1, type, nodeId, context: null } as const
    const entries = [{ type: 'EntryConfChange', term: 1, index, change }] as const
    testNode.step(message('MsgApp', { prevLogIndex: index - 1, entries, commit: index }))
    return testNode.confState.voters
  }
  expect(votersAfterChange(6, 'RemoveNode', 3)).toEqual([1, 2])
  for (const response of responses) testNode.node.step(response)
  expect(votersAfterChange(7, 'AddNode', 5)).toEqual([1, 2, 5])
})

describe('a snapshot that supersedes a pending configuration change', () => {
  const entry: ConfChangeEntry = {
    type: 'EntryConfChange',
    term: 1,
    index: 2,
    change: confChange('AddNode', 9),
  }

  /** Steps a newer snapshot after a Ready has committed `entry` but before it is applied. */
  function followerWithSupersededChange(options = {}): { testNode: TestNode; ready: Ready } {
    const testNode = new TestNode(options)
    testNode.node.step(message('MsgApp', { entries: [entry], commit: 2 }))
    const ready = testNode.node.ready()
    testNode.node.step(message('MsgSnap', { snapshot: snapshotAt(7, 1, [1, 2]) }))
    return { testNode, ready }
  }

  test('determines the final configuration (etcd#11510)', () => {
    const { testNode, ready } = followerWithSupersededChange()
    testNode.handleReady(ready)
    testNode.stabilize()
    expect(testNode.confState).toEqual(confState({ voters: [1, 2] }))
  })

  // Otherwise the application could store the future configuration in an older snapshot of its own, and
  // replay the changes in between on top of it after a restart.
  test('does not affect the reported configuration until it is installed', () => {
    const { testNode, ready } = followerWithSupersededChange()
    testNode.storage.append(ready)
    expect(testNode.confState).toEqual(confState())
    expect(testNode.node.applyConfChange(entry)).toEqual(confState({ voters: [1, 2, 3, 9] }))
    testNode.node.advance(ready)
    expect(testNode.node.status()).toMatchObject({
      applied: 2,
      confState: confState({ voters: [1, 2, 3, 9] }),
    })
  })

  test('makes applying the change a no-op once it is installed', () => {
    const { testNode, ready } = followerWithSupersededChange({ asyncStorageWrites: true })
    const next = testNode.node.ready()
    for (const write of [ready.storageAppend!, next.storageAppend!]) {
      testNode.storage.append(write)
      for (const response of write.responses) if (response.to === 1) testNode.node.step(response)
    }
    expect(testNode.node.applyConfChange(entry)).toEqual(confState({ voters: [1, 2] }))
    expect(testNode.node.status()).toMatchObject({ applied: 7, confState: confState({ voters: [1, 2] }) })
  })
})

test('a new member catches up from a single snapshot that predates its membership', () => {
  const c = electedCluster({ voters: 1 })
  c.join(2, 1, 'AddNode')
  c.propose(1, 'x')
  c.stabilize()
  expect(c.applied(2)).toEqual(['x'])
  expect(c.status(2).confState.voters).toEqual([1, 2])
  expect(c.trace(1).filter(({ type }) => type === 'snapshotSent')).toHaveLength(1)
})

test('a learner with a higher term rejoins even without pre-vote or checkQuorum (§5.1)', () => {
  const c = electedCluster({ voters: 1, learners: [2], preVote: false, checkQuorum: false })
  c.step(message('MsgVoteResp', { from: 1, to: 2, term: 7, reject: true }))
  c.run(30)
  c.propose(1, 'x')
  c.run(3)
  expect(c.applied(2)).toEqual(['x'])
})

describe('a leader that removes itself (thesis §4.2.2)', () => {
  test('steps down even if it is re-added first, and can be elected again', () => {
    const testNode = electedLeader()
    testNode.node.proposeConfChange(confChange('AddLearnerNode', 1))
    testNode.stabilize()
    for (const from of [2, 3]) testNode.step(message('MsgAppResp', { from, session: from, match: 3 }))
    // Index 4 is the no-op whose commit makes the leader step down.
    expect(testNode.node.proposeConfChange(confChange('AddNode', 1))).toMatchObject({ index: 5 })
    testNode.stabilize()
    testNode.step(message('MsgAppResp', { from: 2, session: 2, match: 5 }))
    testNode.step(message('MsgAppResp', { from: 3, session: 3, match: 5 }))
    expect(testNode.confState).toEqual(confState())
    expect(testNode.node.status()).toMatchObject({ role: 'follower', commit: 5 })
    expect(testNode.elect().node.status()).toMatchObject({ role: 'leader', term: 2 })
  })
})

describe('the entry passed to applyConfChange', () => {
  const change = {
    version: 2,
    transition: 'auto',
    context: null,
    changes: [{ type: 'AddNode', nodeId: 4 }],
  } as const

  /** Returns a leader and the committed change from its pending Ready. */
  function committedChange(): { testNode: TestNode; entry: ConfChangeEntry } {
    const testNode = electedLeader()
    testNode.node.proposeConfChange(change)
    const ready = testNode.node.ready()
    testNode.storage.append(ready)
    testNode.node.advance(ready)
    for (const from of [2, 3]) testNode.node.step(message('MsgAppResp', { from, session: null, match: 3 }))
    const [entry] = testNode.node.ready().committedEntries
    return { testNode, entry: entry as ConfChangeEntry }
  }

  test.each([
    ['another node', { changes: [{ type: 'AddNode', nodeId: 5 }] }],
    ['another type', { changes: [{ type: 'RemoveNode', nodeId: 4 }] }],
    ['an extra step', { changes: [...change.changes, { type: 'RemoveNode', nodeId: 3 }] }],
    ['another transition', { transition: 'explicit' }],
  ] as const)('is rejected if it differs from the log: %s', (_, overrides) => {
    const { testNode, entry } = committedChange()
    const forged = { ...entry, change: { ...change, ...overrides } } as ConfChangeEntry
    expect(() => testNode.node.applyConfChange(forged)).toThrow(/differs from the entry in the log/)
    expect(() => testNode.node.skipConfChange({ ...entry, change: null } as never)).toThrow(
      /differs from the entry in the log/,
    )
    expect(testNode.node.applyConfChange(entry).voters).toEqual([1, 2, 3, 4])
  })
})

/** Returns a leader that has committed its whole log (last index 4) and has just applied its own removal. */
function removedLeader(options: FixtureOptions = {}) {
  const fixture = leaderFixture({ log: entriesOf([1, 1], 2), ...options })
  const { raft, leader } = fixture
  raft.log.commitTo(4)
  raft.config = confState({ voters: [2, 3] })
  leader.progress.reconfigure(raft.config, new Set(), 5, true)
  fixture.events.length = 0
  startStepDownOnRemoval(raft, leader)
  return fixture
}

/** Commits up to `commit` and returns whether the node is still leader. */
function staysLeader({ raft, leader }: ReturnType<typeof removedLeader>, commit: number): boolean {
  raft.log.commitTo(commit)
  maybeStepDownOnRemoval(raft, leader)
  return raft.role === leader
}

describe('a leader that has applied its removal (thesis §4.2.2)', () => {
  test('appends a no-op and remains leader until the no-op commits', () => {
    const fixture = removedLeader()
    expect(fixture.leader.stepDownIndex).toBe(5)
    expect(fixture.raft.log.entriesFrom(5, Infinity)).toEqual([
      { type: 'EntryNormal', index: 5, term: 1, data: null },
    ])
    expect(typesOf(fixture.events)).toEqual(['entriesAppended'])
    expect(staysLeader(fixture, 4)).toBe(true)
  })

  test('steps down in the same term when the no-op commits', () => {
    const fixture = removedLeader()
    fixture.events.length = 0
    expect(staysLeader(fixture, 5)).toBe(false)
    expect(fixture.raft).toMatchObject({ term: 1, vote: 1, role: { name: 'follower', leader: null } })
    expect(fixture.events).toMatchObject([
      { type: 'steppedDown', reason: 'removed' },
      { type: 'roleChanged', from: 'leader', to: 'follower' },
      { type: 'leaderChanged', leader: null },
    ])
  })

  test('appends only one no-op', () => {
    const fixture = removedLeader()
    startStepDownOnRemoval(fixture.raft, fixture.leader)
    expect([fixture.leader.stepDownIndex, fixture.raft.log.lastIndex]).toEqual([5, 5])
  })

  test('with etcdCompat, steps down immediately without a no-op', () => {
    const { raft, leader, events } = removedLeader(etcdCompat)
    expect([leader.stepDownIndex, raft.log.lastIndex, drainOutbox(raft).immediate]).toEqual([null, 4, []])
    expect(raft.role).toEqual({ name: 'follower', leader: null })
    expect(events[0]).toMatchObject({ type: 'steppedDown', reason: 'removed' })
  })
})

test('with etcdCompat, a removed leader recomputes the commit index only on the next acknowledgment', () => {
  const compat = { ...etcdCompat, stepDownOnRemoval: false }
  const testNode = new TestNode({ voters: [1, 2], learners: [3], ...compat }).elect()
  const ack = (from: number, match: number): Message =>
    message('MsgAppResp', { from, to: 1, term: 1, session: null, match })
  testNode.step(ack(2, 2))
  testNode.node.proposeConfChange({ version: 1, type: 'RemoveNode', nodeId: 1, context: null })
  testNode.stabilize().node.step(ack(2, 3))
  testNode.node.propose(bytes('held by 2'))
  const ready = testNode.node.ready()
  testNode.node.step(ack(2, 4))
  testNode.handleReady(ready)
  testNode.stabilize()
  expect(testNode.node.status().commit).toBe(3)
  testNode.step(ack(3, 2))
  expect(testNode.node.status().commit).toBe(4)
})
