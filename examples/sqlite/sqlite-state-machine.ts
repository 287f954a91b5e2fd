import { closeSync, fsync, openSync, read } from 'node:fs'
import { open, rename, rm, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { promisify } from 'node:util'
import Database from 'better-sqlite3'
import {
  type ApplyContext,
  CommandRejectedError,
  type DurableStateMachine,
  type SnapshotView,
} from 'quorate-raft/cluster'

/** All the SQL of an application. It must be deterministic, and the same on every node. */
export interface Application {
  /** Runs whenever the database is opened, so use `IF NOT EXISTS`. */
  readonly schema: string
  /** The statements of each command, which run atomically. `@now` is the replicated time in milliseconds. */
  readonly commands: Readonly<Record<string, readonly string[]>>
  readonly queries: Readonly<Record<string, string>>
}

/**
 * Names a command or a query. An unknown command stops the node, because a newer node may have applied it.
 */
export interface Call {
  readonly name: string
  readonly params?: Readonly<Record<string, unknown>>
}

const chunkBytes = 256 * 1024

/** Applies named commands to a SQLite file. The result of a command is the rows of its last statement. */
export class SqliteStateMachine implements DurableStateMachine<Call, unknown[], Call, unknown[]> {
  readonly #path: string
  readonly #application: Application
  #connection: ReturnType<typeof connect>

  /** Opens or creates the database. Its directory must exist. */
  constructor(path: string, application: Application) {
    this.#path = path
    this.#application = application
    this.#connection = connect(path, application)
  }

  apply({ name, params }: Call, { timestamp }: ApplyContext): unknown[] {
    const { db, commands, runInSavepoint } = this.#connection
    const statements = lookUp(commands, name)
    try {
      return runInSavepoint(statements, { ...params, now: timestamp })
    } catch (error) {
      throw db.inTransaction ? toRejection(error) : error
    }
  }

  query({ name, params }: Call): unknown[] {
    try {
      return lookUp(this.#connection.queries, name).all({ ...params })
    } catch (error) {
      throw toRejection(error)
    }
  }

  load(): [string, Uint8Array][] {
    return this.#connection.db.prepare<[], [string, Uint8Array]>('SELECT key, value FROM raft').raw().all()
  }

  begin(): void {
    this.#connection.db.exec('BEGIN IMMEDIATE')
  }

  commit(records: ReadonlyMap<string, Uint8Array | null>): void {
    const { db, putRecord, deleteRecord } = this.#connection
    for (const [key, value] of records) {
      if (value === null) deleteRecord.run(key)
      else putRecord.run(key, value)
    }
    db.exec('COMMIT')
  }

  rollback(): void {
    this.#connection.db.exec('ROLLBACK')
  }

  /**
   * Syncs SQLite's WAL, which `synchronous = NORMAL` skips at commit. A checkpoint would too, but a reader
   * can block it.
   */
  sync(): Promise<void> {
    return promisify(fsync)(this.#connection.walFd)
  }

  /**
   * Streams the database file. Without checkpoints it does not change, because later commits go to SQLite's
   * WAL.
   */
  snapshot(): SnapshotView {
    const { db, fd } = this.#connection
    const [wal] = db.pragma('wal_checkpoint(PASSIVE)') as [
      { busy: number; log: number; checkpointed: number },
    ]
    if (wal.busy !== 0 || wal.checkpointed !== wal.log)
      throw new Error(`Cannot checkpoint ${this.#path}: another connection is using it`)
    db.pragma('wal_autocheckpoint = 0')

    // `close` releases the descriptor, and the operating system may then assign its number to another file.
    const assertOpen = (): void => {
      if (!db.open) throw new Error('The database was closed or replaced during the snapshot')
    }
    return {
      async *serialize() {
        for (let position = 0; ;) {
          assertOpen()
          const chunk = await promisify(read)(fd, Buffer.alloc(chunkBytes), 0, chunkBytes, position).finally(
            assertOpen,
          )
          if (chunk.bytesRead === 0) return
          position += chunk.bytesRead
          yield chunk.buffer.subarray(0, chunk.bytesRead)
        }
      },
      release: () => void (db.open && db.pragma('wal_autocheckpoint = 1000')),
    }
  }

  async restoreFrom(snapshot: AsyncIterable<Uint8Array>): Promise<void> {
    const path = this.#path
    await writeFile(`${path}.restore`, snapshot)
    await syncPath(`${path}.restore`, 'r+') // Windows syncs only a file that is open for writing.
    this.close()
    for (const suffix of ['-wal', '-shm']) await rm(path + suffix, { force: true })
    await rename(`${path}.restore`, path)
    if (process.platform !== 'win32') await syncPath(dirname(path), 'r') // Windows cannot sync a directory.
    this.#connection = connect(path, this.#application)
  }

  close(): void {
    const { db, fd, walFd } = this.#connection
    if (!db.open) return
    db.close()
    closeSync(fd)
    closeSync(walFd)
  }
}

function connect(path: string, { schema, commands, queries }: Application) {
  const db = new Database(path)
  db.pragma('journal_mode = WAL')
  db.pragma('synchronous = NORMAL') // Raft's log is durable, and replays the commits that a power loss discards.
  db.pragma('journal_size_limit = 16777216') // Shrinks the WAL after a snapshot.
  db.exec(`CREATE TABLE IF NOT EXISTS raft (key TEXT PRIMARY KEY, value BLOB) WITHOUT ROWID; ${schema}`)

  const prepare = (sql: string) => db.prepare<[object]>(sql)
  const prepareQuery = (sql: string) => {
    const statement = prepare(sql)
    if (statement.readonly) return statement
    throw new Error(`A query must not write: ${sql}`)
  }

  return {
    db,
    commands: new Map(Object.entries(commands).map(([name, sql]) => [name, sql.map(prepare)])),
    queries: new Map(Object.entries(queries).map(([name, sql]) => [name, prepareQuery(sql)])),
    putRecord: db.prepare('REPLACE INTO raft VALUES (?, ?)'),
    deleteRecord: db.prepare('DELETE FROM raft WHERE key = ?'),
    runInSavepoint: db.transaction((statements: Database.Statement<[object]>[], params: object) => {
      const results = statements.map((each) => (each.reader ? each.all(params) : void each.run(params)))
      return results.at(-1) ?? []
    }),
    // Stays open for snapshots, because closing any descriptor of the file would release SQLite's POSIX
    // locks.
    fd: openSync(path, 'r'),
    walFd: openSync(`${path}-wal`, 'r+'), // `sync` must work even if the process runs out of descriptors.
  }
}

function lookUp<T>(statements: ReadonlyMap<string, T>, name: string): T {
  const statement = statements.get(name)
  if (statement === undefined) throw new Error(`The application has no statement named ${name}`)
  return statement
}

/**
 * Converts the errors that every replica gets for the same input. Any other, such as a full disk or a busy
 * database, occurs on this node alone and must stop it: rejecting the command would make the node diverge.
 */
function toRejection(error: unknown): unknown {
  if (error instanceof Database.SqliteError && /^SQLITE_(CONSTRAINT|MISMATCH|TOOBIG|ERROR$)/.test(error.code))
    return new CommandRejectedError(error.code, { message: error.message })
  if (error instanceof RangeError || error instanceof TypeError)
    return new CommandRejectedError('INVALID_PARAMETERS', { message: error.message })
  return error
}

async function syncPath(path: string, flags: 'r' | 'r+'): Promise<void> {
  const file = await open(path, flags)
  try {
    await file.sync()
  } finally {
    await file.close()
  }
}
