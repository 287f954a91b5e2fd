/** A replication session: a leader tells the answers to one tracking of a follower from those to an earlier one of it. */

import { expect, test } from 'vitest'

import { PaperCluster } from '../../support/paper-cluster.ts'
import { accept, append, snap } from '../../support/paper-messages.ts'
import { bytes, v1, v2 } from '../../support/paper-server.ts'

const progressOf = (c: PaperCluster, peer: number) => c.status(1).progress.find(({ id }) => id === peer)
const sessionOf = (c: PaperCluster, peer: number) => progressOf(c, peer)?.session ?? 0

/** Node 1 leads; node 3 was removed and added again in its term, and is empty and deaf. Answers what its sessions are. */
function readded(): { c: PaperCluster; old: number } {
  const c = new PaperCluster()
  c.elect(1)
  for (const command of 'abc') c.propose(1, command)
  c.stabilize()
  const old = sessionOf(c, 3)
  c.change(1, v1('RemoveNode', 3))
  c.stabilize()
  c.add(3)
  c.drop((m) => m.to === 3)
  c.change(1, v1('AddLearnerNode', 3))
  c.stabilize()
  expect(progressOf(c, 3)).toMatchObject({ match: 0, state: 'StateProbe' })
  return { c, old }
}

test('a leader numbers its trackings, and a member that comes back gets a new number', () => {
  const { c, old } = readded()

  expect(sessionOf(c, 3)).toBeGreaterThan(old)
  expect(new Set(c.status(1).progress.map(({ session }) => session)).size).toBe(3)
})

test('a follower returns the session that it was asked with, in acknowledgements and in rejections', () => {
  const c = new PaperCluster()

  c.step(append([2, 1, 1], { session: 7 }))
  c.step(append([2, 1, 1], { session: 8, prevLogIndex: 5, prevLogTerm: 1 }))
  c.step(append([2, 1, 1], { session: null }))
  c.stabilize(1)

  expect(c.sentOf('MsgAppResp').map(({ session, reject }) => [session, reject])).toEqual([
    [7, false],
    [8, true],
    [null, false],
  ])
})

test('a late acknowledgement of an earlier session does not move match', () => {
  const { c, old } = readded()
  const before = progressOf(c, 3)

  c.step(accept([3, 1, 1], 5, old))

  expect(progressOf(c, 3)).toEqual(before)
})

test('a late rejection of an earlier session does not move next', () => {
  const { c, old } = readded()
  const before = progressOf(c, 3)

  c.step({
    ...accept([3, 1, 1], 0, old),
    reject: true,
    rejected: (before?.next ?? 0) - 1,
    hint: { index: 1, term: 1 },
  } as never)

  expect(progressOf(c, 3)).toEqual(before)
})

test('a late acknowledgement of a snapshot of an earlier session does not end the wait for the present one', () => {
  const { c, old } = readded()
  c.step({
    ...accept([3, 1, 1], 0, sessionOf(c, 3)),
    reject: true,
    rejected: (progressOf(c, 3)?.next ?? 0) - 1,
    hint: { index: 0, term: 0 },
  } as never)
  expect(progressOf(c, 3)).toMatchObject({ state: 'StateSnapshot', match: 0 })

  c.step(accept([3, 1, 1], 6, old))

  expect(progressOf(c, 3)).toMatchObject({ state: 'StateSnapshot', match: 0 })
})

test('an answer to a session that has not begun is not believed either', () => {
  const { c } = readded()

  c.step(accept([3, 1, 1], 5, sessionOf(c, 3) + 1))

  expect(progressOf(c, 3)).toMatchObject({ match: 0 })
})

test('an answer without a session is from a peer that does not know them, and is accepted', () => {
  const { c } = readded()

  c.step(accept([3, 1, 1], 5))

  expect(progressOf(c, 3)).toMatchObject({ match: 5, state: 'StateReplicate' })
})

test('an answer of an earlier session does not count as a sign of life', () => {
  const c = new PaperCluster({ nodes: 2, checkQuorum: true, electionTick: 10 })
  c.elect(1)
  const old = sessionOf(c, 2)
  c.partition([1], [2])

  const roles = new Set<string>()
  for (let i = 0; i < 25; i++) {
    c.tick(1)
    c.step(accept([2, 1, 1], 2, old + 5))
    roles.add(c.role(1))
  }

  expect([...roles]).toEqual(['leader', 'follower'])
})

test('a snapshot is acknowledged with the session it came with', () => {
  const c = new PaperCluster()
  const confState = c.status(1).confState

  c.step(snap([2, 1, 3], { index: 9, term: 3, confState, data: bytes('[]') }, 4))
  c.stabilize(1)

  expect(c.sentOf('MsgAppResp')).toMatchObject([{ match: 9, session: 4 }])
})

test('a member that only changes its kind keeps its session and its progress', () => {
  const c = new PaperCluster({ nodes: 3, learners: [4] })
  c.elect(1)
  const session = sessionOf(c, 4)

  c.change(1, v1('AddNode', 4))
  c.stabilize()
  c.change(1, v2('implicit', ['AddLearnerNode', 4], ['AddLearnerNode', 2]))
  c.stabilize()

  expect(c.status(1).confState).toMatchObject({ voters: [1, 3], learners: [2, 4] })
  expect(progressOf(c, 4)).toMatchObject({ session, match: c.status(1).lastIndex })
})

test('a member that one change removes and adds again begins anew, unless it votes in the outgoing half', () => {
  const c = new PaperCluster({ nodes: 3, learners: [4] })
  c.elect(1)
  const [voter, learner] = [sessionOf(c, 3), sessionOf(c, 4)]
  c.drop((m) => m.to === 4)

  c.change(1, v2('explicit', ['RemoveNode', 3], ['AddNode', 3], ['RemoveNode', 4], ['AddLearnerNode', 4]))
  c.stabilize()

  expect(sessionOf(c, 3)).toBe(voter)
  expect(sessionOf(c, 4)).toBeGreaterThan(learner)
  expect(progressOf(c, 4)).toMatchObject({ match: 0 })
})

// Broken: the answer that says "your term is over" acknowledged nothing, index 0, in no session. To a leader of that very term
// it looked like word of a follower with an empty log, which was sent a snapshot that it had no need of.
test('the answer to a leader of an earlier term says nothing of the log to a leader of the present one', () => {
  // given node 2, in term 2 by its vote for node 1, of which node 1 has heard nothing yet
  const c = new PaperCluster()
  c.elect(1)
  const apart = c.drop((m) => m.from === 2 || (m.to === 2 && m.type !== 'MsgVote'))
  c.crash(1)
  c.restart(1)
  c.elect(1)
  const before = progressOf(c, 2)
  expect(before).toMatchObject({ state: 'StateProbe', match: 0 })
  apart()
  c.wire = []

  // when something of term 1 comes late to node 2
  c.step(append([1, 2, 1], { session: 1 }))
  c.pump(2)
  const [answer] = c.take((m) => m.from === 2)
  expect(answer).toMatchObject({ type: 'MsgAppResp', term: 2, match: 0 })

  // then its answer is none to what node 1 has asked
  c.step(answer ?? expect.unreachable())
  expect(progressOf(c, 2)).toMatchObject({ state: 'StateProbe', next: before?.next })
})
