/** A follower does not answer the announcement of a commit, so a leader must recover by its probes. */

import { expect, test } from 'vitest'
import { NodeCluster } from '../../support/node-cluster.ts'

test.each([
  ['its acknowledgment', false],
  ['its acknowledgment and the announcement', true],
])('a follower becomes the leader at the first attempt after the loss of %s', (_, losesAnnouncement) =>
  new NodeCluster().run(async (cluster) => {
    await cluster.bootstrap(3)
    const leader = await cluster.elect(1)
    cluster.filter = (message) =>
      message.type === 'MsgApp'
        ? !(losesAnnouncement && message.to === 3 && message.entries.length === 0)
        : !(message.type === 'MsgAppResp' && message.from === 3)
    await leader.propose('a')
    await cluster.sleep(30)
    cluster.filter = () => true
    await leader.transferLeadership(3)
    expect(await cluster.leader()).toBe(cluster.node(3))
    await cluster.node(3).propose('b')
    expect(await cluster.converged()).toEqual(['a', 'b'])
  }),
)
