/**
 * A replication session identifies one Progress, so a leader can ignore responses sent before a follower was
 * re-added.
 */

import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { confChange, confChangeV2 } from '../../support/entries.ts'
import { msgApp, msgAppResp } from '../../support/messages.ts'

const sessionOf = (c: Cluster, peer: number) => c.progress(1, peer)?.session ?? 0

/**
 * Removes node 3 and re-adds it, empty and unreachable, within one term. Returns the cluster and the old
 * session.
 */
function clusterWithReaddedNode(): { c: Cluster; oldSession: number } {
  const c = new Cluster()
  c.elect(1)
  for (const command of 'abc') c.propose(1, command)
  c.stabilize()
  const oldSession = sessionOf(c, 3)
  c.proposeChange(1, confChange('RemoveNode', 3))
  c.stabilize()
  c.add(3)
  c.drop((m) => m.to === 3)
  c.proposeChange(1, confChange('AddLearnerNode', 3))
  c.stabilize()
  expect(c.progress(1, 3)).toMatchObject({ match: 0, state: 'StateProbe' })
  return { c, oldSession }
}

test('a re-added member gets a new, unique session', () => {
  const { c, oldSession } = clusterWithReaddedNode()

  expect(sessionOf(c, 3)).toBeGreaterThan(oldSession)
  expect(new Set(c.status(1).progress.map(({ session }) => session)).size).toBe(3)
})

test('a rejection from an old session does not change next', () => {
  const { c, oldSession } = clusterWithReaddedNode()
  const before = c.progress(1, 3)

  c.step({
    ...msgAppResp([3, 1, 1], 0, oldSession),
    reject: true,
    rejected: (before?.next ?? 0) - 1,
    hint: { index: 1, term: 1 },
  } as never)

  expect(c.progress(1, 3)).toEqual(before)
})

test('an acknowledgment from an old session does not end StateSnapshot', () => {
  const { c, oldSession } = clusterWithReaddedNode()
  c.step({
    ...msgAppResp([3, 1, 1], 0, sessionOf(c, 3)),
    reject: true,
    rejected: (c.progress(1, 3)?.next ?? 0) - 1,
    hint: { index: 0, term: 0 },
  } as never)
  expect(c.progress(1, 3)).toMatchObject({ state: 'StateSnapshot', match: 0 })

  c.step(msgAppResp([3, 1, 1], 6, oldSession))

  expect(c.progress(1, 3)).toMatchObject({ state: 'StateSnapshot', match: 0 })
})

test('a response from a future session is ignored', () => {
  const { c } = clusterWithReaddedNode()

  c.step(msgAppResp([3, 1, 1], 5, sessionOf(c, 3) + 1))

  expect(c.progress(1, 3)).toMatchObject({ match: 0 })
})

test('a response without a session is accepted for compatibility with other implementations', () => {
  const { c } = clusterWithReaddedNode()

  c.step(msgAppResp([3, 1, 1], 5))

  expect(c.progress(1, 3)).toMatchObject({ match: 5, state: 'StateReplicate' })
})

test('a response from another session does not mark the follower active', () => {
  const c = new Cluster({ voters: 2, checkQuorum: true, electionTick: 10 })
  c.elect(1)
  const oldSession = sessionOf(c, 2)
  c.partition([1], [2])

  const roles = new Set<string>()
  for (let i = 0; i < 25; i++) {
    c.tick(1)
    c.step(msgAppResp([2, 1, 1], 2, oldSession + 5))
    roles.add(c.role(1))
  }

  expect([...roles]).toEqual(['leader', 'follower'])
})

test('promotion and demotion keep the session and progress', () => {
  const c = new Cluster({ voters: 3, learners: [4] })
  c.elect(1)
  const session = sessionOf(c, 4)

  c.proposeChange(1, confChange('AddNode', 4))
  c.stabilize()
  c.proposeChange(1, confChangeV2('implicit', ['AddLearnerNode', 4], ['AddLearnerNode', 2]))
  c.stabilize()

  expect(c.status(1).confState).toMatchObject({ voters: [1, 3], learners: [2, 4] })
  expect(c.progress(1, 4)).toMatchObject({ session, match: c.status(1).lastIndex })
})

test('removing and re-adding a member in one change starts a new session unless it is an outgoing voter', () => {
  const c = new Cluster({ voters: 3, learners: [4] })
  c.elect(1)
  const [voterSession, learnerSession] = [sessionOf(c, 3), sessionOf(c, 4)]
  c.drop((m) => m.to === 4)

  c.proposeChange(
    1,
    confChangeV2('explicit', ['RemoveNode', 3], ['AddNode', 3], ['RemoveNode', 4], ['AddLearnerNode', 4]),
  )
  c.stabilize()

  expect(sessionOf(c, 3)).toBe(voterSession)
  expect(sessionOf(c, 4)).toBeGreaterThan(learnerSession)
  expect(c.progress(1, 4)).toMatchObject({ match: 0 })
})

// The response to a stale append has match 0. The current leader must not read it as an empty log and send a
// snapshot.
test('the response to an append from a previous term does not change progress', () => {
  // Node 2 voted for node 1 in term 2, but none of its responses arrived.
  const c = new Cluster()
  c.elect(1)
  const stopDropping = c.drop((m) => m.from === 2 || (m.to === 2 && m.type !== 'MsgVote'))
  c.crash(1)
  c.restart(1)
  c.elect(1)
  const before = c.progress(1, 2)
  expect(before).toMatchObject({ state: 'StateProbe', match: 0 })
  stopDropping()
  c.inFlight = []

  // A delayed append from term 1 reaches node 2.
  c.step(msgApp([1, 2, 1], { session: 1 }))
  c.process(2)
  const [response] = c.take((m) => m.from === 2)
  expect(response).toMatchObject({ type: 'MsgAppResp', term: 2, match: 0 })

  c.step(response ?? expect.unreachable())
  expect(c.progress(1, 2)).toMatchObject({ state: 'StateProbe', next: before?.next })
})
