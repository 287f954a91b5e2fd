/**
 * Single-server changes. Unlike in the thesis, a change takes effect when it is applied, not when it is
 * appended.
 */

import { describe, expect, test } from 'vitest'
import { Cluster } from '../../support/cluster.ts'
import { confChange, confChangeV2 } from '../../support/entries.ts'
import { storageOf } from '../../support/mem-storage.ts'
import { msgAppResp } from '../../support/messages.ts'

test('a change of one voter is direct; a change of two goes through C(old,new) (thesis §4.1)', () => {
  const c = new Cluster({ voters: 3, learners: [4, 5] })
  c.elect(1)

  c.proposeChange(1, confChangeV2('auto', ['AddNode', 4]))
  c.stabilize()
  expect(c.status(1).confState).toMatchObject({ voters: [1, 2, 3, 4], votersOutgoing: [] })

  c.proposeChange(1, confChangeV2('auto', ['AddNode', 5], ['RemoveNode', 2]))
  c.stabilize()
  const configs = c.trace(1).flatMap((event) => (event.type === 'configChanged' ? [event.confState] : []))
  expect(configs.map(({ voters, votersOutgoing }) => [voters, votersOutgoing])).toEqual([
    [[1, 2, 3, 4], []],
    [
      [1, 3, 4, 5],
      [1, 2, 3, 4],
    ],
    [[1, 3, 4, 5], []],
  ])
})

test('a configuration change is replicated and committed as a log entry (thesis §4.1)', () => {
  const c = new Cluster({ voters: 3, learners: [4] })
  c.elect(1)

  const result = c.proposeChange(1, confChange('AddNode', 4))
  c.stabilize()

  expect(result).toEqual({ index: 3, term: 1 })
  for (const id of [1, 2, 3, 4]) {
    expect(c.entries(id).at(-1)).toMatchObject({ type: 'EntryConfChange', index: 3 })
    expect(c.status(id).confState.voters).toEqual([1, 2, 3, 4])
  }
})

test('a change is committed by a majority of the old configuration (thesis §4.1)', () => {
  const c = new Cluster({ voters: 3, learners: [4] })
  c.elect(1)
  c.partition([1, 4], [2, 3])

  c.proposeChange(1, confChange('AddNode', 4))
  c.stabilize()
  expect(c.status(1).confState.voters).toEqual([1, 2, 3])

  c.partition([1, 2], [3, 4])
  c.tick(1)
  c.stabilize()
  expect(c.status(1).confState.voters).toEqual([1, 2, 3, 4])
})

test('entries after an applied change need a majority of the new configuration (thesis §4.1)', () => {
  const c = new Cluster({ voters: 3, learners: [4] })
  c.elect(1)
  c.proposeChange(1, confChange('AddNode', 4))
  c.stabilize()

  c.partition([1, 2], [3, 4])
  c.propose(1, 'x')
  c.stabilize()
  expect(c.applied(1)).toEqual([])

  c.partition([1, 2, 4], [3])
  c.tick(1)
  c.stabilize()
  expect(c.applied(1)).toEqual(['x'])
})

test('the old and new configurations cannot make decisions independently (thesis §4.1)', () => {
  for (const candidate of [2, 3, 4]) {
    const c = new Cluster({ voters: 3, learners: [4], checkQuorum: false })
    c.elect(1)
    c.partition([1, 2], [3, 4])
    c.proposeChange(1, confChange('AddNode', 4))
    c.stabilize()
    expect([1, 2, 3, 4].map((id) => c.status(id).confState.voters.length)).toEqual([4, 4, 3, 3])

    c.partition(
      [1, 2].filter((id) => id !== candidate),
      [candidate, 3, 4],
    )
    c.node(candidate).campaign()
    c.stabilize()
    c.propose(1, 'x')
    c.stabilize()

    const madeProgress = [c.applied(1).length > 0, c.role(candidate) === 'leader']
    expect(madeProgress).not.toEqual([true, true])
  }
})

test('a change is rejected until the previous change is applied (thesis §4.1)', () => {
  const c = new Cluster({ voters: 5 })
  c.elect(1)
  c.proposeChange(1, confChange('RemoveNode', 5))

  expect(c.proposeChange(1, confChange('RemoveNode', 4))).toEqual({ dropped: 'conf-change-in-progress' })
  c.stabilize()
  expect(c.status(1).confState.voters).toEqual([1, 2, 3, 4])

  expect(c.proposeChange(1, confChange('RemoveNode', 4))).toEqual({ index: 4, term: 1 })
  c.stabilize()
  expect(c.status(1).confState.voters).toEqual([1, 2, 3])
})

test('a new leader rejects changes until it has applied the entries from previous terms (thesis §4.1)', () => {
  const voters = [1, 2, 3]
  const storages = new Map(voters.map((id) => [id, storageOf(voters, [1, 1])]))
  const c = new Cluster({ storages })
  const held = c.hold((m) => m.type === 'MsgAppResp')
  c.elect(1)

  expect(c.proposeChange(1, confChange('RemoveNode', 3))).toMatchObject({
    dropped: 'conf-change-in-progress',
  })

  held.release()
  c.stabilize()
  expect(c.proposeChange(1, confChange('RemoveNode', 3))).toHaveProperty('index')
})

