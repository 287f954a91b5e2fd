import { describe, expect, test } from 'vitest'
import { stepCandidate } from '../../../src/core/raft/candidate.ts'
import { campaign } from '../../../src/core/raft/election.ts'
import type { RoleMessage } from '../../../src/core/raft/role.ts'
import type { Raft } from '../../../src/core/raft/state.ts'
import { becomePreCandidate } from '../../../src/core/raft/transitions.ts'
import { message } from '../../support/messages.ts'
import { raftFixture, type FixtureOptions, drainOutbox, typesOf } from '../../support/raft-fixture.ts'

/** Returns a candidate among five voters in term 1, whose own vote is not yet persisted. */
function candidate(options: FixtureOptions = {}) {
  const fixture = raftFixture({ voters: [1, 2, 3, 4, 5], ...options })
  campaign(fixture.raft, 'campaign', false)
  drainOutbox(fixture.raft)
  fixture.events.length = 0
  return fixture
}

/** Returns a pre-candidate among five voters that requests term 1. */
function preCandidate(options: FixtureOptions = {}) {
  const fixture = raftFixture({ voters: [1, 2, 3, 4, 5], ...options })
  becomePreCandidate(fixture.raft, 'timeout')
  fixture.events.length = 0
  return fixture
}

function stepAll(raft: Raft, ...messages: readonly RoleMessage[]) {
  return messages.map((m) => {
    const { role } = raft
    if (role.name !== 'candidate' && role.name !== 'pre-candidate')
      throw new Error(`expected a candidate, got a ${role.name}`)
    return stepCandidate(raft, role, m)
  })
}

const vote = (from: number, reject = false) => message('MsgVoteResp', { from, term: 1, reject })
const preVote = (from: number, reject = false, term = 1) => message('MsgPreVoteResp', { from, term, reject })

describe('a candidate (§5.2)', () => {
  test('becomes leader on a majority and appends a no-op', () => {
    const { raft, events } = candidate()
    stepAll(raft, vote(1), vote(2))
    expect(raft.role.name).toBe('candidate')
    stepAll(raft, vote(4))
    expect(raft.role.name).toBe('leader')
    expect(raft.log.entriesFrom(2, Infinity)).toMatchObject([{ index: 2, term: 1, data: null }])
    expect(typesOf(events)).toEqual([
      'voteCounted',
      'voteCounted',
      'voteCounted',
      'roleChanged',
      'leaderChanged',
      'leaderElected',
      'entriesAppended',
    ])
  })

  test('becomes a follower in the same term when a majority rejects it', () => {
    const { raft, events } = candidate()
    stepAll(raft, vote(1), vote(2, true), vote(3, true))
    expect(raft.role.name).toBe('candidate')
    stepAll(raft, vote(4, true))
    expect(raft).toMatchObject({ term: 1, vote: 1, role: { name: 'follower', leader: null } })
    expect(events.slice(-2)).toMatchObject([
      { type: 'electionLost', preVote: false },
      { type: 'roleChanged', to: 'follower' },
    ])
  })
})

describe('a pre-candidate (thesis §9.6)', () => {
  test('starts the election on a majority and keeps the campaign reason', () => {
    const { raft, events } = preCandidate()
    stepAll(raft, preVote(1), preVote(2))
    expect(raft).toMatchObject({ term: 0, role: { name: 'pre-candidate' } })
    stepAll(raft, preVote(3))
    expect(raft).toMatchObject({ term: 1, vote: 1, role: { name: 'candidate', votes: new Map() } })
    expect(events).toContainEqual({
      node: 1,
      term: 1,
      type: 'electionStarted',
      reason: 'timeout',
      preVote: false,
    })
    expect(drainOutbox(raft).immediate.map(({ type, to }) => [type, to])).toEqual(
      [2, 3, 4, 5].map((to) => ['MsgVote', to]),
    )
  })

  test('becomes a follower in its old term when a majority rejects it', () => {
    const { raft, events } = preCandidate()
    stepAll(raft, preVote(1), preVote(2, true), preVote(3, true), preVote(4, true))
    expect(raft).toMatchObject({ term: 0, vote: null, role: { name: 'follower', leader: null } })
    expect(events.at(-2)).toMatchObject({ type: 'electionLost', preVote: true })
  })

  test.each([
    ['lower', 0],
    ['higher', 2],
  ])('ignores a grant for a %s term than it requested', (_, term) => {
    const { raft, events } = preCandidate()
    stepAll(raft, preVote(2, false, term), preVote(3, false, term), preVote(4, false, term))
    expect([typesOf(events), raft.role]).toMatchObject([[], { votes: new Map() }])
  })

  test('counts rejections regardless of their term', () => {
    const { raft } = preCandidate()
    stepAll(raft, preVote(2, true, 0), preVote(3, true, 0), preVote(4, true, 1))
    expect(raft.role.name).toBe('follower')
  })

  test('ignores vote responses', () => {
    const { raft, events } = preCandidate()
    stepAll(raft, vote(2), vote(3), vote(4), vote(5, true))
    expect([raft.role, events]).toMatchObject([{ name: 'pre-candidate', votes: new Map() }, []])
  })
})

describe.each([
  ['candidate', candidate],
  ['pre-candidate', preCandidate],
] as const)('a %s', (_, createFixture) => {
  test('drops a proposal and traces it', () => {
    const { raft, events } = createFixture()
    expect(stepAll(raft, message('MsgProp'))).toEqual(['no-leader'])
    expect(events).toMatchObject([{ type: 'proposalDropped', reason: 'no-leader' }])
  })

  test('drops a read', () => {
    expect(stepAll(createFixture().raft, message('MsgReadIndex'))).toEqual(['no-leader'])
  })

  test.each([
    'MsgApp',
    'MsgHeartbeat',
    'MsgSnap',
    'MsgTransferLeader',
    'MsgTimeoutNow',
    'MsgAppResp',
    'MsgHeartbeatResp',
    'MsgReadIndexResp',
  ] as const)('ignores %s', (type) => {
    const { raft, events } = createFixture()
    const { role, term, vote: voteBefore } = raft
    expect(stepAll(raft, message(type))).toEqual([null])
    expect([raft.role, raft.term, raft.vote, raft.log.lastIndex]).toEqual([role, term, voteBefore, 1])
    expect([events, drainOutbox(raft), raft.readStates]).toEqual([
      [],
      { immediate: [], afterPersist: [] },
      [],
    ])
  })
})
