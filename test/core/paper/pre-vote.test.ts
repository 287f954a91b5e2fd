import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { msgHeartbeat, msgPreVote, msgPreVoteResp, msgVoteResp } from '../../support/messages.ts'

test('a pre-candidate requests pre-votes without incrementing its term (thesis §9.6)', () => {
  const c = new Cluster({ preVote: true })
  c.tick(1, 19)
  c.stabilize(1)

  expect(c.status(1)).toMatchObject({ role: 'pre-candidate', term: 0, vote: null })
  expect(c.sentOf('MsgPreVote').map(({ to, term }) => [to, term])).toEqual([
    [2, 1],
    [3, 1],
  ])
  expect(c.sentOf('MsgVote')).toEqual([])
})

test('a pre-candidate starts the election once a majority grants pre-votes (thesis §9.6)', () => {
  const c = new Cluster({ preVote: true, voters: 5 })
  c.node(1).campaign()
  c.stabilize(1)

  c.step(msgPreVoteResp([2, 1, 1]))
  expect(c.role(1)).toBe('pre-candidate')
  c.step(msgPreVoteResp([3, 1, 1]))

  expect(c.status(1)).toMatchObject({ role: 'candidate', term: 1, vote: 1 })
})

test('a candidate that times out needs a new pre-vote before it increments its term (thesis §9.6)', () => {
  const c = new Cluster({ preVote: true })
  c.node(1).campaign()
  c.stabilize(1)
  c.step(msgPreVoteResp([2, 1, 1]))
  expect(c.status(1)).toMatchObject({ role: 'candidate', term: 1 })

  c.partition([1], [2, 3])
  c.run(100, [1])

  expect(c.status(1)).toMatchObject({ role: 'pre-candidate', term: 1 })
})

test('a pre-candidate rejected by a majority becomes a follower in the same term (thesis §9.6)', () => {
  const c = new Cluster({ preVote: true })
  c.node(1).campaign()
  c.stabilize(1)

  c.step(msgPreVoteResp([2, 1, 0], { reject: true }))
  c.step(msgPreVoteResp([3, 1, 0], { reject: true }))

  expect(c.status(1)).toMatchObject({ role: 'follower', term: 0 })
})

test('granting a pre-vote does not change the term, vote or election timer (thesis §9.6)', () => {
  const c = new Cluster({ preVote: true })
  c.step(msgHeartbeat([2, 1, 3]))
  c.server(1).setElectionTimeout(19)
  c.tick(1, 15)
  c.stabilize(1)
  const before = c.status(1)

  c.step(msgPreVote([3, 1, 8], { lastLogIndex: 5, lastLogTerm: 4 }))
  c.stabilize(1)

  expect(c.sentOf('MsgPreVoteResp')).toMatchObject([{ to: 3, term: 8, reject: false }])
  expect(c.status(1)).toEqual(before)
  expect(c.entries(1)).toEqual([])
})

test('a server can grant several pre-votes for the same term (thesis §9.6)', () => {
  const c = new Cluster({ preVote: true })

  c.step(msgPreVote([2, 1, 4]))
  c.step(msgPreVote([3, 1, 4]))
  c.stabilize(1)

  expect(c.sentOf('MsgPreVoteResp').map(({ reject }) => reject)).toEqual([false, false])
})

test('with pre-vote, a partitioned server rejoins without disrupting the leader (thesis §9.6)', () => {
  const c = new Cluster({ preVote: true, checkQuorum: true })
  c.elect(1)
  c.partition([1, 2], [3])
  c.run(100, [1, 2, 3])
  expect(c.term(3)).toBe(1)

  c.heal()
  c.run(5, [1, 2, 3])

  expect([1, 2, 3].map(c.role)).toEqual(['leader', 'follower', 'follower'])
  expect([1, 2, 3].map(c.term)).toEqual([1, 1, 1])
})

test('without pre-vote, a partitioned server rejoins with a higher term and deposes the leader (thesis §9.6)', () => {
  const c = new Cluster({ preVote: false, checkQuorum: true })
  c.elect(1)
  c.partition([1, 2], [3])
  c.run(100, [1, 2, 3])
  expect(c.term(3)).toBeGreaterThan(3)

  c.heal()
  c.tick(1)
  c.stabilize()

  expect(c.role(1)).toBe('follower')
})

test('a server with a current leader ignores pre-vote requests (thesis §9.6)', () => {
  const c = new Cluster({ preVote: true, checkQuorum: true })
  c.step(msgHeartbeat([2, 1, 3]))
  c.tick(1, 9)
  c.stabilize(1)

  c.step(msgPreVote([3, 1, 8], { lastLogIndex: 5, lastLogTerm: 4 }))
  c.stabilize(1)

  expect(c.sentOf('MsgPreVoteResp')).toEqual([])
  expect(c.trace(1)).toContainEqual(expect.objectContaining({ type: 'voteIgnored', candidate: 3 }))
})

test('a server with a stale log loses the pre-vote (thesis §9.6)', () => {
  const c = new Cluster({ preVote: true })
  c.elect(1)
  c.partition([1, 2], [3])
  c.propose(1, 'x')
  c.stabilize()
  c.crash(1)
  c.heal()

  c.server(2).setElectionTimeout(40)
  c.tick(2, 19)
  c.tick(3, 19)
  c.stabilize()

  expect(c.term(3)).toBe(1)
  expect(c.sentOf('MsgPreVoteResp', (m) => m.to === 3)).toMatchObject([{ from: 2, reject: true }])
})

test('pre-votes do not count as votes (thesis §9.6)', () => {
  const c = new Cluster({ preVote: true, voters: 5 })
  c.node(1).campaign()
  c.stabilize(1)
  for (const peer of [2, 3]) c.step(msgPreVoteResp([peer, 1, 1]))
  c.stabilize(1)
  expect(c.role(1)).toBe('candidate')

  for (const peer of [4, 5]) c.step(msgPreVoteResp([peer, 1, 1]))
  expect(c.role(1)).toBe('candidate')

  for (const peer of [2, 3]) c.step(msgVoteResp([peer, 1, 1]))
  expect(c.role(1)).toBe('leader')
})
