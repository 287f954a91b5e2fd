/**
 * With `coalesceAppends` a leader defers appends until the next Ready and combines them into as few messages
 * as possible.
 */

import { expect, test } from 'vitest'
import { withDeviations } from '../../../src/core/deviations.ts'
import { Cluster } from '../../support/cluster.ts'
import { commands, confChange } from '../../support/entries.ts'

const sentTo = (c: Cluster, to: number) =>
  c.sentOf('MsgApp', (m) => m.to === to).map((m) => [commands(m.entries).join(''), m.commit])

/** Commits one command per letter on node 1, and stops before the Ready that reports the commit. */
function electAndCommit(c: Cluster, letters: string): void {
  c.elect(1)
  for (const command of letters) c.propose(1, command)
  c.process(1)
  c.deliver()
  for (const id of [2, 3]) c.process(id)
  c.deliver()
  c.sent = []
}

test('without coalesceAppends, each proposal has its own message', () => {
  const c = new Cluster(withDeviations({ coalesceAppends: false }))
  c.elect(1)
  c.sent = []

  for (const command of 'abc') c.propose(1, command)
  c.process(1)

  expect(sentTo(c, 2)).toEqual([
    ['a', 2],
    ['b', 2],
    ['c', 2],
  ])
})

test('a new commit index without new entries is sent once, in an empty append', () => {
  const c = new Cluster()
  c.elect(1)
  c.propose(1, 'a')
  c.process(1)
  c.sent = []

  c.stabilize()

  expect([sentTo(c, 2), sentTo(c, 3)]).toEqual([[['', 3]], [['', 3]]])
})

test('the commit index is delayed by one Ready so that a follow-up proposal can carry it', () => {
  const c = new Cluster()
  electAndCommit(c, 'a')

  // The application proposes again in response to the applied entry.
  c.process(1)
  expect(c.applied(1)).toEqual(['a'])
  expect(sentTo(c, 2)).toEqual([])
  c.propose(1, 'b')
  c.process(1)

  expect([sentTo(c, 2), sentTo(c, 3)]).toEqual([[['b', 3]], [['b', 3]]])
})

test('the commit index is delayed by only one Ready, even if applying takes several', () => {
  const c = new Cluster({ maxCommittedSizePerReady: 1 })
  electAndCommit(c, 'abcd')

  c.process(1)
  expect(sentTo(c, 2)).toEqual([])
  c.process(1)

  expect(c.status(1).applied).toBeLessThan(6)
  expect(sentTo(c, 2)).toEqual([['', 6]])
})

// By the next Ready the leader has applied the removal and no longer sends to that follower.
test('the commit index of a removal is not delayed, so the removed follower receives it', () => {
  const c = new Cluster()
  c.elect(1)
  c.proposeChange(1, confChange('RemoveNode', 3))
  c.stabilize()

  expect(c.status(3).confState.voters).toEqual([1, 2])
})

test('the logs are the same with and without coalescing', () => {
  const logs = [true, false].map((coalesceAppends) => {
    const c = new Cluster({ ...withDeviations({ coalesceAppends }), voters: 5 })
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

test('deferred appends are not sent after the leader steps down', () => {
  const c = new Cluster()
  c.elect(1)
  c.propose(1, 'unsent')
  c.sent = []

  c.step({ type: 'MsgHeartbeat', from: 2, to: 1, term: 5, commit: 0, context: null })
  c.stabilize(1)

  expect(c.sentOf('MsgApp')).toEqual([])
  expect(c.log(1)).toEqual(['unsent'])
})
