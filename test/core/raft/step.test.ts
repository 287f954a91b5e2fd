import { LogLostError, type PeerMessage } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { etcdCompat } from '../../../src/core/deviations.ts'
import { campaign } from '../../../src/core/raft/election.ts'
import { step, storageApplied } from '../../../src/core/raft/step.ts'
import { becomePreCandidate } from '../../../src/core/raft/transitions.ts'
import { entriesOf } from '../../support/entries.ts'
import { message } from '../../support/messages.ts'
import { raftFixture, type FixtureOptions, leaderFixture, drainOutbox } from '../../support/raft-fixture.ts'

/** Returns a follower in term 4 with last index 3, which has just heard from its leader, node 3. */
function follower(options: FixtureOptions = {}) {
  const fixture = raftFixture({ log: entriesOf([1, 4], 2), electionTick: 10, ...options })
  Object.assign(fixture.raft, { term: 4, role: { name: 'follower', leader: 3 } })
  return fixture
}

const emptyOutbox = { immediate: [], afterPersist: [] }
const requestTypes = ['MsgVote', 'MsgPreVote'] as const

describe('vote requests during a leader lease (thesis §4.2.3)', () => {
  const isIgnored = (overrides: object, m: PeerMessage, options: FixtureOptions = {}) => {
    const { raft, events } = follower({ checkQuorum: true, ...options })
    Object.assign(raft, overrides)
    step(raft, m)
    const wasIgnored = events.some(({ type }) => type === 'voteIgnored')
    expect(wasIgnored).toBe(
      events.length === 1 && raft.term === 4 && drainOutbox(raft).afterPersist.length === 0,
    )
    return wasIgnored
  }
  const request = (type: (typeof requestTypes)[number], overrides: object = {}) =>
    message(type, { term: 5, ...overrides })

  test.each(requestTypes)('%s is ignored within electionTick ticks of leader contact', (type) => {
    expect(isIgnored({ electionElapsed: 9 }, request(type))).toBe(true)
    expect(isIgnored({ electionElapsed: 10 }, request(type))).toBe(false)
  })

  test.each(requestTypes)('%s is handled if no leader is known', (type) => {
    expect(isIgnored({ role: { name: 'follower', leader: null } }, request(type))).toBe(false)
  })

  test.each(requestTypes)('%s is handled if its term is not higher', (type) => {
    for (const term of [3, 4]) expect(isIgnored({}, request(type, { term }))).toBe(false)
  })

  test.each(requestTypes)('%s is handled for a leadership transfer (thesis §3.10)', (type) => {
    expect(isIgnored({ leaseExpiresAt: 9 }, request(type, { transfer: true }))).toBe(false)
  })

  test.each(requestTypes)('%s is handled without checkQuorum', (type) => {
    expect(isIgnored({}, request(type), { checkQuorum: false, preVote: true })).toBe(false)
  })

  test.each(requestTypes)('%s is ignored in any term until a confirmed read lease expires', (type) => {
    const leased = { ticks: 8, leaseExpiresAt: 9, role: { name: 'follower', leader: null } }
    for (const term of [3, 4, 5])
      expect(isIgnored(leased, request(type, { term }), { checkQuorum: false })).toBe(true)
    expect(isIgnored({ ...leased, ticks: 9 }, request(type))).toBe(false)
  })

  test('an ignored request is traced', () => {
    const { raft, events } = follower({ checkQuorum: true })
    for (const type of requestTypes) step(raft, request(type))
    expect(events).toEqual(
      [false, true].map((preVote) => ({
        node: 1,
        term: 4,
        type: 'voteIgnored',
        candidate: 2,
        preVote,
        voteTerm: 5,
      })),
    )
  })
})

