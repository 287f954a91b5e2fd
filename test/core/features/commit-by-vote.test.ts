import { seededRandom } from 'quorate'
import { describe, expect, test } from 'vitest'
import { type ClusterOptions, PaperCluster } from '../../support/paper-cluster.ts'
import { v1 } from '../../support/paper-server.ts'

const careful = { preVote: true, checkQuorum: true } as const
/** One entry per message, so that a test can hold back the one and let the other pass. */
const oneByOne = { maxSizePerMsg: 0, coalesceAppends: false } as const

/** Node 2 asks for a vote in term 2, and knows that entry 3 is committed. */
const requestOfNode2 = {
  from: 2,
  term: 2,
  lastLogIndex: 3,
  lastLogTerm: 1,
  transfer: false,
  priority: 0,
  committed: { index: 3, term: 1 },
} as const

/** Lets time pass for these nodes until one of them leads. */
function leads(c: PaperCluster, ...ids: readonly number[]): boolean {
  for (let t = 0; t < 1000; t++) {
    for (const id of ids) c.tick(id)
    c.stabilize(...ids)
    if (ids.some((id) => c.role(id) === 'leader')) return true
  }
  return false
}

/**
 * Node 4 is dead, and is removed from {1,2,3,4} by entry 3; behind it comes entry 4. Node 2 has entry 3 and knows that it is
 * committed; node 3 has entry 4 too, and does not know. Then the leader dies.
 */
function removedWhileDead(options: ClusterOptions): PaperCluster {
  const c = new PaperCluster({ nodes: 4, random: seededRandom(1), ...oneByOne, ...options })
  c.elect(1)
  c.crash(4)
  c.drop((m) => m.to === 2 && m.type === 'MsgApp' && m.entries.some(({ index }) => index > 3))
  c.drop((m) => m.to === 3 && (m.type === 'MsgApp' || m.type === 'MsgHeartbeat') && m.commit >= 3)
  c.change(1, v1('RemoveNode', 4))
  c.propose(1, 'x')
  c.stabilize()
  for (let i = 0; i < 3 && c.status(2).commit < 3; i++) {
    c.node(1).reportUnreachable(2) // else it waits for an acknowledgement of the entry that was lost
    c.tick(1)
    c.stabilize()
  }
  expect(c.status(2)).toMatchObject({ commit: 3, lastIndex: 3, confState: { voters: [1, 2, 3] } })
  expect(c.status(3)).toMatchObject({ commit: 2, lastIndex: 4, confState: { voters: [1, 2, 3, 4] } })
  c.crash(1)
  c.wire = []
  c.heal()
  return c
}

