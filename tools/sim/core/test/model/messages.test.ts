import { describe, expect, test } from 'vitest'
import { app, appended, entry, noOp, violationOf, ModelHarness, snap, vote } from './harness.ts'

const heartbeat = { type: 'MsgHeartbeat', from: 1, to: 2, term: 2, commit: 2, context: null } as const

describe('leader messages', () => {
  test('allows only the elected leader to send MsgApp (§5.2)', () => {
    const h = new ModelHarness()
    h.elect()
    expect(violationOf(() => h.send(app([1, 3], 2, [1, 1], [noOp(2, 2)])))).toBeNull()
    expect(violationOf(() => h.send(app([2, 3], 2, [1, 1])))).toMatch(/whose leader is 1/)
  })

  test("requires a MsgApp to match the leader's log and commit index (§5.3)", () => {
    const h = new ModelHarness()
    h.elect()
    expect(violationOf(() => h.send(app([1, 3], 2, [1, 1], [entry(2, 3)])))).toMatch(/sends 3\/2/)
    expect(violationOf(() => h.send(app([1, 3], 2, [1, 2])))).toMatch(/previous entry 2\/1/)
    expect(violationOf(() => h.send(app([1, 3], 2, [1, 1], [], 2)))).toMatch(/sends commit index 2 to 3/)
  })

  test("limits a heartbeat's commit index to what the follower acknowledged", () => {
    const h = new ModelHarness()
    h.commit()
    expect(violationOf(() => h.send(heartbeat))).toBeNull()
    expect(violationOf(() => h.send({ ...heartbeat, to: 3 }))).toMatch(/3 has acknowledged 0/)
  })

  test('requires a snapshot to be committed and to have the right configuration (§7)', () => {
    const h = new ModelHarness()
    h.commit()
    const snapshot = { index: 2, term: 2, confState: h.config, data: new Uint8Array() }
    expect(violationOf(() => h.send(snap(1, 3, 2, snapshot)))).toBeNull()
    expect(violationOf(() => h.send(snap(1, 3, 2, { ...snapshot, index: 3 })))).toMatch(/has committed 2/)
    const confState = { ...h.config, voters: [1] }
    expect(violationOf(() => h.send(snap(1, 3, 2, { ...snapshot, confState })))).toMatch(
      /wrong configuration/,
    )
  })
})

describe('follower messages', () => {
  test('requires acknowledged entries to be durable (figure 2)', () => {
    const h = new ModelHarness()
    h.elect()
    const message = app([1, 2], 2, [1, 1], [noOp(2, 2)])
    h.send(message)
    h.receive(message, appended(2, noOp(2, 2)))
    const response = {
      type: 'MsgAppResp',
      from: 2,
      to: 1,
      term: 2,
      session: 1,
      reject: false,
      match: 2,
    } as const
    expect(violationOf(() => h.send(response))).toMatch(/is not durable/)
    h.persist(2, [noOp(2, 2)])
    expect(violationOf(() => h.send(response))).toBeNull()
    expect(violationOf(() => h.send({ ...response, match: 3 }))).toMatch(/its log ends at 2/)
  })

  test("requires acknowledged entries to match the leader's log (§5.3)", () => {
    const h = new ModelHarness()
    h.elect() // 2/2 on node 1
    h.campaign(3, 3)
    h.receive(h.grant(h.send(vote(3, 2, 3))), {
      type: 'roleChanged',
      term: 3,
      from: 'candidate',
      to: 'leader',
    })
    h.emit(3, appended(3, noOp(2, 3)))
    h.persist(3, [noOp(2, 3)])
    const message = app([3, 1], 3, [1, 1], [noOp(2, 3)])
    h.send(message)
    h.receive(message, ...h.termChangeEvents(1, 3))
    h.persist(1)
    const response = {
      type: 'MsgAppResp',
      from: 1,
      to: 3,
      term: 3,
      session: 1,
      reject: false,
      match: 2,
    } as const
    expect(violationOf(() => h.send(response))).toMatch(/with term 2 there, where leader 3 has 3/)
  })

  test('rejects an acknowledgment sent to a non-leader', () => {
    const h = new ModelHarness()
    h.commit()
    const response = {
      type: 'MsgAppResp',
      from: 2,
      to: 3,
      term: 2,
      session: 1,
      reject: false,
      match: 2,
    } as const
    expect(violationOf(() => h.send(response))).toMatch(/whose leader is 1/)
  })

  test('rejects a message with a false sender', () => {
    const h = new ModelHarness()
    h.commit()
    expect(violationOf(() => h.model.sent(2, heartbeat))).toMatch(/as node 1/)
  })
})

describe('received messages', () => {
  test('rejects a message that was never sent', () => {
    const h = new ModelHarness()
    h.commit()
    expect(violationOf(() => h.receive(h.send(heartbeat)))).toBeNull()
    expect(violationOf(() => h.receive({ ...heartbeat }))).toMatch(/never sent/)
  })

  test('rejects handling a message addressed to another node', () => {
    const h = new ModelHarness()
    h.commit()
    expect(violationOf(() => h.receiveAs(3, h.send(heartbeat)))).toMatch(/addressed to 2/)
  })

  test('requires a rejected message to leave the state unchanged', () => {
    const h = new ModelHarness()
    h.commit()
    const message = h.send(heartbeat)
    h.model.received(2, message)
    expect(violationOf(() => h.model.handled(2, message, 'ERR_INVALID_MESSAGE'))).toBeNull()
    h.model.received(2, message)
    h.emit(2, { type: 'committed', term: 2, from: 1, to: 2 })
    expect(violationOf(() => h.model.handled(2, message, 'ERR_INVALID_MESSAGE'))).toMatch(
      /after changing state/,
    )
  })
})