describe('a message with a higher term (§5.1)', () => {
  test.each([
    [message('MsgApp', { term: 6 }), 2],
    [message('MsgHeartbeat', { term: 6 }), 2],
    [message('MsgSnap', { term: 6 }), 2],
    [message('MsgSnap', { term: 6, session: null }), null],
    [message('MsgVote', { term: 6 }), null],
    [message('MsgAppResp', { term: 6 }), null],
    [message('MsgHeartbeatResp', { term: 6 }), null],
    [message('MsgVoteResp', { term: 6 }), null],
    [message('MsgPreVoteResp', { term: 6, reject: true }), null],
    [message('MsgReadIndexResp', { term: 6 }), null],
    [message('MsgTransferLeader', { term: 6 }), null],
  ])('makes the node a follower in that term (%#)', (m, leader) => {
    for (const { raft } of [follower({ checkQuorum: false }), leaderFixture({ checkQuorum: false })]) {
      step(raft, m)
      expect(raft).toMatchObject({ term: 6, role: { name: 'follower', leader } })
    }
  })

  test.each([message('MsgPreVote', { term: 6 }), message('MsgPreVoteResp', { term: 6 })])(
    'keeps the term if it is a pre-vote request or grant (%#)',
    (m) => {
      const { raft } = follower({ checkQuorum: false })
      step(raft, m)
      expect(raft).toMatchObject({ term: 4, role: { leader: 3 } })
    },
  )

  test('is handled in the new term, so MsgTimeoutNow increments the term again', () => {
    const { raft } = follower()
    step(raft, message('MsgTimeoutNow', { term: 6 }))
    expect(raft).toMatchObject({ term: 7, role: { name: 'candidate' } })
  })
})

describe('messages with a stale term (§5.1)', () => {
  const receive = (options: FixtureOptions, m: PeerMessage) => {
    const { raft, events } = follower({ preVote: false, checkQuorum: false, ...options })
    expect(step(raft, m)).toBeNull()
    expect(raft).toMatchObject({ term: 4, vote: null, role: { leader: 3 } })
    return { ...drainOutbox(raft), events }
  }

  test.each(['MsgApp', 'MsgHeartbeat'] as const)('%s gets a response with the current term', (type) => {
    for (const options of [{}, { preVote: true }, { checkQuorum: true }]) {
      const { immediate, afterPersist, events } = receive(options, message(type, { term: 3 }))
      expect([immediate, events]).toEqual([[], []])
      expect(afterPersist).toMatchObject([
        { type: 'MsgAppResp', to: 2, term: 4, match: 0, session: 0, reject: false },
      ])
    }
  })

  test.each([
    [{}, 0],
    [{ preVote: true }, 1],
    [{ checkQuorum: true }, 1],
  ])('with etcdCompat, MsgApp gets a response only with preVote or checkQuorum: %j', (options, responses) => {
    const compat = { ...options, ...etcdCompat }
    const { afterPersist, events } = receive(compat, message('MsgApp', { term: 3 }))
    expect([afterPersist.length, events.length]).toEqual([responses, 1 - responses])
  })

  test.each([
    ['MsgVote', 'MsgVoteResp'],
    ['MsgPreVote', 'MsgPreVoteResp'],
  ] as const)('%s is rejected with the current term', (type, response) => {
    const { afterPersist, events } = receive({}, message(type, { term: 3, lastLogIndex: 9, lastLogTerm: 3 }))
    expect(afterPersist).toMatchObject([{ type: response, from: 1, to: 2, term: 4, reject: true }])
    expect(events).toMatchObject([
      { type: 'voteRejected', reason: 'stale-term', preVote: type === 'MsgPreVote' },
    ])
  })

  test('with etcdCompat, MsgPreVote gets a response but MsgVote does not', () => {
    const counts = requestTypes.map(
      (type) => receive(etcdCompat, message(type, { term: 3 })).afterPersist.length,
    )
    expect(counts).toEqual([0, 1])
  })

  test.each([
    'MsgSnap',
    'MsgTimeoutNow',
    'MsgTransferLeader',
    'MsgAppResp',
    'MsgHeartbeatResp',
    'MsgVoteResp',
    'MsgPreVoteResp',
    'MsgReadIndexResp',
  ] as const)('%s is ignored and traced', (type) => {
    const { immediate, afterPersist, events } = receive(
      { checkQuorum: true, preVote: true },
      message(type, { term: 3 }),
    )
    expect([immediate, afterPersist]).toEqual([[], []])
    expect(events).toEqual([
      { node: 1, term: 4, type: 'messageIgnored', from: 2, message: type, reason: 'stale-term' },
    ])
  })

  test('term 0 is stale', () => {
    const { raft } = follower({})
    raft.electionElapsed = 7
    step(raft, message('MsgHeartbeat', { from: 3, term: 0 }))
    expect(raft.electionElapsed).toBe(7)
  })
})

