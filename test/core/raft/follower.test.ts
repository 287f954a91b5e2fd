import { describe, expect, test } from 'vitest'
import { stepFollower } from '../../../src/core/raft/follower.ts'
import type { RoleMessage } from '../../../src/core/raft/role.ts'
import { snapshotAt } from '../../support/entries.ts'
import { message } from '../../support/messages.ts'
import { raftFixture, type FixtureOptions, drainOutbox, typesOf } from '../../support/raft-fixture.ts'

/** Steps `m` into a new follower of `leader` in term 1, and returns the effects. */
function receive(m: RoleMessage, leader: number | null = null, options: FixtureOptions = {}) {
  const { raft, events } = raftFixture(options)
  Object.assign(raft, { term: 1, electionElapsed: 7 })
  const role = { name: 'follower' as const, leader }
  raft.role = role
  const dropped = stepFollower(raft, role, m)
  return { raft, events, dropped, ...drainOutbox(raft) }
}

describe('messages from the leader (§5.1)', () => {
  test.each([
    ['MsgApp', message('MsgApp', { commit: 2 }), 'MsgAppResp', 2],
    ['MsgHeartbeat', message('MsgHeartbeat', { context: 4 }), 'MsgHeartbeatResp', 1],
    ['MsgSnap', message('MsgSnap', { snapshot: snapshotAt(9, 1) }), 'MsgAppResp', 9],
  ] as const)(
    '%s sets the leader, resets the election timer and gets a response',
    (_, m, response, commit) => {
      const { raft, events, dropped, immediate, afterPersist } = receive(m)
      expect(dropped).toBeNull()
      expect(raft).toMatchObject({ electionElapsed: 0, role: { name: 'follower', leader: 2 } })
      expect(typesOf(events)[0]).toBe('leaderChanged')
      expect([...immediate, ...afterPersist]).toMatchObject([{ type: response, to: 2 }])
      expect(raft.log.committed).toBe(commit)
    },
  )
})

describe('forwarding to the leader', () => {
  test.each([
    ['a proposal', message('MsgProp', { from: 9 })],
    ['a read', message('MsgReadIndex', { from: 9 })],
    ['a read that requires a quorum', message('MsgReadIndex', { from: 9, requireQuorum: true })],
    ['a transfer request', message('MsgTransferLeader', { from: 9, term: 1 })],
  ] as const)('keeps the original sender of %s', (_, m) => {
    const { dropped, immediate, afterPersist, raft } = receive(m, 3)
    expect(dropped).toBeNull()
    expect([immediate, afterPersist]).toStrictEqual([[{ ...m, from: 9, to: 3 }], []])
    // Forwarding is not contact with the leader.
    expect(raft.electionElapsed).toBe(7)
  })

  test('disableProposalForwarding does not affect reads', () => {
    const { dropped, immediate } = receive(message('MsgReadIndex'), 3, { disableProposalForwarding: true })
    expect([dropped, immediate.length]).toEqual([null, 1])
  })
})

describe('without a leader', () => {
  test.each([
    ['a proposal is dropped and traced', message('MsgProp'), 'no-leader', ['proposalDropped']],
    ['a read is dropped', message('MsgReadIndex'), 'no-leader', []],
    ['a transfer request is ignored', message('MsgTransferLeader'), null, []],
  ] as const)('%s', (_, m, reason, traced) => {
    for (const options of [{}, { disableProposalForwarding: true }]) {
      const { dropped, immediate, afterPersist, events } = receive(m, null, options)
      expect([dropped, immediate, afterPersist, typesOf(events)]).toEqual([reason, [], [], traced])
    }
  })
})

describe('MsgTimeoutNow', () => {
  test('does not start an election on a learner', () => {
    const { raft, events } = receive(message('MsgTimeoutNow'), 2, { voters: [2, 3], learners: [1] })
    expect(raft).toMatchObject({ term: 1, role: { name: 'follower', leader: 2 } })
    expect(events).toMatchObject([{ type: 'electionSkipped', reason: 'not-promotable' }])
  })
})

describe('responses addressed to a previous role', () => {
  test.each(['MsgAppResp', 'MsgHeartbeatResp', 'MsgVoteResp', 'MsgPreVoteResp'] as const)(
    '%s is ignored',
    (type) => {
      const { raft, events, dropped, immediate, afterPersist } = receive(message(type), 2)
      expect([dropped, events, immediate, afterPersist]).toEqual([null, [], [], []])
      expect(raft).toMatchObject({ term: 1, vote: null, electionElapsed: 7, role: { leader: 2 } })
    },
  )
})
