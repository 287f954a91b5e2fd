/** A member like those of main.ts, with TLS, a restricted client and a short log. */

import { map } from 'quorate-raft/machines'
import { openNode, type TlsFiles } from 'quorate-raft/node'
import { SqliteStorage } from '../sqlite-storage.ts'

const { NAME, DATA, MEMBERS, TLS } = process.env
const storage = new SqliteStorage(`${DATA}/${NAME}`)
const node = await openNode({
  name: NAME!,
  members: JSON.parse(MEMBERS!) as Record<string, string>,
  tls: JSON.parse(TLS!) as TlsFiles,
  permissions: { writer: { values: 'write' } },
  storage,
  machines: { values: map<number>(), flags: map<boolean>() },
  // A short log makes a restarted member need the leader's snapshot.
  snapshots: { everyEntries: 10, trailingEntries: 3, minRatio: 0 },
  onStopped: () => storage.close(),
})
process.on('SIGTERM', () => void node.stop())
await node.stopped
