import { describe, expect, test } from 'vitest'
import { add, app, appended, change, elected, entry, noOp, violationOf, ModelHarness } from './harness.ts'

const ack = (from: number, term: number, match: number, session: number | null = 1) =>
  ({ type: 'MsgAppResp', from, to: 1, term, session, reject: false, match }) as const

describe('leader appends (§5.3, figure 3)', () => {
  test('requires the next index and the current term', () => {
    const h = new ModelHarness()
    h.elect()
    expect(violationOf(() => h.emit(1, appended(2, entry(3, 2))))).toBeNull()
    expect(violationOf(() => h.emit(1, appended(2, entry(6, 2))))).toMatch(/appends 2\/6 after 3/)
    expect(violationOf(() => h.emit(1, appended(2, entry(4, 1))))).toMatch(/appends 1\/4/)
  })

  test('rejects truncation by a leader', () => {
    const h = new ModelHarness()
    h.elect()
    expect(violationOf(() => h.emit(1, { ...appended(2, entry(2, 2)), truncatedFrom: 2 }))).toMatch(
      /truncates its log at 2 while leader/,
    )
  })

  test('rejects a membership change while another is pending (thesis §4.1)', () => {
    const h = new ModelHarness()
    h.elect()
    expect(violationOf(() => h.emit(1, appended(2, change(3, 2, add(4)))))).toBeNull()
    expect(violationOf(() => h.emit(1, appended(2, change(4, 2, add(5)))))).toMatch(
      /the one at 3 is not applied/,
    )
  })

  test('rejects leaving a non-joint configuration unless validation is disabled (thesis §4.3)', () => {
    const h = new ModelHarness()
    h.elect()
    expect(violationOf(() => h.emit(1, appended(2, change(3, 2, null))))).toMatch(
      /does not match the joint state/,
    )
    const h2 = new ModelHarness({ validates: false })
    h2.elect()
    expect(violationOf(() => h2.emit(1, appended(2, change(3, 2, null))))).toBeNull()
  })

  test('rejects removing the last voter', () => {
    const h = new ModelHarness({ voters: [1] })
    h.campaign(1, 2)
    h.emit(1, ...elected(2), appended(2, noOp(2, 2)))
    const removeLastVoter = { version: 1, type: 'RemoveNode', nodeId: 1, context: null } as const
    expect(violationOf(() => h.emit(1, appended(2, change(3, 2, removeLastVoter))))).toMatch(/is invalid/)
  })
})

describe('follower appends (§5.3)', () => {
  test('requires a MsgApp from the current leader', () => {
    expect(violationOf(() => new ModelHarness().commit())).toBeNull()
    const h = new ModelHarness()
    h.elect()
    expect(violationOf(() => h.emit(2, appended(2, noOp(2, 2))))).toMatch(/without a MsgApp/)
  })

  test('rejects an append whose previous entry is missing', () => {
    const h = new ModelHarness()
    h.commit()
    h.emit(1, appended(2, entry(3, 2)))
    const message = app([1, 3], 2, [2, 2], [entry(3, 2)])
    h.send(message)
    expect(
      violationOf(() => h.receive(message, ...h.termChangeEvents(3, 2), appended(2, entry(3, 2)))),
    ).toMatch(/where it has term -/)
  })

  test('rejects truncation by a delayed MsgApp', () => {
    const h = new ModelHarness()
    h.commit()
    h.emit(1, appended(2, entry(3, 2)))
    h.replicate(app([1, 2], 2, [2, 2], [entry(3, 2)]))
    const late = app([1, 2], 2, [1, 1], [noOp(2, 2)])
    h.send(late)
    expect(violationOf(() => h.receive(late))).toBeNull()
    expect(violationOf(() => h.receive(late, { ...appended(2, noOp(2, 2)), truncatedFrom: 2 }))).toMatch(
      /the first conflict is at -/,
    )
  })

  test('requires truncation at the first conflict', () => {
    const prepare = (): [ModelHarness, ReturnType<typeof app>] => {
      const h = new ModelHarness()
      h.elect() // entry 2/2 is on node 1 alone
      h.campaign(3, 3)
      h.receive(h.grant(h.send({ ...voteRequest })), ...elected(3))
      h.emit(3, appended(3, noOp(2, 3)))
      h.persist(3, [noOp(2, 3)])
      const message = app([3, 1], 3, [1, 1], [noOp(2, 3)])
      h.send(message)
      return [h, message]
    }
    const [h, message] = prepare()
    const truncatingAppend = { ...appended(3, noOp(2, 3)), truncatedFrom: 2 }
    expect(violationOf(() => h.receive(message, ...h.termChangeEvents(1, 3), truncatingAppend))).toBeNull()
    const [h2, secondMessage] = prepare()
    expect(
      violationOf(() => h2.receive(secondMessage, ...h2.termChangeEvents(1, 3), appended(3, noOp(2, 3)))),
    ).toMatch(/truncates at -, but the first conflict is at 2/)
  })

  test('allows a rejection only if the consistency check fails', () => {
    const h = new ModelHarness()
    h.commit()
    const [mismatching, matching] = [app([1, 3], 2, [2, 2]), app([1, 3], 2, [1, 1])]
    h.send(mismatching)
    h.send(matching)
    const rejected = { type: 'appendRejected', term: 2, leader: 1 } as const
    expect(
      violationOf(() =>
        h.receive(mismatching, ...h.termChangeEvents(3, 2), { ...rejected, prevLogIndex: 2 }),
      ),
    ).toBeNull()
    expect(violationOf(() => h.receive(matching, { ...rejected, prevLogIndex: 1 }))).toMatch(/which it has/)
  })
})

