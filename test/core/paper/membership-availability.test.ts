/**
 * Availability during membership changes: catching up new servers, removing the leader, and disruptive
 * servers.
 */

import { describe, expect, test } from 'vitest'
import { Cluster, type ClusterOptions } from '../../support/cluster.ts'
import { confChange } from '../../support/entries.ts'
import { msgPreVote, msgVote } from '../../support/messages.ts'

test('a new learner receives the whole log (thesis §4.2.1)', () => {
  const c = new Cluster()
  c.elect(1)
  for (let i = 0; i < 50; i++) c.propose(1, `${i}`)
  c.stabilize()

  c.join(4, 1)

  expect(c.applied(4)).toEqual(c.applied(1))
  expect(c.status(4).confState).toMatchObject({ voters: [1, 2, 3], learners: [4] })
})

test('adding an unavailable voter reduces fault tolerance; adding a learner does not (thesis §4.2.1)', () => {
  const commitsAfterAdding = (type: 'AddNode' | 'AddLearnerNode') => {
    const c = new Cluster()
    c.elect(1)
    c.proposeChange(1, confChange(type, 4))
    c.stabilize()
    c.crash(3)
    c.propose(1, 'x')
    c.stabilize()
    return c.applied(1).length === 1
  }

  // Node 4 is never started.
  expect(commitsAfterAdding('AddNode')).toBe(false)
  expect(commitsAfterAdding('AddLearnerNode')).toBe(true)
})

test('the leader’s progress shows when a learner has caught up (thesis §4.2.1)', () => {
  const c = new Cluster()
  c.elect(1)
  for (let i = 0; i < 20; i++) c.propose(1, `${i}`)
  c.stabilize()
  const progress = () => c.progress(1, 4)

  c.proposeChange(1, confChange('AddLearnerNode', 4))
  c.stabilize()
  expect(progress()).toMatchObject({ match: 0, isLearner: true })

  c.add(4)
  c.tick(1)
  c.stabilize()

  expect(progress()).toMatchObject({ match: c.status(1).lastIndex, state: 'StateReplicate' })
})

test('a learner never campaigns (thesis §4.2.1)', () => {
  const c = new Cluster()
  c.elect(1)
  c.join(4, 1)
  c.partition([1, 2, 3], [4])

  c.tick(4, 100)
  c.node(4).campaign()
  c.stabilize()

  expect(c.status(4)).toMatchObject({ role: 'follower', term: 1 })
  expect(c.trace(4)).toContainEqual({ node: 4, term: 1, type: 'electionSkipped', reason: 'not-promotable' })
})

test('a promoted learner can be elected (thesis §4.2.1)', () => {
  const c = new Cluster()
  c.elect(1)
  c.propose(1, 'x')
  c.stabilize()
  c.join(4, 1)

  c.proposeChange(1, confChange('AddNode', 4))
  c.stabilize()
  expect(c.status(1).confState).toMatchObject({ voters: [1, 2, 3, 4], learners: [] })
  c.crash(1)
  c.elect(4)

  expect(c.applied(4)).toEqual(['x'])
})

test('a removed leader steps down only after its removal commits (thesis §4.2.2)', () => {
  const c = new Cluster()
  c.elect(1)
  const held = c.hold((m) => m.type === 'MsgAppResp')

  c.proposeChange(1, confChange('RemoveNode', 1))
  c.stabilize()
  expect(c.role(1)).toBe('leader')

  held.release()
  c.stabilize()
  expect(c.role(1)).toBe('follower')
  expect(c.trace(1)).toContainEqual({ node: 1, term: 1, type: 'steppedDown', reason: 'removed' })
})

test('the remaining voters learn of the leader’s removal and elect a new leader (thesis §4.2.2)', () => {
  const c = new Cluster()
  c.elect(1)
  c.proposeChange(1, confChange('RemoveNode', 1))
  c.stabilize()

  expect([2, 3].map((id) => c.status(id).confState.voters)).toEqual([
    [2, 3],
    [2, 3],
  ])
  c.elect(2)
  c.propose(2, 'x')
  c.stabilize()

  expect([1, 2, 3].map(c.applied)).toEqual([[], ['x'], ['x']])
})

test('a server that has applied its own removal does not campaign (thesis §4.2.2)', () => {
  const c = new Cluster()
  c.elect(1)
  c.proposeChange(1, confChange('RemoveNode', 1))
  c.stabilize()

  c.tick(1, 200)
  c.stabilize()

  expect(c.status(1)).toMatchObject({ role: 'follower', term: 1 })
})

