/**
 * A `DurableStateMachine` whose database is a single file. The program starts a node twice. The second start
 * does not apply 5 again, because the database already contains that command.
 */

import { existsSync, readFileSync } from 'node:fs'
import { open, rename, writeFile } from 'node:fs/promises'
import { deserialize, serialize } from 'node:v8'
import type { DurableStateMachine } from 'quorate-raft/cluster'
import { openNode } from 'quorate-raft/node'

const directory = 'data/stored-total'
const file = `${directory}/database`

interface Database {
  total: number
  records: Map<string, Uint8Array>
}

function readDatabase(): Database {
  return existsSync(file) ? (deserialize(readFileSync(file)) as Database) : { total: 0, records: new Map() }
}

class StoredTotal implements DurableStateMachine<number, number> {
  data = readDatabase()
  load() {
    return this.data.records
  }
  begin() {} // Changes stay in memory until the commit.
  apply(amount: number) {
    console.log('applying', amount)
    this.data.total += amount
    return this.data.total
  }
  async commit(records: ReadonlyMap<string, Uint8Array | null>) {
    for (const [key, value] of records)
      if (value === null) this.data.records.delete(key)
      else this.data.records.set(key, value)
    await writeFile(`${file}.new`, serialize(this.data), { flush: true, mode: 0o600 })
    await rename(`${file}.new`, file) // Replaces the total and the records together.
  }
  rollback() {
    this.data = readDatabase()
  }
  async sync() {
    if (process.platform === 'win32') return // Windows cannot sync a directory.
    const handle = await open(directory) // Syncing the directory makes the rename durable.
    await handle.sync().finally(() => handle.close())
  }
  snapshot() {
    return serialize(this.data.total)
  }
  restore(snapshot: Uint8Array) {
    this.data.total = deserialize(snapshot) as number
  }
}

for (const amount of [5, 10]) {
  const node = await openNode({ name: 'a', directory, stateMachine: new StoredTotal() })
  console.log('total', (await node.propose(amount)).result)
  await node.stop()
}
