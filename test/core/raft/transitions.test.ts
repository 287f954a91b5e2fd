import { InvariantError } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { etcdCompat } from '../../../src/core/deviations.ts'
import type { Raft } from '../../../src/core/raft/state.ts'
import {
  becomeCandidate,
  becomeFollower,
  becomeLeader,
  becomePreCandidate,
  randomizeElectionTimeout,
} from '../../../src/core/raft/transitions.ts'
import { bytes, entriesOf, text } from '../../support/entries.ts'
import { raftFixture, leaderFixture, drainOutbox } from '../../support/raft-fixture.ts'

/**
 * Returns a follower in term 4 that voted for node 3. Its timers are running, and its next election timeout
 * is 15.
 */
function followerWithVote() {
  let randomValue = 0
  const fixture = raftFixture({ log: entriesOf([4, 4], 2), electionTick: 10, random: () => randomValue })
  Object.assign(fixture.raft, { term: 4, vote: 3, electionElapsed: 7, heartbeatElapsed: 2 })
  randomValue = 0.5
  return fixture
}

const timers = ({ electionElapsed, heartbeatElapsed, randomizedElectionTimeout }: Raft) => [
  electionElapsed,
  heartbeatElapsed,
  randomizedElectionTimeout,
]

describe('becomeFollower', () => {
  test('keeps the vote in the same term (etcd#2461)', () => {
    const { raft, events } = followerWithVote()
    becomeFollower(raft, 4, null)
    expect(raft).toMatchObject({ term: 4, vote: 3, role: { name: 'follower', leader: null } })
    expect(timers(raft)).toEqual([0, 0, 15])
    expect(events).toEqual([])
  })

  test('clears the vote in a higher term', () => {
    const { raft, events } = followerWithVote()
    becomeFollower(raft, 6, 2)
    expect(raft).toMatchObject({ term: 6, vote: null, role: { name: 'follower', leader: 2 } })
    expect(timers(raft)).toEqual([0, 0, 15])
    expect(events).toEqual([
      { node: 1, term: 6, type: 'termChanged', from: 4 },
      { node: 1, term: 6, type: 'leaderChanged', leader: 2 },
    ])
  })

  test('throws for a lower term (§5.1)', () => {
    const { raft } = followerWithVote()
    expect(() => becomeFollower(raft, 3, 2)).toThrow(InvariantError)
    expect(() => becomeFollower(raft, 3, 2)).toThrow(/the term went from 4 to 3/)
    expect(raft).toMatchObject({ term: 4, vote: 3, electionElapsed: 7 })
  })
})

describe('becomePreCandidate', () => {
  test('keeps the term, vote and timers (thesis §9.6)', () => {
    const { raft, events } = followerWithVote()
    raft.role = { name: 'follower', leader: 2 }
    const before = timers(raft)
    becomePreCandidate(raft, 'campaign')
    expect(raft).toMatchObject({ term: 4, vote: 3 })
    expect(raft.role).toEqual({ name: 'pre-candidate', votes: new Map(), reason: 'campaign' })
    expect(timers(raft)).toEqual(before)
    expect(events).toEqual([
      { node: 1, term: 4, type: 'roleChanged', from: 'follower', to: 'pre-candidate' },
      { node: 1, term: 4, type: 'leaderChanged', leader: null },
    ])
  })

  test('clears the responses from the previous attempt', () => {
    const { raft } = followerWithVote()
    becomePreCandidate(raft, 'timeout')
    if (raft.role.name === 'pre-candidate') raft.role.votes.set(2, true)
    becomePreCandidate(raft, 'timeout')
    expect(raft.role).toMatchObject({ votes: new Map() })
  })
})

