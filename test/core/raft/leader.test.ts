import type { Message } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { stepLeader } from '../../../src/core/raft/leader.ts'
import type { RoleMessage } from '../../../src/core/raft/role.ts'
import { bytes, entriesOf } from '../../support/entries.ts'
import { message, rejection } from '../../support/messages.ts'
import { type FixtureOptions, leaderFixture, drainOutbox } from '../../support/raft-fixture.ts'

/** Returns a leader whose no-op at index 4 is in flight to nodes 2 and 3, which both match index 3. */
function setup(options: FixtureOptions = {}) {
  const fixture = leaderFixture({ log: entriesOf([1, 1], 2), ...options })
  const { raft, leader, events } = fixture
  for (const id of [2, 3]) {
    leader.progress.get(id)?.maybeUpdate(3)
    leader.progress.get(id)?.becomeReplicate()
    leader.progress.get(id)?.sentEntries(1, 0, 1)
  }
  leader.progress.get(1)?.maybeUpdate(4)
  const receive = (m: Message) => {
    events.length = 0
    const dropped = stepLeader(raft, leader, m as RoleMessage)
    return { dropped, ...drainOutbox(raft) }
  }
  return { ...fixture, receive }
}

const ack = (match: number, from = 2) => message('MsgAppResp', { from, session: null, match })

describe('MsgAppResp (§5.3)', () => {
  test('is ignored from a nonmember', () => {
    const { leader, receive, events } = setup()
    expect(receive(ack(4, 9))).toEqual({ dropped: null, immediate: [], afterPersist: [] })
    expect([leader.progress.all.map(({ match }) => match), events]).toEqual([[4, 3, 3], []])
  })

  test.each([
    ['a rejection', rejection(4, { term: 1, index: 4 })],
    ['a duplicate', ack(4)],
  ])('does not trigger MsgTimeoutNow again if it is %s', (_, m) => {
    const { leader, receive } = setup()
    leader.progress.get(2)?.maybeUpdate(4)
    leader.transferee = 2
    expect(receive(m).immediate.filter(({ type }) => type === 'MsgTimeoutNow')).toEqual([])
  })
})

describe('MsgHeartbeatResp', () => {
  test('is ignored from a nonmember', () => {
    const { raft, leader, receive } = setup({ voters: [1] })
    leader.reads.nextRound()
    leader.reads.add({ from: 1, context: bytes('r') }, 4)
    expect(receive(message('MsgHeartbeatResp', { from: 9, context: 1 }))).toEqual({
      dropped: null,
      immediate: [],
      afterPersist: [],
    })
    expect([leader.reads.acknowledgedRound(9), raft.readStates]).toEqual([0, []])
  })
})

describe('messages for other roles', () => {
  test.each([
    'MsgApp',
    'MsgHeartbeat',
    'MsgSnap',
    'MsgTimeoutNow',
    'MsgVoteResp',
    'MsgPreVoteResp',
    'MsgReadIndexResp',
  ] as const)('a leader ignores %s', (type) => {
    const { raft, leader, receive, events } = setup()
    raft.electionElapsed = 7
    expect(receive(message(type))).toEqual({ dropped: null, immediate: [], afterPersist: [] })
    expect(raft).toMatchObject({ term: 1, vote: 1, role: leader, electionElapsed: 7, readStates: [] })
    expect([raft.log.committed, raft.log.lastIndex, events]).toEqual([1, 4, []])
  })
})