describe('candidates and voters tell each other what is committed (as raft-rs)', () => {
  // Broken: 2 needs the vote of 3, whose log is longer; 3 needs a third vote, for it still counts node 4.
  test.each([{}, careful])(
    'a majority of the newest membership elects, though the longer log is with who has not heard of it: after a removal, %o',
    (options) => {
      expect(leads(removedWhileDead(options), 2, 3)).toBe(true)
    },
  )

  test('the reference does not, and there that group is lost', () => {
    expect(leads(removedWhileDead({ etcdCompat: true }), 2, 3)).toBe(false)
  })

  // Broken: node 2 counts {1,2} and has the longer log, node 3 counts {1,2,3}.
  test.each([{}, careful])('and after an addition, %o', (options) => {
    const c = new PaperCluster({ nodes: 2, random: seededRandom(1), maxSizePerMsg: 0, ...options })
    c.elect(1)
    c.add(3)
    c.change(1, v1('AddNode', 3))
    c.propose(1, 'x')
    c.drop((m) => m.to === 2 && (m.type === 'MsgApp' || m.type === 'MsgHeartbeat') && m.commit >= 3)
    c.drop((m) => m.to === 3 && m.type === 'MsgApp' && m.prevLogIndex === 3 && c.sentOf('MsgSnap').length > 0)
    c.stabilize()
    for (let i = 0; i < 3; i++) {
      c.tick(1)
      c.stabilize()
    }
    expect(c.status(2)).toMatchObject({ commit: 2, lastIndex: 4, confState: { voters: [1, 2] } })
    expect(c.status(3)).toMatchObject({ commit: 3, lastIndex: 3, confState: { voters: [1, 2, 3] } })
    c.crash(1)
    c.wire = []
    c.heal()

    expect(leads(c, 2, 3)).toBe(true)
  })

  test('a candidate that learns of a change of the membership goes back to follow, and applies it first', () => {
    const c = removedWhileDead({})
    c.node(3).campaign()
    c.stabilize(3)
    expect(c.role(3)).toBe('candidate')

    c.step({
      type: 'MsgVoteResp',
      from: 2,
      to: 3,
      term: c.term(3),
      reject: false,
      committed: { index: 3, term: 1 },
    })

    expect(c.status(3)).toMatchObject({ role: 'follower', commit: 3 })
    c.stabilize(3)
    expect(c.status(3).confState.voters).toEqual([1, 2, 3])
  })

  // Broken: who is asked by nobody, and is always ahead in terms, never heard what was committed.
  test.each(['MsgVote', 'MsgPreVote'] as const)(
    'a %s of an earlier term tells of it all the same',
    (type) => {
      const c = removedWhileDead({})
      for (let i = 0; i < 3; i++) c.node(3).campaign()
      c.stabilize(3)
      expect(c.term(3)).toBeGreaterThan(2)

      c.step({
        ...requestOfNode2,
        type,
        to: 3,
      })

      expect(c.status(3)).toMatchObject({ role: 'follower', commit: 3 })
      c.stabilize(3)
      expect(c.status(3).confState.voters).toEqual([1, 2, 3])
    },
  )

  // Broken: without an answer to its requests a candidate goes from term to term, and what a removed voter, who stands no more
  // itself, answered to its pre-votes was of an earlier one.
  test.each([{ preVote: true }, { preVote: true, checkQuorum: true }])(
    'nor does it matter of which term an answer is: who was removed need not be in the term of who asks, %o',
    (options) => {
      // given node 1, which alone knows that it was removed, and node 2 in a later term
      const c = new PaperCluster({ nodes: 2, random: seededRandom(1), ...options })
      c.elect(1)
      c.drop((m) => m.to === 2 && (m.type === 'MsgApp' || m.type === 'MsgHeartbeat') && m.commit >= 3)
      c.change(1, v1('RemoveNode', 1))
      c.stabilize()
      expect([c.status(1).confState.voters, c.status(2).confState.voters]).toEqual([[2], [1, 2]])
      c.partition([1], [2])
      c.step({ type: 'MsgTimeoutNow', from: 1, to: 2, term: 1 })
      c.stabilize()
      c.crash(1)
      c.restart(1)
      c.stabilize(1)
      c.heal()
      expect([c.term(1), c.term(2)]).toEqual([1, 2])

      expect(leads(c, 1, 2)).toBe(true)

      expect(c.status(2)).toMatchObject({ role: 'leader', confState: { voters: [2] } })
    },
  )

  test('an entry of another term at that index is not taken for the one that is committed', () => {
    const c = removedWhileDead({})
    c.node(3).campaign()
    c.stabilize(3)

    for (const committed of [{ index: 3, term: 2 }, { index: 9, term: 1 }, { index: 1, term: 1 }, null])
      c.step({ type: 'MsgVoteResp', from: 2, to: 3, term: c.term(3), reject: true, committed })

    expect(c.status(3)).toMatchObject({ role: 'candidate', commit: 2 })
  })

  test('a leader does not listen to that: it knows by itself what is committed in its term', () => {
    const c = new PaperCluster({ nodes: 3 })
    c.elect(1)
    c.partition([1])
    c.propose(1, 'x')
    c.stabilize()

    c.step({
      ...requestOfNode2,
      type: 'MsgPreVote',
      to: 1,
    })

    expect(c.status(1)).toMatchObject({ role: 'leader', commit: 2 })
  })
})
