import { describe, expect, test } from 'vitest'
import { forgetLeader, leaderOf, trace } from '../../../src/core/raft/state.ts'
import { becomeFollower, becomePreCandidate } from '../../../src/core/raft/transitions.ts'
import { raftFixture, leaderFixture } from '../../support/raft-fixture.ts'

describe('the known leader', () => {
  test('depends on the role', () => {
    const { raft } = raftFixture()
    expect(leaderOf(raft)).toBeNull()
    becomeFollower(raft, 2, 3)
    expect(leaderOf(raft)).toBe(3)
    becomePreCandidate(raft, 'timeout')
    expect(leaderOf(raft)).toBeNull()
    expect(leaderOf(leaderFixture().raft)).toBe(1)
  })

  test('is cleared by forgetLeader, which keeps the term and traces once', () => {
    const { raft, events } = raftFixture()
    becomeFollower(raft, 2, 3)
    events.length = 0
    forgetLeader(raft)
    forgetLeader(raft)
    expect([raft.term, leaderOf(raft)]).toEqual([2, null])
    expect(events).toEqual([{ node: 1, term: 2, type: 'leaderChanged', leader: null }])
  })

  test('is not cleared with lease reads or on a leader', () => {
    const { raft } = raftFixture({ readOnly: 'lease-based' })
    becomeFollower(raft, 2, 3)
    forgetLeader(raft)
    expect(leaderOf(raft)).toBe(3)

    const { raft: leader } = leaderFixture()
    forgetLeader(leader)
    expect(leaderOf(leader)).toBe(1)
  })
})

test('trace adds the node id and the current term to an event', () => {
  const { raft, events } = raftFixture()
  raft.term = 7
  trace(raft, { type: 'leaderElected' })
  expect(events).toEqual([{ node: 1, term: 7, type: 'leaderElected' }])
})
