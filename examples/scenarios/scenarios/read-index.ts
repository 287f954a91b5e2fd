/** ReadIndex serves linearizable reads without appending to the log (thesis §6.4). */

import type { ScenarioContext } from '../context.ts'
import { waitUntil } from '../expect.ts'
import type { DemoNode } from '../node.ts'
import type { Read } from '../reads.ts'
import type { Scenario } from '../scenario.ts'

export const readIndex: Scenario = {
  name: 'read-index',
  summary: 'linearizable reads on a leader and a follower; a deposed leader serves none',
  nodes: {
    default: 3,
    allowed: [3, 4, 5, 6, 7, 8, 9],
    reason: 'one side must hold a majority without the leader',
  },
  run(demo) {
    const { cluster } = demo
    const oldLeader = demo.elect()
    demo.write(oldLeader, { op: 'put', key: 'color', value: 'red' })
    const lastIndexBefore = oldLeader.status().lastIndex
    demo.narrate(
      `${readAndDescribe(demo, oldLeader, 'red')} One round of heartbeats confirmed that it is still the leader, so it has ` +
        'every write committed before the read (thesis §6.4).',
    )
    const follower = cluster.pick(demo.others(oldLeader.id))
    demo.narrate(
      `${readAndDescribe(demo, follower, 'red')} It got the commit index from the leader, applied up to it, and read its own store.`,
    )
    demo.check('reads do not append to the log', oldLeader.status().lastIndex === lastIndexBefore)

    const { minority, majority } = demo.divide(oldLeader)
    cluster.network.partition(...[minority, majority].map((side) => side.map(({ id }) => id)))
    const unconfirmedRead = cluster.act(oldLeader, () => oldLeader.read('color'))
    demo.narrate(
      `Node ${oldLeader.id} is partitioned from the majority but still considers itself the leader. It receives a read, ` +
        'and cannot know whether its store is still current.',
    )
    const leader = demo.elect(majority)
    demo.write(leader, { op: 'put', key: 'color', value: 'blue' })
    waitUntil(cluster, 'the old leader has stepped down', () => oldLeader.status().role !== 'leader')
    const rejectedRead = cluster.act(oldLeader, () => oldLeader.read('color'))
    demo.check('the deposed leader has not served the read', unconfirmedRead.result === null)
    demo.check('the deposed leader rejects new reads', rejectedRead.dropped === 'no-leader')
    demo.narrate(
      `Node ${oldLeader.id} could not confirm its leadership, so it never served the read. It has stepped down and ` +
        'rejects new reads. Its store still has the stale value, red.',
    )
    demo.check('the store of the old leader is stale', oldLeader.store.get('color') === 'red')

    cluster.network.heal()
    demo.catchUp(leader)
    demo.narrate(`The network heals. ${readAndDescribe(demo, oldLeader, 'blue')}`)
    demo.check('the unconfirmed read never completes', unconfirmedRead.result === null)
  },
}

/** Reads `color` on a node, checks the value, and returns a sentence that describes the read. */
function readAndDescribe(demo: ScenarioContext, node: DemoNode, expected: string): string {
  const { cluster } = demo
  const start = cluster.now
  const read: Read = cluster.act(node, () => node.read('color'))
  waitUntil(
    cluster,
    `node ${node.id} completes the read`,
    () => read.result !== null || read.dropped !== null,
  )
  demo.check(`node ${node.id} reads ${expected}`, read.result?.value === expected)
  return (
    `Reading color on node ${node.id} (${node.status().role}) returns ${read.result?.value} after ` +
    `${cluster.now - start} ticks.`
  )
}
