import type { Member } from 'quorate-raft/cluster'
import { describe, expect } from 'vitest'
import { clusterTest, ListMachine, numericIdTest, type NodeCluster } from '../../support/node-cluster.ts'
import {
  fill,
  forgeRequest,
  holdInRestore,
  loseResponses,
  outcomeOf,
  range,
  recordMessages,
  rejectionOf,
  stallDisk,
  track,
} from '../helpers.ts'

/** Returns the configurations that node 1 has applied, as `voters|outgoing voters|learners`. */
function history(cluster: NodeCluster): string[] {
  return cluster
    .host(1)
    .eventsOf('membershipChanged')
    .map(({ confState }) => [confState.voters, confState.votersOutgoing, confState.learners].join('|'))
}

function idsOf(members: readonly Member[], role: Member['role']): number[] {
  return members.filter((member) => member.role === role).map(({ id }) => id)
}

function untilLearner(cluster: NodeCluster, id: number): Promise<void> {
  return cluster.until(() =>
    [1, 2, 3].every((member) => cluster.node(member).status().confState.learners.includes(id)),
  )
}

/** Resolves as soon as node 2 or 3 becomes the leader, before it has committed an entry. */
async function firstElected(cluster: NodeCluster): Promise<number> {
  const find = () => [2, 3].find((id) => cluster.node(id).leader === cluster.node(id).name)
  await cluster.until(() => find() !== undefined)
  return find()!
}

