import { describe, expect, test } from 'vitest'
import { app, appended, change, elected, noOp, violationOf, ModelHarness } from './harness.ts'

const context = Uint8Array.of(1)
const request = { type: 'MsgReadIndex', from: 2, to: 1, context } as const
const response = { type: 'MsgReadIndexResp', from: 1, to: 2, term: 2, index: 2, context } as const

/** Returns a cluster whose leader has committed an entry in its term. */
function withLeader(options: ConstructorParameters<typeof ModelHarness>[0] = {}): ModelHarness {
  const h = new ModelHarness(options)
  h.commit()
  return h
}

const nonVoter = 4

/** Node 2 sends the request, or relays it. */
function requestRead(h: ModelHarness, from = 2): void {
  const message = { ...request, from }
  h.model.sent(2, message)
  h.receive(message)
}

/** Completes a heartbeat round with the given followers. */
function round(h: ModelHarness, number: number, ...followers: readonly number[]): void {
  for (const to of followers) {
    h.send({ type: 'MsgHeartbeat', from: 1, to, term: 2, commit: 0, context: number })
    const ack = { type: 'MsgHeartbeatResp', from: to, to: 1, term: 2, context: number } as const
    h.send(ack)
    h.receive(ack)
  }
}

describe('a response to a forwarded read', () => {
  test('requires a commit in the current term (§8)', () => {
    const h = new ModelHarness()
    h.elect()
    requestRead(h)
    expect(violationOf(() => h.send({ ...response, index: 1 }))).toMatch(/has committed 1 \(§8\)/)
  })

  test('requires a request', () => {
    expect(violationOf(() => withLeader().send(response))).toMatch(/without a request/)
  })

  test('must cover the commit index at the time of the request', () => {
    const h = withLeader()
    requestRead(h)
    round(h, 1, 2)
    expect(violationOf(() => h.send({ ...response, index: 1 }))).toMatch(/had committed 2 before the request/)
    expect(violationOf(() => h.send(response))).toBeNull()
  })

  test('needs no heartbeat round if the reader and the leader are a quorum', () => {
    const h = withLeader()
    requestRead(h)
    expect(violationOf(() => h.send(response))).toBeNull()
  })

  test('otherwise requires a quorum for a heartbeat round sent after the request (thesis §6.4)', () => {
    const h = withLeader()
    round(h, 1, 2, 3)
    requestRead(h, nonVoter)
    expect(violationOf(() => h.send({ ...response, to: nonVoter }))).toMatch(
      /received after round 1, but the last confirmed round is 1/,
    )
    round(h, 2, 3)
    expect(violationOf(() => h.send({ ...response, to: nonVoter }))).toBeNull()
  })

  test('needs no heartbeat round with leases', () => {
    const h = withLeader({ leases: true })
    requestRead(h, nonVoter)
    expect(violationOf(() => h.send({ ...response, to: nonVoter }))).toBeNull()
  })

  test.each([false, true])('confirms a read only in its term; the reader has a later one: %s', (isLater) => {
    const h = withLeader()
    requestRead(h)
    h.send(response)
    if (isLater) h.campaign(2, 3)
    h.receive(response)
    expect(violationOf(() => h.model.readConfirmed(2, context))).toEqual(
      isLater ? expect.stringContaining('earlier term') : null,
    )
  })

  test('requires both majorities of a joint configuration (thesis §4.3)', () => {
    const h = withLeader()
    const leave = change(3, 2, {
      version: 2,
      transition: 'explicit',
      changes: [{ type: 'RemoveNode', nodeId: 3 }],
      context: null,
    })
    h.emit(1, appended(2, leave))
    h.persist(1, [leave])
    h.receive(h.replicate(app([1, 2], 2, [2, 2], [leave])), { type: 'committed', term: 2, from: 2, to: 3 })
    const joint = { ...h.config, voters: [1, 2], votersOutgoing: [1, 2, 3] }
    h.emit(1, { type: 'configChanged', term: 2, confState: joint })
    requestRead(h, 3)
    round(h, 1, 3)
    expect(violationOf(() => h.send({ ...response, to: 3, index: 3 }))).toMatch(
      /the last confirmed round is 0/,
    )
    round(h, 1, 2)
    expect(violationOf(() => h.send({ ...response, to: 3, index: 3 }))).toBeNull()
  })

  test('needs no heartbeat round with a single voter', () => {
    const alone = new ModelHarness({ voters: [1] })
    alone.campaign(1, 2)
    alone.emit(1, ...elected(2), appended(2, noOp(2, 2)))
    alone.persist(1, [noOp(2, 2)])
    alone.emit(1, { type: 'committed', term: 2, from: 1, to: 2 })
    alone.disk(2).format({ index: 1, term: 1, confState: alone.config, data: new Uint8Array() })
    alone.start(2)
    requestRead(alone)
    expect(violationOf(() => alone.send(response))).toBeNull()
  })
})
