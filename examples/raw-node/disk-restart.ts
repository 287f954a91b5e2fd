/**
 * Starts a cluster of one node three times on the same files, and adds 5 each time. The totals are 5, 10 and
 * 15. Without the option `applied`, they would be 5, 15 and 30.
 *
 * The index grows by two at each start, because each new leader appends an empty entry.
 */

import { mkdtempSync } from 'node:fs'
import { bootstrapBatch, RawNode } from 'quorate-raft'
import { WalStorage } from 'quorate-raft/wal'
import { DiskCounter } from './disk-counter.ts'
import { encode } from './raw-counter.ts'
import { type Application, createReadyLoop } from './ready-loop.ts'

const directory = mkdtempSync('demo-')

for (const start of [1, 2, 3]) {
  const storage = await WalStorage.open({ directory: `${directory}/log`, cluster: 'sum', node: 1 })
  if (start === 1) await storage.write(bootstrapBatch({ voters: [1] }))
  const machine = new DiskCounter(`${directory}/counter.db`)

  // The log's snapshot is newer than the database at the first start, and after a follower has stored the
  // leader's snapshot and crashed before restoring it.
  const snapshot = storage.snapshot()
  if (snapshot !== 'temporarily-unavailable' && snapshot.index > machine.state.applied)
    machine.restore(snapshot)
  const raw = new RawNode({ id: 1, storage, applied: machine.state.applied })

  const app: Application = {
    restore: (saved) => machine.restore(saved),
    apply: (entry) => machine.apply(entry),
    afterReady: async () => {},
  }
  const transport = { send() {} } // There are no other nodes.
  const loop = createReadyLoop(raw, storage, transport, app, (error) => {
    throw error
  })

  raw.campaign()
  loop.schedule()
  await loop.idle()
  raw.propose(encode(5))
  loop.schedule()
  await loop.idle()
  console.log(machine.state)
  machine.close()
  await storage.close()
}