describe('changeMembership', () => {
  numericIdTest(
    'a new voter catches up as a learner first, and a repeated change does nothing',
    async (cluster) => {
      await fill(await cluster.bootstrap(3), 100)
      await cluster.start(4)
      for (const id of [2, 1]) {
        const members = await cluster.node(id).changeMembership({ add: 4 })
        expect(members).toMatchObject(['1', '2', '3', '4'].map((name) => ({ name, role: 'voter' })))
        expect(cluster.node(id).members()).toEqual(members)
      }
      expect(history(cluster)).toEqual(['1,2,3||4', '1,2,3,4||'])
      expect(await cluster.converged()).toEqual(range(100))
    },
  )

  clusterTest('a distant learner that keeps pace with constant writes is promoted', async (cluster) => {
    const leader = await cluster.bootstrapFirst()
    cluster.latencyMs = 25
    const change = track(cluster.join(2))
    while (change.outcome === 'pending') await Promise.all([leader.propose('a'), cluster.sleep(5)])
    expect(change.outcome).toBe('ok')
  })

  numericIdTest(
    'replace uses joint consensus, after which the old voters are not needed',
    async (cluster) => {
      await cluster.bootstrap(3)
      for (const id of [4, 5]) await cluster.start(id)
      await cluster.node(3).changeMembership({ replace: { voters: [3, 4, 5] } })
      expect(history(cluster)).toEqual(['1,2,3|1,2,3|4,5', '1,2,3||4,5', '3,4,5|1,2,3|', '3,4,5||'])
      for (const id of [1, 2]) cluster.crash(id)
      await cluster.node(3).propose('a')
      expect(await cluster.converged()).toEqual(['a'])
    },
  )

  for (const [role, id] of [
    ['leader', 1],
    ['follower', 2],
  ] as const)
    clusterTest(`a ${role} can remove itself`, async (cluster) => {
      await cluster.bootstrap(3)
      const members = await cluster.node(id).changeMembership({ remove: id })
      expect(cluster.node(id).status().state).toBe('removed')
      expect(members.map(({ name }) => name)).toEqual(cluster.ids.map((other) => `n${other}`))
      await (await cluster.leader()).propose('a')
    })

  numericIdTest('refuses invalid changes, and runs concurrent ones in turn', async (cluster) => {
    const leader = await cluster.bootstrap(3)
    const change = (...args: Parameters<typeof leader.changeMembership>) =>
      outcomeOf(cluster.node(2).changeMembership(...args))
    expect(await change({ promote: 9 })).toBe('invalid-conf-change')
    expect(await change({ add: 3, as: 'learner' })).toBe('invalid-conf-change')
    const concurrent = [4, 5].map((add) => change({ add, as: 'learner' }))
    expect(await Promise.all(concurrent)).toEqual(['ok', 'ok'])
    expect(await change({ remove: 4 }, { expectedConfIndex: 1 })).toBe('membership-changed')
    expect(history(cluster)).toEqual(['1,2,3||4', '1,2,3||4,5'])
  })

  clusterTest('refuses a configuration without an active quorum', async (cluster) => {
    const leader = await cluster.bootstrap(3)
    cluster.crash(3)
    await cluster.sleep(400)
    expect(await outcomeOf(leader.changeMembership({ remove: 2 }))).toBe('quorum-at-risk')
    for (const remove of [3, 2]) await leader.changeMembership({ remove })
    expect(await outcomeOf(leader.changeMembership({ remove: 1 }))).toBe('no-voters-left')
  })

  clusterTest('confIndex survives a restart from a snapshot', async (cluster) => {
    const node = await cluster.bootstrapFirst()
    await node.changeMembership({ add: 2, as: 'learner' })
    const expectedConfIndex = node.status().confIndex
    await node.propose('a')
    await node.snapshot()
    await (await cluster.restart(1)).changeMembership({ remove: 2 }, { expectedConfIndex })
  })

  clusterTest('a requested promotion waits until the learner has restored the snapshot', async (cluster) => {
    const leader = await cluster.bootstrap(3, { autopilot: false, snapshots: false })
    await leader.changeMembership({ replace: { voters: [1, 2], learners: [3] } })
    const finishRestore = await holdInRestore(cluster, 3)
    const change = track(leader.changeMembership({ promote: 3 }))
    await cluster.sleep(500)
    expect(leader.status().confState.learners).toEqual([3])
    finishRestore()
    await cluster.until(() => change.outcome !== 'pending')
    expect(change.outcome).toBe('ok')
  })

  clusterTest('the autopilot promotes a learner only once it has restored the snapshot', async (cluster) => {
    const leader = await cluster.bootstrapFirst()
    await leader.changeMembership({ voterCount: 2 })
    const machine = () => Object.assign(new ListMachine(), { restore: () => cluster.sleep(5000) })
    const { id } = await cluster.start(2, { machine })
    await cluster.sleep(4900)
    expect(leader.status().confState).toMatchObject({ voters: [1], learners: [id] })
    await cluster.until(() => cluster.node(2).health() === 'ready')
    expect(leader.status().confState.voters).toEqual([1, id])
  })

  for (const [role, id] of [
    ['leader', 1],
    ['follower', 2],
  ] as const) {
    numericIdTest(`a change requested on the ${role} reports how far it got`, async (cluster) => {
      await cluster.bootstrap(3)
      const node = cluster.node(id)
      expect(await rejectionOf(node.changeMembership({ add: 4 }, { timeoutMs: 500 }))).toMatchObject({
        name: 'IncompleteChangeError',
        reason: 'learner-behind',
        confIndex: node.status().confIndex,
      })
      expect(node.status().confState).toMatchObject({ voters: [1, 2, 3], learners: [4] })
      for (const change of [{ promote: 4 }, { replace: { voters: [1, 2, 4] } }])
        expect(await outcomeOf(node.changeMembership(change, { timeoutMs: 300 }))).toBe('learner-behind')
    })

    numericIdTest(`a change requested on the ${role} resumes on the next leader`, async (cluster) => {
      const leader = await cluster.bootstrap(3)
      const change = cluster.node(id).changeMembership({ replace: { voters: [1, 2, 3, 4, 5] } })
      await untilLearner(cluster, 5)
      await cluster.sleep(50)
      await leader.transferLeadership(3)
      for (const joiner of [4, 5]) await cluster.start(joiner)
      expect(idsOf(await change, 'voter')).toEqual([1, 2, 3, 4, 5])
    })
  }

  numericIdTest('a change resumes if the leader stops while a learner catches up', async (cluster) => {
    const leader = await cluster.bootstrap(3)
    const change = cluster.node(2).changeMembership({ add: 4 })
    await untilLearner(cluster, 4)
    await leader.stop({ timeoutMs: 0 })
    await cluster.start(4)
    expect(idsOf(await change, 'voter')).toEqual([1, 2, 3, 4])
  })

  numericIdTest('a resumed change does not override a later one', async (cluster) => {
    const leader = await cluster.bootstrap(3)
    const change = rejectionOf(leader.changeMembership({ replace: { voters: [1, 2, 3, 4] } }))
    await untilLearner(cluster, 4)
    cluster.network.isolate(1)
    await (await cluster.leader([2, 3])).changeMembership({ add: 5, as: 'learner' })
    cluster.network.heal()
    expect(await change).toMatchObject({ name: 'IncompleteChangeError', reason: 'membership-changed' })
    await leader.barrier()
    expect(leader.status().confState.learners).toEqual([4, 5])
  })

  clusterTest('a change that the next leader overwrites is proposed again', async (cluster) => {
    const leader = await cluster.bootstrap(3)
    cluster.filter = (message) => {
      if (message.type === 'MsgApp' && message.entries.length > 0) cluster.network.isolate(1)
      return true
    }
    const change = leader.changeMembership({ add: 4, as: 'learner' })
    await cluster.leader([2, 3])
    cluster.filter = () => true
    cluster.network.heal()
    expect(idsOf(await change, 'learner')).toEqual([4])
    expect(history(cluster)).toEqual(['1,2,3||4'])
  })

  clusterTest('a new leader applies earlier changes before it plans one', async (cluster) => {
    const leader = await cluster.bootstrap(3)
    const { commit } = leader.status()
    // The followers do not learn that the change is committed.
    cluster.filter = (message) => message.from !== 1 || !('commit' in message) || message.commit <= commit
    await leader.changeMembership({ add: 4, as: 'learner' })
    cluster.crash(1)
    await cluster.node(await firstElected(cluster)).changeMembership({ remove: 4 })
    await cluster.converged()
    expect(cluster.node(2).status().confState.learners).toEqual([])
  })

  clusterTest(
    'a request that arrives before the removal of its sender is applied is refused',
    async (cluster) => {
      const leader = await cluster.bootstrap(3)
      const { id } = await cluster.join(4, 'learner')
      const { commit } = leader.status()
      cluster.network.isolate(id)
      cluster.filter = (message) => message.from !== 1 || !('commit' in message) || message.commit <= commit
      await leader.changeMembership({ remove: id })
      cluster.crash(1)
      const elected = cluster.host(await firstElected(cluster))
      const request = {
        type: 'changeMembership',
        term: elected.node.status().term,
        change: { remove: 1 },
        expectedConfIndex: null,
        timeoutMs: 1000,
      } as const
      const response = await forgeRequest(elected, id, request)
      expect(response.error?.reason).toBe('removed')
    },
  )

  clusterTest(
    'the outcome is unknown if the caller times out before it has applied the change',
    async (cluster) => {
      await cluster.bootstrap(3)
      stallDisk(cluster.host(2))
      const change = cluster.node(2).changeMembership({ add: 4, as: 'learner' }, { timeoutMs: 100 })
      await expect(change).rejects.toThrow('The change is committed, but this node has not applied it')
    },
  )

  clusterTest('the outcome is unknown if every response is lost', async (cluster) => {
    await cluster.bootstrap(3)
    loseResponses(cluster, 'changeMembership')
    expect(await outcomeOf(cluster.node(2).changeMembership({ remove: 3 }))).toBe('OutcomeUnknownError')
    expect(history(cluster)).toEqual(['1,2||'])
  })
})

