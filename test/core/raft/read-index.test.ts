import { MemStorage } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { bytes, confState, snapshotAt, text } from '../../support/entries.ts'
import { message } from '../../support/messages.ts'
import { TestNode } from '../../support/test-node.ts'

const readsOf = (testNode: TestNode): string[] =>
  testNode.reads.map(({ context, index }) => `${text(context)} at ${index}`)

/** Returns a leader that has committed its no-op at index 2. */
function leader(options = {}): TestNode {
  const testNode = new TestNode(options).elect().acknowledge()
  testNode.takeSent()
  return testNode
}

describe('a read on the leader (thesis §6.4)', () => {
  test('is not confirmed by a response without a round or from a learner', () => {
    const testNode = leader({ voters: [1, 2, 3], learners: [4] })
    testNode.node.readIndex(bytes('r'))
    testNode.stabilize()
    testNode.step(message('MsgHeartbeatResp'))
    testNode.step(message('MsgHeartbeatResp', { from: 4, context: 1 }))
    expect(readsOf(testNode)).toEqual([])
  })

  test('is confirmed when the leader becomes the only voter', () => {
    const testNode = leader({ voters: [1, 2] })
    testNode.node.proposeConfChange({ version: 1, type: 'RemoveNode', nodeId: 2, context: null })
    testNode.stabilize()
    testNode.node.readIndex(bytes('r'))
    testNode.stabilize()
    testNode.step(message('MsgAppResp', { session: null, match: 3 }))

    expect(testNode.confState.voters).toEqual([1])
    expect(readsOf(testNode)).toEqual(['r at 2'])
  })
})

describe('a read with a single incoming voter', () => {
  test('waits for the outgoing voters of a joint configuration (thesis §4.3)', () => {
    const storage = new MemStorage()
    const joint = confState({ voters: [1], votersOutgoing: [1, 2, 3] })
    const snapshot = { ...snapshotAt(1, 1), confState: joint }
    storage.append({ hardState: null, entries: [], snapshot, mustSync: true })
    const testNode = new TestNode({ storage })
    testNode.node.campaign()
    testNode.stabilize()
    for (const from of [2, 3]) testNode.step(message('MsgVoteResp', { from }))
    for (const from of [2, 3]) testNode.step(message('MsgAppResp', { from, session: null, match: 2 }))
    expect(testNode.node.status()).toMatchObject({ role: 'leader', commit: 2 })
    testNode.node.readIndex(bytes('r'))
    expect(readsOf(testNode.stabilize())).toEqual([])
    testNode.step(message('MsgHeartbeatResp', { context: 1 }))
    expect(readsOf(testNode)).toEqual(['r at 2'])
  })

  test('is confirmed immediately if the leader is also the only outgoing voter', () => {
    const storage = new MemStorage()
    const joint = confState({ voters: [1], votersOutgoing: [1], learners: [2] })
    const snapshot = { ...snapshotAt(1, 1), confState: joint }
    storage.append({ hardState: null, entries: [], snapshot, mustSync: true })
    const testNode = new TestNode({ storage })
    testNode.node.campaign()
    testNode.stabilize()
    testNode.node.readIndex(bytes('r'))
    expect(readsOf(testNode.stabilize())).toEqual(['r at 2'])
  })

  test('waits for that voter if it is not the leader', () => {
    const testNode = leader({ voters: [1, 2], stepDownOnRemoval: false })
    testNode.node.proposeConfChange({ version: 1, type: 'RemoveNode', nodeId: 1, context: null })
    testNode.stabilize().acknowledge()
    expect(testNode.node.status()).toMatchObject({ role: 'leader', confState: { voters: [2] } })
    testNode.node.readIndex(bytes('r'))
    expect(readsOf(testNode.stabilize())).toEqual([])
    testNode.step(message('MsgHeartbeatResp', { context: 1 }))
    expect(readsOf(testNode)).toEqual(['r at 3'])
  })
})

describe('a lease read (thesis §6.4.1)', () => {
  const lease = { readOnly: 'lease-based', checkQuorum: true, electionTick: 5 } as const

  /** Returns a leader whose latest heartbeat was acknowledged by a majority. */
  function leaderWithLease(): TestNode {
    const testNode = leader(lease)
    testNode.node.tick()
    testNode.stabilize()
    testNode.step(message('MsgHeartbeatResp', { context: 1 }))
    testNode.takeSent()
    return testNode
  }

  test('waits for a heartbeat round with requireQuorum', () => {
    const testNode = leaderWithLease()
    testNode.node.readIndex(bytes('by round'), true)
    testNode.node.readIndex(bytes('by lease'))
    expect(readsOf(testNode.stabilize())).toEqual(['by lease at 2'])
    const [round] = testNode.takeSentOf('MsgHeartbeat')
    testNode.step(message('MsgHeartbeatResp', { context: round!.context }))
    expect(readsOf(testNode)).toEqual(['by lease at 2', 'by round at 2'])
  })

  test('does not have to discard old heartbeat rounds after a long idle period', () => {
    const testNode = leaderWithLease()
    for (let i = 0; i < 2000; i++) {
      testNode.node.tick()
      testNode.stabilize()
      testNode.step(
        message('MsgHeartbeatResp', { context: testNode.takeSentOf('MsgHeartbeat')[0]?.context ?? null }),
      )
    }
    // The first read would have to discard any backlog.
    expect(countShifts(() => testNode.node.readIndex(bytes('r')))).toBeLessThan(20)
    expect(readsOf(testNode.stabilize())).toEqual(['r at 2'])
  })
})

/** Counts the calls to `Array.prototype.shift` during `action`. */
function countShifts(action: () => unknown): number {
  const prototype = Array.prototype as { shift: (this: unknown[]) => unknown }
  const { shift } = prototype
  let count = 0
  prototype.shift = function counted() {
    count++
    return shift.call(this)
  }
  try {
    action()
  } finally {
    prototype.shift = shift
  }
  return count
}
