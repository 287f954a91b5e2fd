/** During a partition, only the side with a majority commits entries (§5.4). */

import { waitUntil } from '../expect.ts'
import { pluralize, formatNodes } from '../format.ts'
import type { Scenario } from '../scenario.ts'

export const partition: Scenario = {
  name: 'partition',
  summary: 'the network splits, only the majority commits, and the logs converge after healing',
  nodes: {
    default: 5,
    allowed: [3, 4, 5, 6, 7, 8, 9],
    reason: 'one side must hold a majority without the leader',
  },
  run(demo) {
    const { cluster } = demo
    const oldLeader = demo.elect()
    demo.write(oldLeader, { op: 'put', key: 'color', value: 'red' })
    demo.catchUp(oldLeader)

    const { minority, majority } = demo.divide(oldLeader)
    const ids = [minority, majority].map((side) => side.map(({ id }) => id).sort((a, b) => a - b))
    cluster.network.partition(...ids)
    const uncommittedIndex = demo.append(oldLeader, { op: 'put', key: 'color', value: 'green' })
    demo.narrate(
      `The network splits into ${ids.map(formatNodes).join(' | ')}. A client on the minority side sends put color=green to ` +
        `the old leader, node ${oldLeader.id}, which appends it at index ${uncommittedIndex}.`,
    )
    const leader = demo.elect(majority)
    const committedIndex = demo.write(leader, { op: 'put', key: 'color', value: 'blue' })
    demo.catchUp(leader, majority)
    waitUntil(cluster, 'the old leader has stepped down', () => oldLeader.status().role !== 'leader')
    demo.narrate(
      `The old leader’s entry ${uncommittedIndex} reaches only ${minority.length} of ${pluralize(cluster.nodes.length, 'node')}, so it cannot ` +
        `commit. Node ${oldLeader.id} has lost its quorum and steps down (thesis §6.2).`,
    )
    for (const node of minority) {
      demo.check(`node ${node.id} has committed nothing new`, node.status().commit < uncommittedIndex)
      demo.checkValue('color', 'red', [node])
    }

    cluster.network.heal()
    demo.catchUp(leader)
    demo.narrate(
      `The network heals. The minority follows node ${leader.id}, discards its entry ${uncommittedIndex} and receives ` +
        `the committed entries up to index ${Math.max(committedIndex, leader.status().commit)}.`,
    )
    demo.check('the leader of the majority still leads', cluster.leader()?.id === leader.id)
    demo.checkValue('color', 'blue')
  },
}
