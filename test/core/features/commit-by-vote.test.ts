import { seededRandom } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { etcdCompat } from '../../../src/core/deviations.ts'
import { Cluster, type ClusterOptions } from '../../support/cluster.ts'
import { confChange } from '../../support/entries.ts'

const preVoteAndCheckQuorum = { preVote: true, checkQuorum: true } as const
/** Sends one entry per message, so that a test can drop individual entries. */
const oneEntryPerMessage = { maxSizePerMsg: 0 } as const

/** A vote request from node 2 in term 2, which reports entry 3 as committed. */
const voteRequestFields = {
  from: 2,
  term: 2,
  lastLogIndex: 3,
  lastLogTerm: 1,
  transfer: false,
  priority: 0,
  committed: { index: 3, term: 1 },
} as const

/** Ticks `ids` and returns whether one of them becomes leader. */
function electsLeader(c: Cluster, ...ids: readonly number[]): boolean {
  for (let t = 0; t < 1000; t++) {
    for (const id of ids) c.tick(id)
    c.stabilize(...ids)
    if (ids.some((id) => c.role(id) === 'leader')) return true
  }
  return false
}

/**
 * Entry 3 removes the crashed node 4 from {1,2,3,4}. Node 2 has entry 3 and knows that it is committed. Node
 * 3 also has entry 4, but does not know that entry 3 is committed. Then the leader crashes.
 */
function partiallyAppliedRemoval(options: ClusterOptions): Cluster {
  const c = new Cluster({ voters: 4, random: seededRandom(1), ...oneEntryPerMessage, ...options })
  c.elect(1)
  c.crash(4)
  c.drop((m) => m.to === 2 && m.type === 'MsgApp' && m.entries.some(({ index }) => index > 3))
  c.drop((m) => m.to === 3 && (m.type === 'MsgApp' || m.type === 'MsgHeartbeat') && m.commit >= 3)
  c.proposeChange(1, confChange('RemoveNode', 4))
  c.propose(1, 'x')
  c.stabilize()
  for (let i = 0; i < 3 && c.status(2).commit < 3; i++) {
    c.node(1).reportUnreachable(2) // Stop waiting for the acknowledgment of the dropped entry.
    c.tick(1)
    c.stabilize()
  }
  expect(c.status(2)).toMatchObject({ commit: 3, lastIndex: 3, confState: { voters: [1, 2, 3] } })
  expect(c.status(3)).toMatchObject({ commit: 2, lastIndex: 4, confState: { voters: [1, 2, 3, 4] } })
  c.crash(1)
  c.inFlight = []
  c.heal()
  return c
}

describe('vote messages carry the commit index (as in raft-rs)', () => {
  // Otherwise node 3 rejects node 2 for its shorter log, and cannot win itself because it still counts node 4.
  test.each([{}, preVoteAndCheckQuorum])(
    'a leader is elected although the node with the longest log has not applied a removal, %o',
    (options) => {
      expect(electsLeader(partiallyAppliedRemoval(options), 2, 3)).toBe(true)
    },
  )

  test('with etcdCompat, no leader is elected after a partially applied removal', () => {
    expect(electsLeader(partiallyAppliedRemoval(etcdCompat), 2, 3)).toBe(false)
  })

  // Node 2 has the longer log and the voters {1,2}; node 3 has the voters {1,2,3}.
  test.each([{}, preVoteAndCheckQuorum])(
    'a leader is elected although the node with the longest log has not applied an addition, %o',
    (options) => {
      const c = new Cluster({ voters: 2, random: seededRandom(1), maxSizePerMsg: 0, ...options })
      c.elect(1)
      c.add(3)
      c.proposeChange(1, confChange('AddNode', 3))
      c.propose(1, 'x')
      c.drop((m) => m.to === 2 && (m.type === 'MsgApp' || m.type === 'MsgHeartbeat') && m.commit >= 3)
      c.drop(
        (m) => m.to === 3 && m.type === 'MsgApp' && m.prevLogIndex === 3 && c.sentOf('MsgSnap').length > 0,
      )
      c.stabilize()
      c.run(3, [1])
      expect(c.status(2)).toMatchObject({ commit: 2, lastIndex: 4, confState: { voters: [1, 2] } })
      expect(c.status(3)).toMatchObject({ commit: 3, lastIndex: 3, confState: { voters: [1, 2, 3] } })
      c.crash(1)
      c.inFlight = []
      c.heal()

      expect(electsLeader(c, 2, 3)).toBe(true)
    },
  )

  // Otherwise a candidate whose term is always ahead would never learn the commit index.
  test.each(['MsgVote', 'MsgPreVote'] as const)(
    'a %s with a stale term still advances the commit index',
    (type) => {
      const c = partiallyAppliedRemoval({})
      for (let i = 0; i < 3; i++) c.node(3).campaign()
      c.stabilize(3)
      expect(c.term(3)).toBeGreaterThan(2)

      c.step({
        ...voteRequestFields,
        type,
        to: 3,
      })

      expect(c.status(3)).toMatchObject({ role: 'follower', commit: 3 })
      c.stabilize(3)
      expect(c.status(3).confState.voters).toEqual([1, 2, 3])
    },
  )

  // A removed voter no longer campaigns, so its term can stay below the pre-candidate's.
  test.each([{ preVote: true }, { preVote: true, checkQuorum: true }])(
    'a response from a removed voter in a lower term still advances the commit index, %o',
    (options) => {
      // Only node 1 knows that it was removed, and node 2 is in a higher term.
      const c = new Cluster({ voters: 2, random: seededRandom(1), ...options })
      c.elect(1)
      c.drop((m) => m.to === 2 && (m.type === 'MsgApp' || m.type === 'MsgHeartbeat') && m.commit >= 3)
      c.proposeChange(1, confChange('RemoveNode', 1))
      c.stabilize()
      expect([c.status(1).confState.voters, c.status(2).confState.voters]).toEqual([[2], [1, 2]])
      c.partition([1], [2])

      // Only an election without a pre-vote raises the term of an isolated node.
      c.crash(2)
      c.restart(2, { preVote: false })
      c.node(2).campaign()
      c.stabilize()
      for (const id of [1, 2]) {
        c.crash(id)
        c.restart(id)
      }
      c.stabilize()
      c.heal()
      expect([c.term(1), c.term(2)]).toEqual([1, 2])
      expect(c.status(2)).toMatchObject({ commit: 2, confState: { voters: [1, 2] } })

      expect(electsLeader(c, 1, 2)).toBe(true)

      expect(c.status(2)).toMatchObject({ role: 'leader', confState: { voters: [2] } })
    },
  )
})
