import { describe, expect, test } from 'vitest'
import { etcdCompat } from '../../../src/core/deviations.ts'
import { tick } from '../../../src/core/raft/tick.ts'
import { message } from '../../support/messages.ts'
import { leaderFixture, drainOutbox, typesOf } from '../../support/raft-fixture.ts'
import { TestNode } from '../../support/test-node.ts'

function runTicks(testNode: TestNode, count: number): TestNode {
  for (let i = 0; i < count; i++) testNode.node.tick()
  return testNode.stabilize()
}

describe('a follower', () => {
  test('campaigns exactly when its election timeout expires (§5.2)', () => {
    const testNode = new TestNode({ random: () => 0.3 })
    expect(runTicks(testNode, 12).node.status().role).toBe('follower')
    expect(runTicks(testNode, 1).node.status()).toMatchObject({ role: 'candidate', term: 1 })
  })

  test('retries a skipped campaign once per timeout', () => {
    let skipped = 0
    const testNode = new TestNode({
      random: () => 0,
      trace: ({ type }) => void (type === 'electionSkipped' && skipped++),
    })
    const change = { version: 1, type: 'AddNode', nodeId: 4, context: null } as const
    const entry = { type: 'EntryConfChange', term: 1, index: 2, change } as const
    testNode.node.step(message('MsgApp', { entries: [entry], commit: 2 }))
    for (let i = 0; i < 30; i++) testNode.node.tick()
    expect(skipped).toBe(3)
  })
})

describe('the quorum check', () => {
  test('does not suppress the heartbeats of that tick', () => {
    const testNode = new TestNode({ checkQuorum: true }).elect().acknowledge()
    runTicks(testNode, 9).takeSent()
    expect(
      runTicks(testNode, 1)
        .takeSentOf('MsgHeartbeat')
        .map(({ to }) => to),
    ).toEqual([2, 3])
  })

  test('does not propose auto-leave in the tick in which it fails', () => {
    // The transfer makes the leader drop the auto-leave proposal.
    const testNode = new TestNode({ checkQuorum: true }).elect().acknowledge()
    const changes = [{ type: 'AddLearnerNode', nodeId: 4 }] as const
    testNode.node.proposeConfChange({ version: 2, transition: 'implicit', changes, context: null })
    testNode.node.transferLeadership(2)
    testNode.stabilize().acknowledge()
    expect(testNode.node.status()).toMatchObject({
      confState: { autoLeave: true },
      transferee: 2,
      lastIndex: 3,
    })
    // The transfer times out, and no follower responds.
    for (let i = 0; i < 20; i++) testNode.node.tick()
    expect(testNode.node.status()).toMatchObject({ role: 'follower', term: 1, lastIndex: 3 })
  })
})

describe('after an election timeout a leader', () => {
  function tickTimes(raft: Parameters<typeof tick>[0], count: number): void {
    for (let i = 0; i < count; i++) tick(raft)
  }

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

  test('that has lost its quorum traces its step-down and sends no more heartbeats', () => {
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
