import { fstatSync, fsync, statSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import Database from 'better-sqlite3'
import { CommandRejectedError, type SnapshotView } from 'quorate-raft/cluster'
import { expect, onTestFinished, test, vi } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary.ts'
import { type Application, type Call, SqliteStateMachine } from '../sqlite-state-machine.ts'

// `spy: true` would also wrap the methods of `ReadStream`, and streams would never open in the other files of
// this worker.
vi.mock(import('node:fs'), async (importOriginal) => {
  const fs = await importOriginal()
  return { ...fs, fsync: vi.fn(fs.fsync) as unknown as typeof fs.fsync }
})

const application: Application = {
  schema: 'CREATE TABLE IF NOT EXISTS items (id INTEGER PRIMARY KEY, data BLOB, at INTEGER) STRICT',
  commands: {
    add: ['INSERT INTO items VALUES (@id, zeroblob(@size), @now) RETURNING id, at'],
    addTwice: ['INSERT INTO items (id) VALUES (@id)', 'INSERT INTO items (id) VALUES (@id)'],
    addOrRollBack: ['INSERT OR ROLLBACK INTO items (id) VALUES (@id)'],
    parse: ['SELECT json(@text)'],
  },
  queries: { ids: 'SELECT id FROM items' },
}
const context = { revision: 2, term: 1, timestamp: 1234, elapsed: 0, version: 1 }
const add = (id: unknown, size = 1): Call => ({ name: 'add', params: { id, size } })

function create(app = application) {
  const path = join(temporaryDirectory(), 'test.db')
  const machine = new SqliteStateMachine(path, app)
  onTestFinished(() => machine.close())
  const run = (call: Call, records = new Map<string, Uint8Array | null>()): unknown[] => {
    machine.begin()
    const result = machine.apply(call, context)
    machine.commit(records)
    return result
  }
  /** Opens another connection, whose read transaction keeps later commits from being checkpointed. */
  const startReader = (): Database.Database => {
    const reader = new Database(path)
    onTestFinished(() => void reader.close())
    reader.exec('BEGIN; SELECT * FROM items')
    return reader
  }
  return { path, machine, run, startReader, ids: () => machine.query({ name: 'ids' }) }
}

const chunksOf = (view: SnapshotView) => view.serialize() as AsyncGenerator<Uint8Array>

test('binds @now to the replicated time, whatever the caller sends', () => {
  expect(create().run({ name: 'add', params: { id: 1, size: 1, now: 5 } })).toEqual([{ id: 1, at: 1234 }])
})

test.each<[string, Call]>([
  ['SQLITE_CONSTRAINT_PRIMARYKEY', { name: 'addTwice', params: { id: 2 } }],
  ['SQLITE_MISMATCH', add('text')],
  ['SQLITE_TOOBIG', add(2, 2 ** 40)],
  ['SQLITE_ERROR', { name: 'parse', params: { text: '{' } }],
  ['INVALID_PARAMETERS', { name: 'add' }],
  ['INVALID_PARAMETERS', add({})],
])('rejects a command with %s, and keeps the rest of the batch', (reason, call) => {
  const { machine, ids } = create()
  machine.begin()
  machine.apply(add(1), context)
  expect(() => machine.apply(call, context)).toThrow(
    expect.objectContaining({ code: 'ERR_COMMAND_REJECTED', reason }),
  )
  machine.commit(new Map())
  expect(ids()).toEqual([{ id: 1 }])
})

test.each<[string, Call, RegExp]>([
  ['a full disk', add(2, 1e6), /disk is full/],
  ['a statement that rolls back the batch', { name: 'addOrRollBack', params: { id: 1 } }, /UNIQUE/],
  ['an unknown command', { name: 'newer' }, /no statement named newer/],
])('fails instead of rejecting the command after %s', (_, call, message) => {
  const { machine } = create({ ...application, schema: `${application.schema}; PRAGMA max_page_count = 20` })
  machine.begin()
  machine.apply(add(1), context)
  expect(() => machine.apply(call, context)).toThrow(
    expect.toSatisfy(
      (error: Error) => !(error instanceof CommandRejectedError) && message.test(error.message),
    ),
  )
})

test('refuses a query that writes', () => {
  const queries = { clear: 'DELETE FROM items RETURNING id' }
  expect(() => create({ ...application, queries })).toThrow('A query must not write')
})

test('stores and deletes records together with the batch', () => {
  const { machine, run, ids } = create()
  const value = Buffer.from('value')
  run(add(1), new Map(Object.entries({ kept: value, deleted: value })))
  run(add(2), new Map([['deleted', null]]))
  machine.begin()
  machine.apply(add(3), context)
  machine.rollback()
  expect(machine.load()).toEqual([['kept', value]])
  expect(ids()).toEqual([{ id: 1 }, { id: 2 }])
})

test("syncs SQLite's WAL even if a reader prevents a checkpoint", async () => {
  const { path, machine, run, startReader } = create()
  startReader()
  run(add(1))
  const synced: number[] = []
  vi.mocked(fsync).mockImplementationOnce((fd, done) => {
    synced.push(fstatSync(fd).ino)
    done(new Error('EIO'))
  })
  await expect(machine.sync()).rejects.toThrow('EIO')
  expect(synced).toEqual([statSync(`${path}-wal`).ino])
})

test('refuses a snapshot while a reader prevents a checkpoint', () => {
  const { machine, run, startReader } = create()
  const reader = startReader()
  run(add(1))
  expect(() => machine.snapshot()).toThrow('another connection is using it')
  reader.exec('COMMIT')
  expect(() => machine.snapshot()).not.toThrow()
})

test('streams a point-in-time snapshot while commands are applied, and resumes checkpoints afterwards', async () => {
  const [source, target] = [create(), create()]
  source.run(add(1, 1e6))
  target.run(add(9))
  const view = source.machine.snapshot()
  const size = statSync(source.path).size
  source.run(add(2, 5e6)) // Exceeds the threshold of an automatic checkpoint.
  await target.machine.restoreFrom(chunksOf(view))
  expect(target.ids()).toEqual([{ id: 1 }])
  expect(target.run(add(2))).toHaveLength(1)

  await view.release?.()
  source.run(add(3))
  expect(statSync(source.path).size).toBeGreaterThan(size)
})

test('fails a snapshot if a restore replaces the database', async () => {
  const [{ machine, run }, other] = [create(), create()]
  run(add(1, 1e6))
  const view = machine.snapshot()
  const chunks = chunksOf(view)
  await chunks.next()
  await machine.restoreFrom(chunksOf(other.machine.snapshot()))
  await expect(chunks.next()).rejects.toThrow('replaced during the snapshot')
  await view.release?.()
})

test('keeps its data if a restore is interrupted', async () => {
  const { machine, run, ids } = create()
  run(add(1))
  function* interrupted() {
    yield new Uint8Array(100)
    throw new Error('interrupted')
  }
  await expect(machine.restoreFrom(Readable.from(interrupted()))).rejects.toThrow('interrupted')
  expect(ids()).toEqual([{ id: 1 }])
})