describe('a leader', () => {
  test('starts with its own match at its last index and each peer in StateProbe (figure 2)', () => {
    const { raft } = followerWithVote()
    becomeCandidate(raft)
    const leader = becomeLeader(raft)
    expect(raft).toMatchObject({ term: 5, vote: 1, role: leader })
    expect(
      leader.progress.all.map(({ id, match, next, state, recentActive }) => [
        id,
        match,
        next,
        state.name,
        recentActive,
      ]),
    ).toEqual([
      [1, 3, 4, 'StateReplicate', true],
      [2, 0, 4, 'StateProbe', false],
      [3, 0, 4, 'StateProbe', false],
    ])
    expect(leader.pendingConfIndex).toBe(3)
    expect(drainOutbox(raft)).toEqual({ immediate: [], afterPersist: [] })
  })

  test('assigns replication sessions, except with etcdCompat', () => {
    for (const [compat, sessions] of [
      [false, [1, 2, 3]],
      [true, [null, null, null]],
    ] as const) {
      const { raft } = raftFixture(compat ? etcdCompat : {})
      becomeCandidate(raft)
      expect(becomeLeader(raft).progress.all.map(({ session }) => session)).toEqual(sessions)
    }
  })

  test('can be outside its own configuration', () => {
    const { raft } = raftFixture({ voters: [2, 3] })
    becomeCandidate(raft)
    expect(becomeLeader(raft).progress.all.map(({ id }) => id)).toEqual([2, 3])
  })

  test('reports its own pending reads as dropped when it steps down, but not forwarded ones', () => {
    const { raft, leader, events } = leaderFixture()
    leader.reads.awaitingCommit.push({ from: 1, context: bytes('early') })
    leader.reads.add({ from: 2, context: bytes('forwarded') }, 2)
    leader.reads.add({ from: 1, context: bytes('waiting') }, 2)
    becomeFollower(raft, 1, null)
    expect(raft.droppedReads.map(text)).toEqual(['early', 'waiting'])
    const dropped = events.flatMap((event) => (event.type === 'readDropped' ? [event.reason] : []))
    expect(dropped).toEqual(['leadership-lost', 'leadership-lost'])
  })
})

describe('role transitions follow figure 4', () => {
  const roles = {
    follower: () => raftFixture().raft,
    'pre-candidate': () => {
      const { raft } = raftFixture()
      becomePreCandidate(raft, 'timeout')
      return raft
    },
    candidate: () => {
      const { raft } = raftFixture()
      becomeCandidate(raft)
      return raft
    },
    leader: () => leaderFixture().raft,
  } as const

  test.each([
    ['follower', true, true, false],
    ['pre-candidate', true, true, false],
    ['candidate', true, true, true],
    ['leader', false, false, false],
  ] as const)('from %s', (from, toPreCandidate, toCandidate, toLeader) => {
    const isAllowed = (transition: (raft: Raft) => unknown) => {
      const raft = roles[from]()
      const before = { term: raft.term, vote: raft.vote, role: raft.role }
      try {
        transition(raft)
        return true
      } catch (error) {
        expect(error).toBeInstanceOf(InvariantError)
        expect(raft).toMatchObject(before)
        return false
      }
    }
    expect([
      isAllowed((raft) => becomePreCandidate(raft, 'timeout')),
      isAllowed(becomeCandidate),
      isAllowed(becomeLeader),
    ]).toEqual([toPreCandidate, toCandidate, toLeader])
    expect(isAllowed((raft) => becomeFollower(raft, raft.term, null))).toBe(true)
  })
})

describe('an election timeout', () => {
  const timeoutFor = (random: number, electionTick = 10) => {
    const { raft } = raftFixture({ random: () => random, electionTick })
    randomizeElectionTimeout(raft)
    return raft.randomizedElectionTimeout
  }

  test.each([
    [0, 10],
    [0.0999, 10],
    [0.1, 11],
    [0.999, 19],
    [1, 19],
    [77, 19],
    [-0.5, 10],
    [NaN, 10],
    [Infinity, 19],
    [-Infinity, 10],
  ])('maps random value %d to a timeout of %i ticks (§5.2)', (random, ticks) => {
    expect(timeoutFor(random)).toBe(ticks)
  })
})
