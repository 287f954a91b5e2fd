import { type Message, MemStorage, type Snapshot, type TraceEvent } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { etcdCompat } from '../../../src/core/deviations.ts'
import { bytes, confState } from '../../support/entries.ts'
import { message, rejection } from '../../support/messages.ts'
import { TestNode, type TestNodeOptions } from '../../support/test-node.ts'

/** Returns a leader with last index 4, compacted up to 3. Node 3 has never responded. */
function leader(options: TestNodeOptions = {}): TestNode {
  const storage = MemStorage.bootstrap({ voters: [1, 2, 3] })
  const testNode = new TestNode({ ...options, storage }).elect().acknowledge(2)
  testNode.node.proposeBatch([bytes('a'), bytes('b')])
  testNode.stabilize().acknowledge(2)
  storage.createSnapshot(3, confState(), bytes('state'))
  storage.compact(3)
  testNode.takeSent()
  return testNode
}

/** Returns a leader with a snapshot in flight to node 3. */
function leaderSendingSnapshot(): TestNode {
  const testNode = leader()
  testNode.step(fromNode3(rejection(1, { term: 0, index: 0 })))
  expect(testNode.takeSentOf('MsgSnap')).toMatchObject([
    { to: 3, term: 1, session: 3, snapshot: { index: 3 } },
  ])
  return testNode
}

const fromNode3 = (m: Message): Message => ({ ...m, from: 3 }) as Message
const progressOf3 = (testNode: TestNode) => testNode.node.status().progress[2]

describe('a snapshot', () => {
  test('is sent to a follower that needs compacted entries once it is active (§7)', () => {
    const testNode = leader()
    for (let i = 0; i < 5; i++) testNode.node.tick()
    expect(testNode.stabilize().takeSentOf('MsgSnap')).toEqual([])
    testNode.step(fromNode3(message('MsgHeartbeatResp')))
    expect(testNode.takeSentOf('MsgSnap')).toHaveLength(1)
    expect(progressOf3(testNode)).toMatchObject({ state: 'StateSnapshot', pendingSnapshot: 3, next: 4 })
  })

  describe('that predates a new member', () => {
    /** Adds node 4 as a learner after the leader's latest snapshot. */
    function leaderWithNewLearner(options: TestNodeOptions = {}): TestNode {
      const testNode = leader(options)
      testNode.node.proposeConfChange({ version: 1, type: 'AddLearnerNode', nodeId: 4 })
      testNode.stabilize().acknowledge(2)
      testNode.takeSent()
      return testNode
    }
    const progressOf4 = (testNode: TestNode) => testNode.node.status().progress[3]
    /** Rejects the leader's probe as node 4, whose log is empty. */
    function rejectProbe(testNode: TestNode, session: number | null): void {
      const rejected = (progressOf4(testNode)?.next ?? 0) - 1
      testNode.step({ ...rejection(rejected, { term: 0, index: 0 }), from: 4, session } as Message)
    }

    test('is withheld from a member without sessions until a snapshot includes it', () => {
      const withheld: TraceEvent[] = []
      const testNode = leaderWithNewLearner({
        trace: (event) => void (event.type === 'snapshotWithheld' && withheld.push(event)),
      })
      rejectProbe(testNode, null)
      expect(testNode.takeSentOf('MsgSnap')).toEqual([])
      expect(withheld).toMatchObject([{ to: 4, index: 3 }])

      const { applied, confState: currentConfig } = testNode.node.status()
      testNode.storage.createSnapshot(applied, currentConfig, bytes('newer'))
      testNode.step({ ...message('MsgHeartbeatResp'), from: 4 })
      expect(testNode.takeSentOf('MsgSnap')).toMatchObject([
        { to: 4, snapshot: { index: applied, confState: { learners: [4] } } },
      ])
    })

    test('is always sent with etcdCompat', () => {
      const testNode = leaderWithNewLearner(etcdCompat)
      rejectProbe(testNode, null)
      expect(testNode.takeSentOf('MsgSnap')).toHaveLength(1)
    })
  })
})

// A follower that installed a snapshot without voters would treat the next added voter as the whole cluster,
// and could elect itself.
test('a stored snapshot without voters is a fatal storage error', () => {
  const storage = MemStorage.bootstrap({ voters: [1, 2, 3] })
  const testNode = new TestNode({ storage }).elect().acknowledge(2)
  storage.createSnapshot(2, confState(), bytes('state'))
  storage.compact(2)
  const snapshot = { ...(storage.snapshot() as Snapshot), confState: confState({ voters: [] }) }
  storage.snapshot = () => snapshot

  const act = (): unknown => testNode.step(fromNode3(rejection(1, { term: 0, index: 0 })))
  expect(act).toThrow(expect.objectContaining({ code: 'ERR_STORAGE', value: snapshot }))
  expect(act).toThrow(/has no voters/)
  expect(() => testNode.node.ready()).toThrow(/has no voters/)
})

describe('reportUnreachable', () => {
  test('does not affect a follower in StateSnapshot', () => {
    const testNode = leaderSendingSnapshot()
    testNode.node.reportUnreachable(3)
    expect(progressOf3(testNode)?.state).toBe('StateSnapshot')
  })
})
