import type { NodeEvent } from 'quorate-raft/cluster'
import { expect } from 'vitest'
import { clusterTest, type TestNode } from '../../support/node-cluster.ts'

const leadersOf = (node: TestNode) => [node.leader, node.status().leader, node.clusterStatus().leader]

clusterTest('calls, errors and events give members by name', async (cluster) => {
  await cluster.bootstrap(3)
  const node = cluster.node(2)
  const events: NodeEvent[] = []
  for (const type of ['leaderElected', 'membershipChanged'] as const)
    node.on(type, (event) => events.push(event))

  expect(await node.transferLeadership('n3')).toBe('n3')
  await node.barrier()
  expect([await node.waitForLeader(), ...leadersOf(node)]).toEqual(['n3', 'n3', 'n3', 'n3'])
  await expect(node.changeMembership({ remove: 'n1' }, { expectedConfIndex: 99 })).rejects.toMatchObject({
    reason: 'membership-changed',
    leader: 'n3',
  })
  const members = await node.changeMembership({ remove: 'n1' })
  expect(members.map(({ name }) => name)).toEqual(['n2', 'n3'])
  expect(events[0]).toMatchObject({ type: 'leaderElected', node: 'n2', leader: 'n3' })
  expect(events.at(-1)).toMatchObject({ type: 'membershipChanged', members })
})

clusterTest('a learner reports no leader once its leader is silent', async (cluster) => {
  const leader = await cluster.bootstrapFirst()
  const learner = await cluster.join(2, 'learner')
  expect(await learner.waitForLeader()).toBe('n1')
  await leader.stop()
  await cluster.until(() => learner.clusterStatus().leader === null)
  expect(leadersOf(learner)).toEqual([null, null, null])
  await expect(learner.waitForLeader({ timeoutMs: 100 })).rejects.toMatchObject({ reason: 'timeout' })
  await cluster.restart(1)
  expect(await learner.waitForLeader()).toBe('n1')
})
