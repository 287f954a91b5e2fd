import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { confChange } from '../../support/entries.ts'

test('step 1: the leader stops accepting proposals during a transfer (thesis §3.10)', () => {
  const c = new Cluster()
  c.elect(1)
  c.partition([1], [2, 3])

  expect(c.node(1).transferLeadership(2)).toEqual({ started: 2 })

  expect(c.propose(1, 'x')).toEqual({ dropped: 'transferring' })
  expect(c.proposeChange(1, confChange('RemoveNode', 3))).toEqual({ dropped: 'transferring' })
})

test('step 2: the leader brings the target’s log up to date before sending MsgTimeoutNow (thesis §3.10)', () => {
  const c = new Cluster()
  c.elect(1)
  c.partition([1, 3], [2])
  for (const command of ['a', 'b']) c.propose(1, command)
  c.stabilize()
  c.heal()

  c.node(1).transferLeadership(2)
  c.tick(1)
  c.process(1)
  expect(c.sentOf('MsgTimeoutNow')).toEqual([])
  c.stabilize()

  const ackPosition = c.sent.findIndex(
    (m) => m.type === 'MsgAppResp' && m.from === 2 && !m.reject && m.match === 4,
  )
  const timeoutNowPosition = c.sent.findIndex((m) => m.type === 'MsgTimeoutNow')
  expect(ackPosition).toBeGreaterThan(-1)
  expect(timeoutNowPosition).toBeGreaterThan(ackPosition)
  expect([c.role(1), c.role(2)]).toEqual(['follower', 'leader'])
  expect(c.log(2)).toEqual(['a', 'b'])
})

test('step 3: the target campaigns immediately on MsgTimeoutNow (thesis §3.10)', () => {
  const c = new Cluster()
  c.elect(1)

  c.node(1).transferLeadership(3)
  c.stabilize()

  expect(c.sentOf('MsgTimeoutNow')).toMatchObject([{ from: 1, to: 3, term: 1 }])
  expect(c.sentOf('MsgVote', (m) => m.from === 3)).toMatchObject([
    { term: 2, transfer: true },
    { term: 2, transfer: true },
  ])
  expect([1, 2, 3].map(c.role)).toEqual(['follower', 'follower', 'leader'])
})

test('the target’s vote request makes the old leader step down (thesis §3.10)', () => {
  const c = new Cluster()
  c.elect(1)
  c.node(1).transferLeadership(3)
  c.process(1)
  c.deliver((m) => m.type === 'MsgTimeoutNow')
  c.process(3)

  c.deliver((m) => m.type === 'MsgVote' && m.to === 1)

  expect(c.status(1)).toMatchObject({ role: 'follower', term: 2, leader: null })
})

test('a transfer election skips pre-vote and overrides the leader lease (thesis §3.10)', () => {
  const c = new Cluster({ checkQuorum: true, preVote: true })
  c.elect(1)
  c.tick(1)
  c.stabilize()
  expect(c.status(2).electionElapsed).toBe(0)

  c.node(1).transferLeadership(3)
  c.stabilize()

  expect([1, 2, 3].map(c.role)).toEqual(['follower', 'follower', 'leader'])
  expect(c.sentOf('MsgPreVote', (m) => m.from === 3)).toEqual([])
})

test('the leader aborts a transfer after an election timeout and accepts proposals again (thesis §3.10)', () => {
  const c = new Cluster({ electionTick: 10 })
  c.elect(1)
  c.crash(3)
  c.node(1).transferLeadership(3)

  c.tick(1, 9)
  c.stabilize()
  expect(c.propose(1, 'x')).toEqual({ dropped: 'transferring' })
  c.tick(1)
  c.stabilize()

  expect(c.status(1)).toMatchObject({ role: 'leader', transferee: null })
  expect(c.propose(1, 'x')).toEqual({ index: 3, term: 1 })
  expect(c.trace(1)).toContainEqual({
    node: 1,
    term: 1,
    type: 'transferAborted',
    target: 3,
    reason: 'timeout',
  })
})

test('leadership can be transferred only to a voter (thesis §3.10)', () => {
  const c = new Cluster({ learners: [4] })
  c.elect(1)

  expect(c.node(1).transferLeadership(4)).toEqual({ refused: 'not-a-voter' })
  expect(c.node(1).transferLeadership(9)).toEqual({ refused: 'not-a-voter' })
  expect(c.propose(1, 'x')).toEqual({ index: 3, term: 1 })
})
