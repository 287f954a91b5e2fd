import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'

test('a leader sends entries to its followers in parallel with its own disk write (thesis §10.2.1)', () => {
  const c = new Cluster()
  c.elect(1)
  c.propose(1, 'x')

  const ready = c.node(1).ready()

  expect(ready.entries.length).toBe(1)
  expect(ready.messages.map(({ type, to }) => [type, to])).toEqual([
    ['MsgApp', 2],
    ['MsgApp', 3],
  ])
  expect(ready.persistedMessages).toEqual([])
})

test('a follower acknowledges entries only after persisting them (thesis §10.2.1)', () => {
  const c = new Cluster({ asyncStorageWrites: true })
  c.elect(1)
  c.stalled(2).add('appends')
  c.stalled(3).add('appends')

  c.propose(1, 'x')
  c.stabilize()
  expect(c.applied(1)).toEqual([])
  expect([c.log(2), c.status(2).lastIndex]).toEqual([[], 3])

  c.processAppend(2)
  c.stabilize()
  expect(c.applied(1)).toEqual(['x'])
})

test('a leader commits an entry persisted by a majority before its own write completes (thesis §10.2.1)', () => {
  const c = new Cluster({ asyncStorageWrites: true })
  c.elect(1)
  c.stalled(1).add('appends')

  c.propose(1, 'x')
  c.stabilize()

  expect(c.status(1).commit).toBe(3)
  expect(c.applied(2)).toEqual(['x'])
  expect(c.log(1)).toEqual([])
  expect([c.log(2), c.log(3)]).toEqual([['x'], ['x']])
})

test('a leader does not count itself toward the quorum until its write completes (thesis §10.2.1)', () => {
  const c = new Cluster({ asyncStorageWrites: true })
  c.elect(1)
  c.crash(3)
  c.stalled(1).add('appends')

  c.propose(1, 'x')
  c.stabilize()
  expect(c.log(2)).toEqual(['x'])
  expect(c.status(1).commit).toBe(2)

  c.stalled(1).clear()
  c.stabilize()
  expect(c.status(1).commit).toBe(3)
})

test('an entry persisted by the followers survives a leader crash before the leader’s write (thesis §10.2.1)', () => {
  const c = new Cluster()
  c.elect(1)
  c.propose(1, 'x')

  c.crash(1, 'before-write')
  c.stabilize()
  c.restart(1)
  expect(c.log(1)).toEqual([])
  c.elect(2)

  expect([1, 2, 3].map(c.applied)).toEqual([['x'], ['x'], ['x']])
})

test('with asynchronous writes, a server applies only entries that it has persisted (thesis §10.2.1)', () => {
  const c = new Cluster({ asyncStorageWrites: true })
  c.elect(1)
  c.stalled(1).add('appends')
  c.propose(1, 'x')
  c.stabilize()
  expect([c.status(1).commit, c.applied(1)]).toEqual([3, []])

  c.stalled(1).clear()
  c.stabilize()

  expect(c.applied(1)).toEqual(['x'])
})

test('a leader batches concurrent proposals into one message per follower (thesis §10.2.2)', () => {
  const c = new Cluster()
  c.elect(1)
  c.sent = []

  for (let i = 0; i < 100; i++) c.propose(1, `${i}`)
  c.process(1)

  expect(c.sentOf('MsgApp').map(({ to, entries }) => [to, entries.length])).toEqual([
    [2, 100],
    [3, 100],
  ])
})

test('a leader pipelines appends without waiting for responses (thesis §10.2.2)', () => {
  const c = new Cluster()
  c.elect(1)
  const held = c.hold((m) => m.type === 'MsgAppResp')
  c.sent = []

  for (let i = 0; i < 10; i++) {
    c.propose(1, `${i}`)
    c.stabilize()
  }
  expect(c.sentOf('MsgApp', (m) => m.to === 2).map(({ prevLogIndex }) => prevLogIndex)).toEqual([
    2, 3, 4, 5, 6, 7, 8, 9, 10, 11,
  ])
  expect(c.status(1).commit).toBe(2)

  held.release()
  c.stabilize()
  expect(c.status(1).commit).toBe(12)
})

test('reordered appends are rejected and resent until the logs match (thesis §10.2.2)', () => {
  const c = new Cluster()
  c.elect(1)
  const held = c.hold((m) => m.type === 'MsgApp' && m.to === 2)
  for (let i = 0; i < 5; i++) {
    c.propose(1, `${i}`)
    c.process(1)
  }

  held.messages.reverse()
  held.release()
  c.stabilize()

  expect(c.sentOf('MsgAppResp', (m) => m.from === 2 && m.reject).length).toBeGreaterThan(0)
  expect(c.applied(2)).toEqual(['0', '1', '2', '3', '4'])
})

test('a leader resumes pipelining when a probe finds the follower up-to-date (thesis §10.2.2)', () => {
  const c = new Cluster()
  c.elect(1)
  c.node(1).reportUnreachable(2)
  const state = () => c.progress(1, 2)?.state
  expect(state()).toBe('StateProbe')

  c.tick(1)
  c.stabilize()

  expect(state()).toBe('StateReplicate')
})

test('a probing leader keeps only one append in flight (thesis §10.2.2)', () => {
  const c = new Cluster()
  c.elect(1)
  c.node(1).reportUnreachable(2)
  c.drop((m) => m.type === 'MsgAppResp' && m.from === 2)
  c.sent = []

  for (let i = 0; i < 10; i++) {
    c.propose(1, `${i}`)
    c.stabilize()
  }

  expect(c.progress(1, 2)).toMatchObject({ state: 'StateProbe', paused: true })
  expect(c.sentOf('MsgApp', (m) => m.to === 2).length).toBe(1)
})
