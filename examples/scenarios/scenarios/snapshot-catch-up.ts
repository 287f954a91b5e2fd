/** A follower that needs compacted entries receives a snapshot instead (§7). */

import { waitUntil } from '../expect.ts'
import type { Scenario } from '../scenario.ts'

const visits = 5

export const snapshotCatchUp: Scenario = {
  name: 'snapshot-catch-up',
  summary: 'a follower misses entries that are then compacted, and receives a snapshot',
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
    const { lastIndex: lastIndexBefore } = lagging.status()
    cluster.network.mute(lagging.id)
    demo.narrate(`Node ${lagging.id} is disconnected. Its log ends at index ${lastIndexBefore}.`)
    demo.write(
      leader,
      ...Array.from({ length: visits }, () => ({ op: 'increment', key: 'visits', by: 1 }) as const),
    )
    demo.catchUp(leader, demo.others(lagging.id))

    const snapshotIndex = Math.max(...demo.others(lagging.id).map((node) => node.compact()))
    demo.narrate(
      `To bound their logs, the other nodes take a snapshot at index ${snapshotIndex} and discard the ` +
        'entries that it covers (§7).',
    )

    let snapshotsSent = 0
    // Drop only the first snapshot.
    const stopDropping = cluster.network.drop(({ type }) => type === 'MsgSnap' && snapshotsSent++ === 0)
    cluster.network.unmute(lagging.id)
    waitUntil(cluster, `node ${lagging.id} has a snapshot`, () => lagging.installedSnapshot !== null)
    stopDropping()
    demo.check('the first snapshot was lost, and one more was sent', snapshotsSent === 2)
    demo.check(
      'the installed snapshot is at the compaction index',
      lagging.installedSnapshot === snapshotIndex,
    )
    demo.narrate(
      `Node ${lagging.id} reconnects. The leader no longer has the missing entries, so it sends the snapshot. ` +
        'The first attempt is lost; the transport reports the failure, and the leader retries.',
    )

    demo.narrate(
      `Node ${lagging.id} installs the snapshot and reaches index ${snapshotIndex} without replaying ${snapshotIndex - lastIndexBefore} entries.`,
    )
    demo.checkValue('visits', String(visits), [lagging])
    demo.write(leader, { op: 'put', key: 'color', value: 'blue' })
    demo.catchUp(leader)
    demo.check(
      `the log of node ${lagging.id} starts after the snapshot`,
      lagging.status().firstIndex === snapshotIndex + 1,
    )
    demo.check('the leader is unchanged', cluster.leader()?.id === leader.id)
    demo.checkValue('visits', String(visits))
    demo.checkValue('color', 'blue')
  },
}
