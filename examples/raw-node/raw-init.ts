/** Bootstraps the storage of one initial voter. Run it once per node, before the first start. */

import { bootstrapBatch } from 'quorate-raft'
import { WalStorage } from 'quorate-raft/wal'

const id = Number(process.argv[2])
const storage = await WalStorage.open({ directory: `data/raw-${id}`, cluster: 'sum', node: id })
await storage.write(bootstrapBatch({ voters: [1, 2, 3] }))
await storage.close()
