import type { PeerMessage } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { bytes, entriesOf } from '../../support/entries.ts'
import { msgApp, msgHeartbeat, msgPreVote, msgSnap, msgVote } from '../../support/messages.ts'

test('a crashed follower catches up after it restarts (§5.5)', () => {
  const c = new Cluster()
  c.elect(1)
  c.crash(3)
  for (const command of ['a', 'b', 'c']) c.propose(1, command)
  c.run(30, [1])

  c.restart(3)
  c.tick(1)
  c.stabilize()

  expect(c.applied(3)).toEqual(['a', 'b', 'c'])
})

test('a candidate retries a crashed voter in the next election (§5.5)', () => {
  const c = new Cluster()
  c.crash(2)
  c.crash(3)
  c.node(1).campaign()
  c.stabilize()
  expect(c.role(1)).toBe('candidate')

  c.restart(2)
  c.tick(1, 19)
  c.stabilize()

  expect([c.role(1), c.term(1)]).toEqual(['leader', 2])
})

test('an append is retried if the follower crashes after persisting it but before responding (§5.5)', () => {
  const c = new Cluster()
  c.elect(1)
  c.propose(1, 'x')
  c.process(1)
  c.deliver((m) => m.to === 2)
  c.crash(2, 'after-write')
  expect(c.log(2)).toEqual(['x'])
  c.crash(3)

  c.restart(2)
  c.tick(1)
  c.stabilize()

  expect(c.log(2)).toEqual(['x'])
  expect(c.applied(1)).toEqual(['x'])
})

test('a follower that crashes before persisting an append has not acknowledged it (§5.5)', () => {
  const c = new Cluster()
  c.elect(1)
  c.crash(3)
  c.propose(1, 'x')
  c.process(1)
  c.deliver((m) => m.to === 2)

  c.crash(2, 'before-write')
  c.stabilize()

  expect(c.log(2)).toEqual([])
  expect(c.applied(1)).toEqual([])
  c.restart(2)
  c.tick(1)
  c.stabilize()
  expect(c.applied(1)).toEqual(['x'])
})

