import { randomBytes } from 'node:crypto'
import {
  appendFileSync,
  chmodSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import { storageSuite } from 'quorate-raft/testing'
import { expect, onTestFinished, test, vi } from 'vitest'
import { entriesOf, fill, joint, write } from '../../../src/testing/storage-suite/helpers.ts'
import { TestProcess } from '../../../tools/support/processes.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { LevelStorage } from '../level-storage.ts'
import { losses, modeOf } from './files.ts'

async function open(directory = temporaryDirectory()) {
  return Object.assign(await LevelStorage.open(directory), { directory })
}

storageSuite({
  test,
  seeds: [1, 2, 3],
  create: () => open(),
  reopen: (storage) => storage.close().then(() => open(storage.directory)),
  destroy: (storage) => storage.close(),
  skip: { crash: 'LevelDB cannot discard its unsynced writes' },
})

// The remaining tests cover what the suite cannot see.

function spyOnBatch() {
  const batch = vi.spyOn(ClassicLevel.prototype as { batch(...args: never[]): unknown }, 'batch')
  onTestFinished(() => batch.mockRestore())
  return batch
}

test.each<[string, (storage: LevelStorage) => Promise<unknown>]>([
  ['write', (storage) => write(storage, { entries: entriesOf([5], 8) })],
  ['writeSnapshot', (storage) => storage.writeSnapshot(7, joint, new Uint8Array())],
  ['writeConfState', (storage) => storage.writeConfState(joint, 7)],
  ['writeMetadata', (storage) => storage.writeMetadata(new Uint8Array())],
])('%s waits for one synced batch, whose failure rejects all later writes', async (_, act) => {
  const storage = await open()
  await fill(storage)
  const batch = spyOnBatch().mockImplementationOnce(async () => {
    await setImmediate()
    throw new Error('Disk full')
  })

  await expect(act(storage)).rejects.toThrow('Disk full')
  await expect(write(storage, {})).rejects.toThrow('Disk full')
  await expect(storage.close()).rejects.toThrow('Disk full')
  expect(batch).toHaveBeenCalledExactlyOnceWith(expect.any(Array), { sync: true })
})

test('deletes compacted entries from the database', async () => {
  const storage = await open()
  await fill(storage)
  await storage.writeSnapshot(7, joint, new Uint8Array())
  storage.compact(7)
  await write(storage, {})
  await storage.close()

  const database = new ClassicLevel(storage.directory)
  const keys = await database.keys().all()
  await database.close()
  expect(keys).toEqual(['entry/0000000000000008', 'entry/0000000000000009', 'snapshot', 'state'])
})

test.each(losses)('refuses every write once its directory is %s', async (_, lose) => {
  const storage = await open(join(temporaryDirectory(), 'a'))
  await fill(storage)
  lose(storage.directory)
  const batch = spyOnBatch()
  for (const act of [() => write(storage, {}), () => storage.writeConfState(joint, 7), () => storage.close()])
    await expect(act()).rejects.toMatchObject({ code: 'LEVEL_IO_ERROR' })
  expect(batch).not.toHaveBeenCalled()
})

test('keeps writing after the link through which it was opened is deleted, as with an old release', async () => {
  const [directory, link] = [temporaryDirectory(), join(temporaryDirectory(), 'link')]
  symlinkSync(directory, link, 'junction')
  const storage = await open(link)
  rmSync(link)
  await fill(storage)
  await storage.close()

  const reopened = await open(directory)
  expect(reopened.lastIndex()).toBe(storage.lastIndex())
  await reopened.close()
})

test.runIf(process.platform !== 'win32')(
  'keeps a new directory private, and an existing mode (POSIX)',
  async () => {
    const directory = join(temporaryDirectory(), 'a')
    await (await open(directory)).close()
    expect(modeOf(directory)).toBe(0o700)

    chmodSync(directory, 0o750)
    await (await open(directory)).close()
    expect(modeOf(directory)).toBe(0o750)
  },
)

/** Appends an entry with `data`, and deletes all earlier entries from the database. */
async function replaceLog(storage: LevelStorage, data: Uint8Array = new Uint8Array(1)): Promise<void> {
  const last = storage.lastIndex()
  if (last > 0) await storage.writeSnapshot(last, joint, new Uint8Array())
  storage.compact(last)
  await write(storage, { entries: [{ ...entriesOf([1], last + 1)[0]!, data }] })
}

test('frees the space of deleted entries, and keeps the others', async () => {
  const storage = await open()
  const { directory } = storage
  const compactRange = spyOnCompaction()
  for (let round = 0; round < 3; round++) await replaceLog(storage, randomBytes(100_000))
  await replaceLog(storage)
  await expect.poll(() => endsOf(compactRange).at(-1), { timeout: 10_000 }).toBe(4)
  await storage.close()
  const sizes = readdirSync(directory).map((name) => statSync(join(directory, name)).size)
  expect(sizes.reduce((sum, size) => sum + size)).toBeLessThan(50_000)

  const reopened = await open(directory)
  expect(reopened.entries(4, 5, Infinity)).toEqual(storage.entries(4, 5, Infinity))
  await reopened.close()
})

function spyOnCompaction() {
  const prototype = ClassicLevel.prototype as { compactRange(start: string, end: string): Promise<void> }
  const compactRange = vi.spyOn(prototype, 'compactRange')
  onTestFinished(() => compactRange.mockRestore())
  return compactRange
}

/** Returns the index before which each compaction has ended. */
function endsOf(compactRange: ReturnType<typeof spyOnCompaction>): number[] {
  return compactRange.mock.calls.map(([, end]) => Number(end.slice('entry/'.length)))
}

/** Returns two storages that have each queued a compaction, behind one of the first that runs until `finish`. */
async function withBlockedCompaction() {
  const [storage, other] = [await open(), await open()]
  const { promise, resolve: finish } = Promise.withResolvers<void>()
  onTestFinished(() => finish())
  const compactRange = spyOnCompaction().mockReturnValueOnce(promise)
  for (let round = 0; round < 5; round++) await replaceLog(storage)
  for (let round = 0; round < 2; round++) await replaceLog(other)
  return { storage, other, compactRange, finish }
}

test('runs one compaction at a time, for which writes do not wait', async () => {
  const { storage, other, compactRange, finish } = await withBlockedCompaction()
  expect(compactRange).toHaveBeenCalledOnce()
  finish()
  // One more compaction for each storage covers all that it has deleted meanwhile.
  await expect.poll(() => endsOf(compactRange), { timeout: 10_000 }).toEqual([2, 5, 2])
  await Promise.all([storage.close(), other.close()])
})

test('`close` waits for its running compaction, but not for a queued one or that of another storage', async () => {
  const { storage, other, compactRange, finish } = await withBlockedCompaction()
  await other.close()

  const closeDatabase = vi.spyOn(ClassicLevel.prototype, 'close')
  onTestFinished(() => closeDatabase.mockRestore())
  const closed = storage.close()
  await setImmediate()
  expect(closeDatabase).not.toHaveBeenCalled()
  finish()
  await closed
  expect(compactRange).toHaveBeenCalledOnce()
})

test('keeps writing and compacting after a compaction has failed', async () => {
  const storage = await open()
  const compactRange = spyOnCompaction().mockRejectedValueOnce(new Error('Disk full'))
  for (let round = 0; round < 3; round++) await replaceLog(storage)
  await expect.poll(() => endsOf(compactRange), { timeout: 10_000 }).toEqual([2, 3])
  await storage.close()
})

test('starts no compaction for writes that delete no old entries', async () => {
  const storage = await open()
  const compactRange = spyOnCompaction()
  await fill(storage)
  await write(storage, { entries: entriesOf([5], 8) })
  await storage.close()
  expect(compactRange).not.toHaveBeenCalled()
})

function fileOf(directory: string, extension: string): string {
  return join(
    directory,
    readdirSync(directory).find((name) => name.endsWith(extension))!,
  )
}

/** Writes `count` entries of 1 kB one by one, and closes the storage. LevelDB's log has blocks of 32 KiB. */
async function createDatabase(count: number) {
  const storage = await open()
  const log = fileOf(storage.directory, '.log')
  let lastWriteAt = 0
  for (let index = 1; index <= count; index++) {
    lastWriteAt = statSync(log).size
    const data = Buffer.from(`entry ${index}.`.padEnd(1000))
    await write(storage, { entries: [{ ...entriesOf([1], index)[0]!, data }] })
  }
  await storage.close()
  return { directory: storage.directory, log, lastWriteAt }
}

function damage(file: string, text: string): void {
  const bytes = readFileSync(file)
  expect(bytes.includes(text)).toBe(true)
  bytes[bytes.indexOf(text)]! ^= 1
  writeFileSync(file, bytes)
}

async function expectDamaged(directory: string): Promise<void> {
  for (let start = 0; start < 3; start++)
    await expect(open(directory)).rejects.toMatchObject({
      code: 'LEVEL_CORRUPTION',
      message: expect.stringContaining('Replace the storage') as string,
    })
}

/** Removes what an earlier version of the example did not write. */
async function removeChecks(directory: string): Promise<void> {
  rmSync(join(directory, 'write-count'))
  const database = new ClassicLevel<string, object>(directory, { valueEncoding: 'json' })
  await database.put('state', {
    ...(await database.get('state')),
    writeCount: undefined,
    checksum: undefined,
  })
  await database.close()
}

test.each([
  ['the first block', 'entry 2.'],
  ['the last block', 'entry 35.'],
  ['the last write', 'entry 40.'],
])('fails every start after damage in %s of the log', async (_, text) => {
  const { directory, log } = await createDatabase(40)
  damage(log, text)
  await expectDamaged(directory)
})

test('does not take a damaged length of the last write for a torn write', async () => {
  const { directory, log, lastWriteAt } = await createDatabase(3)
  const bytes = readFileSync(log)
  bytes[lastWriteAt + 5]! += 1
  writeFileSync(log, bytes)
  await expectDamaged(directory)
})

test('fails every start after damage in a table', async () => {
  const { directory } = await createDatabase(1)
  await (await open(directory)).close() // Converts the log to a table.
  damage(fileOf(directory, '.ldb'), ' 1.')
  await expectDamaged(directory)
})

test.each<[string, (log: string) => void]>([
  ['deleted', (log) => rmSync(log)],
  ['emptied', (log) => truncateSync(log)],
  ['cut short', (log) => truncateSync(log, statSync(log).size - 1)],
])('fails every start after a log that holds only the last vote is %s', async (_, lose) => {
  const { directory } = await createDatabase(1)
  const storage = await open(directory) // Starts a new log.
  await write(storage, { hardState: { term: 2, vote: 3, commit: 0 } })
  await storage.close()
  lose(fileOf(directory, '.log'))
  await expectDamaged(directory)
})

test.each<[string, number, (log: string, lastWriteAt: number) => void]>([
  ['ends in its header', 2, (log, at) => truncateSync(log, at + 3)],
  ['ends in its data', 2, (log, at) => truncateSync(log, at + 500)],
  ['has left zeros', 3, (log) => appendFileSync(log, Buffer.alloc(100))],
  ['has left a bad record', 3, (log) => appendFileSync(log, Buffer.from([1, 2, 3, 4, 2, 0, 1, 0, 0]))],
])('opens and continues after a torn write that %s', async (_, lastIndex, tear) => {
  const { directory, log, lastWriteAt } = await createDatabase(3)
  tear(log, lastWriteAt)
  // The crash came before the torn write was counted.
  writeFileSync(join(directory, 'write-count'), String(lastIndex).padStart(16, '0'))
  for (const index of [lastIndex, lastIndex + 1]) {
    const storage = await open(directory)
    expect(storage.lastIndex()).toBe(index)
    await write(storage, { entries: entriesOf([1], index + 1) })
    await storage.close()
  }
})

test('opens after a crash between a write and its count', async () => {
  const { directory } = await createDatabase(3)
  writeFileSync(join(directory, 'write-count'), '2'.padStart(16, '0'))
  const storage = await open(directory)
  expect(storage.lastIndex()).toBe(3)
  await storage.close()
})

test('keeps its lock after it has refused a second open in the same process', async () => {
  const earlier = await open()
  const { directory } = earlier
  await earlier.close()
  const storage = await open(directory)
  onTestFinished(() => storage.close())
  await earlier.close()

  const link = join(temporaryDirectory(), 'link')
  symlinkSync(directory, link, 'junction')
  for (const path of [directory, link])
    await expect(open(path)).rejects.toMatchObject({ code: 'LEVEL_LOCKED' })

  const program = `new (require('classic-level').ClassicLevel)(process.argv[1]).open()`
  const other = new TestProcess(['--eval', program, directory], { cwd: import.meta.dirname })
  expect((await other.result()).error).toContain('LEVEL_LOCKED')
})

test('opens a database without a checksum, and protects it from its next write on', async () => {
  const { directory } = await createDatabase(3)
  await removeChecks(directory)
  const storage = await open(directory)
  expect(storage.lastIndex()).toBe(3)
  await write(storage, {})
  await storage.close()
  await (await open(directory)).close()

  const database = new ClassicLevel(directory)
  await database.del('entry/0000000000000003')
  await database.close()
  await expectDamaged(directory)
})

test('fails every start after damage in the log of a database without a checksum', async () => {
  const { directory } = await createDatabase(3)
  await removeChecks(directory)
  damage(fileOf(directory, '.log'), 'hardState')
  await expectDamaged(directory)
})
