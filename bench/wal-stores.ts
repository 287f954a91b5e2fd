/** Adapters for the stores in the WAL benchmark. */

import fs from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import type { EntryNormal, WriteBatch } from 'quorate'
import { nodeFileSystem, WalStorage } from 'quorate/wal'

/** Whether a batch is durable when the call returns or when its promise resolves. */
export type WriteMode = 'synchronous' | 'asynchronous'

export interface Store {
  readonly name: string
  /** Builds a batch starting at index `first` and returns a function that persists it. Only that function is timed. */
  readonly batch: (first: number) => () => void | Promise<void>
  close(): void | Promise<void>
}

export const entriesPerBatch = 100
export const entryBytes = 100

const payload = Uint8Array.from({ length: entryBytes }, (_, offset) => offset + 1)

export function createBatch(first: number): WriteBatch {
  const entries: EntryNormal[] = []
  for (let index = first; index < first + entriesPerBatch; index++)
    entries.push({ type: 'EntryNormal', term: 1, index, data: payload })
  return { hardState: { term: 1, vote: 1, commit: first - 1 }, entries, snapshot: null, mustSync: true }
}

export function openWal(directory: string, mode: WriteMode): Store {
  const storage = WalStorage.openSync({ directory, cluster: 'bench', node: 1 })
  return {
    name: 'quorate',
    batch: (first) => {
      const batch = createBatch(first)
      return mode === 'synchronous' ? () => storage.append(batch) : () => storage.write(batch)
    },
    close: () => storage.close(),
  }
}

/** Opens the baseline: synced writes of one batch's size to a zero-filled file. */
export function openRawFile(path: string, mode: WriteMode): Store {
  const size = 64 * 2 ** 20
  const file = fs.openSync(path, 'w+')
  const zeros = new Uint8Array(2 ** 20)
  for (let offset = 0; offset < size; offset += zeros.length)
    fs.writeSync(file, zeros, 0, zeros.length, offset)
  fs.fsyncSync(file)
  fs.closeSync(file)
  const syncedFile = nodeFileSystem.callSync({ op: 'open', path, mode: 'dsync' }) as number
  const bytes = new Uint8Array(10_368).fill(1)
  let offset = 0
  const nextPosition = (): number => {
    offset = offset + bytes.length > size - bytes.length ? 0 : offset + bytes.length
    return offset
  }
  return {
    name: 'raw file',
    batch: () => {
      const position = nextPosition()
      return mode === 'synchronous'
        ? () => void nodeFileSystem.callSync({ op: 'write', file: syncedFile, bytes, position })
        : () => writeAsync(syncedFile, bytes, position)
    },
    close: () => {
      fs.closeSync(syncedFile)
    },
  }
}

function writeAsync(file: number, bytes: Uint8Array, position: number): Promise<void> {
  return new Promise((resolve, reject) => {
    nodeFileSystem.call({ op: 'write', file, bytes, position }, (error) => {
      if (error === null) resolve()
      else reject(new Error('Cannot write to the raw file', { cause: error }))
    })
  })
}

/** The subset of the lmdb API used here. */
interface Lmdb {
  put(key: number, value: Uint8Array): unknown
  transactionSync(action: () => void): void
  transaction(action: () => void): Promise<void>
  close(): Promise<void>
}

/** Opens lmdb without overlapping sync, so that a completed commit is durable. */
export function openLmdb(path: string, mode: WriteMode): Store {
  const require = createRequire(join(process.cwd(), 'package.json'))
  const { open } = require('lmdb') as { open: (options: object) => Lmdb }
  const db = open({ path, encoding: 'binary', keyEncoding: 'uint32', overlappingSync: false })
  const putBatch = (first: number) => (): void => {
    for (let index = first; index < first + entriesPerBatch; index++) db.put(index, payload)
  }
  return {
    name: 'lmdb',
    batch: (first) => {
      const put = putBatch(first)
      return mode === 'synchronous' ? () => db.transactionSync(put) : () => db.transaction(put)
    },
    close: () => db.close(),
  }
}

/** The subset of the classic-level (LevelDB) API used here. */
interface Level {
  open(): Promise<void>
  batch(
    operations: readonly { type: 'put'; key: Uint8Array; value: Uint8Array }[],
    options: { sync: boolean },
  ): Promise<void>
  close(): Promise<void>
}

/** Opens LevelDB using the package installed in `folder`. */
export async function openLevel(folder: string, path: string): Promise<Store> {
  const { ClassicLevel } = requireFrom(folder, 'classic-level') as {
    ClassicLevel: new (path: string, options: object) => Level
  }
  const db = new ClassicLevel(path, { keyEncoding: 'view', valueEncoding: 'view' })
  await db.open()
  return {
    name: 'classic-level',
    batch: (first) => {
      const operations = Array.from({ length: entriesPerBatch }, (_, i) => {
        // Big-endian keys sort in index order.
        const key = new Uint8Array(8)
        new DataView(key.buffer).setUint32(4, first + i)
        return { type: 'put', key, value: payload } as const
      })
      return () => db.batch(operations, { sync: true })
    },
    close: () => db.close(),
  }
}

/** The subset of the better-sqlite3 API used here. */
interface Sqlite {
  pragma(text: string): unknown
  exec(text: string): unknown
  prepare(text: string): { run(...values: readonly unknown[]): unknown }
  transaction(action: (first: number) => void): (first: number) => void
  close(): void
}

/** Opens SQLite in WAL mode with a sync per commit, using the package installed in `folder`. */
export function openSqlite(folder: string, path: string): Store {
  const Database = requireFrom(folder, 'better-sqlite3') as new (path: string) => Sqlite
  const db = new Database(path)
  db.pragma('journal_mode = WAL')
  db.pragma('synchronous = FULL')
  db.exec('CREATE TABLE log (log_index INTEGER PRIMARY KEY, data BLOB NOT NULL)')
  const insert = db.prepare('INSERT INTO log VALUES (?, ?)')
  const write = db.transaction((first) => {
    for (let index = first; index < first + entriesPerBatch; index++) insert.run(index, payload)
  })
  return {
    name: 'better-sqlite3',
    batch: (first) => () => write(first),
    close: () => {
      db.close()
    },
  }
}

function requireFrom(folder: string, name: string): unknown {
  return createRequire(join(folder, 'package.json'))(name)
}