test('without stepDownOnRemoval, a removed leader keeps sending heartbeats but drops proposals (thesis §4.2.2)', () => {
  const c = new Cluster({ stepDownOnRemoval: false, voters: 3 })
  c.elect(1)
  c.proposeChange(1, confChange('RemoveNode', 1))
  const held = c.hold((m) => m.type === 'MsgApp' && m.commit >= 3)
  c.stabilize()
  expect(c.role(1)).toBe('leader')
  expect(c.propose(1, 'x')).toEqual({ dropped: 'removed' })

  held.release()
  c.stabilize()
  c.tick(1)
  c.stabilize()

  expect(c.sentOf('MsgHeartbeat').filter(({ from }) => from === 1).length).toBe(2)
  expect(c.status(1).progress.map(({ id }) => id)).toEqual([2, 3])
})

test('a server votes for a candidate that is not yet a voter in its configuration (thesis §4.2.2)', () => {
  const c = new Cluster({ voters: 3, learners: [4] })
  c.elect(1)
  // Node 2 does not learn that the promotion of node 4 is committed.
  c.proposeChange(1, confChange('AddNode', 4))
  c.drop((m) => m.to === 2 && m.type === 'MsgApp' && m.commit >= 3)
  c.stabilize()
  expect(c.status(2).confState.voters).toEqual([1, 2, 3])
  c.crash(1)

  c.elect(4)

  expect(c.sentOf('MsgVoteResp', (m) => m.from === 2 && m.to === 4)).toMatchObject([{ reject: false }])
})

test('a server accepts entries from a leader that is not in its configuration (thesis §4.2.2)', () => {
  const c = new Cluster()
  c.elect(1)

  c.propose(1, 'x')
  c.join(4, 1)

  expect(c.applied(4)).toEqual(['x'])
  expect(c.status(4)).toMatchObject({ term: 1, leader: 1, confState: { learners: [4] } })
})

/** Returns a cluster from which node 4 was removed without receiving the entry that removes it. */
function clusterWithRemovedServer(options = {}): Cluster {
  const c = new Cluster({ voters: 4, electionTick: 10, ...options })
  c.elect(1)
  c.drop((m) => m.to === 4 && m.from === 1)
  c.proposeChange(1, confChange('RemoveNode', 4))
  c.stabilize()
  expect(c.status(4).confState.voters).toEqual([1, 2, 3, 4])
  return c
}

test('without checkQuorum, a removed server that times out deposes the leader (thesis §4.2.3)', () => {
  const c = clusterWithRemovedServer()

  c.tick(4, 19)
  c.stabilize()

  expect(c.role(1)).toBe('follower')
  expect(c.term(1)).toBe(2)
})

test('with checkQuorum, vote requests from a removed server do not increase the cluster’s term (thesis §4.2.3)', () => {
  const c = clusterWithRemovedServer({ checkQuorum: true })
  c.tick(1)
  c.stabilize()

  for (let i = 0; i < 10; i++) {
    c.tick(4, 19)
    c.stabilize()
    c.tick(1)
    c.stabilize()
  }

  expect(c.term(4)).toBeGreaterThan(5)
  expect([1, 2, 3].map(c.term)).toEqual([1, 1, 1])
  expect(c.role(1)).toBe('leader')
  expect(c.sentOf('MsgVoteResp', (m) => m.to === 4)).toEqual([])
})

test.each([
  { elapsed: 9, responds: false },
  { elapsed: 10, responds: true },
])(
  'a follower ignores vote requests for 10 ticks after leader contact: tick $elapsed, responds: $responds (thesis §4.2.3)',
  ({ elapsed, responds }) => {
    const c = new Cluster({ checkQuorum: true, electionTick: 10 })
    c.elect(1)
    c.tick(2, elapsed)

    c.step(msgPreVote([3, 2, 2], { lastLogIndex: 2 }))
    c.step(msgVote([3, 2, 2], { lastLogIndex: 2 }))
    c.stabilize(2)

    expect(c.sentOf('MsgPreVoteResp').length).toBe(responds ? 1 : 0)
    expect(c.sentOf('MsgVoteResp', (m) => m.to === 3).length).toBe(responds ? 1 : 0)
    expect(c.term(2)).toBe(responds ? 2 : 1)
  },
)

test('with checkQuorum, a leader ignores a vote request with a higher term (thesis §4.2.3)', () => {
  const c = new Cluster({ checkQuorum: true })
  c.elect(1)

  c.step(msgVote([3, 1, 7], { lastLogIndex: 9, lastLogTerm: 6 }))
  c.stabilize(1)

  expect(c.status(1)).toMatchObject({ role: 'leader', term: 1 })
})

