/** A running cluster grows and replaces a member through joint consensus (thesis §4.3). */

import type { ConfChangeSingle, LogIndex, NodeId } from 'quorate-raft'
import type { ScenarioContext } from '../context.ts'
import { ExpectationError, waitUntil } from '../expect.ts'
import { formatList, formatNodes } from '../format.ts'
import type { DemoNode } from '../node.ts'
import type { Scenario } from '../scenario.ts'

export const membership: Scenario = {
  name: 'membership',
  summary: 'a cluster grows from 1 node to 3, then to 5, and replaces a member',
  nodes: { default: 1, allowed: [1], reason: 'the scenario adds the other nodes' },
  run(demo) {
    const { cluster } = demo
    const leader = demo.elect()
    demo.write(leader, { op: 'put', key: 'members', value: '1' })

    addVoters(demo, leader, [2, 3])
    demo.write(leader, { op: 'put', key: 'members', value: '3' })
    addVoters(demo, leader, [4, 5])
    demo.write(leader, { op: 'put', key: 'members', value: '5' })
    demo.catchUp(leader)

    const removed = cluster.pick(demo.others(leader.id))
    addLearners(demo, leader, [6])
    const changeIndex = changeMembership(demo, leader, [
      { type: 'AddNode', nodeId: 6 },
      { type: 'RemoveNode', nodeId: removed.id },
    ])
    cluster.remove(removed.id)
    demo.narrate(
      `Entry ${changeIndex} replaces node ${removed.id} with node 6 in a single joint change, with no intermediate ` +
        `configuration of four or six voters. Node ${removed.id} is then shut down.`,
    )
    const voters = [1, 2, 3, 4, 5, 6].filter((id) => id !== removed.id)
    demo.write(leader, { op: 'put', key: 'members', value: voters.join(',') })
    demo.catchUp(leader)
    for (const node of cluster.nodes) {
      const { confState } = node.status()
      demo.check(`node ${node.id} has the final voters`, formatList(confState.voters) === formatList(voters))
      demo.check(`node ${node.id} has no learners in its configuration`, confState.learners.length === 0)
    }
  },
}

/** Adds nodes as learners, then promotes them. */
function addVoters(demo: ScenarioContext, leader: DemoNode, ids: readonly NodeId[]): void {
  addLearners(demo, leader, ids)
  const before = leader.status().confState.voters
  const index = changeMembership(
    demo,
    leader,
    ids.map((nodeId) => ({ type: 'AddNode', nodeId })),
  )
  const after = leader.status().confState.voters
  demo.check(
    `${formatNodes(ids)} are voters`,
    ids.every((id) => after.includes(id)),
  )
  demo.narrate(
    `Entry ${index} promotes both. The joint configuration needs a majority of the old voters ` +
      `(${before.join(', ')}) and of the new voters (${after.join(', ')}) until the change completes (thesis §4.3).`,
  )
}

/** Adds learners and waits for them to catch up. A voter with no log could stall commits (thesis §4.2.1). */
function addLearners(demo: ScenarioContext, leader: DemoNode, ids: readonly NodeId[]): void {
  const joining = ids.map((id) => demo.cluster.add(id))
  const index = changeMembership(
    demo,
    leader,
    ids.map((nodeId) => ({ type: 'AddLearnerNode', nodeId })),
  )
  demo.catchUp(leader, joining)
  for (const node of joining)
    demo.check(`node ${node.id} is a learner`, node.status().confState.learners.includes(node.id))
  demo.narrate(
    `Entry ${index} adds ${formatNodes(ids)} as ${ids.length === 1 ? 'a learner' : 'learners'}. ` +
      'Learners receive the log but do not count toward the quorum (thesis §4.2.1).',
  )
}

/** Proposes a change and waits until the leader has applied it and left any joint configuration. */
function changeMembership(
  demo: ScenarioContext,
  leader: DemoNode,
  changes: readonly ConfChangeSingle[],
): LogIndex {
  const { index } = demo.cluster.act(leader, () => leader.proposeMembership(changes))
  if (index === undefined) throw new ExpectationError('the leader accepts the membership change')
  waitUntil(demo.cluster, 'the membership has changed', () => {
    const { applied, confState } = leader.status()
    return applied >= index && confState.votersOutgoing.length === 0
  })
  return index
}