const confState = { voters: [1, 2, 3], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
const snapshot = { index: 9, term: 1, confState, data: bytes('["from the snapshot"]') }

describe('requests are idempotent (thesis §3.7)', () => {
  const requests: readonly PeerMessage[] = [
    msgApp([2, 1, 1], { entries: entriesOf([1, 1], 2), commit: 3 }),
    msgApp([2, 1, 1], { prevLogIndex: 7, entries: entriesOf([1], 8) }),
    msgHeartbeat([2, 1, 1], { commit: 1, context: 3 }),
    msgVote([2, 1, 1]),
    msgPreVote([2, 1, 1]),
    msgSnap([2, 1, 1], snapshot, 5),
  ]

  test.each(requests.map((m, i) => [m.type, i, m] as const))(
    'a duplicate %s gets the same response and changes nothing (%i)',
    (_type, _i, request) => {
      const once = new Cluster()
      const twice = new Cluster()
      for (const [c, times] of [
        [once, 1],
        [twice, 2],
      ] as const)
        for (let i = 0; i < times; i++) {
          c.step(request)
          while (c.process(1));
        }

      expect(twice.status(1)).toEqual(once.status(1))
      expect([twice.entries(1), twice.applied(1)]).toEqual([once.entries(1), once.applied(1)])
      const [response] = once.inFlight
      expect(twice.inFlight).toEqual([response, response])
    },
  )

  test('duplicating every message does not change the outcome of a run', () => {
    const outcomes = [false, true].map((duplicate) => {
      const c = new Cluster({ voters: 5 })
      const stabilize = () => {
        for (let progressed = true; progressed;) {
          progressed = false
          for (const id of [1, 2, 3, 4, 5]) while (c.process(id)) progressed = true
          if (duplicate) c.inFlight = c.inFlight.flatMap((m) => [m, m])
          progressed = c.deliver() > 0 || progressed
        }
      }
      c.node(1).campaign()
      stabilize()
      for (const command of ['a', 'b', 'c']) c.propose(1, command)
      stabilize()
      c.node(2).campaign()
      stabilize()
      c.propose(2, 'd')
      stabilize()
      return [1, 2, 3, 4, 5].map((id) => [c.role(id), c.term(id), c.terms(id), c.applied(id)])
    })

    expect(outcomes[0]?.[1]).toEqual(['leader', 2, [1, 1, 1, 1, 2, 2], ['a', 'b', 'c', 'd']])
    expect(outcomes[1]).toEqual(outcomes[0])
  })
})

test('a restarted follower acknowledges a repeated append without rewriting its entries (thesis §3.7)', () => {
  const c = new Cluster()
  const request = msgApp([2, 1, 1], { entries: entriesOf([1, 1, 1], 2) })
  c.step(request)
  c.crash(1, 'after-write')
  expect(c.sentOf('MsgAppResp')).toEqual([])
  const written = c.entries(1)

  c.restart(1)
  c.step(request)
  const ready = c.node(1).ready()

  expect(ready.entries).toEqual([])
  expect(ready.persistedMessages).toMatchObject([{ type: 'MsgAppResp', reject: false, match: 4 }])
  expect(c.entries(1)).toEqual(written)
})

test('a snapshot lost in a follower crash is resent until it is installed (thesis §3.7)', () => {
  const c = new Cluster()
  c.elect(1)
  c.crash(3)
  for (const command of ['a', 'b']) c.propose(1, command)
  c.stabilize()
  c.snapshot(1)
  for (let i = 0; i < 3; i++) {
    c.restart(3)
    c.tick(1)
    for (let step = 0; step < 20 && c.sentOf('MsgSnap').length <= i; step++) {
      for (const id of [1, 3]) while (c.process(id));
      if (c.sentOf('MsgSnap').length <= i) c.deliver()
    }
    c.crash(3)
    c.stabilize()
    c.node(1).reportSnapshot(3, 'failure')
  }
  expect(c.sentOf('MsgSnap').length).toBe(3)

  c.restart(3)
  c.tick(1)
  c.stabilize()

  expect(c.applied(3)).toEqual(['a', 'b'])
})

test('a restarted candidate ignores delayed votes and campaigns again in the next term (thesis §3.7)', () => {
  const c = new Cluster()
  const votes = c.hold((m) => m.type === 'MsgVoteResp')
  c.node(1).campaign()
  c.stabilize()
  expect(votes.messages.length).toBe(2)

  c.crash(1)
  c.restart(1)
  votes.release()
  c.stabilize()
  expect(c.status(1)).toMatchObject({ role: 'follower', term: 1, vote: 1 })

  c.tick(1, 19)
  c.stabilize()
  expect(c.status(1)).toMatchObject({ role: 'leader', term: 2 })
})

test('the persisted vote prevents voting twice in a term (thesis §3.8)', () => {
  const c = new Cluster()
  c.step(msgVote([2, 1, 5]))
  c.stabilize(1)

  c.crash(1)
  c.restart(1)
  expect(c.status(1)).toMatchObject({ term: 5, vote: 2 })
  c.step(msgVote([3, 1, 5]))
  c.stabilize(1)

  expect(c.sentOf('MsgVoteResp', (m) => m.to === 3)).toMatchObject([{ reject: true }])
})

test('the persisted term protects the log from a stale leader after a restart (thesis §3.8)', () => {
  const c = new Cluster()
  c.step(msgApp([2, 1, 5], { entries: entriesOf([5], 2) }))
  c.stabilize(1)

  c.crash(1)
  c.restart(1)
  c.step(msgApp([3, 1, 4], { entries: entriesOf([4], 2) }))
  c.stabilize(1)

  expect(c.log(1)).toEqual(['2@5'])
})

test('committed entries survive a restart of the whole cluster (thesis §3.8)', () => {
  const c = new Cluster()
  c.elect(1)
  for (const command of ['a', 'b', 'c']) c.propose(1, command)
  c.stabilize()

  for (const id of [1, 2, 3]) c.crash(id)
  for (const id of [1, 2, 3]) c.restart(id)
  c.elect(2)

  for (const id of [1, 2, 3]) expect(c.applied(id)).toEqual(['a', 'b', 'c'])
})

test('a new leader recovers the commit index after a restart of the whole cluster (thesis §3.8)', () => {
  const c = new Cluster()
  c.elect(1)
  c.propose(1, 'x')
  const stopDropping = c.drop((m) => m.type === 'MsgAppResp')
  c.stabilize()
  stopDropping()
  for (const id of [1, 2, 3]) c.crash(id)

  for (const id of [1, 2, 3]) c.restart(id)
  expect([1, 2, 3].map((id) => c.status(id).commit)).toEqual([2, 2, 2])
  expect([1, 2, 3].flatMap(c.applied)).toEqual([])
  c.elect(3)

  expect(c.applied(1)).toEqual(['x'])
})

test('a volatile state machine is rebuilt by replaying the log (thesis §3.8)', () => {
  const c = new Cluster()
  c.elect(1)
  c.propose(1, 'x')
  c.stabilize()

  c.crash(1)
  c.restart(1)
  expect(c.applied(1)).toEqual([])
  c.stabilize(1)

  expect(c.applied(1)).toEqual(['x'])
})

test('a persistent state machine resumes after its applied index (thesis §3.8)', () => {
  const c = new Cluster()
  c.elect(1)
  c.propose(1, 'x')
  c.stabilize()

  c.crash(1)
  c.restart(1, { applied: 3 })
  c.stabilize(1)
  expect(c.applied(1)).toEqual(['x'])

  c.elect(2)
  c.propose(2, 'y')
  c.stabilize()
  expect(c.applied(1)).toEqual(['x', 'y'])
})