describe('transferLeadership', () => {
  clusterTest('can be requested on any node', async (cluster) => {
    await cluster.bootstrap(3)
    for (const [caller, target] of [
      [1, 1],
      [1, 2],
      [1, 3],
      [1, 1],
    ] as const) {
      expect(await cluster.node(caller).transferLeadership(target)).toBe(`n${target}`)
      expect((await cluster.leader()).id).toBe(target)
    }
  })

  clusterTest('proposals during a transfer are applied once', async (cluster) => {
    const leader = await cluster.bootstrap(3)
    const proposals = range(30).map((i) =>
      cluster.sleep(i / 2).then(() => cluster.node(1 + (i % 3)).propose(i)),
    )
    await Promise.all([leader.transferLeadership(), ...proposals])
    expect(await cluster.converged()).toHaveLength(30)
  })

  clusterTest('refuses a learner, a non-member and an unreachable voter', async (cluster) => {
    const leader = await cluster.bootstrap(3)
    const learner = await cluster.join(4, 'learner')
    cluster.network.isolate(3)
    expect(await outcomeOf(leader.transferLeadership(3))).toBe('transferee-not-ready')
    for (const target of [learner.id, 9])
      expect(await outcomeOf(leader.transferLeadership(target))).toBe('not-a-voter')
    expect(await leader.transferLeadership()).toBe('n2')
  })

  clusterTest('passes over a voter that is restoring a snapshot', async (cluster) => {
    const leader = await cluster.bootstrap(3, { snapshots: false })
    await holdInRestore(cluster, 2)
    await cluster.until(() =>
      leader.status().progress.every(({ match }) => match === leader.status().lastIndex),
    )
    expect(await outcomeOf(leader.transferLeadership(2))).toBe('transferee-not-ready')
    expect(await leader.transferLeadership()).toBe('n3')
  })

  clusterTest('passes over a voter whose disk has stalled', async (cluster) => {
    const leader = await cluster.bootstrap(3)
    stallDisk(cluster.host(2))
    await leader.propose('a')
    await cluster.sleep(200)
    expect(await outcomeOf(leader.transferLeadership(2))).toBe('transferee-not-ready')
    expect(await leader.transferLeadership()).toBe('n3')
  })

  clusterTest(
    'the outcome is unknown after a timeout, because the transfer may still complete',
    async (cluster) => {
      const leader = await cluster.bootstrap(3)
      const delayed = recordMessages(cluster, 'MsgTimeoutNow', false)
      expect(await outcomeOf(leader.transferLeadership(2))).toBe('OutcomeUnknownError')
      cluster.host(2).handler.receive(delayed[0]!)
      await cluster.until(() => leader.leader === 'n2')
    },
  )

  clusterTest('a timeout is a refusal only before the transfer has started', async (cluster) => {
    const leader = await cluster.bootstrap(3)
    cluster.network.isolate(3)
    recordMessages(cluster, 'MsgTimeoutNow', false)
    expect(await outcomeOf(leader.transferLeadership(3, { timeoutMs: 50 }))).toBe('timeout')
    for (const caller of [1, 2, 3])
      expect(await outcomeOf(cluster.node(caller).transferLeadership(2, { timeoutMs: 20 }))).toBe(
        'OutcomeUnknownError',
      )
  })

  clusterTest('waits for a slow election', async (cluster) => {
    const leader = await cluster.bootstrap(3)
    for (const id of [1, 3]) cluster.host(id).diskLatencyMs = 100
    expect(await leader.transferLeadership(2)).toBe('n2')
  })

  clusterTest('concurrent transfers settle without waiting for their timeout', async (cluster) => {
    const leader = await cluster.bootstrap(3)
    const transfers = [2, 3].map((target) => track(leader.transferLeadership(target)))
    await cluster.sleep(500)
    const outcomes = transfers.map(({ outcome }) => outcome)
    expect(outcomes).not.toContain('pending')
    expect(outcomes[(await cluster.leader()).id - 2]).toBe('ok')
  })

  clusterTest('a transfer to a given node follows a new leader at once', async (cluster) => {
    await cluster.bootstrap(3)
    cluster.network.isolate(1)
    expect(await cluster.node(2).transferLeadership(3, { timeoutMs: 1500 })).toBe('n3')
  })
})

