import type { PeerMessage } from 'quorate-raft'
import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { confChange, confChangeV2 } from '../../support/entries.ts'

test('a leader demoted to learner steps down and keeps receiving entries', () => {
  const c = new Cluster()
  c.elect(1)

  c.proposeChange(1, confChange('AddLearnerNode', 1))
  c.stabilize()
  expect(c.role(1)).toBe('follower')
  c.elect(2)
  c.propose(2, 'x')
  c.stabilize()

  expect(c.applied(1)).toEqual(['x'])
  expect(c.status(1).confState).toMatchObject({ voters: [2, 3], learners: [1] })
})

test('a removed leader remains leader while it is an outgoing voter of a joint configuration', () => {
  const c = new Cluster({ learners: [4] })
  c.elect(1)
  c.proposeChange(1, confChangeV2('explicit', ['RemoveNode', 1], ['AddNode', 4]))
  c.stabilize()
  expect(c.role(1)).toBe('leader')
  c.propose(1, 'x')
  c.stabilize()

  c.proposeChange(1, confChangeV2('auto'))
  c.stabilize()

  expect(c.role(1)).toBe('follower')
  for (const id of [2, 3, 4]) expect(c.applied(id)).toEqual(['x'])
})

test('a removed leader sends the commit index of its removal before stepping down', () => {
  const c = new Cluster({ asyncStorageWrites: true })
  c.elect(1)

  c.proposeChange(1, confChange('RemoveNode', 1))
  c.stabilize()

  expect([2, 3].map((id) => c.status(id).commit)).toEqual([3, 3])
})

test('a removed leader drops proposals and steps down once a majority knows that the removal is committed', () => {
  const c = new Cluster({ voters: 5 })
  c.elect(1)
  const isFinalAck = (m: PeerMessage): boolean => m.type === 'MsgAppResp' && !m.reject && m.match === 4
  const delayed = c.hold((m) => isFinalAck(m) && m.from > 3)
  const stopDropping = c.drop((m) => isFinalAck(m) && m.from === 3)
  c.proposeChange(1, confChange('RemoveNode', 1))
  c.stabilize()
  expect([2, 3, 4, 5].map((id) => c.status(id).confState.voters.length)).toEqual([4, 4, 4, 4])
  expect([c.role(1), c.propose(1, 'x')]).toEqual(['leader', { dropped: 'removed' }])

  stopDropping()
  for (const m of delayed.messages) c.step(m)
  expect(c.role(1)).toBe('follower')
})

test('a removed leader does not step down until its final append is delivered', () => {
  const c = new Cluster()
  c.elect(1)
  const stopDropping = c.drop((m) => m.type === 'MsgApp' && m.commit >= 3)
  c.proposeChange(1, confChange('RemoveNode', 1))
  c.run(30, [1])
  expect(c.role(1)).toBe('leader')

  stopDropping()
  c.tick(1)
  c.stabilize()
  expect(c.role(1)).toBe('follower')
  c.elect(2)
})

/** Ticks all servers until `id` is leader, for at most 200 ticks. */
function tickUntilLeader(c: Cluster, id: number): void {
  for (let i = 0; i < 200 && c.role(id) !== 'leader'; i++) c.run(1)
}

test.each([true, false])(
  'an isolated removed leader steps down and reports the commit index in vote responses (preVote: %s)',
  (preVote) => {
    const c = new Cluster({ voters: 2, checkQuorum: true, preVote })
    c.elect(1)
    const stopDropping = c.drop((m) => m.to === 2 && m.type === 'MsgApp' && m.commit >= 3)
    c.proposeChange(1, confChange('RemoveNode', 1))
    c.stabilize()
    expect([c.status(1).confState.voters, c.status(2).confState.voters]).toEqual([[2], [1, 2]])
    c.partition([1], [2])
    c.tick(1, 20)
    c.stabilize()
    expect(c.role(1)).toBe('follower')

    // Node 1 has the longer log and rejects node 2. The rejection commits the removal on node 2, which then
    // wins alone.
    expect(c.status(1).lastIndex).toBeGreaterThan(c.status(2).lastIndex)
    c.heal()
    stopDropping()
    tickUntilLeader(c, 2)

    expect([c.role(1), c.role(2)]).toEqual(['follower', 'leader'])
    expect(c.status(2).confState.voters).toEqual([2])
  },
)

test('a removed leader that restarts still reports the commit index of its removal', () => {
  const c = new Cluster({ voters: 2 })
  c.elect(1)
  const stopDropping = c.drop((m) => m.to === 2 && m.type === 'MsgApp' && m.commit >= 3)
  c.proposeChange(1, confChange('RemoveNode', 1))
  c.stabilize()
  c.crash(1)
  c.restart(1)
  c.stabilize(1)
  stopDropping()
  expect(c.status(1)).toMatchObject({ role: 'follower', confState: { voters: [2] } })

  tickUntilLeader(c, 2)

  expect(c.status(2).confState.voters).toEqual([2])
  expect(c.role(1)).toBe('follower')
})

test('stepping down on removal ends a transfer, and a pending read is still confirmed', () => {
  const c = new Cluster()
  c.elect(1)
  c.drop((m) => m.type === 'MsgTimeoutNow')
  c.proposeChange(1, confChange('RemoveNode', 1))
  c.node(1).transferLeadership(2)
  c.read(1, 'r')
  c.stabilize()

  expect(c.status(1)).toMatchObject({ role: 'follower', transferee: null })
  expect(c.reads(1)).toEqual(['r@2'])
})

test('without stepDownOnRemoval, a removed leader can transfer leadership', () => {
  const c = new Cluster({ stepDownOnRemoval: false, checkQuorum: true })
  c.elect(1)
  c.proposeChange(1, confChange('RemoveNode', 1))
  c.stabilize()

  expect(c.node(1).transferLeadership(2)).toEqual({ started: 2 })
  c.stabilize()
  expect(c.sentOf('MsgVote', (m) => m.from === 2)).toMatchObject([{ to: 3 }])
  c.tick(1)
  c.stabilize()

  expect([1, 2, 3].map(c.role)).toEqual(['follower', 'leader', 'follower'])
})
