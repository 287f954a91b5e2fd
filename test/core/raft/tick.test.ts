import { describe, expect, test } from 'vitest'
import { etcdCompat } from '../../../src/core/deviations.ts'
import { startTransfer } from '../../../src/core/raft/transfer.ts'
import { tick } from '../../../src/core/raft/tick.ts'
import { leaderFixture, drainOutbox, typesOf } from '../../support/raft-fixture.ts'
import { message } from '../../support/messages.ts'
import { Solo } from '../../support/solo.ts'

function ticks(solo: Solo, count: number): Solo {
  for (let i = 0; i < count; i++) solo.node.tick()
  return solo.stabilize()
}

describe('a follower', () => {
  test('campaigns exactly when its election timeout expires (§5.2)', () => {
    const solo = new Solo({ random: () => 0.3 })
    expect(ticks(solo, 12).node.status().role).toBe('follower')
    expect(ticks(solo, 1).node.status()).toMatchObject({ role: 'candidate', term: 1 })
  })

  test('does not campaign while it receives heartbeats', () => {
    const solo = new Solo({ random: () => 0 })
    for (let i = 0; i < 5; i++) {
      ticks(solo, 9)
      solo.step(message('MsgHeartbeat'))
    }
    expect(solo.node.status()).toMatchObject({ role: 'follower', term: 1, electionElapsed: 0 })
  })

  test('campaigns again in the next term after another timeout', () => {
    const solo = new Solo({ random: () => 0 })
    expect(ticks(solo, 10).node.status()).toMatchObject({ role: 'candidate', term: 1 })
    expect(ticks(solo, 9).node.status().term).toBe(1)
    expect(ticks(solo, 1).node.status()).toMatchObject({ role: 'candidate', term: 2 })
  })

  test('retries a skipped campaign once per timeout', () => {
    let skipped = 0
    const solo = new Solo({
      random: () => 0,
      trace: ({ type }) => void (type === 'electionSkipped' && skipped++),
    })
    const change = { version: 1, type: 'AddNode', nodeId: 4, context: null } as const
    const entry = { type: 'EntryConfChange', term: 1, index: 2, change } as const
    solo.node.step(message('MsgApp', { entries: [entry], commit: 2 }))
    for (let i = 0; i < 30; i++) solo.node.tick()
    expect(skipped).toBe(3)
  })
})

describe('the quorum check', () => {
  test('does not suppress the heartbeats of that tick', () => {
    const solo = new Solo({ checkQuorum: true }).elect().acknowledge()
    ticks(solo, 9).takeSent()
    expect(
      ticks(solo, 1)
        .takeSentOf('MsgHeartbeat')
        .map(({ to }) => to),
    ).toEqual([2, 3])
  })

  test('does not propose auto-leave in the tick in which it fails', () => {
    // The transfer makes the leader drop the auto-leave proposal.
    const solo = new Solo({ checkQuorum: true }).elect().acknowledge()
    const changes = [{ type: 'AddLearnerNode', nodeId: 4 }] as const
    solo.node.proposeConfChange({ version: 2, transition: 'implicit', changes, context: null })
    solo.node.transferLeadership(2)
    solo.stabilize().acknowledge()
    expect(solo.node.status()).toMatchObject({ confState: { autoLeave: true }, transferee: 2, lastIndex: 3 })
    // The transfer times out, and no follower responds.
    for (let i = 0; i < 20; i++) solo.node.tick()
    expect(solo.node.status()).toMatchObject({ role: 'follower', term: 1, lastIndex: 3 })
  })
})

