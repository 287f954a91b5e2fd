/**
 * One node with the state machine of the SQLite example, for scale.ts. It uses the framing of protocol.ts.
 *
 *     Request                                      Response fields
 *     (once a linearizable read has completed)     openMs, lastRow
 *     insert ROWS                                  lastRow
 *     restores                                     restores (the number of snapshots restored)
 */

import { randomBytes } from 'node:crypto'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { openNode } from 'quorate-raft/node'
import type { Application } from '../../examples/sqlite/schema.ts'
import { SqliteStateMachine } from '../../examples/sqlite/sqlite-state-machine.ts'
import { serve, settings } from './serve.ts'

const application: Application = {
  schema: 'CREATE TABLE IF NOT EXISTS items (id INTEGER PRIMARY KEY, value TEXT NOT NULL)',
  commands: { insert: ['INSERT INTO items (value) VALUES (@value)'] },
  // Unlike count(*), this does not scan the table.
  queries: { lastRow: 'SELECT max(id) AS lastRow FROM items' },
}
/** 1,000 characters in base64. */
const randomBytesPerRow = 750
const inFlight = 1024
let restores = 0

class CountingStateMachine extends SqliteStateMachine {
  override restoreFrom(snapshot: AsyncIterable<Uint8Array>): Promise<void> {
    restores++
    return super.restoreFrom(snapshot)
  }
}

mkdirSync(settings.directory, { recursive: true })
const startedAt = performance.now()
const stateMachine = new CountingStateMachine(join(settings.directory, 'data.sqlite'), application)
// Without a rate limit, only backpressure bounds the memory of a transfer.
const node = await openNode({
  ...settings,
  stateMachine,
  snapshots: { maxRate: Infinity },
  timeoutMs: 300_000,
})
const initial = await readLastRow()

await serve({ ...initial, openMs: performance.now() - startedAt }, { insert, restores: () => ({ restores }) })

async function insert(rows: number): Promise<object> {
  let remaining = rows
  const writer = async (): Promise<void> => {
    while (remaining-- > 0)
      await node.propose({
        name: 'insert',
        params: { value: randomBytes(randomBytesPerRow).toString('base64') },
      })
  }
  await Promise.all(Array.from({ length: inFlight }, writer))
  return readLastRow()
}

async function readLastRow(): Promise<object> {
  const [row] = await node.read({ name: 'lastRow' })
  return row as object
}
