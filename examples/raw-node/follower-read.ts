/** A follower misses a write. Its local state lacks the write, but a linearizable read includes it. */

import { PendingReads } from './pending-reads.ts'
import { createCluster, encode } from './raw-cluster.ts'

const { members, settle, tick } = createCluster()
const [leader, follower] = members
const reads = new PendingReads()
follower.onApplied = (ready) => reads.update(ready, follower.applied)

follower.connected = false
leader.raw.propose(encode('x=1'))
settle()
follower.connected = true

console.log('local', follower.commands)
reads.start(follower.raw, (outcome) => {
  console.log(outcome, follower.commands)
})
tick(2)
