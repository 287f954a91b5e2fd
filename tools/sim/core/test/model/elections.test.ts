import { describe, expect, test } from 'vitest'
import type { MsgVote } from '../../../../../src/core/messages.ts'
import { app, appended, elected, entry, granted, noOp, violationOf, ModelHarness, vote } from './harness.ts'

describe('terms and roles (§5.1, figure 4)', () => {
  test('allows a term change only for a message of that term or a campaign', () => {
    const h = new ModelHarness()
    expect(violationOf(() => h.campaign(1, 1))).toBeNull()
    const request = h.send(vote(1, 2, 1))
    expect(violationOf(() => h.grant(request))).toBeNull()
    expect(violationOf(() => new ModelHarness().emit(1, { type: 'termChanged', term: 5, from: 0 }))).toMatch(
      /no message/,
    )
  })

  test('requires a campaign after a server increments its term', () => {
    const h = new ModelHarness()
    h.emit(1, { type: 'termChanged', term: 1, from: 0 })
    expect(violationOf(() => h.emit(1, { type: 'committed', term: 1, from: 1, to: 2 }))).toMatch(
      /to campaign/,
    )
  })

  test('rejects an event from a term that the server has not entered', () => {
    const h = new ModelHarness()
    expect(violationOf(() => h.emit(1, { type: 'leaderChanged', term: 0, leader: null }))).toBeNull()
    expect(violationOf(() => h.emit(1, { type: 'leaderChanged', term: 4, leader: null }))).toMatch(/term 4/)
  })

  test('rejects adopting the term of a pre-vote request (thesis §9.6)', () => {
    const request = { ...vote(1, 2, 1), type: 'MsgPreVote' as const }
    const preVoteGranted = { type: 'voteGranted', term: 0, candidate: 1, preVote: true, voteTerm: 1 } as const
    const h = new ModelHarness({ preVote: true })
    h.send(request)
    expect(violationOf(() => h.receive(request, preVoteGranted))).toBeNull()
    expect(
      violationOf(() =>
        h.receive(request, { type: 'termChanged', term: 1, from: 0 }, { ...preVoteGranted, term: 1 }),
      ),
    ).toMatch(/to campaign/)
  })

  test('requires a leader to step down on seeing a later term', () => {
    const prepareRequest = (h: ModelHarness): MsgVote => {
      h.elect()
      h.campaign(3, 3)
      return h.send(vote(3, 1, 3))
    }
    const [termChanged, becameFollower, rejected] = [
      { type: 'termChanged', term: 3, from: 2 },
      { type: 'roleChanged', term: 3, from: 'leader', to: 'follower' },
      { type: 'voteRejected', term: 3, candidate: 3, preVote: false, voteTerm: 3, reason: 'stale-log' },
    ] as const
    const h = new ModelHarness()
    const request = prepareRequest(h)
    expect(violationOf(() => h.receive(request, termChanged, becameFollower, rejected))).toBeNull()
    const h2 = new ModelHarness()
    const secondRequest = prepareRequest(h2)
    expect(violationOf(() => h2.receive(secondRequest, termChanged, rejected))).toMatch(/to follow/)
  })

  test('requires steppedDown before a leader becomes a follower in its own term (thesis §6.2)', () => {
    const becameFollower = { type: 'roleChanged', term: 2, from: 'leader', to: 'follower' } as const
    const h = new ModelHarness()
    h.elect()
    expect(
      violationOf(() => h.emit(1, { type: 'steppedDown', term: 2, reason: 'no-quorum' }, becameFollower)),
    ).toBeNull()
    const h2 = new ModelHarness()
    h2.elect()
    expect(violationOf(() => h2.emit(1, becameFollower))).toMatch(/from leader to follower in term 2/)
  })

  test('rejects a step-down with reason "removed" while the leader is still a voter (thesis §4.2.2)', () => {
    const h = new ModelHarness()
    h.commit()
    expect(violationOf(() => h.emit(1, { type: 'steppedDown', term: 2, reason: 'removed' }))).toMatch(
      /is a voter/,
    )
  })

  test('lets a candidate concede only after a majority has rejected it (§5.2)', () => {
    const lost = { type: 'electionLost', term: 1, preVote: false } as const
    const rejectVote = (h: ModelHarness, from: number): void => {
      const request = h.send(vote(1, from, 1))
      h.receive(request, { type: 'termChanged', term: 1, from: 0 })
      h.save(from, 1, null, 1)
      h.receive(h.send({ type: 'MsgVoteResp', from, to: 1, term: 1, reject: true, committed: null }))
    }
    const h = new ModelHarness()
    h.campaign(1, 1)
    rejectVote(h, 2)
    expect(violationOf(() => h.emit(1, lost))).toMatch(/only \[2\]/)
    const h2 = new ModelHarness()
    h2.campaign(1, 1)
    rejectVote(h2, 2)
    rejectVote(h2, 3)
    expect(
      violationOf(() =>
        h2.emit(1, lost, { type: 'roleChanged', term: 1, from: 'candidate', to: 'follower' }),
      ),
    ).toBeNull()
  })

  test('requires a candidate to follow the leader of its term (figure 2)', () => {
    const prepareAppend = (h: ModelHarness): ReturnType<typeof app> => {
      h.elect()
      h.campaign(3, 2)
      const message = app([1, 3], 2, [1, 1], [noOp(2, 2)])
      h.send(message)
      return message
    }
    const h = new ModelHarness()
    const message = prepareAppend(h)
    expect(
      violationOf(() =>
        h.receive(
          message,
          { type: 'roleChanged', term: 2, from: 'candidate', to: 'follower' },
          { type: 'leaderChanged', term: 2, leader: 1 },
          appended(2, noOp(2, 2)),
        ),
      ),
    ).toBeNull()
    const h2 = new ModelHarness()
    const secondMessage = prepareAppend(h2)
    expect(violationOf(() => h2.receive(secondMessage))).toMatch(/stays candidate/)
  })

  test('rejects following a node that was not elected (§5.2)', () => {
    const h = new ModelHarness()
    h.elect()
    expect(violationOf(() => h.emit(2, { type: 'leaderChanged', term: 2, leader: 1 }))).toBeNull()
    expect(violationOf(() => h.emit(2, { type: 'leaderChanged', term: 2, leader: 3 }))).toMatch(/follows 3/)
  })
})

