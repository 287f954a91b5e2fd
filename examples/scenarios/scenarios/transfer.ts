/** Leadership transfer avoids an election timeout, for example before a planned restart (thesis §3.10). */

import { waitUntil } from '../expect.ts'
import type { Scenario } from '../scenario.ts'

// The minimum election timeout.
const electionTick = 10

export const transfer: Scenario = {
  name: 'transfer',
  summary: 'the leader transfers leadership without an election timeout',
  nodes: { default: 3, allowed: [2, 3, 4, 5, 6, 7, 8, 9], reason: 'a transfer needs a target' },
  run(demo) {
    const { cluster } = demo
    const oldLeader = demo.elect()
    const { term } = oldLeader.status()
    demo.write(oldLeader, { op: 'put', key: 'color', value: 'red' })
    demo.catchUp(oldLeader)

    const target = cluster.pick(demo.others(oldLeader.id))
    const lastIndex = demo.append(oldLeader, { op: 'put', key: 'color', value: 'blue' })
    const start = cluster.now
    const { started } = oldLeader.transferLeadership(target.id)
    const { dropped } = cluster.act(oldLeader, () =>
      oldLeader.propose({ op: 'put', key: 'color', value: 'late' }),
    )
    demo.check('the transfer has started', started === target.id)
    demo.check('proposals are dropped during the transfer', dropped === 'transferring')
    demo.narrate(
      `Node ${oldLeader.id} appends put color=blue at index ${lastIndex}, then starts transferring leadership to node ` +
        `${target.id}. It drops new proposals so that the target can catch up. Clients can retry them ` +
        'on the next leader.',
    )

    waitUntil(cluster, 'the target leads', () => target.status().role === 'leader')
    const elapsed = cluster.now - start
    const { winners } = cluster.elections.get(target.status().term) ?? { winners: [] }
    demo.check('the transfer triggered the election', winners[0]?.reason === 'transfer')
    demo.check('the target leads the next term', target.status().term === term + 1)
    demo.check('the transfer took less than an election timeout', elapsed < electionTick)
    demo.narrate(
      `Once node ${target.id} has index ${lastIndex}, the leader sends it TimeoutNow. It skips pre-vote, and its ` +
        `peers vote even though they have a leader. It wins term ${term + 1} after ${elapsed} ticks; an election ` +
        `timeout takes at least ${electionTick}.`,
    )
    demo.write(target, { op: 'increment', key: 'leaders', by: 2 })
    demo.catchUp(target)
    demo.check('the old leader follows', oldLeader.status().leader === target.id)
    demo.checkValue('color', 'blue')
    demo.checkValue('leaders', '2')
  },
}