describe('after a change has timed out with its entry appended', () => {
  /**
   * Leaves the demotion of node 3 uncommitted on node 1, behind other entries. Heartbeats still confirm
   * reads.
   */
  async function timeOutDemotion(cluster: NodeCluster) {
    const leader = await cluster.bootstrap(3, { autopilot: false })
    cluster.filter = ({ type }) => type !== 'MsgApp'
    for (const i of range(10)) await outcomeOf(leader.propose(i, { timeoutMs: 5 }))
    const demotion = leader.changeMembership(
      { replace: { voters: [1, 2], learners: [3] } },
      { timeoutMs: 100 },
    )
    expect(await outcomeOf(demotion)).toBe('OutcomeUnknownError')
    return leader
  }

  clusterTest('the next change waits for it, and can undo it', async (cluster) => {
    const leader = await timeOutDemotion(cluster)
    const promotion = leader.changeMembership({ promote: 3 })
    await cluster.sleep(50)
    cluster.filter = () => true
    await promotion
    expect(history(cluster).slice(-2)).toEqual(['1,2||3', '1,2,3||'])
  })

  clusterTest('the next change does not wait for it if another leader has replaced it', async (cluster) => {
    const leader = await timeOutDemotion(cluster)
    cluster.partition([1], [2, 3])
    cluster.filter = () => true
    await (await cluster.leader([2, 3])).barrier()
    cluster.network.heal()
    await cluster.elect(1)
    expect(await leader.changeMembership({ remove: 2 })).toMatchObject(
      [1, 3].map((id) => ({ id, role: 'voter' })),
    )
  })
})
