/** Tests a log whose directory is copied, linked anew or moved while the log is open. */

import fs, { cpSync, mkdirSync, readdirSync, renameSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { FileSnapshotStore, WalError, type WalOptions, WalStorage } from 'quorate-raft/wal'
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import type { FileSystem } from '../../../src/storage/fs/file-system.ts'
import { readEnvironment } from '../../../src/storage/fs/lock-holder.ts'
import { lockDirectory } from '../../../src/storage/fs/lock.ts'
import { nodeFileSystem } from '../../../src/storage/fs/node-fs.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { confState } from '../../support/entries.ts'
import { batchOf, entriesFrom, systemError } from '../../support/wal.ts'

let data: string
let other: string
let link: string
beforeEach(() => {
  const root = temporaryDirectory()
  ;[data, other, link] = [join(root, 'data'), join(root, 'other'), join(root, 'link')]
  mkdirSync(data)
})

async function open(directory: string, options: Partial<WalOptions> = {}): Promise<WalStorage> {
  const all = { directory, cluster: 'c', node: 1, segmentSize: 8192, onWarning() {}, ...options }
  const storage = await WalStorage.open(all)
  onTestFinished(() => storage.close())
  return storage
}

/** Appends `count` batches of about 1 kB. */
async function append(storage: WalStorage, count = 1): Promise<void> {
  for (let i = 0; i < count; i++) {
    const last = storage.lastIndex()
    await storage.write(batchOf({ entries: entriesFrom(last + 1, last + 10, 1, 100) }))
  }
}

/** Omits the socket of the lock, which cannot be copied. */
function copy(from: string, to: string): void {
  cpSync(from, to, { recursive: true, filter: (path) => !path.includes('LOCK-') })
}

function moveToAnotherDisk(from: string, to: string): void {
  copy(from, to)
  rmSync(from, { recursive: true })
}

function relink(target: string, path = link): void {
  rmSync(path, { force: true })
  symlinkSync(target, path, 'junction')
}

const segmentsIn = (directory: string): string[] =>
  readdirSync(directory).filter((name) => name.endsWith('.wal'))

describe.runIf(readEnvironment(tmpdir()).isLocalDisk)('on a local file system of Linux', () => {
  const replacements = {
    'moved to another disk and linked'() {
      moveToAnotherDisk(data, other)
      relink(other, data)
    },
    'moved to another disk and back'() {
      moveToAnotherDisk(data, other)
      moveToAnotherDisk(other, data)
    },
    'kept, while its link is switched to a copy'() {
      copy(data, other)
      relink(other)
    },
  }

  test.each(Object.entries(replacements))('a write fails if the directory was %s', async (_, replace) => {
    relink(data)
    const storage = await open(link)
    await append(storage)
    replace()
    const error = await append(storage).catch((thrown: unknown) => thrown)
    expect(error).toBeInstanceOf(WalError)
    expect(error).toMatchObject({
      name: 'WalError',
      code: 'ERR_WAL_FAILED',
      message: expect.stringContaining('was deleted or moved, or replaced by a copy') as string,
    })
  })

  test.each(Object.entries(replacements))(
    "a member's log reports a directory that was %s, and leaves the copy unchanged",
    async (_, replace) => {
      relink(data)
      const storage = await open(link, { outlivesDirectory: true })
      await append(storage)
      expect(storage.hasLostDirectory()).toBe(false)
      replace()
      const files = readdirSync(link)
      await append(storage, 30)
      expect(storage.hasLostDirectory()).toBe(true)
      expect(readdirSync(link)).toEqual(files)
    },
  )

  test('a snapshot store fails a save that the copy has only in part, until it is opened again', async () => {
    const store = await FileSnapshotStore.open({ directory: data })
    const earlier = await store.save([Uint8Array.of(1)])
    function* chunks() {
      yield new Uint8Array(2 ** 20)
      replacements['moved to another disk and linked']()
      yield new Uint8Array(2 ** 20)
    }
    await expect(store.save(chunks())).rejects.toThrow('replaced by a copy')
    await store.close()

    const reopened = await FileSnapshotStore.open({ directory: data })
    const refs = [earlier, await reopened.save([Uint8Array.of(2)])]
    const contents = await Promise.all(refs.map((ref) => Array.fromAsync(reopened.read(ref))))
    expect(contents).toEqual([[Uint8Array.of(1)], [Uint8Array.of(2)]])
    await reopened.close()
  })

  test('a copy is noticed without a free file descriptor', async () => {
    const storage = await open(data)
    replacements['moved to another disk and back']()
    using _ = vi.spyOn(fs, 'readFileSync').mockImplementation(() => {
      throw systemError('EMFILE')
    })
    await expect(append(storage)).rejects.toThrow('Lost the directory lock')
  })

  test('a change of modes and a copy by hard links do not fail the log', async () => {
    const storage = await open(data)
    mkdirSync(other)
    for (const name of ['LOCK.1', ...segmentsIn(data)]) {
      fs.chmodSync(join(data, name), 0o660)
      fs.linkSync(join(data, name), join(other, name))
    }
    await append(storage, 30)
    rmSync(other, { recursive: true })
    await append(storage, 30)
    expect(storage.lastIndex()).toBe(600)
  })

  test('a released lock leaves no descriptor open', async () => {
    const openLocks = (): string[] =>
      readdirSync('/proc/self/fd')
        .map((fd) => `/proc/self/fd/${fd}`)
        .filter((path) => fs.existsSync(path) && fs.readlinkSync(path).includes(`${data}/LOCK`))
    const storage = await open(data)
    expect(openLocks()).toHaveLength(1)
    await storage.close()
    expect(openLocks()).toEqual([])
  })

  test('a log opens through a link whose target is not UTF-8', async () => {
    const target = Buffer.concat([Buffer.from(other), Buffer.of(0xe9)])
    mkdirSync(target)
    symlinkSync(target, link)
    const storage = await open(link)
    await append(storage, 30)
    await storage.close()
    expect((await open(link)).lastIndex()).toBe(300)
  })
})

test('a lock on a shared volume is still held after its inode has changed', () => {
  const lock = lockDirectory(data, { ...readEnvironment(data), isLocalDisk: false })
  moveToAnotherDisk(data, other)
  renameSync(other, data)
  expect([lock.isHeld(), lock.isInPlace()]).toEqual([true, true])
  lock.release()
})

test('a write fails after the lock file was overwritten by that of an earlier run', async () => {
  const earlier = await open(data)
  copy(data, other)
  await earlier.close()
  const storage = await open(data)
  fs.writeFileSync(join(data, 'LOCK.1'), fs.readFileSync(join(other, 'LOCK.1')))
  await expect(append(storage)).rejects.toThrow('Lost the directory lock')
})

test("writes continue after the link's target was renamed and linked again", async () => {
  relink(data)
  const storage = await open(link)
  renameSync(data, other)
  relink(other)
  await append(storage, 30)
  await storage.close()
  expect((await open(link)).lastIndex()).toBe(300)
})

test('the error for a moved directory says to restart the process', async () => {
  const storage = await open(data)
  renameSync(data, other)
  await expect(append(storage)).rejects.toThrow(/original .* put it back and restart the process/)
})

describe("a member's log without its directory", () => {
  async function compactAll(storage: WalStorage): Promise<void> {
    const index = storage.lastIndex()
    await storage.write(batchOf({ hardState: { term: 1, vote: 1, commit: index } }))
    await storage.writeSnapshot(index, confState(), new Uint8Array())
    storage.compact(index)
  }

  test('postpones the deletion of segments until the directory is back', async () => {
    const onWarning = vi.fn<(warning: WalError) => void>()
    const storage = await open(data, { outlivesDirectory: true, onWarning })
    await append(storage, 50)
    renameSync(data, other)
    const segments = segmentsIn(other)
    await compactAll(storage)
    await vi.waitFor(() => expect(onWarning).toHaveBeenCalled(), 30_000)
    await append(storage, 50)
    expect(segmentsIn(other)).toEqual(segments)

    renameSync(other, data)
    await append(storage, 20)
    expect(segmentsIn(data)).not.toContain(segments[0])
    await storage.close()
    expect((await open(data)).entries(501, 1201, Infinity)).toEqual(entriesFrom(501, 1200, 1, 100))
  })

  test('keeps every write, at whichever call of a rotation or a deletion the directory is moved', async () => {
    for (let moveAt = 0, isMoved = true; isMoved; moveAt++) {
      const directory = join(data, String(moveAt))
      let remaining = Infinity
      const fileSystem: FileSystem = {
        ...nodeFileSystem,
        call(call, done) {
          if (remaining-- === 0) renameSync(directory, other)
          nodeFileSystem.call(call, done)
        },
      }
      const storage = await open(directory, { outlivesDirectory: true, fileSystem })
      await append(storage, 4)
      remaining = moveAt
      await append(storage, 4)
      await compactAll(storage)
      await append(storage, 2)
      isMoved = remaining < 0
      remaining = Infinity
      if (isMoved) renameSync(other, directory)
      else expect(segmentsIn(directory)).not.toContain('0000000000000001.wal')

      await storage.close()
      const reopened = await open(directory)
      expect(reopened.entries(81, 101, Infinity)).toEqual(entriesFrom(81, 100, 1, 100))
    }
  })
})