const voteRequest = {
  type: 'MsgVote',
  from: 3,
  to: 2,
  term: 3,
  lastLogIndex: 1,
  lastLogTerm: 1,
  transfer: false,
  priority: 0,
  committed: null,
} as const

describe('commits (§5.3, §5.4.2)', () => {
  test('requires acknowledgments from a quorum', () => {
    const h = new ModelHarness()
    h.elect()
    expect(violationOf(() => h.emit(1, { type: 'committed', term: 2, from: 1, to: 2 }))).toMatch(
      /without a quorum/,
    )
    expect(violationOf(() => new ModelHarness().commit())).toBeNull()
  })

  test('rejects committing an entry of an earlier term by counting replicas (figure 8)', () => {
    const h = new ModelHarness()
    h.elect()
    h.replicate(app([1, 2], 2, [1, 1], [noOp(2, 2)]))
    h.emit(1, { type: 'steppedDown', term: 2, reason: 'no-quorum' })
    h.emit(1, { type: 'roleChanged', term: 2, from: 'leader', to: 'follower' })
    h.campaign(1, 3)
    h.receive(
      h.grant(h.send({ ...voteRequest, from: 1, lastLogIndex: 2, lastLogTerm: 2 })),
      ...elected(3),
      appended(3, noOp(3, 3)),
    )
    const early = app([1, 2], 3, [2, 2])
    h.send(early)
    h.receive(early)
    const response = ack(2, 3, 2)
    h.send(response)
    expect(violationOf(() => h.receive(response, { type: 'committed', term: 3, from: 1, to: 2 }))).toMatch(
      /by counting replicas \(§5.4.2\)/,
    )
  })

  test('counts the leader only after it has persisted the entry (thesis §10.2.1)', () => {
    const h = new ModelHarness({ voters: [1] })
    h.campaign(1, 2)
    h.emit(1, ...elected(2), appended(2, noOp(2, 2)))
    const commitEvent = { type: 'committed', term: 2, from: 1, to: 2 } as const
    expect(violationOf(() => h.emit(1, commitEvent))).toMatch(/without a quorum/)
    h.persist(1, [noOp(2, 2)])
    expect(violationOf(() => h.emit(1, commitEvent))).toBeNull()
  })

  test('ignores acknowledgments from an ended replication session (docs/internals/adr/0005)', () => {
    const prepare = (session: number): (() => void) => {
      const h = new ModelHarness()
      h.commit()
      const remove = change(3, 2, { version: 1, type: 'RemoveNode', nodeId: 3, context: null })
      h.emit(1, appended(2, remove))
      h.persist(1, [remove])
      h.receive(h.replicate(app([1, 2], 2, [2, 2], [remove])), { type: 'committed', term: 2, from: 2, to: 3 })
      h.replicate({ ...app([1, 3], 2, [1, 1], [noOp(2, 2), remove]), session: 1 })
      h.emit(1, { type: 'configChanged', term: 2, confState: { ...h.config, voters: [1, 2] } })
      h.apply(1, noOp(2, 2))
      h.apply(1, remove, { ...h.config, voters: [1, 2] })
      h.emit(1, appended(2, change(4, 2, add(3))))
      h.persist(1, [change(4, 2, add(3))])
      h.receive(h.replicate(app([1, 2], 2, [3, 2], [change(4, 2, add(3))])), {
        type: 'committed',
        term: 2,
        from: 3,
        to: 4,
      })
      h.emit(1, { type: 'configChanged', term: 2, confState: h.config })
      h.emit(1, appended(2, entry(5, 2)))
      h.persist(1, [entry(5, 2)])
      const response = h.replicate({
        ...app([1, 3], 2, [3, 2], [change(4, 2, add(3)), entry(5, 2)]),
        session: 2,
      })
      const withSession = { ...response, session } as typeof response
      h.send(withSession)
      return () => h.receive(withSession, { type: 'committed', term: 2, from: 4, to: 5 })
    }
    expect(violationOf(prepare(2))).toBeNull()
    expect(violationOf(prepare(1))).toMatch(/without a quorum/)
  })

  test("limits a follower's commit index to the last entry of the MsgApp (figure 2)", () => {
    const h = new ModelHarness()
    h.commit()
    const message = app([1, 2], 2, [2, 2], [], 2)
    h.send(message)
    expect(violationOf(() => h.receive(message, { type: 'committed', term: 2, from: 1, to: 2 }))).toBeNull()
    const h2 = new ModelHarness()
    h2.commit()
    const emptyAppend = app([1, 2], 2, [1, 1], [], 2)
    h2.send(emptyAppend)
    expect(
      violationOf(() => h2.receive(emptyAppend, { type: 'committed', term: 2, from: 1, to: 2 })),
    ).toMatch(/received commit index 2 with entries up to 1/)
  })

  test("limits a follower's commit index to that of the heartbeat", () => {
    const h = new ModelHarness()
    h.commit()
    const heartbeat = { type: 'MsgHeartbeat', from: 1, to: 2, term: 2, commit: 2, context: null } as const
    h.send(heartbeat)
    expect(violationOf(() => h.receive(heartbeat, { type: 'committed', term: 2, from: 1, to: 2 }))).toBeNull()
    const h2 = new ModelHarness()
    h2.commit()
    const staleHeartbeat = { ...heartbeat, commit: 1 }
    h2.send(staleHeartbeat)
    expect(
      violationOf(() => h2.receive(staleHeartbeat, { type: 'committed', term: 2, from: 1, to: 2 })),
    ).toMatch(/received commit index 1/)
  })

  test('allows committing a stored entry that a vote message reports as committed (§5.3)', () => {
    const commitByVote = (h: ModelHarness, index: number): void => {
      h.campaign(3, 3)
      const request = h.send({ ...voteRequest, term: 3, committed: { index: 1, term: 1 } })
      h.receive(request, ...h.termChangeEvents(2, 3), {
        type: 'voteRejected',
        term: 3,
        candidate: 3,
        preVote: false,
        voteTerm: 3,
        reason: 'stale-log',
      })
      h.persist(2)
      const committed = { index: 2, term: 2 }
      const response = { type: 'MsgVoteResp', from: 2, to: 3, term: 3, reject: true, committed } as const
      h.send(response)
      h.receive(response, { type: 'committed', term: 3, from: 1, to: index })
    }
    const prepare = (): ModelHarness => {
      const h = new ModelHarness()
      h.commit()
      const commitNotice = app([1, 2], 2, [2, 2], [], 2)
      h.send(commitNotice)
      h.receive(commitNotice, { type: 'committed', term: 2, from: 1, to: 2 })
      return h
    }
    expect(violationOf(() => commitByVote(prepare(), 2))).toMatch(/last index 1/)
    const uncommitted = new ModelHarness()
    uncommitted.campaign(3, 3)
    const claim = { index: 2, term: 2 }
    expect(violationOf(() => uncommitted.send({ ...voteRequest, committed: claim }))).toMatch(
      /reports 2\/2 as committed, but its commit index is 1/,
    )
    const h = prepare()
    h.replicate(app([1, 3], 2, [1, 1], [noOp(2, 2)]))
    h.campaign(3, 3)
    const request = h.send({
      ...voteRequest,
      lastLogIndex: 2,
      lastLogTerm: 2,
      committed: { index: 1, term: 1 },
    })
    h.receive(request, ...h.termChangeEvents(2, 3))
    h.persist(2)
    const response = { type: 'MsgVoteResp', from: 2, to: 3, term: 3, reject: true, committed: claim } as const
    h.send(response)
    expect(violationOf(() => h.receive(response, { type: 'committed', term: 3, from: 1, to: 2 }))).toBeNull()
  })

  test('rejects a follower commit without a message', () => {
    const h = new ModelHarness()
    h.commit()
    expect(violationOf(() => h.emit(2, { type: 'committed', term: 2, from: 1, to: 2 }))).toMatch(
      /without a message from the leader/,
    )
  })
})
