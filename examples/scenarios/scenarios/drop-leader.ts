/** Committed entries survive the loss of a leader; uncommitted entries may not (§5.4, figure 3). */

import { RaftError } from 'quorate-raft'
import { encodeCommand } from '../command.ts'
import { waitUntil } from '../expect.ts'
import type { Scenario } from '../scenario.ts'

export const dropLeader: Scenario = {
  name: 'drop-leader',
  summary: 'the leader is disconnected, is replaced, and rejoins as a follower',
  nodes: { default: 3, allowed: [3, 4, 5, 6, 7, 8, 9], reason: 'a majority must remain without the leader' },
  run(demo) {
    const { cluster } = demo
    const oldLeader = demo.elect()
    const { term } = oldLeader.status()
    demo.write(oldLeader, { op: 'put', key: 'kept', value: 'yes' })
    demo.catchUp(oldLeader)

    cluster.network.mute(oldLeader.id)
    const lostIndex = demo.append(oldLeader, { op: 'put', key: 'lost', value: 'yes' })
    demo.narrate(
      `The leader, node ${oldLeader.id}, is disconnected from its peers. A client sends it put lost=yes. It appends ` +
        `the entry at index ${lostIndex} but cannot replicate it.`,
    )
    const leader = demo.elect(demo.others(oldLeader.id))
    demo.check('the new leader has a later term', leader.status().term > term)
    demo.write(leader, { op: 'put', key: 'after', value: 'yes' })
    waitUntil(cluster, 'the old leader has stepped down', () => oldLeader.status().role !== 'leader')
    demo.check('the write to the old leader is not committed', oldLeader.status().commit < lostIndex)
    demo.narrate(
      `Meanwhile, node ${oldLeader.id} has had no response from a majority for an election timeout. It steps down ` +
        'so that clients stop sending it writes that it cannot commit (thesis §6.2).',
    )

    cluster.network.unmute(oldLeader.id)
    demo.catchUp(leader)
    const { role, leader: leaderId } = oldLeader.status()
    demo.check('the old leader follows the new one', role === 'follower' && leaderId === leader.id)
    demo.narrate(
      `Node ${oldLeader.id} reconnects as a follower in term ${leader.status().term}. Its entry ${lostIndex} conflicts with ` +
        'the new leader’s log and is overwritten (§5.3); that write was never acknowledged. Committed entries ' +
        'survive, because only a node that has all of them can win an election (§5.4.1).',
    )
    demo.checkValue('kept', 'yes')
    demo.checkValue('lost', null)
    demo.checkValue('after', 'yes')
  },
  async runInRealTime(demo) {
    const oldLeader = await demo.elect()
    const { node } = oldLeader
    const runs = await demo.write(oldLeader, { op: 'increment', key: 'runs', by: 1 })

    demo.network.isolate(node.id)
    demo.narrate(`node ${node.id} is disconnected, and a client sends it "put lost=yes"`)
    // The client gives up before the node reconnects. The node would otherwise pass the command on to the new
    // leader.
    const lost = node.propose(encodeCommand({ op: 'put', key: 'lost', value: 'yes' }), { timeoutMs: 300 })
    const error: unknown = await lost.catch((thrown: unknown) => thrown)
    demo.check('the write to the old leader is not acknowledged', error instanceof RaftError)
    demo.narrate(`the call fails with ${(error as RaftError).code}`)
    await demo.write(await demo.elect(demo.others(oldLeader)), { op: 'put', key: 'after', value: 'yes' })
    await demo.waitFor('the old leader has stepped down', () => node.status().role !== 'leader')
    demo.narrate(`node ${node.id} has stepped down, because no majority responds (thesis §6.2)`)

    demo.network.heal()
    demo.narrate(`node ${node.id} reconnects, and its uncommitted entry is overwritten (§5.3)`)
    await demo.checkValues({ lost: null, after: 'yes', runs })
  },
}