describe('a leader', () => {
  test('sends heartbeats at its interval (§5.2)', () => {
    const solo = new Solo({ heartbeatTick: 3 }).elect()
    solo.takeSent()
    expect(ticks(solo, 2).takeSentOf('MsgHeartbeat')).toEqual([])
    expect(ticks(solo, 1).takeSentOf('MsgHeartbeat')).toHaveLength(2)
    expect(ticks(solo, 6).takeSentOf('MsgHeartbeat')).toHaveLength(4)
  })

  test('does not send a commit index past a follower’s match (etcd#10166)', () => {
    const solo = new Solo().elect()
    solo.acknowledge(2)
    solo.takeSent()
    expect(ticks(solo, 1).takeSentOf('MsgHeartbeat')).toMatchObject([
      { to: 2, commit: 2 },
      { to: 3, commit: 0 },
    ])
  })

  test('steps down after an election timeout without responses from a majority (thesis §6.2)', () => {
    const solo = new Solo({ checkQuorum: true }).elect()
    solo.acknowledge(2)
    expect(ticks(solo, 10).node.status().role).toBe('leader')
    expect(ticks(solo, 9).node.status().role).toBe('leader')
    expect(ticks(solo, 1).node.status()).toMatchObject({ role: 'follower', leader: null, term: 1 })
  })

  test('stays while a majority responds in each timeout', () => {
    const solo = new Solo({ checkQuorum: true }).elect()
    for (let i = 0; i < 5; i++) {
      ticks(solo, 9)
      solo.step(message('MsgHeartbeatResp', { from: 3 }))
      ticks(solo, 1)
    }
    expect(solo.node.status().role).toBe('leader')
  })

  test('stays without responses if checkQuorum is off', () => {
    expect(ticks(new Solo().elect(), 100).node.status().role).toBe('leader')
  })
})

describe('after an election timeout a leader', () => {
  function tickTimes(raft: Parameters<typeof tick>[0], count: number): void {
    for (let i = 0; i < count; i++) tick(raft)
  }

  test('aborts an unfinished transfer (thesis §3.10)', () => {
    const { raft, leader, events } = leaderFixture({ checkQuorum: false })
    startTransfer(raft, leader, 2)
    tickTimes(raft, 9)
    expect(leader.transferee).toBe(2)
    tickTimes(raft, 1)
    expect(leader.transferee).toBeNull()
    expect(events.at(-1)).toMatchObject({ type: 'transferAborted', target: 2, reason: 'timeout' })
  })

  test.each([
    [false, 1],
    [true, 0],
  ])('retries auto-leave unless etcdCompat is set (%s)', (compat, appended) => {
    const { raft, leader } = leaderFixture({ checkQuorum: false, ...(compat && etcdCompat) })
    raft.config = { ...raft.config, votersOutgoing: [1, 2], autoLeave: true }
    leader.pendingConfIndex = 0
    const { lastIndex } = raft.log
    tickTimes(raft, 9)
    expect(raft.log.lastIndex).toBe(lastIndex)
    tickTimes(raft, 1)
    expect(raft.log.lastIndex).toBe(lastIndex + appended)
  })

  test('without a quorum, traces its step-down and sends no more heartbeats', () => {
    const { raft, events } = leaderFixture({ checkQuorum: true })
    tickTimes(raft, 19)
    drainOutbox(raft)
    tickTimes(raft, 1)
    expect(raft.role).toEqual({ name: 'follower', leader: null })
    expect(events).toContainEqual(expect.objectContaining({ type: 'steppedDown', reason: 'no-quorum' }))
    expect(typesOf(events).filter((type) => type === 'steppedDown')).toHaveLength(1)
    expect(drainOutbox(raft)).toEqual({ immediate: [], afterPersist: [] })
  })
})

describe('forgetLeader', () => {
  test('lets a follower vote before its timeout', () => {
    const solo = new Solo({ checkQuorum: true })
    solo.step(message('MsgHeartbeat', { from: 3 }))
    solo.node.forgetLeader()
    expect(solo.node.status()).toMatchObject({ leader: null, term: 1 })
    solo.takeSent()
    solo.step(message('MsgVote', { term: 2 }))
    expect(solo.takeSentOf('MsgVoteResp')).toMatchObject([{ reject: false }])
  })

  test('has no effect with lease reads (thesis §6.4.1)', () => {
    const solo = new Solo({ checkQuorum: true, readOnly: 'lease-based' })
    solo.step(message('MsgHeartbeat', { from: 3 }))
    solo.node.forgetLeader()
    expect(solo.node.status().leader).toBe(3)
  })

  test('has no effect on a leader', () => {
    const leader = new Solo().elect()
    leader.node.forgetLeader()
    expect(leader.node.status()).toMatchObject({ role: 'leader', leader: 1 })
  })
})
