/** Two candidates tie. Randomized timeouts break the tie in a later term (§5.2). */

import type { Cluster } from '../cluster.ts'
import { waitUntil } from '../expect.ts'
import { formatList, formatNodes } from '../format.ts'
import type { Scenario } from '../scenario.ts'

export const splitVote: Scenario = {
  name: 'split-vote',
  summary: 'two candidates tie, and a later term elects a leader',
  nodes: { default: 4, allowed: [4, 6, 8], reason: 'a tie needs an even number of voters' },
  // Without pre-vote, both candidates enter term 1 immediately.
  raft: { preVote: false },
  run(demo) {
    const { cluster } = demo
    const first = cluster.pick(cluster.nodes)
    const second = cluster.pick(demo.others(first.id))
    const voters = demo.others(first.id, second.id)
    for (const [i, { id }] of voters.entries()) {
      const slowerCandidate = i < voters.length / 2 ? second : first
      cluster.network.setLatency(slowerCandidate.id, id, 2)
    }

    cluster.act(first, () => first.campaign())
    cluster.act(second, () => second.campaign())
    demo.narrate(
      `Nodes ${formatList([first.id, second.id])} start an election in the same tick and vote for themselves. Each reaches half ` +
        'of the other nodes first, and a node votes only once per term (§5.2).',
    )

    waitUntil(cluster, 'both elections are lost', () =>
      cluster.nodes.every((node) => node.status().role === 'follower'),
    )
    const half = cluster.nodes.length / 2
    const election = cluster.elections.get(1)
    demo.check('term 1 has no leader', election?.winners.length === 0 && cluster.leader() === null)
    for (const { id } of [first, second])
      demo.check(`node ${id} has half of the votes`, election?.votes.get(id)?.length === half)
    demo.narrate(
      `Term 1: ${formatVotes(cluster, 1)}. ${half} of ${2 * half} is not a majority, so this term has no ` +
        'leader.',
    )

    cluster.network.resetLatencies()
    const leader = demo.elect(cluster.nodes, 1)
    const { term } = leader.status()
    demo.check('a later term has a leader', term > 1)
    demo.narrate(
      `Each node had picked a new random timeout, which broke the tie. ` +
        `Term ${term}: ${formatVotes(cluster, term)}.`,
    )

    demo.write(leader, { op: 'put', key: 'decided', value: `term${term}` })
    demo.catchUp(leader)
    demo.checkValue('decided', `term${term}`)
  },
}

function formatVotes(cluster: Cluster, term: number): string {
  const votes = [...(cluster.elections.get(term)?.votes ?? [])]
  return formatList(
    votes.map(([candidate, voters]) => {
      const ids = [...voters].sort((a, b) => a - b)
      return `${formatNodes(ids)} ${ids.length === 1 ? 'votes' : 'vote'} for node ${candidate}`
    }),
  )
}