test('checkQuorum does not delay an election after the leader crashes (thesis §4.2.3)', () => {
  const c = new Cluster({
    checkQuorum: true,
    electionTick: 10,
    perNode: (id) => ({ random: () => id / 10 }),
  })
  c.elect(1)
  c.crash(1)

  c.run(13)

  expect(c.role(2)).toBe('leader')
})

type Change = ReturnType<typeof confChange>

const withLearner = { voters: 3, learners: [4] } as const

/** Elects node 1. Each server has a different timeout, to avoid split votes. */
function electedCluster(options: ClusterOptions): Cluster {
  const c = new Cluster({ electionTick: 10, perNode: (id) => ({ random: () => id / 5 }), ...options })
  c.elect(1)
  return c
}

/** Proposes `change` and delivers `steps` messages. Returns false if the change needed fewer. */
function runChangePartially(c: Cluster, members: readonly number[], change: Change, steps: number): boolean {
  c.proposeChange(1, change)
  for (let i = 0; ; i++) {
    while (members.some((id) => c.process(id)));
    const next = c.inFlight[0]
    if (i === steps || next === undefined) return i === steps
    c.deliver((m) => m === next)
  }
}

describe.each([
  { name: 'a server is added', members: withLearner, change: confChange('AddNode', 4), voters: [1, 2, 3, 4] },
  {
    name: 'a server is removed',
    members: { voters: 4 },
    change: confChange('RemoveNode', 4),
    voters: [1, 2, 3],
  },
  {
    name: 'the leader is removed',
    members: { voters: 3 },
    change: confChange('RemoveNode', 1),
    voters: [2, 3],
  },
])('$name, and the leader crashes during the change', ({ members, change, voters }) => {
  const others = [2, 3, 4].filter((id) => id <= members.voters || voters.includes(id))

  test('a new leader commits proposals and completes the change if it has the entry (thesis §4.2.4)', () => {
    let steps = 0
    for (; ; steps++) {
      const c = electedCluster(members)
      if (!runChangePartially(c, [1, ...others], change, steps)) break
      c.crash(1)
      c.run(60)

      const context = `crash after ${steps} messages`
      const leader = others.find((id) => c.role(id) === 'leader') ?? expect.unreachable(context)
      c.propose(leader, 'after')
      c.stabilize()
      expect(c.applied(leader), context).toContain('after')
      if (c.entries(leader).some(({ type }) => type !== 'EntryNormal'))
        expect(c.status(leader).confState.voters, context).toEqual(voters)
    }
    expect(steps).toBeGreaterThan(5)
  })
})

describe('a series of changes with one proposal per tick (thesis §4.2.4)', () => {
  const changes = [
    confChange('AddNode', 4),
    confChange('RemoveNode', 2),
    confChange('AddNode', 5),
    confChange('RemoveNode', 4),
  ]

  /**
   * Returns the proposals not applied within their tick, and the leaders seen. Removed servers are cut off
   * and time out.
   */
  function run(options: ClusterOptions) {
    const c = electedCluster({ voters: 3, learners: [4, 5], ...options })
    const late: string[] = []
    const leaders = new Set<string>()
    for (let tick = 0; tick < 120; tick++) {
      const change = tick % 20 === 10 ? changes[(tick - 10) / 20] : undefined
      if (change !== undefined) {
        c.proposeChange(1, change)
        if (change.type === 'RemoveNode') c.drop((m) => m.to === change.nodeId)
      }
      c.propose(1, `${tick}`)
      for (const id of [1, 2, 3, 4, 5]) c.tick(id)
      c.stabilize()
      if (!c.applied(1).includes(`${tick}`)) late.push(`${tick}`)
      leaders.add(`${c.status(1).leader} in ${c.term(1)}`)
    }
    return { c, late, leaders: [...leaders] }
  }

  test('the leader is stable because checkQuorum ignores vote requests from removed servers', () => {
    const { c, leaders } = run({ checkQuorum: true })
    expect(leaders).toEqual(['1 in 1'])
    expect(c.status(1).confState).toMatchObject({ voters: [1, 3, 5], learners: [] })
    expect([2, 4].map((id) => c.term(id) > 1)).toEqual([true, true])
    expect(run({ checkQuorum: false }).leaders.length).toBeGreaterThan(1)
  })

  test('every proposal is applied within its tick', () => {
    expect(run({ checkQuorum: true }).late).toEqual([])
  })
})
