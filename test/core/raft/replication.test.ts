import type { Message } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { handleAppendResponse } from '../../../src/core/raft/replication.ts'
import { bytes, entriesOf, text } from '../../support/entries.ts'
import { message, rejection } from '../../support/messages.ts'
import { leaderFixture, drainOutbox } from '../../support/raft-fixture.ts'
import { TestNode, type TestNodeOptions } from '../../support/test-node.ts'

/** Returns a leader whose no-op at index 2 is replicated and committed on all nodes. */
function leader(options: TestNodeOptions = {}): TestNode {
  const testNode = new TestNode(options).elect().acknowledge()
  testNode.takeSent()
  return testNode
}

/** Returns the appends sent to node 2 as "prevLogIndex+[commands] commit n". */
function appendsToNode2(testNode: TestNode): string[] {
  return testNode.takeSentOf('MsgApp').flatMap(({ to, prevLogIndex, entries, commit }) => {
    const data = entries.map((entry) =>
      entry.type === 'EntryNormal' && entry.data !== null ? text(entry.data) : '-',
    )
    return to === 2 ? [`${prevLogIndex}+[${data.join(' ')}] commit ${commit}`] : []
  })
}

function ack(match: number, from = 2): Message {
  return message('MsgAppResp', { from, session: null, match })
}

test('a paused follower receives the commit index after its acknowledgment', () => {
  const testNode = new TestNode().elect()
  testNode.takeSent()
  // Node 2 is paused in StateProbe while node 3 completes the quorum.
  testNode.step(ack(2, 3))
  expect(testNode.node.status().commit).toBe(2)
  expect(appendsToNode2(testNode)).toEqual([])
  testNode.step(ack(2))
  expect(appendsToNode2(testNode)).toEqual(['2+[] commit 2'])
})

describe('a full in-flight window', () => {
  test('blocks appends until an acknowledgment arrives', () => {
    const testNode = leader({ maxSizePerMsg: 0, maxInflightMsgs: 2 })
    for (const command of ['a', 'b', 'c', 'd', 'e']) testNode.node.propose(bytes(command))
    testNode.stabilize()
    expect(appendsToNode2(testNode)).toEqual(['2+[a] commit 2', '3+[b] commit 2'])

    testNode.step(ack(4))
    expect(appendsToNode2(testNode).map((sent) => sent.replace(/ commit.*/, ''))).toEqual(
      expect.arrayContaining(['4+[c]', '5+[d]']),
    )
    expect(testNode.node.status().progress[1]).toMatchObject({
      match: 4,
      next: 7,
      inflight: { full: true },
    })
  })
})

describe('a follower in StateProbe', () => {
  /** Returns a new leader whose first probes are unacknowledged. */
  function newLeader(): TestNode {
    const testNode = new TestNode().elect()
    testNode.takeSent()
    return testNode
  }

  test('gets its entries once, and again only if it accepts an empty probe without them', () => {
    const testNode = newLeader()
    testNode.node.propose(bytes('a'))
    testNode.stabilize()
    expect(appendsToNode2(testNode)).toEqual([])
    testNode.step(message('MsgHeartbeatResp'))
    expect(appendsToNode2(testNode)).toEqual(['1+[] commit 1'])
    testNode.step(ack(1))
    expect(appendsToNode2(testNode)).toEqual(['1+[- a] commit 1'])
  })

  test('is probed backward one term at a time (thesis §3.5)', () => {
    const testNode = new TestNode()
    const terms = [1, 1, 3, 3, 3, 5]
    const entries = terms.map((term, i) => ({ type: 'EntryNormal', term, index: i + 2, data: null }) as const)
    testNode.step(message('MsgApp', { term: 5, entries }))
    testNode.elect()
    testNode.takeSent()
    // The hint has term 4, so the leader's last entry of term 3 may match.
    testNode.step({ ...rejection(7, { term: 4, index: 7 }, 6) })
    expect(testNode.takeSentOf('MsgApp')).toMatchObject([{ to: 2, prevLogIndex: 6, prevLogTerm: 3 }])
    // The leader has no entries of term 2, so it tries its last entry of term 1.
    testNode.step({ ...rejection(6, { term: 2, index: 6 }, 6) })
    expect(testNode.takeSentOf('MsgApp')).toMatchObject([{ to: 2, prevLogIndex: 3, prevLogTerm: 1 }])
  })
})

describe('a follower in StateReplicate', () => {
  test('is probed from its match after a rejection', () => {
    const testNode = leader()
    testNode.node.proposeBatch([bytes('a'), bytes('b')])
    testNode.stabilize()
    testNode.takeSent()
    testNode.step(rejection(4, { term: 1, index: 3 }))
    expect(testNode.node.status().progress[1]).toMatchObject({ state: 'StateProbe', match: 2 })
    expect(appendsToNode2(testNode)).toEqual(['2+[a b] commit 2'])
  })
})

describe('responses', () => {
  test('a heartbeat response from an up-to-date follower triggers no append', () => {
    const testNode = leader()
    testNode.step(message('MsgHeartbeatResp', { from: 2 }))
    expect(appendsToNode2(testNode)).toEqual([])
  })

  test('a rejection hint with term 0 makes the leader probe at the hinted index', () => {
    const { raft, leader: role } = leaderFixture({ log: entriesOf([1, 1, 1], 2) })
    const progress = role.progress.get(2)!
    const m = { ...rejection(4, { term: 0, index: 3 }), session: null }
    expect(handleAppendResponse(raft, role, progress, m as never)).toBe(false)
    expect(drainOutbox(raft).immediate).toMatchObject([{ type: 'MsgApp', to: 2, prevLogIndex: 3 }])
  })

  test('a duplicate acknowledgment counts as progress only in StateProbe', () => {
    const { raft, leader: role } = leaderFixture({ log: entriesOf([1, 1, 1], 2) })
    const progress = role.progress.get(2)!
    const acknowledge = () => handleAppendResponse(raft, role, progress, ack(4) as never)
    expect([acknowledge(), acknowledge(), progress.state.name]).toEqual([true, false, 'StateReplicate'])
    progress.becomeProbe()
    expect([acknowledge(), acknowledge(), progress.state.name]).toEqual([true, false, 'StateReplicate'])
  })
})
