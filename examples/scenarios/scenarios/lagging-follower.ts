/** A majority keeps committing while one follower is disconnected (§5.3, §5.5). */

import { waitUntil } from '../expect.ts'
import type { Member } from '../real-time.ts'
import type { Scenario } from '../scenario.ts'

export const laggingFollower: Scenario = {
  name: 'lagging-follower',
  summary: 'a disconnected follower misses writes, then catches up from the log',
  nodes: {
    default: 3,
    allowed: [3, 4, 5, 6, 7, 8, 9],
    reason: 'a majority must remain without one follower',
  },
  run(demo) {
    const { cluster } = demo
    const leader = demo.elect()
    demo.write(leader, { op: 'put', key: 'color', value: 'red' })
    demo.catchUp(leader)

    const lagging = cluster.pick(demo.others(leader.id))
    const before = lagging.status()
    cluster.network.mute(lagging.id)
    demo.narrate(`Node ${lagging.id} is disconnected after applying index ${before.applied}.`)
    demo.write(
      leader,
      { op: 'put', key: 'color', value: 'green' },
      { op: 'increment', key: 'visits', by: 1 },
      { op: 'increment', key: 'visits', by: 1 },
    )
    demo.catchUp(leader, demo.others(lagging.id))
    waitUntil(cluster, 'the disconnected node times out', () => lagging.status().role !== 'follower')
    demo.check('the disconnected node has missed the writes', lagging.status().applied === before.applied)
    demo.check('pre-vote has not raised its term', lagging.status().term === before.term)
    demo.narrate(
      `Node ${lagging.id} times out and requests pre-votes. It gets no response, so it stays in term ` +
        `${before.term} and will not disrupt the leader when it returns (thesis §9.6).`,
    )

    cluster.network.unmute(lagging.id)
    const reconnectedAt = cluster.now
    demo.catchUp(leader)
    demo.narrate(
      `Node ${lagging.id} reconnects and rejects the next append, because earlier entries are missing. The leader ` +
        `backs up to index ${before.lastIndex}, where the logs match, and resends the rest (§5.3). ` +
        `The follower catches up in ${cluster.now - reconnectedAt} ticks.`,
    )
    demo.check('the leader is unchanged', cluster.leader()?.id === leader.id)
    demo.check('the term is unchanged', leader.status().term === before.term)
    demo.checkValue('color', 'green')
    demo.checkValue('visits', '2')
  },
  async runInRealTime(demo) {
    const leader = await demo.elect()
    const runs = await demo.write(leader, { op: 'increment', key: 'runs', by: 1 })
    await demo.write(leader, { op: 'put', key: 'color', value: 'red' })
    await demo.checkValues({ color: 'red' })

    const { node: lagging, store } = demo.others(leader)[0] as Member
    demo.network.isolate(lagging.id)
    demo.narrate(`node ${lagging.id} is disconnected after applying index ${lagging.status().applied}`)
    await demo.write(leader, { op: 'put', key: 'color', value: 'green' })
    await demo.waitFor('the disconnected node times out', () => lagging.status().role === 'pre-candidate')
    demo.check('the disconnected node has missed the write', store.get('color') === 'red')
    demo.narrate(`node ${lagging.id} still has color=red, and gets no pre-votes (thesis §9.6)`)

    demo.network.heal()
    demo.narrate(`node ${lagging.id} reconnects, and the leader resends the missing entries (§5.3)`)
    await demo.checkValues({ color: 'green', runs })
  },
}
