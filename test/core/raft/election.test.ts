import { MemStorage, type MsgVote, type VoteRejectReason } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { campaign, countVote, decideVote, hup, type VoterState } from '../../../src/core/raft/election.ts'
import { becomeLeader } from '../../../src/core/raft/transitions.ts'
import { confState, snapshotAt } from '../../support/entries.ts'
import { message } from '../../support/messages.ts'
import { raftFixture } from '../../support/raft-fixture.ts'
import { TestNode } from '../../support/test-node.ts'

/** A request from node 2 in the voter's term 5, with an equal log. The voter has no vote and no leader. */
const baseline = {
  ...message('MsgVote', { term: 5, from: 2, lastLogTerm: 4, lastLogIndex: 10, priority: 0 }),
  ownTerm: 5,
  vote: null,
  leader: null,
  ownLast: { term: 4, index: 10 },
  ownPriority: 0,
}

/** Returns the rejection reason, or null for a grant. */
function decide(overrides: Overrides, type: 'MsgVote' | 'MsgPreVote' = 'MsgVote'): VoteRejectReason | null {
  const input = { ...baseline, type, ...overrides }
  return decideVote(input, input)
}

type Overrides = Partial<Omit<MsgVote, 'type'> & VoterState>

test('MsgTimeoutNow starts an election even during a lease (thesis §3.10)', () => {
  const lease = { readOnly: 'lease-based', checkQuorum: true } as const
  const testNode = new TestNode(lease)
  testNode.step(message('MsgHeartbeat', { context: 1 }))
  expect(testNode.node.campaign()).toEqual({ refused: 'in-lease' })
  testNode.step(message('MsgTimeoutNow'))
  expect(testNode.node.status()).toMatchObject({ role: 'candidate', term: 2 })
})

describe('decideVote', () => {
  test.each<[string, Overrides, string | null]>([
    ['votes for the first candidate (§5.2)', {}, null],
    ['rejects a second candidate in the term (§5.2)', { vote: 3 }, 'already-voted'],
    ['votes for the same candidate again (§5.2)', { vote: 2 }, null],
    ['rejects a candidate if the term has a leader', { leader: 3 }, 'leader-known'],
    ['repeats a grant even if the term has a leader', { leader: 2, vote: 2 }, null],
    ['rejects a shorter log (§5.4.1)', { lastLogTerm: 4, lastLogIndex: 9 }, 'stale-log'],
    [
      'rejects a longer log with a lower last term (§5.4.1)',
      { lastLogTerm: 3, lastLogIndex: 99 },
      'stale-log',
    ],
    ['accepts a shorter log with a higher last term (§5.4.1)', { lastLogTerm: 5, lastLogIndex: 1 }, null],
    [
      'rejects a repeated request whose log has become stale',
      { vote: 2, lastLogTerm: 4, lastLogIndex: 1 },
      'stale-log',
    ],
    ['rejects a lower priority', { ownPriority: 1 }, 'lower-priority'],
    [
      'accepts a lower priority with a longer log',
      { ownPriority: 1, lastLogTerm: 4, lastLogIndex: 11 },
      null,
    ],
    ['accepts an equal priority', { ownPriority: 1, priority: 1 }, null],
    [
      'reports a stale log before a lower priority',
      { ownPriority: 1, lastLogTerm: 4, lastLogIndex: 9 },
      'stale-log',
    ],
  ])('%s', (_, overrides, expected) => {
    expect(decide(overrides)).toBe(expected)
  })

  test.each<[string, Overrides, string | null]>([
    [
      'for a higher term is granted regardless of the vote (thesis §9.6)',
      { vote: 3, leader: 3, term: 6 },
      null,
    ],
    ['for the current term is rejected after a vote', { vote: 3 }, 'already-voted'],
    ['for the current term is rejected if it has a leader', { leader: 3 }, 'leader-known'],
    ['with a shorter log is rejected', { term: 6, lastLogTerm: 4, lastLogIndex: 9 }, 'stale-log'],
  ])('a pre-vote %s', (_, overrides, expected) => {
    expect(decide(overrides, 'MsgPreVote')).toBe(expected)
  })
})

describe('election trace events', () => {
  test('report the start of each phase and each counted vote', () => {
    const { raft, events } = raftFixture({ preVote: true })
    expect(hup(raft, 'timeout')).toBeNull()
    expect(events.at(-1)).toMatchObject({ type: 'electionStarted', reason: 'timeout', preVote: true })
    const preCandidate = raft.role as Parameters<typeof countVote>[1]
    countVote(raft, preCandidate, message('MsgPreVoteResp', { from: 2, reject: true }))
    expect(events.at(-1)).toMatchObject({ type: 'voteCounted', voter: 2, granted: false, preVote: true })

    campaign(raft, 'timeout', false)
    expect(events.at(-1)).toMatchObject({ type: 'electionStarted', reason: 'timeout', preVote: false })
    const candidate = raft.role as Parameters<typeof countVote>[1]
    countVote(raft, candidate, message('MsgVoteResp', { from: 2 }))
    expect(events.at(-1)).toMatchObject({ type: 'voteCounted', voter: 2, granted: true, preVote: false })
    const before = events.length
    countVote(raft, candidate, message('MsgVoteResp', { from: 2, reject: true }))
    expect(events).toHaveLength(before)
  })

  test('report why a vote was rejected', () => {
    const events: unknown[] = []
    const testNode = new TestNode({
      trace: (event) => void (event.type.startsWith('vote') && events.push(event)),
    })
    testNode.step(message('MsgVote', { from: 2, term: 1, lastLogIndex: 0, lastLogTerm: 0 }))
    expect(events).toMatchObject([
      { type: 'voteRejected', candidate: 2, preVote: false, voteTerm: 1, reason: 'stale-log' },
    ])
  })

  test('are not emitted when hup is called on a leader', () => {
    const { raft, events } = raftFixture()
    campaign(raft, 'timeout', false)
    becomeLeader(raft)
    events.length = 0
    expect(hup(raft, 'timeout')).toBe('already-leader')
    expect(events).toEqual([])
  })
})