describe('campaigns', () => {
  test('allows only voters to campaign (§5.2, thesis §4.2.2)', () => {
    const h = new ModelHarness()
    expect(violationOf(() => h.campaign(1, 1))).toBeNull()
    h.start(4, { ...h.config, voters: [] }, 0)
    expect(violationOf(() => h.campaign(4, 1))).toMatch(/node 4 campaigns \(timeout\)/)
  })

  test('requires a pre-vote quorum before a term increment (thesis §9.6)', () => {
    const startPreVote = (h: ModelHarness): void =>
      h.emit(
        1,
        { type: 'roleChanged', term: 0, from: 'follower', to: 'pre-candidate' },
        { type: 'electionStarted', term: 0, reason: 'timeout', preVote: true },
      )
    const campaignEvents = [
      { type: 'termChanged', term: 1, from: 0 },
      { type: 'roleChanged', term: 1, from: 'pre-candidate', to: 'candidate' },
      { type: 'electionStarted', term: 1, reason: 'timeout', preVote: false },
    ] as const
    const h = new ModelHarness({ preVote: true })
    startPreVote(h)
    const request = h.send({ ...vote(1, 2, 1), type: 'MsgPreVote' })
    h.receive(request, { type: 'voteGranted', term: 0, candidate: 1, preVote: true, voteTerm: 1 })
    const response = h.send({
      type: 'MsgPreVoteResp',
      from: 2,
      to: 1,
      term: 1,
      reject: false,
      committed: null,
    })
    expect(violationOf(() => h.receive(response, ...campaignEvents))).toBeNull()
    const h2 = new ModelHarness({ preVote: true })
    startPreVote(h2)
    expect(violationOf(() => h2.emit(1, ...campaignEvents))).toMatch(/pre-votes only from/)
  })

  test('requires MsgTimeoutNow for a transfer campaign (thesis §3.10)', () => {
    const campaignEvents = [
      { type: 'termChanged', term: 3, from: 2 },
      { type: 'roleChanged', term: 3, from: 'follower', to: 'candidate' },
      { type: 'electionStarted', term: 3, reason: 'transfer', preVote: false },
    ] as const
    const h = new ModelHarness()
    h.commit()
    const timeoutNow = h.send({ type: 'MsgTimeoutNow', from: 1, to: 2, term: 2 })
    expect(violationOf(() => h.receive(timeoutNow, ...campaignEvents))).toBeNull()
    const h2 = new ModelHarness()
    h2.commit()
    expect(violationOf(() => h2.emit(2, ...campaignEvents))).toMatch(/without a MsgTimeoutNow/)
  })

  test('allows MsgTimeoutNow only to an up-to-date follower (thesis §3.10)', () => {
    const h = new ModelHarness()
    h.commit()
    expect(violationOf(() => h.send({ type: 'MsgTimeoutNow', from: 1, to: 2, term: 2 }))).toBeNull()
    expect(violationOf(() => h.send({ type: 'MsgTimeoutNow', from: 1, to: 3, term: 2 }))).toMatch(
      /acknowledged 0 of 2/,
    )
  })
})

