/** The basic scenario with one task per node, on real timers. `RaftNode` runs the Ready loop that node.ts shows. */

import { join } from 'node:path'

import { bytesCodec, MemNetwork, MemStorage, MemTransport, RaftNode } from 'quorate'
import { WalStorage } from 'quorate/wal'

import { encodeCommand } from './command.ts'
import { KvStore } from './kv-store.ts'
import type { Write } from './output/text.ts'

/** @param directory - Holds the log of each node. Without it, the logs are in memory. */
export async function runInRealTime(
  count: number,
  directory: string | undefined,
  write: Write,
): Promise<void> {
  const ids = Array.from({ length: count }, (_, i) => i + 1)
  const network = new MemNetwork()
  const report = (text: string): void => write(`${performance.now().toFixed(0).padStart(6)} ms  ${text}`)

  const start = async (id: number) => {
    // The name of the cluster keeps a run with another size from opening this log.
    const options = { directory: join(directory ?? '', `node-${id}`), cluster: `demo-of-${count}`, node: id }
    const wal = directory === undefined ? null : await WalStorage.open({ ...options, segmentSize: 65_536 })
    const store = new KvStore()
    const node = await RaftNode.start({
      id,
      bootstrap: { voters: ids },
      storage: wal ?? new MemStorage(),
      transport: new MemTransport(network),
      stateMachine: store,
      codecs: { command: bytesCodec },
      electionTimeoutMs: 500,
      onStopped: () => wal?.close(),
    })
    report(`node ${id} starts, and its log ends at index ${node.status().lastIndex}`)
    return { node, store }
  }

  const starts = await Promise.allSettled(ids.map(start))
  const members = starts.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
  try {
    for (const result of starts) if (result.status === 'rejected') throw result.reason
    const { node: first } = members[0] as (typeof members)[number]
    report(`node ${await first.waitForLeader()} is the leader of term ${first.status().term} (§5.2)`)
    await first.propose(encodeCommand({ op: 'increment', key: 'runs', by: 1 }))
    report('a client has sent "increment runs by 1" to node 1, and it is committed (§5.3)')
    for (const { node, store } of members) {
      await node.barrier()
      report(`node ${node.id} has runs=${store.get('runs')}`)
    }
  } finally {
    await Promise.all(members.map(({ node }) => node.stop({ transfer: false })))
  }
}