describe('a voter', () => {
  test('grants a pre-vote with the requested term and rejects it with its own (thesis §9.6)', () => {
    const testNode = new TestNode()
    testNode.step(message('MsgHeartbeat', { term: 4, from: 3 }))
    testNode.takeSent()
    testNode.step(message('MsgPreVote', { term: 9 }))
    testNode.step(message('MsgPreVote', { term: 9, lastLogTerm: 0, lastLogIndex: 0 }))
    testNode.step(message('MsgPreVote', { term: 2 }))

    expect(testNode.takeSentOf('MsgPreVoteResp').map(({ term, reject }) => [term, reject])).toEqual([
      [9, false],
      [4, true],
      [4, true],
    ])
  })
})

describe('a campaign', () => {
  test.each([
    ['a learner', { voters: [2, 3], learners: [1] }],
    ['a nonmember', { voters: [2, 3] }],
  ])('is not started by %s', (_, members) => {
    const testNode = new TestNode(members)
    testNode.node.campaign()
    for (let i = 0; i < 100; i++) testNode.node.tick()
    expect(testNode.node.status()).toMatchObject({ role: 'follower', term: 0 })
    expect(testNode.stabilize().takeSent()).toEqual([])
  })

  test('waits for committed membership changes to be applied (etcd-io/raft#456)', () => {
    const reasons: unknown[] = []
    const testNode = new TestNode({
      trace: (event) => event.type === 'electionSkipped' && reasons.push(event.reason),
    })
    const change = { version: 1, type: 'AddNode', nodeId: 4, context: null } as const
    testNode.node.step(
      message('MsgApp', { entries: [{ type: 'EntryConfChange', term: 1, index: 2, change }], commit: 2 }),
    )
    testNode.node.campaign()
    expect(testNode.node.status().role).toBe('follower')
    expect(reasons).toEqual(['unapplied-conf-change'])

    testNode.stabilize()
    testNode.node.campaign()
    expect(testNode.node.status().role).toBe('candidate')
  })

  test('does not throw if entries were compacted before their apply response was stepped', () => {
    const testNode = new TestNode({ asyncStorageWrites: true })
    testNode.node.step(message('MsgApp', { commit: 2 }))
    const { storageAppend } = testNode.node.ready()
    testNode.storage.append({ ...storageAppend!, mustSync: true })
    for (const response of storageAppend!.responses) if (response.to === 1) testNode.node.step(response)
    const { storageApply } = testNode.node.ready()
    testNode.storage.createSnapshot(2, testNode.confState, new Uint8Array())
    testNode.storage.compact(2)

    expect(() => testNode.node.campaign()).not.toThrow()
    testNode.node.step(storageApply!.responses[0]!)
    expect(testNode.node.status().applied).toBe(2)
  })

  test('is not started if the term would overflow', () => {
    const storage = new TestNode().storage
    storage.append({
      hardState: { term: Number.MAX_SAFE_INTEGER - 1, vote: null, commit: 1 },
      entries: [],
      snapshot: null,
      mustSync: true,
    })
    const testNode = new TestNode({ storage })
    testNode.node.campaign()
    expect(testNode.node.status()).toMatchObject({ role: 'follower', term: Number.MAX_SAFE_INTEGER - 1 })
  })

  test('is not started if the index of the no-op would overflow (§8)', () => {
    const index = Number.MAX_SAFE_INTEGER - 2
    const storage = new MemStorage()
    const snapshot = { ...snapshotAt(index, 1), confState: confState({ voters: [1] }) }
    const hardState = { term: 1, vote: null, commit: index }
    storage.append({ hardState, entries: [], snapshot, mustSync: true })
    const testNode = new TestNode({ storage })
    expect(testNode.node.campaign()).toEqual({ refused: 'index-overflow' })
    expect(testNode.node.status()).toMatchObject({ role: 'follower', term: 1 })
  })

  test('sends the last entry, the priority and the committed entry', () => {
    const testNode = new TestNode({ priority: 7 })
    testNode.step(message('MsgApp', { term: 2 }))
    testNode.takeSent()
    testNode.node.campaign()
    testNode.stabilize()
    expect(testNode.takeSentOf('MsgVote')).toEqual(
      [2, 3].map((to) => ({
        type: 'MsgVote',
        from: 1,
        to,
        term: 3,
        lastLogIndex: 2,
        lastLogTerm: 1,
        transfer: false,
        priority: 7,
        committed: { index: 1, term: 1 },
      })),
    )
  })
})
