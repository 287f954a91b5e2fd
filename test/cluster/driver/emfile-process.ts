/** A child process of real-io.test.ts. It has no free file descriptor when a snapshot is due. */

import { closeSync, openSync } from 'node:fs'
import { devNull } from 'node:os'
import { MemNetwork, MemTransport } from 'quorate-raft'
import { RaftNode } from 'quorate-raft/cluster'
import { WalStorage } from 'quorate-raft/wal'
import { deferred } from '../../../src/common/time/async.ts'

const directory = process.argv[2]!
const storage = await WalStorage.open({
  directory,
  cluster: 'test',
  node: 1,
  segmentSize: 65_536,
  onWarning() {},
})
const warned = deferred<string>()
let count = 0
const node = await RaftNode.start<string, number>({
  id: 1,
  storage,
  transport: new MemTransport(new MemNetwork()),
  stateMachine: { apply: () => ++count, snapshot: () => new Uint8Array(), restore() {} },
  bootstrap: { voters: [1] },
  snapshots: { everyEntries: 10 },
  timeoutMs: Infinity,
  logger: { info() {}, warn: (_, message) => warned.resolve(message), error() {} },
})
await node.barrier()
const snapshotTaken = new Promise((resolve) => node.once('snapshotTaken', resolve))

const descriptors: number[] = []
try {
  for (;;) descriptors.push(openSync(devNull, 'r'))
} catch {
  // The limit is reached.
}
for (let i = 0; i < 10; i++) await node.propose('during')
const warning = await warned.promise
for (const descriptor of descriptors) closeSync(descriptor)

await Promise.race([snapshotTaken, node.stopped])
const { result: commands } = await node.propose('after')
await node.stop()
await storage.close()
process.stdout.write(JSON.stringify({ warning, commands }))
