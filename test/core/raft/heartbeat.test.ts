import type { HeartbeatContext } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { etcdCompat } from '../../../src/core/deviations.ts'
import {
  broadcastHeartbeat,
  handleHeartbeat,
  leaderImpliedBy,
  recordLeaderContact,
} from '../../../src/core/raft/heartbeat.ts'
import type { Follower } from '../../../src/core/raft/role.ts'
import { bytes, entriesOf } from '../../support/entries.ts'
import { message } from '../../support/messages.ts'
import {
  raftFixture,
  type FixtureOptions,
  leaderFixture,
  drainOutbox,
  typesOf,
} from '../../support/raft-fixture.ts'

const lease = { readOnly: 'lease-based', checkQuorum: true } as const

describe('broadcastHeartbeat', () => {
  /** Broadcasts and returns each heartbeat as [to, commit, context]. */
  function heartbeats({ raft, leader }: ReturnType<typeof leaderFixture>) {
    broadcastHeartbeat(raft, leader)
    const { immediate, afterPersist } = drainOutbox(raft)
    expect(afterPersist).toEqual([])
    return immediate.map((m) => (m.type === 'MsgHeartbeat' ? [m.to, m.commit, m.context] : m))
  }

  test('sends to voters and learners, without a round if no read is pending', () => {
    const fixture = leaderFixture({ learners: [4] })
    expect(heartbeats(fixture)).toEqual([
      [2, 0, null],
      [3, 0, null],
      [4, 0, null],
    ])
    expect(fixture.leader.reads.round).toBe(0)
    expect(fixture.leader.reads.leaseStart(0)).toBeNull()
  })

  test('limits the commit index to each follower’s match (etcd#10166)', () => {
    const fixture = leaderFixture({ log: entriesOf([1, 1, 1, 1], 2) })
    fixture.leader.progress.get(2)?.maybeUpdate(3)
    fixture.leader.progress.get(3)?.maybeUpdate(5)
    fixture.raft.log.commitTo(4)
    expect(heartbeats(fixture)).toEqual([
      [2, 3, null],
      [3, 4, null],
    ])
    // The heartbeat makes a separate commit notification unnecessary.
    const [, , progressOf3] = fixture.leader.progress.all
    progressOf3?.becomeReplicate()
    expect(progressOf3?.canBumpCommit(4)).toBe(false)
  })
})

describe('handleHeartbeat', () => {
  const receive = (options: FixtureOptions, context: HeartbeatContext) => {
    const { raft } = raftFixture({ log: entriesOf([1, 1], 2), ...options })
    Object.assign(raft, { term: 1, ticks: 40, leaseExpiresAt: 0 })
    handleHeartbeat(raft, message('MsgHeartbeat', { commit: 2, context }))
    return { raft, ...drainOutbox(raft) }
  }
  const response = (context: HeartbeatContext) => ({
    type: 'MsgHeartbeatResp',
    from: 1,
    to: 2,
    term: 1,
    context,
  })

  test('advances the commit index and never decreases it', () => {
    const { raft } = receive({}, null)
    expect(raft.log.committed).toBe(2)
    handleHeartbeat(raft, message('MsgHeartbeat', { commit: 1 }))
    expect(raft.log.committed).toBe(2)
  })

  test.each([
    ['without a round', {}, null],
    ['with a round', {}, 5],
    ['with the context of another implementation', {}, bytes('ctx')],
    ['with lease reads, without a round', lease, null],
    ['with lease reads, a round and etcdCompat', { ...lease, ...etcdCompat }, 5],
  ])('responds immediately and grants no lease %s', (_, options, context) => {
    const { raft, immediate, afterPersist } = receive(options, context)
    expect([immediate, afterPersist]).toEqual([[response(context)], []])
    expect(raft.leaseExpiresAt).toBe(0)
  })

  test('with lease reads and a round, grants a lease, and responds after persisting the term (thesis §6.4.1)', () => {
    const { raft, immediate, afterPersist } = receive({ ...lease, electionTick: 12 }, 5)
    expect([immediate, afterPersist]).toEqual([[], [response(5)]])
    expect(raft.leaseExpiresAt).toBe(52)
  })
})

describe('identifying the leader (§5.2)', () => {
  const { raft } = raftFixture()
  const compat = raftFixture(etcdCompat).raft

  test.each([
    ['MsgApp implies the leader', message('MsgApp'), 2, 2],
    ['MsgHeartbeat implies the leader', message('MsgHeartbeat'), 2, 2],
    ['MsgSnap with a session implies the leader', message('MsgSnap'), 2, 2],
    ['MsgSnap without a session implies no leader', message('MsgSnap', { session: null }), null, 2],
    ['MsgVote implies no leader', message('MsgVote'), null, null],
    ['MsgAppResp implies no leader', message('MsgAppResp'), null, null],
    ['MsgTimeoutNow implies no leader', message('MsgTimeoutNow'), null, null],
  ] as const)('%s', (_, m, expected, expectedCompat) => {
    expect([leaderImpliedBy(raft, m), leaderImpliedBy(compat, m)]).toEqual([expected, expectedCompat])
  })

  test('each contact resets the election timer, but only the first is traced', () => {
    const { raft: node, events } = raftFixture()
    const role = node.role as Follower
    for (let i = 0; i < 2; i++) {
      node.electionElapsed = 7
      recordLeaderContact(node, role, message('MsgHeartbeat'))
      expect([node.electionElapsed, role.leader]).toEqual([0, 2])
    }
    expect(typesOf(events)).toEqual(['leaderChanged'])
  })
})
