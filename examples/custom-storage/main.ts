/**
 * Runs the members `a`, `b` and `c` of a cluster on SQLite, or only the named ones.
 *
 * Usage: node main.ts [NAME...]
 */

import { map } from 'quorate-raft/machines'
import { openNode } from 'quorate-raft/node'
import { SqliteStorage } from './sqlite-storage.ts'

const { MEMBERS, CLUSTER_SECRET } = process.env
const DATA = process.env['DATA'] || '.data/custom-storage'
const onOneHost = { a: '127.0.0.1:7100', b: '127.0.0.1:7101', c: '127.0.0.1:7102' }
const members = MEMBERS === undefined ? onOneHost : (JSON.parse(MEMBERS) as Record<string, string>)

async function runMember(name: string): Promise<void> {
  const storage = new SqliteStorage(`${DATA}/${name}`)
  const node = await openNode({
    name,
    members,
    secret: CLUSTER_SECRET,
    storage,
    machines: { flags: map<boolean>() },
    onStopped: () => storage.close(),
  }).catch((error: unknown) => {
    storage.close()
    throw error
  })
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => void node.stop())
  console.log(`${name} has started`)
  await node.stopped // Rejects after a fatal error.
}

const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(members)
await Promise.all(names.map(runMember))