describe('votes and election results (§5.2, §5.4.1)', () => {
  test('rejects votes for two candidates in one term', () => {
    const h = new ModelHarness()
    h.campaign(1, 1)
    h.campaign(3, 1)
    const [first, second] = [h.send(vote(1, 2, 1)), h.send(vote(3, 2, 1))]
    h.grant(first)
    expect(violationOf(() => h.receive(first, granted(first)))).toBeNull()
    expect(violationOf(() => h.receive(second, granted(second)))).toMatch(/has voted for 1/)
  })

  test('rejects a vote for a stale log (§5.4.1)', () => {
    const h = new ModelHarness()
    h.commit()
    h.campaign(3, 3)
    const request = h.send(vote(3, 2, 3))
    expect(violationOf(() => h.grant(request))).toMatch(/ends at 1\/1, but its own ends at 2\/2/)
  })

  test('rejects a vote without a request', () => {
    const h = new ModelHarness()
    expect(violationOf(() => h.emit(1, granted(vote(2, 1, 0))))).toMatch(/without a request/)
  })

  test('verifies the reason for rejecting a vote', () => {
    const rejected = { type: 'voteRejected', term: 1, candidate: 3, preVote: false, voteTerm: 1 } as const
    const h = new ModelHarness()
    h.campaign(1, 1)
    h.campaign(3, 1)
    h.grant(h.send(vote(1, 2, 1)))
    const request = h.send(vote(3, 2, 1))
    expect(violationOf(() => h.receive(request, { ...rejected, reason: 'already-voted' }))).toBeNull()
    expect(violationOf(() => h.receive(request, { ...rejected, reason: 'stale-log' }))).toMatch(
      /rejects candidate 3/,
    )
  })

  test('requires a vote to be durable before it is sent (figure 2)', () => {
    const h = new ModelHarness()
    h.campaign(1, 1)
    const request = h.send(vote(1, 2, 1))
    h.receive(request, ...h.termChangeEvents(2, 1), granted(request))
    const response = { type: 'MsgVoteResp', from: 2, to: 1, term: 1, reject: false, committed: null } as const
    h.save(2, 1, null, 1)
    expect(violationOf(() => h.send(response))).toMatch(/is not durable/)
    h.save(2, 1, 1, 1)
    expect(violationOf(() => h.send(response))).toBeNull()
  })

  test('requires a vote request to report the actual log and a durable term (§5.4.1, docs/internals/adr/0008)', () => {
    const h = new ModelHarness()
    h.campaign(1, 1)
    expect(violationOf(() => h.send(vote(1, 2, 1)))).toBeNull()
    expect(violationOf(() => h.send(vote(1, 2, 1, 7)))).toMatch(/last entry 1\/7, but had 1\/1/)
    const h2 = new ModelHarness()
    h2.emit(1, ...h2.campaignEvents(1, 1))
    expect(violationOf(() => h2.send(vote(1, 2, 1)))).toMatch(/durable term 0/)
  })

  test('requires votes from a quorum to become leader', () => {
    expect(violationOf(() => new ModelHarness().elect())).toBeNull()
    const h = new ModelHarness()
    h.campaign(1, 1)
    expect(violationOf(() => h.emit(1, ...elected(1)))).toMatch(/not a quorum of \[1 2 3\]/)
  })

  test('requires a durable self-vote to become leader (docs/internals/adr/0009)', () => {
    const h = new ModelHarness({ voters: [1] })
    h.emit(1, ...h.campaignEvents(1, 1))
    expect(violationOf(() => h.emit(1, ...elected(1)))).toMatch(/own vote is not durable/)
    h.save(1, 1, 1, 1)
    expect(violationOf(() => h.emit(1, ...elected(1)))).toBeNull()
  })

  test('allows only a candidate to become leader (figure 4)', () => {
    const h = new ModelHarness()
    expect(
      violationOf(() => h.emit(1, { type: 'roleChanged', term: 0, from: 'follower', to: 'leader' })),
    ).toMatch(/becomes leader from follower/)
  })

  test('requires a new leader to append a no-op first (§8)', () => {
    const h = new ModelHarness({ voters: [1] })
    h.campaign(1, 1)
    h.emit(1, ...elected(1))
    expect(violationOf(() => h.emit(1, appended(1, entry(2, 1))))).toMatch(/with a no-op entry/)
  })
})
