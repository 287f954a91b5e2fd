import { describe, expect, test } from 'vitest'
import { app, appended, change, elected, noOp, objection, Scene } from './scene.ts'

const context = Uint8Array.of(1)
const question = { type: 'MsgReadIndex', from: 2, to: 1, context } as const
const answer = { type: 'MsgReadIndexResp', from: 1, to: 2, term: 2, index: 2, context } as const

/** A leader that has committed something of its term. */
function leading(options: ConstructorParameters<typeof Scene>[0] = {}): Scene {
  const s = new Scene(options)
  s.commit()
  return s
}

function ask(s: Scene): void {
  s.send(question)
  s.receive(question)
}

/** The leader sends a round of heartbeats to these, and they answer. */
function round(s: Scene, number: number, ...followers: readonly number[]): void {
  for (const to of followers) {
    s.send({ type: 'MsgHeartbeat', from: 1, to, term: 2, commit: 0, context: number })
    const heard = { type: 'MsgHeartbeatResp', from: to, to: 1, term: 2, context: number } as const
    s.send(heard)
    s.receive(heard)
  }
}

describe('a leader answers a read of another', () => {
  test('when it has committed something in its term (§8)', () => {
    const s = new Scene()
    s.elect()
    ask(s)
    expect(objection(() => s.send({ ...answer, index: 1 }))).toMatch(/has committed 1 \(§8\)/)
  })

  test('that somebody has asked for', () => {
    expect(objection(() => leading().send(answer))).toMatch(/nobody has asked for/)
  })

  test('with all that it had committed when it was asked', () => {
    const s = leading()
    ask(s)
    round(s, 1, 2)
    expect(objection(() => s.send({ ...answer, index: 1 }))).toMatch(/had committed 2 before it came/)
    expect(objection(() => s.send(answer))).toBeNull()
  })

  test('when a quorum has answered a round that was sent after it came (thesis §6.4)', () => {
    const s = leading()
    round(s, 1, 2, 3)
    ask(s)
    expect(objection(() => s.send(answer))).toMatch(/came after round 1, and a quorum has answered 1/)
    round(s, 2, 3)
    expect(objection(() => s.send(answer))).toBeNull()
  })

  test('without any round if it has a lease, which the model knows nothing of', () => {
    const s = leading({ leases: true })
    ask(s)
    expect(objection(() => s.send(answer))).toBeNull()
  })

  test('in a joint configuration when a majority of each half has answered (thesis §4.3)', () => {
    const s = leading()
    const leave = change(3, 2, {
      version: 2,
      transition: 'explicit',
      changes: [{ type: 'RemoveNode', nodeId: 3 }],
      context: null,
    })
    s.tell(1, appended(2, leave))
    s.persist(1, [leave])
    s.receive(s.follow(app([1, 2], 2, [2, 2], [leave])), { type: 'committed', term: 2, from: 2, to: 3 })
    const joint = { ...s.config, voters: [1, 2], votersOutgoing: [1, 2, 3] }
    s.tell(1, { type: 'configChanged', term: 2, confState: joint })
    ask(s)
    round(s, 1, 3)
    expect(objection(() => s.send({ ...answer, index: 3 }))).toMatch(/a quorum has answered 0/)
    round(s, 1, 2)
    expect(objection(() => s.send({ ...answer, index: 3 }))).toBeNull()
  })

  test('at once if nobody else votes', () => {
    const alone = new Scene({ voters: [1] })
    alone.stand(1, 2)
    alone.tell(1, ...elected(2), appended(2, noOp(2, 2)))
    alone.persist(1, [noOp(2, 2)])
    alone.tell(1, { type: 'committed', term: 2, from: 1, to: 2 })
    alone.disk(2).format({ index: 1, term: 1, confState: alone.config, data: new Uint8Array() })
    alone.start(2)
    ask(alone)
    expect(objection(() => alone.send(answer))).toBeNull()
  })
})