test('a pending entry commits when a removal shrinks the quorum (thesis §4.1)', () => {
  const c = new Cluster({ voters: 4 })
  c.elect(1)
  c.partition([1, 2, 3], [4])
  c.proposeChange(1, confChange('RemoveNode', 4))
  c.propose(1, 'x')
  c.process(1)
  c.deliver((m) => m.to === 2)
  c.process(2)
  c.deliver((m) => m.to === 1)
  expect(c.status(1)).toMatchObject({ lastIndex: 4, commit: 2 })

  // Node 3 acknowledges only the change. Entry 4 is on two servers, which is a majority once the change is
  // applied.
  c.step(msgAppResp([3, 1, 1], 3))
  expect(c.status(1).commit).toBe(3)
  c.process(1)

  expect(c.status(1)).toMatchObject({ commit: 4, confState: { voters: [1, 2, 3] } })
})

test('the leader ignores the late acknowledgment of a follower that it has removed (thesis §4.1)', () => {
  const c = new Cluster()
  c.elect(1)
  const late = c.hold((m) => m.from === 3)
  c.proposeChange(1, confChange('RemoveNode', 3))
  c.stabilize()

  late.release()
  c.stabilize()

  expect(c.trace(1).at(-1)).toMatchObject({ type: 'messageIgnored', from: 3, reason: 'not-a-member' })
})

test('the last voter cannot be removed (thesis §4.1)', () => {
  const c = new Cluster({ voters: 1 })
  c.elect(1)

  expect(c.proposeChange(1, confChange('RemoveNode', 1))).toMatchObject({ dropped: 'invalid-conf-change' })
  c.stabilize()

  expect(c.status(1)).toMatchObject({ role: 'leader', confState: { voters: [1] } })
})

/** Adds an empty server as a learner and promotes it once it has caught up. */
function addServer(c: Cluster, leader: number, id: number): void {
  c.join(id, leader)
  expect(c.proposeChange(leader, confChange('AddNode', id))).toHaveProperty('index')
  c.stabilize()
}

function removeServer(c: Cluster, leader: number, id: number): void {
  expect(c.proposeChange(leader, confChange('RemoveNode', id))).toHaveProperty('index')
  c.stabilize()
}

/** Returns a three-node cluster after running `steps` on it. */
function clusterAfter(...steps: readonly ((c: Cluster) => void)[]): Cluster {
  const c = new Cluster()
  c.elect(1)
  for (const step of steps) step(c)
  return c
}

const addNode4 = (c: Cluster) => addServer(c, 1, 4)
const removeNode3 = (c: Cluster) => removeServer(c, 1, 3)

/** Returns each voter whose crash leaves the cluster able to commit. */
function toleratedFailures(createCluster: () => Cluster): readonly number[] {
  return createCluster()
    .status(1)
    .confState.voters.filter((failed) => {
      const c = createCluster()
      const leader = c.status(1).confState.voters.find((id) => id !== failed)!
      c.crash(failed)
      c.node(leader).campaign()
      c.stabilize()
      c.propose(leader, 'x')
      c.stabilize()
      return c.applied(leader).includes('x')
    })
}

test('a series of single-server changes can replace all voters (thesis §4.4)', () => {
  const c = new Cluster()
  c.elect(1)
  c.propose(1, 'before')
  for (const id of [4, 5, 6]) addServer(c, 1, id)
  for (const id of [2, 3]) removeServer(c, 1, id)
  removeServer(c, 1, 1)
  for (const id of [1, 2, 3]) c.crash(id)

  c.elect(5)
  c.propose(5, 'after')
  c.stabilize()

  for (const id of [4, 5, 6]) {
    expect(c.status(id).confState.voters).toEqual([4, 5, 6])
    expect(c.applied(id)).toEqual(['before', 'after'])
  }
})

describe('replacing a server in a three-node cluster (thesis §4.4)', () => {
  test('adding before removing tolerates any single failure at every step', () => {
    expect(toleratedFailures(() => clusterAfter())).toEqual([1, 2, 3])
    expect(toleratedFailures(() => clusterAfter(addNode4))).toEqual([1, 2, 3, 4])
    expect(toleratedFailures(() => clusterAfter(addNode4, removeNode3))).toEqual([1, 2, 4])
  })

  test('removing before adding tolerates no failure in between', () => {
    expect(toleratedFailures(() => clusterAfter(removeNode3))).toEqual([])
    expect(toleratedFailures(() => clusterAfter(removeNode3, addNode4))).toEqual([1, 2, 4])
  })
})

describe('a cluster bootstrapped with a single server (thesis §4.4)', () => {
  test('commits without peers', () => {
    const c = new Cluster({ voters: 1 })
    c.tick(1, 19)
    c.stabilize()
    c.propose(1, 'x')
    c.stabilize()

    expect(c.status(1)).toMatchObject({ role: 'leader', confState: { voters: [1] } })
    expect(c.applied(1)).toEqual(['x'])
  })

  test('replicates its configuration to servers that join with empty logs', () => {
    const c = new Cluster({ voters: 1 })
    c.elect(1)
    c.propose(1, 'x')
    for (const id of [2, 3]) {
      c.add(id)
      expect(c.status(id)).toMatchObject({ lastIndex: 0, confState: { voters: [] } })
      expect(c.proposeChange(1, confChange('AddNode', id))).toHaveProperty('index')
      c.stabilize()
      expect(c.status(id).confState).toEqual(c.status(1).confState)
    }

    c.crash(1)
    c.elect(3)
    expect(c.applied(2)).toEqual(['x'])
  })

  test('is not disrupted by an empty server that was never added', () => {
    const c = new Cluster({ voters: 1 })
    c.add(2)
    c.tick(2, 500)
    c.stabilize()

    expect(c.status(2)).toMatchObject({ role: 'follower', term: 0, confState: { voters: [] } })
    expect(c.node(2).campaign()).toEqual({ refused: 'not-promotable' })
    expect(c.sent.filter(({ from }) => from === 2)).toEqual([])
  })
})
