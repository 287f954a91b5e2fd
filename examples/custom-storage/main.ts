/** Appends one command to a cluster of one node, and prints the commands of all runs. */

import { bootstrapBatch, RawNode } from 'quorate-raft'
import { LevelStorage } from './level-storage.ts'

const [directory = '.data/custom-storage'] = process.argv.slice(2)
const storage = await LevelStorage.open(directory)
if (storage.lastIndex() === 0) await storage.write(bootstrapBatch({ voters: [1] }))

const node = new RawNode({ id: 1, storage })
node.campaign()
// The node has no peers, so there are no messages to send.
while (node.hasReady()) {
  const ready = node.ready()
  await storage.write(ready)
  if (ready.snapshot !== null) throw new Error('Restore the snapshot here')
  for (const entry of ready.committedEntries)
    if (entry.type === 'EntryNormal' && entry.data !== null) console.log(new TextDecoder().decode(entry.data))
  node.advance(ready)
  if (ready.softState?.role === 'leader') node.propose(Buffer.from(`run at ${new Date().toISOString()}`))
}
await storage.close()
