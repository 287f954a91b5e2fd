/** Starts a `RaftNode` on a storage and a transport of its own choice. */

import { MemNetwork, MemTransport } from 'quorate-raft'
import { RaftNode } from 'quorate-raft/cluster'
import { WalStorage } from 'quorate-raft/wal'
import { Seats } from './seats.ts'

const storage = await WalStorage.open({ directory: 'data/custom', cluster: 'seats', node: 'a' })
const node = await RaftNode.start({
  name: 'a',
  stateMachine: new Seats(),
  storage,
  transport: new MemTransport(new MemNetwork(), { address: 'a' }),
  onStopped: () => storage.close(), // The node stops the transport, but does not close the storage.
})
const { result } = await node.propose({ type: 'hold', seat: 'A1', customer: 'ann', ttlMs: 60_000 })
console.log(result.state)
await node.stop()