describe('during a campaign', () => {
  const fixtureInRole = {
    candidate: () => {
      const fixture = raftFixture()
      campaign(fixture.raft, 'campaign', false)
      drainOutbox(fixture.raft)
      return fixture
    },
    'pre-candidate': () => {
      const fixture = raftFixture()
      fixture.raft.term = 1
      becomePreCandidate(fixture.raft, 'timeout')
      return fixture
    },
  }

  test.each([
    ['candidate', message('MsgApp'), 2],
    ['candidate', message('MsgHeartbeat'), 2],
    ['candidate', message('MsgSnap'), 2],
    ['candidate', message('MsgSnap', { session: null }), null],
    ['pre-candidate', message('MsgApp'), 2],
    ['pre-candidate', message('MsgHeartbeat'), 2],
  ] as const)('a %s follows a leader of its term and keeps its vote (§5.2) %#', (name, m, leader) => {
    const { raft } = fixtureInRole[name]()
    const { vote } = raft
    step(raft, m)
    expect(raft).toMatchObject({ term: 1, vote, role: { name: 'follower', leader } })
    const { immediate, afterPersist } = drainOutbox(raft)
    expect([...immediate, ...afterPersist]).toMatchObject([{ to: 2, term: 1 }])
  })

  test.each(['MsgTimeoutNow', 'MsgTransferLeader', 'MsgAppResp', 'MsgVote', 'MsgPreVote'] as const)(
    '%s in the same term does not end the campaign',
    (type) => {
      const { raft } = fixtureInRole.candidate()
      const { role } = raft
      step(raft, message(type))
      expect(raft.role).toBe(role)
    },
  )
})

describe('a commit index past the end of the log', () => {
  const heartbeatError = (term: number, commit: number, createRaft = () => follower().raft) => {
    const raft = createRaft()
    const before = raft.term
    try {
      step(raft, message('MsgHeartbeat', { from: 3, term, commit }))
      return null
    } catch (error) {
      expect(raft.term).toBe(before)
      return error
    }
  }

  test('throws LogLostError in a heartbeat, without changing the term', () => {
    for (const term of [4, 5]) {
      expect(heartbeatError(term, 4)).toBeInstanceOf(LogLostError)
      expect(heartbeatError(term, 4)).toMatchObject({
        commit: 4,
        message: expect.stringContaining('up to 4, but its log ends at 3') as string,
      })
      expect(heartbeatError(term, 3)).toBeNull()
    }
  })

  test('is ignored in a stale heartbeat or by the leader of that term', () => {
    expect(heartbeatError(3, 99)).toBeNull()
    expect(heartbeatError(1, 99, () => leaderFixture().raft)).toBeNull()
    expect(heartbeatError(2, 99, () => leaderFixture().raft)).toBeInstanceOf(LogLostError)
  })

  test('is allowed in MsgApp, which may carry only part of the log', () => {
    const { raft } = follower()
    step(
      raft,
      message('MsgApp', { from: 3, term: 4, prevLogIndex: 3, prevLogTerm: 4, entries: [], commit: 99 }),
    )
    expect(raft.log.committed).toBe(3)
  })
})

describe('storageApplied', () => {
  test('accepts an empty batch', () => {
    const { raft, events } = follower()
    storageApplied(raft, { entries: [] })
    expect([raft.log.applied, drainOutbox(raft), events]).toEqual([1, emptyOutbox, []])
  })
})
