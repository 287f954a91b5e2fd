import { describe, expect, test } from 'vitest'
import { Cluster } from '../cluster.ts'
import { waitUntil } from '../expect.ts'

describe('Cluster', () => {
  test('returns the newest leader while a deposed leader has not stepped down', () => {
    const cluster = new Cluster({ ids: [1, 2, 3], seed: 7, raft: { checkQuorum: false } })
    waitUntil(cluster, 'a leader is elected', () => cluster.leader() !== null)
    const oldLeader = cluster.leader()
    if (oldLeader === null) throw new Error('no leader')
    cluster.network.mute(oldLeader.id)
    waitUntil(cluster, 'a new leader is elected', () => cluster.leader()?.id !== oldLeader.id)
    expect(oldLeader.status().role).toBe('leader')
    expect(cluster.elections.get(cluster.leader()?.status().term ?? 0)?.winners).toHaveLength(1)
  })

  test('tolerates a late message from a removed member', () => {
    const cluster = new Cluster({ ids: [1, 2, 3], seed: 7 })
    waitUntil(cluster, 'a leader is elected', () => cluster.leader() !== null)
    const leader = cluster.leader()
    if (leader === null) throw new Error('no leader')
    const removed = cluster.nodes.find(({ id }) => id !== leader.id)?.id ?? 0
    cluster.network.setLatency(removed, leader.id, 8)
    cluster.act(leader, () => leader.proposeMembership([{ type: 'RemoveNode', nodeId: removed }]))
    waitUntil(cluster, 'the node is removed', () => leader.status().confState.voters.length === 2)
    for (let i = 0; i < 10; i++) cluster.tick()
    expect(leader.status().role).toBe('leader')
  })
})
