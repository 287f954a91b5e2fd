/** `coalesceAppends`: what a leader has to say to its followers waits for the next Ready, and is said in as few messages as may be. */

import { expect, test } from 'vitest'

import { PaperCluster } from '../../support/paper-cluster.ts'
import { commands, v1 } from '../../support/paper-server.ts'

const sentTo = (c: PaperCluster, to: number) =>
  c.sentOf('MsgApp', (m) => m.to === to).map((m) => [commands(m.entries).join(''), m.commit])

/** Node 1 leads, and has heard that everybody holds these commands; it has had no Ready since. */
function commit(c: PaperCluster, letters: string): void {
  c.elect(1)
  for (const command of letters) c.propose(1, command)
  c.pump(1)
  c.deliver()
  for (const id of [2, 3]) c.pump(id)
  c.deliver()
  c.sent = []
}

test('what is proposed between two Readys leaves as one message to each follower', () => {
  const c = new PaperCluster()
  c.elect(1)
  c.sent = []

  for (const command of 'abc') c.propose(1, command)
  c.pump(1)

  expect([sentTo(c, 2), sentTo(c, 3)]).toEqual([[['abc', 2]], [['abc', 2]]])
})

test('switched off each proposal leaves by itself', () => {
  const c = new PaperCluster({ coalesceAppends: false })
  c.elect(1)
  c.sent = []

  for (const command of 'abc') c.propose(1, command)
  c.pump(1)

  expect(sentTo(c, 2)).toEqual([
    ['a', 2],
    ['b', 2],
    ['c', 2],
  ])
})

test('nothing is said before ready() is called, and hasReady() knows that something will be', () => {
  const c = new PaperCluster()
  c.elect(1)
  expect(c.node(1).hasReady()).toBe(false)

  c.propose(1, 'a')

  expect(c.node(1).hasReady()).toBe(true)
  expect(c.node(1).ready().messages.length).toBe(2)
})

test('a commit and what was proposed meanwhile share a message', () => {
  const c = new PaperCluster()
  c.elect(1)
  c.propose(1, 'a')
  c.pump(1)
  c.deliver()
  for (const id of [2, 3]) c.pump(id)
  c.sent = []

  c.deliver()
  c.propose(1, 'b')
  c.pump(1)

  expect(sentTo(c, 2)).toEqual([['b', 3]])
})

test('a commit alone is told by an empty message, once', () => {
  const c = new PaperCluster()
  c.elect(1)
  c.propose(1, 'a')
  c.pump(1)
  c.sent = []

  c.stabilize()

  expect([sentTo(c, 2), sentTo(c, 3)]).toEqual([[['', 3]], [['', 3]]])
})

test('followers are told of a commit one Ready after the application: what it proposes then takes the commit along', () => {
  const c = new PaperCluster()
  commit(c, 'a')

  // when the leader has one Ready, with the entry to apply, and the application answers it with the next proposal
  c.pump(1)
  expect(c.applied(1)).toEqual(['a'])
  expect(sentTo(c, 2)).toEqual([])
  c.propose(1, 'b')
  c.pump(1)

  // then there is one message for both
  expect([sentTo(c, 2), sentTo(c, 3)]).toEqual([[['b', 3]], [['b', 3]]])
})

test('a commit of which more is handed out with each Ready waits for one of them only', () => {
  const c = new PaperCluster({ maxCommittedSizePerReady: 1 })
  commit(c, 'abcd')

  c.pump(1)
  expect(sentTo(c, 2)).toEqual([])
  c.pump(1)

  expect(c.status(1).applied).toBeLessThan(6)
  expect(sentTo(c, 2)).toEqual([['', 6]])
})

// Broken: the leader had applied the removal by the next Ready, and sends nothing to who is no member.
test('who is removed is told of it with the Ready that hands the change out', () => {
  const c = new PaperCluster()
  c.elect(1)
  c.change(1, v1('RemoveNode', 3))
  c.stabilize()

  expect(c.status(3).confState.voters).toEqual([1, 2])
})

test('a large backlog is cut by maxSizePerMsg, and a window’s worth of it leaves at once', () => {
  const c = new PaperCluster({ maxSizePerMsg: 100, maxInflightMsgs: 3 })
  c.elect(1)
  c.sent = []

  for (let i = 0; i < 10; i++) c.propose(1, 'x'.repeat(90))
  c.pump(1)
  expect(sentTo(c, 2).length).toBe(3)

  c.stabilize()
  expect(c.applied(2).length).toBe(10)
})

test('both ways come to the same logs', () => {
  const logs = [true, false].map((coalesceAppends) => {
    const c = new PaperCluster({ coalesceAppends, nodes: 5 })
    c.elect(1)
    for (const command of 'abc') c.propose(1, command)
    c.crash(5)
    c.stabilize()
    c.elect(2)
    for (const command of 'def') c.propose(2, command)
    c.stabilize()
    c.restart(5)
    c.tick(2)
    c.stabilize()
    return [1, 2, 3, 4, 5].map((id) => [c.terms(id), c.applied(id)])
  })

  expect(logs[0]).toEqual(logs[1])
  expect(logs[0]?.[4]).toEqual([
    [1, 1, 1, 1, 2, 2, 2, 2],
    ['a', 'b', 'c', 'd', 'e', 'f'],
  ])
})

test('what was proposed and not said yet is not said in a later term', () => {
  const c = new PaperCluster()
  c.elect(1)
  c.propose(1, 'never said')
  c.sent = []

  c.step({ type: 'MsgHeartbeat', from: 2, to: 1, term: 5, commit: 0, context: null })
  c.stabilize(1)

  expect(c.sentOf('MsgApp')).toEqual([])
  expect(c.log(1)).toEqual(['never said'])
})
