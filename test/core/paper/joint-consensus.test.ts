import { expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { confChange, confChangeV2 } from '../../support/entries.ts'
import { msgVote } from '../../support/messages.ts'

/** Returns a cluster led by node 1 in the joint configuration of C(old) = {1,2,3} and C(new) = {3,4,5}. */
function jointCluster(): Cluster {
  const c = new Cluster({ voters: [1, 2, 3], learners: [4, 5] })
  c.elect(1)
  c.proposeChange(
    1,
    confChangeV2('explicit', ['AddNode', 4], ['AddNode', 5], ['RemoveNode', 1], ['RemoveNode', 2]),
  )
  c.stabilize()
  for (const id of [1, 2, 3, 4, 5])
    expect(c.status(id).confState).toMatchObject({ voters: [3, 4, 5], votersOutgoing: [1, 2, 3] })
  return c
}

test('in C(old,new) entries are replicated to all servers of both configurations (§6)', () => {
  const c = jointCluster()

  c.propose(1, 'x')
  c.stabilize()

  for (const id of [1, 2, 3, 4, 5]) expect(c.applied(id)).toEqual(['x'])
})

test.each([2, 3, 4])(
  'in C(old,new) a server from either configuration can lead: node %i (§6)',
  (candidate) => {
    const c = jointCluster()

    c.elect(candidate)
    c.propose(candidate, 'x')
    c.stabilize()

    expect(c.applied(candidate)).toEqual(['x'])
  },
)

test.each([
  { up: [1, 2], committed: false, reason: 'no new voters' },
  { up: [1, 2, 4], committed: false, reason: 'a minority of new voters' },
  { up: [1, 4, 5], committed: false, reason: 'a minority of old voters' },
  { up: [1, 3, 4], committed: true, reason: 'overlapping majorities' },
  { up: [1, 2, 4, 5], committed: true, reason: 'disjoint majorities' },
])(
  'in C(old,new) a commit needs both majorities: $reason, committed: $committed (§6)',
  ({ up, committed }) => {
    const c = jointCluster()
    c.partition(up)

    c.propose(1, 'x')
    c.stabilize()

    expect(c.applied(1)).toEqual(committed ? ['x'] : [])
  },
)

test.each([
  { up: [2, 1], elected: false },
  { up: [2, 1, 4], elected: false },
  { up: [2, 4, 5], elected: false },
  { up: [2, 3, 5], elected: true },
  { up: [2, 1, 4, 5], elected: true },
])(
  'in C(old,new) an election needs both majorities: votes from $up, elected: $elected (§6)',
  ({ up, elected }) => {
    const c = jointCluster()
    c.partition(up)

    c.node(2).campaign()
    c.stabilize()

    expect(c.role(2) === 'leader').toBe(elected)
  },
)

test('the servers of C(new) cannot elect a leader before C(old,new) is committed (§6)', () => {
  const c = new Cluster({ voters: [1, 2, 3], learners: [4, 5] })
  c.elect(1)
  c.partition([1], [2], [3, 4, 5])
  c.proposeChange(
    1,
    confChangeV2('explicit', ['AddNode', 4], ['AddNode', 5], ['RemoveNode', 1], ['RemoveNode', 2]),
  )
  c.stabilize()
  expect(c.status(1).confState.votersOutgoing).toEqual([])

  c.node(3).campaign()
  c.stabilize()

  expect(c.role(3)).toBe('candidate')
  expect(c.role(4)).toBe('follower')
})

test('after leaving C(old,new) only the new configuration makes decisions (§6)', () => {
  const c = jointCluster()
  c.proposeChange(1, confChangeV2('auto'))
  c.stabilize()
  expect(c.role(1)).toBe('follower')
  c.elect(3)

  c.partition([3, 4], [1, 2, 5])
  c.propose(3, 'x')
  c.stabilize()

  expect(c.applied(4)).toEqual(['x'])
  c.node(1).campaign()
  c.stabilize()
  expect(c.role(1)).toBe('follower')
})

test('a learner receives the log but does not count toward the quorum (§6)', () => {
  const c = new Cluster()
  c.elect(1)
  c.propose(1, 'old')
  c.join(4, 1)
  expect(c.applied(4)).toEqual(['old'])

  c.partition([1, 4])
  c.propose(1, 'new')
  c.stabilize()

  expect(c.log(4)).toEqual(['old', 'new'])
  expect(c.applied(4)).toEqual(['old'])
})

test('a leader outside C(new) steps down once C(new) is committed (§6)', () => {
  const c = jointCluster()
  const held = c.hold((m) => m.type === 'MsgAppResp' && m.from >= 4)

  c.proposeChange(1, confChangeV2('auto'))
  c.stabilize()
  expect(c.role(1)).toBe('leader')

  held.release()
  c.stabilize()
  expect(c.role(1)).toBe('follower')
  for (const id of [3, 4, 5])
    expect(c.status(id).confState).toMatchObject({ voters: [3, 4, 5], votersOutgoing: [] })
})

test('servers with a current leader ignore vote requests from a removed server (§6)', () => {
  const c = new Cluster({ checkQuorum: true, voters: 4 })
  c.elect(1)
  c.partition([1, 2, 3], [4])
  c.proposeChange(1, confChangeV2('auto', ['RemoveNode', 4]))
  c.stabilize()
  c.tick(1)
  c.stabilize()
  c.heal()

  c.tick(4, 19)
  c.stabilize()
  expect(c.sentOf('MsgVote', (m) => m.from === 4).length).toBe(3)
  c.step(msgVote([4, 2, 99], { lastLogIndex: 99, lastLogTerm: 98 }))
  c.stabilize()

  expect([1, 2, 3].map(c.role)).toEqual(['leader', 'follower', 'follower'])
  expect([1, 2, 3].map(c.term)).toEqual([1, 1, 1])
})

const replaceAllVoters = [
  ['AddNode', 4],
  ['AddNode', 5],
  ['AddNode', 6],
  ['RemoveNode', 1],
  ['RemoveNode', 2],
  ['RemoveNode', 3],
] as const

function electedCluster(): Cluster {
  const c = new Cluster({ voters: 3, learners: [4, 5, 6] })
  c.elect(1)
  return c
}

test('one change can replace all voters while proposals keep committing (thesis §4.3)', () => {
  const c = electedCluster()
  c.proposeChange(1, confChangeV2('explicit', ...replaceAllVoters))
  c.stabilize()
  expect(c.status(1).confState).toMatchObject({ voters: [4, 5, 6], votersOutgoing: [1, 2, 3] })
  c.propose(1, 'meanwhile')
  c.stabilize()

  c.proposeChange(1, confChangeV2('auto'))
  c.stabilize()
  c.elect(4)

  expect(c.status(4).confState).toMatchObject({ voters: [4, 5, 6], votersOutgoing: [] })
  for (const id of [4, 5, 6]) expect(c.applied(id)).toEqual(['meanwhile'])
})

test('with an implicit transition, the leader proposes C(new) once C(old,new) commits (thesis §4.3)', () => {
  const c = electedCluster()

  c.proposeChange(1, confChangeV2('implicit', ...replaceAllVoters))
  c.stabilize()

  expect(c.entries(1)).toContainEqual({ type: 'EntryConfChangeV2', index: 4, term: 1, change: null })
  expect(c.status(4).confState).toMatchObject({ voters: [4, 5, 6], votersOutgoing: [], autoLeave: false })
})

test('a new leader completes a transition that its predecessor started (thesis §4.3)', () => {
  const c = electedCluster()
  const stopDropping = c.drop((m) => m.type === 'MsgApp' && m.entries.some(({ index }) => index === 4))
  c.proposeChange(1, confChangeV2('implicit', ...replaceAllVoters))
  c.stabilize()
  expect(c.status(5).confState).toMatchObject({ votersOutgoing: [1, 2, 3], autoLeave: true })

  c.crash(1)
  stopDropping()
  c.elect(5)

  for (const id of [4, 5, 6])
    expect(c.status(id).confState).toMatchObject({ voters: [4, 5, 6], votersOutgoing: [] })
})

test('other changes are rejected during a joint transition (thesis §4.3)', () => {
  const c = electedCluster()
  c.proposeChange(1, confChangeV2('explicit', ['AddNode', 4], ['RemoveNode', 2]))
  expect(c.proposeChange(1, confChange('RemoveNode', 3))).toMatchObject({
    dropped: 'conf-change-in-progress',
  })
  c.stabilize()

  expect(c.proposeChange(1, confChange('RemoveNode', 3))).toMatchObject({ dropped: 'already-joint' })
  expect(c.proposeChange(1, confChangeV2('explicit', ['AddNode', 5]))).toMatchObject({
    dropped: 'already-joint',
  })
  c.stabilize()

  expect(c.status(1).confState).toMatchObject({ voters: [1, 3, 4], votersOutgoing: [1, 2, 3] })
})

test('a demoted voter still votes in C(old) until the transition ends (thesis §4.3)', () => {
  const c = electedCluster()
  c.proposeChange(1, confChangeV2('explicit', ['AddLearnerNode', 3], ['AddNode', 4]))
  c.stabilize()
  expect(c.status(3).confState).toEqual({
    voters: [1, 2, 4],
    votersOutgoing: [1, 2, 3],
    learners: [5, 6],
    learnersNext: [3],
    autoLeave: false,
  })

  // Nodes 1 and 3 are a majority of C(old); nodes 1 and 4 are a majority of C(new).
  c.partition([1, 3, 4])
  c.propose(1, 'x')
  c.stabilize()
  expect(c.applied(1)).toEqual(['x'])

  c.heal()
  c.proposeChange(1, confChangeV2('auto'))
  c.stabilize()
  expect(c.status(3).confState).toMatchObject({ learners: [3, 5, 6], learnersNext: [] })
})

test('in C(old,new) a read needs both majorities (thesis §4.3)', () => {
  const c = electedCluster()
  c.proposeChange(1, confChangeV2('explicit', ...replaceAllVoters))
  c.stabilize()

  c.partition([1, 2, 3, 4])
  c.read(1, 'old majority only')
  c.tick(1, 3)
  c.stabilize()
  expect(c.reads(1)).toEqual([])

  c.partition([1, 2, 4, 5])
  c.tick(1)
  c.stabilize()
  expect(c.reads(1)).toEqual(['old majority only@3'])
})

test.each([{ unreachable: [4, 5, 6] }, { unreachable: [2, 3] }])(
  'in C(old,new) a leader steps down when it loses either majority: $unreachable unreachable (thesis §4.3)',
  ({ unreachable }) => {
    const c = new Cluster({ voters: 3, learners: [4, 5, 6], checkQuorum: true, electionTick: 10 })
    c.elect(1)
    c.proposeChange(1, confChangeV2('explicit', ...replaceAllVoters))
    c.stabilize()
    c.partition([1, 2, 3, 4, 5, 6].filter((id) => !unreachable.includes(id)))

    c.run(20, [1])

    expect(c.role(1)).toBe('follower')
  },
)
