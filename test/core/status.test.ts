import { describe, expect, test } from 'vitest'
import { bytes, confState } from '../support/entries.ts'
import { message } from '../support/messages.ts'
import { TestNode } from '../support/test-node.ts'

describe('status', () => {
  test('describes a new node', () => {
    const testNode = new TestNode({ random: () => 0.5 })
    expect(testNode.node.status()).toEqual({
      id: 1,
      role: 'follower',
      term: 0,
      vote: null,
      leader: null,
      commit: 1,
      applied: 1,
      firstIndex: 2,
      lastIndex: 1,
      confState: confState(),
      confIndex: 1,
      electionElapsed: 0,
      randomizedElectionTimeout: 15,
      votes: [],
      progress: [],
      transferee: null,
      uncommittedSize: 0,
    })
  })

  test("lists a candidate's votes", () => {
    const testNode = new TestNode()
    testNode.node.campaign()
    testNode.stabilize()
    testNode.step(message('MsgVoteResp', { from: 3, reject: true }))

    expect(testNode.node.status()).toMatchObject({
      role: 'candidate',
      term: 1,
      vote: 1,
      leader: null,
      votes: [
        { id: 1, granted: true },
        { id: 3, granted: false },
      ],
    })
  })

  test("lists a leader's progress for each member", () => {
    const testNode = new TestNode({ learners: [4], maxInflightMsgs: 1 }).elect()
    testNode.acknowledge(2)
    testNode.node.propose(bytes('12345'))
    testNode.stabilize()
    const { progress, ...status } = testNode.node.status()

    expect(status).toMatchObject({
      role: 'leader',
      leader: 1,
      commit: 2,
      lastIndex: 3,
      uncommittedSize: 5,
      votes: [],
    })
    expect(progress.map(({ id }) => id)).toEqual([1, 2, 3, 4])
    expect(progress[1]).toEqual({
      id: 2,
      state: 'StateReplicate',
      match: 2,
      next: 4,
      isLearner: false,
      paused: true,
      recentActive: true,
      pendingSnapshot: null,
      inflight: { count: 1, bytes: 5, full: true },
      session: 2,
    })
    expect(progress[3]).toMatchObject({
      id: 4,
      state: 'StateProbe',
      isLearner: true,
      match: 0,
      recentActive: false,
    })
  })

  test('returns a JSON-serializable copy', () => {
    const testNode = new TestNode().elect()
    const before = testNode.node.status()
    const text = JSON.stringify(before)
    testNode.node.propose(bytes('x'))
    testNode.acknowledge()

    expect(JSON.parse(text)).toEqual(before)
    expect(JSON.stringify(before)).toBe(text)
  })
})
