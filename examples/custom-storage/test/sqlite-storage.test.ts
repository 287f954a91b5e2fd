/** Covers what `storageSuite` cannot see. test/docs runs the suite on this storage, as the guide prints it. */

import { chmodSync, copyFileSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { expect, onTestFinished, test, vi } from 'vitest'
import { batchOf, bytes, entriesOf, joint, snapshotAt } from '../../../src/testing/storage-suite/helpers.ts'
import { TestProcess } from '../../../tools/support/processes.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { LevelStorage } from '../level-storage.ts'
import { SqliteStorage } from '../sqlite-storage.ts'
import { losses, modeOf } from './files.ts'

const newPath = () => join(temporaryDirectory(), 'a')
const hardState = { term: 2, vote: 3, commit: 4 }

function open(path: string): SqliteStorage {
  const storage = new SqliteStorage(path)
  onTestFinished(() => storage.close())
  return storage
}

/** Returns a storage with metadata, a snapshot at index 3, and the entries 4 to 6. */
function openFilled(): SqliteStorage {
  const storage = open(newPath())
  storage.saveMetadata(bytes('identity'))
  storage.append(batchOf({ snapshot: snapshotAt(3, 1), entries: entriesOf([1, 2, 2], 4), hardState }))
  return storage
}

function readAll(storage: SqliteStorage) {
  const entries = storage.entries(storage.firstIndex(), storage.lastIndex() + 1, Infinity)
  return [storage.hardState(), storage.confState(), storage.metadata(), storage.snapshot(), entries]
}

/** Runs `code` in another process, in which `storage` is opened on `path`. */
function runOn(path: string, code: string, commandPrefix: readonly string[] = []) {
  const program = `
    import { SqliteStorage } from './examples/custom-storage/sqlite-storage.ts'
    const storage = new SqliteStorage(${JSON.stringify(path)})
    ${code}`
  const args = ['--import', 'tsx', '--input-type=module', '--eval', program]
  return new TestProcess(args, { commandPrefix }).result()
}

test('refuses a duplicate start, also before its first write and after a refusal in its own process', async () => {
  const earlier = openFilled()
  earlier.close()
  const storage = open(earlier.path)
  expect(() => open(storage.path)).toThrow('database is locked')
  expect((await runOn(storage.path, '')).error).toContain('database is locked')

  storage.saveMetadata(bytes('acknowledged'))
  storage.close()
  expect(open(storage.path).metadata()).toEqual(bytes('acknowledged'))
})

test('has every completed write in the database file itself after a kill', async () => {
  const [path, copy] = [newPath(), newPath()]
  const batch = JSON.stringify(batchOf({ hardState }))
  await runOn(path, `storage.append(${batch}); process.kill(process.pid, 'SIGKILL')`)
  copyFileSync(path, copy)
  for (const each of [path, copy]) expect(open(each).hardState()).toEqual(hardState)
})

test.runIf(process.platform === 'linux')('syncs when it opens, and in each write (Linux)', async () => {
  const storage = openFilled()
  storage.close()
  const trace = newPath()
  const strace = ['strace', '-y', '-e', 'trace=fsync,fdatasync,write', '-o', trace]
  const code = `console.log('opened'); storage.saveMetadata(Uint8Array.of(1)); console.log('saved')`
  expect(await runOn(storage.path, code, strace)).toMatchObject({ code: 0 })
  expect(readFileSync(trace, 'utf8')).toMatch(/sync\(\d+<\S+\/a>[^]*"opened[^]*sync\(\d+<\S+\/a>[^]*"saved/)
})

const writes: [string, (storage: SqliteStorage) => unknown][] = [
  ['append', (storage) => storage.append(batchOf({ entries: entriesOf([3], 5) }))],
  ['createSnapshot', (storage) => storage.createSnapshot(6, joint, bytes('state'))],
  ['saveConfState', (storage) => storage.saveConfState(joint, 6)],
  ['saveMetadata', (storage) => storage.saveMetadata(bytes('other'))],
  ['compact', (storage) => storage.compact(5)],
]

test.each(writes)('stores nothing of a failed %s, and rejects all later writes', (_, act) => {
  const storage = openFilled()
  storage.createSnapshot(5, joint, bytes('five'))
  const before = readAll(storage)
  const { exec: realExec } = DatabaseSync.prototype as { exec: (sql: string) => void }
  const exec = vi.spyOn(DatabaseSync.prototype, 'exec')
  onTestFinished(() => exec.mockRestore())
  // The first call is BEGIN, and the second is COMMIT.
  exec.mockImplementationOnce(realExec).mockImplementationOnce(() => {
    throw new Error('Disk full')
  })

  expect(() => act(storage)).toThrow('Disk full')
  for (const [, later] of writes) expect(() => later(storage)).toThrow('Disk full')
  expect(readAll(storage)).toEqual(before)
  storage.close()
  expect(readAll(open(storage.path))).toEqual(before)
})

test.each<[string, (storage: SqliteStorage) => unknown]>([
  ['a decreasing term', (storage) => storage.append(batchOf({ entries: entriesOf([1], 7) }))],
  ['a stale snapshot', (storage) => storage.append(batchOf({ snapshot: snapshotAt(3, 1) }))],
  ['a snapshot beyond the log', (storage) => storage.createSnapshot(7, joint, bytes(''))],
  ['a configuration beyond the log', (storage) => storage.saveConfState(joint, 7)],
  ['a compaction beyond the snapshot', (storage) => storage.compact(4)],
])('refuses %s, and remains usable', (_, act) => {
  const storage = openFilled()
  const before = readAll(storage)
  expect(() => act(storage)).toThrow(expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT' }))
  storage.append(batchOf({}))
  expect(readAll(storage)).toEqual(before)
})

const corrupt = expect.objectContaining({
  code: 'SQLITE_CORRUPT',
  message: expect.stringContaining('Replace the storage') as string,
}) as Error

test.each(['"vote":3', 'identity', 'state at 3', '5@2'])('notices a flipped bit in %s', (text) => {
  const storage = openFilled()
  storage.close()
  const file = readFileSync(storage.path)
  expect(file.includes(text)).toBe(true)
  file[file.indexOf(text) + text.length - 1]! ^= 1
  writeFileSync(storage.path, file)
  expect(() => readAll(open(storage.path))).toThrow(corrupt)
})

test.each(['state', 'metadata', 'snapshot', 4, 6])('notices the loss of the row %s', (key) => {
  const storage = openFilled()
  storage.close()
  {
    using database = new DatabaseSync(storage.path)
    database.prepare('DELETE FROM raft WHERE key = ?').run(key)
  }
  expect(() => readAll(open(storage.path))).toThrow(corrupt)
})

test('deletes compacted and overwritten entries from the database', () => {
  const storage = openFilled()
  storage.append(batchOf({ entries: entriesOf([3], 5) }))
  storage.createSnapshot(4, joint, bytes('four'))
  storage.compact(4)
  storage.close()
  using database = new DatabaseSync(storage.path)
  const rows = database.prepare('SELECT key FROM raft ORDER BY key').all()
  expect(rows.map(({ key }) => key)).toEqual([5, 'metadata', 'snapshot', 'state'])
})

test('refuses the directory of a LevelStorage, and the database of another program', async () => {
  const [directory, file] = [newPath(), newPath()]
  await (await LevelStorage.open(directory)).close()
  expect(() => open(directory)).toThrow('unable to open database file')

  {
    using database = new DatabaseSync(file)
    database.exec('PRAGMA journal_mode = WAL; CREATE TABLE orders (id)')
  }
  const before = readFileSync(file)
  expect(() => open(file)).toThrow('no such table')
  expect(readFileSync(file)).toEqual(before)
})

test('takes its own database out of WAL mode', () => {
  const storage = openFilled()
  const before = readAll(storage)
  storage.close()
  {
    using database = new DatabaseSync(storage.path)
    database.exec('PRAGMA journal_mode = WAL')
  }
  const reopened = open(storage.path)
  expect(readAll(reopened)).toEqual(before)
  expect(() => open(storage.path)).toThrow('database is locked')
  reopened.close()
  using database = new DatabaseSync(storage.path)
  expect(database.prepare('PRAGMA journal_mode').get()).toEqual({ journal_mode: 'delete' })
})

test.each(losses)('refuses every write once its file is %s', (_, lose) => {
  const storage = openFilled()
  storage.createSnapshot(5, joint, bytes('five'))
  lose(storage.path)
  for (const [, act] of writes)
    expect(() => act(storage)).toThrow(expect.objectContaining({ code: 'SQLITE_READONLY_DBMOVED' }))
})

test('keeps writing after the link through which it was opened is deleted, as with an old release', () => {
  const [path, link] = [newPath(), newPath()]
  symlinkSync(dirname(path), link, 'junction')
  const storage = open(join(link, 'a'))
  rmSync(link)
  storage.saveMetadata(bytes('acknowledged'))
  storage.close()
  expect(open(path).metadata()).toEqual(bytes('acknowledged'))
})

test.each(['', ':memory:', 'file:a?mode=memory'])('refuses the path "%s", which names no file', (path) => {
  expect(() => open(path)).toThrow(expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT' }))
})

test.runIf(process.platform !== 'win32')('keeps new files private, and existing modes (POSIX)', () => {
  const path = join(newPath(), 'file:a') // Only the start of a path makes it a URI.
  const storage = open(path)
  storage.saveMetadata(bytes('secret'))
  expect([dirname(path), path, `${path}-journal`].map(modeOf)).toEqual([0o700, 0o600, 0o600])
  storage.close()

  chmodSync(path, 0o640)
  expect(open(path).metadata()).toEqual(bytes('secret'))
  expect(modeOf(path)).toBe(0o640)

  const [target, link] = [newPath(), newPath()]
  symlinkSync(target, link)
  open(link)
  expect(modeOf(target)).toBe(0o600)
})

test('reads each snapshot only once, and returns the latest', () => {
  const storage = openFilled()
  const first = storage.snapshot()
  storage.append(batchOf({ entries: entriesOf([2], 7) }))
  expect(storage.snapshot()).toBe(first)

  const created = storage.createSnapshot(5, joint, bytes('five'))
  expect(storage.snapshot()).toEqual(created)
  storage.append(batchOf({ snapshot: snapshotAt(9, 2) }))
  expect(storage.snapshot()).toEqual(snapshotAt(9, 2))
})
