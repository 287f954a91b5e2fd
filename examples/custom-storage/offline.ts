/**
 * Does for the storage of a stopped member what `quorate-raft inspect`, `recover` and `restore` do for a
 * directory. It asks for no confirmation, so follow quorate-raft/docs/guide/backup-and-recovery.md.
 */

import { createReadStream } from 'node:fs'
import { inspectLog, recoverCluster, restoreBackup } from 'quorate-raft/node'
import { SqliteStorage } from './sqlite-storage.ts'

const DATA = process.env['DATA'] || '.data/custom-storage'
const [command, name, file] = process.argv.slice(2)
const usage = 'Usage: node offline.ts inspect NAME | recover NAME | restore NAME FILE'
if (name === undefined) throw new Error(usage)

const storage = new SqliteStorage(`${DATA}/${name}`)
try {
  if (command === 'inspect') {
    const { lastTerm, lastIndex } = await inspectLog({ name, storage })
    console.log(`last entry: term ${lastTerm}, index ${lastIndex}`)
  } else if (command === 'recover') {
    await recoverCluster({ name, storage, acceptDataLoss: true })
    console.log(`Recovered ${name}`)
  } else if (command === 'restore' && file !== undefined) {
    await restoreBackup({ name, storage, backup: createReadStream(file) })
    console.log(`Restored ${name}`)
  } else {
    throw new Error(usage)
  }
} finally {
  storage.close()
}
