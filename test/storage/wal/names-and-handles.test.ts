/** What a log and a store of snapshots do around their files: directories, locks, and what they close. */

import fs, { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { type FileCall, type FileSystem, FileSnapshotStore, WalStorage } from 'quorate/wal'
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { nodeFileSystem } from '../../../src/storage/wal/node-file-system.ts'
import { openOn } from '../../support/wal.ts'
import { systemError, WalDisk } from '../../support/wal-disk.ts'

let folder: string
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-names-'))
  onTestFinished(() => {
    rmSync(folder, { recursive: true })
  })
})

/** The file system of the machine, seen by `watch`, which may throw in its place. */
function watched(watch: (call: FileCall) => void): FileSystem {
  return {
    run(call) {
      watch(call)
      return nodeFileSystem.run(call)
    },
    start(call, done) {
      try {
        watch(call)
      } catch (error) {
        setImmediate(done, error, undefined)
        return
      }
      nodeFileSystem.start(call, done)
    },
    lock: (directory) => nodeFileSystem.lock(directory),
  }
}

function recording(): { readonly calls: FileCall[]; readonly fileSystem: FileSystem } {
  const calls: FileCall[] = []
  return { calls, fileSystem: watched((call) => void calls.push(call)) }
}

const syncedIn = (calls: readonly FileCall[]): readonly string[] =>
  calls.flatMap((call) => (call.op === 'syncDirectory' ? [call.path] : []))

test('directories that a log makes for itself are durable before anything is in them, all the way up', async () => {
  const { calls, fileSystem } = recording()
  const directory = join(folder, 'data', 'node', 'log')
  const storage = await WalStorage.open({ directory, cluster: 'c', node: 1, fileSystem })
  await storage.close()
  const first = calls.findIndex(({ op }) => op === 'open')
  const above = [join(folder, 'data', 'node'), join(folder, 'data'), folder]
  expect(syncedIn(calls.slice(0, first))).toEqual(above)
})

test('so are those of a store of snapshots, and where nothing was made only the one above is synced', async () => {
  const first = recording()
  const directory = join(folder, 'data', 'snapshots')
  const store = await FileSnapshotStore.open({ directory, fileSystem: first.fileSystem })
  await store.close()
  expect(syncedIn(first.calls)).toEqual([join(folder, 'data'), folder])
  const second = recording()
  await FileSnapshotStore.open({ directory, fileSystem: second.fileSystem })
  expect(syncedIn(second.calls)).toEqual([dirname(directory)])
})

test('a lock is on the disk as a whole before it is known: after a power cut an empty one locks nobody out', () => {
  const order: string[] = []
  const real = { sync: fs.fsyncSync, link: fs.linkSync }
  const sync = vi.spyOn(fs, 'fsyncSync').mockImplementation((file) => {
    order.push(`sync of ${fs.fstatSync(file).size > 0 ? 'content' : 'nothing'}`)
    real.sync(file)
  })
  const link = vi.spyOn(fs, 'linkSync').mockImplementation((from, to) => {
    order.push('link')
    real.link(from, to)
  })
  const lock = nodeFileSystem.lock(folder)
  sync.mockRestore()
  link.mockRestore()
  expect(order).toEqual(['sync of content', 'link'])
  lock.release()
  expect(fs.readdirSync(folder)).toEqual([])
})

test.each(['close', 'rename'] as const)(
  'a snapshot that cannot be put in its place (%s) is closed once, for its number may be that of another file by then',
  async (failing) => {
    let isFailing = false
    const closed: number[] = []
    const fileSystem = watched((call) => {
      if (!isFailing) return
      if (call.op === 'close') closed.push(call.file)
      if (call.op === failing) throw systemError('EIO')
    })
    const store = await FileSnapshotStore.open({ directory: folder, fileSystem })
    isFailing = true
    await expect(store.save([new Uint8Array(10)])).rejects.toMatchObject({ code: 'ERR_WAL_FAILED' })
    expect(closed).toHaveLength(1)
    isFailing = false
    // And nothing is left of it.
    await store.close()
    expect(fs.readdirSync(folder)).toEqual([])
    if (failing === 'close') fs.closeSync(closed[0] as number)
  },
)

test.skipIf(process.platform === 'win32')(
  'what a log and a store of snapshots hold is readable by nobody else (by file modes, which Windows has not)',
  async () => {
    const [directory, snapshots] = [join(folder, 'log'), join(folder, 'snapshots')]
    const storage = await WalStorage.open({ directory, cluster: 'c', node: 1 })
    const store = await FileSnapshotStore.open({ directory: snapshots })
    await store.save([new Uint8Array(10)])
    const paths = [directory, snapshots]
    for (const parent of [directory, snapshots])
      for (const name of fs.readdirSync(parent)) paths.push(join(parent, name))
    expect(paths.length).toBeGreaterThan(5)
    for (const path of paths) expect(fs.statSync(path).mode & 0o077).toBe(0)
    await storage.close()
  },
)

test('a log that cannot be opened, for a file cannot be put in its place, leaves none open', async () => {
  let count = 0
  const fileSystem = watched((call) => {
    if (call.op === 'open') count++
    if (call.op === 'close') count--
    if (call.op === 'rename') throw systemError('EIO')
  })
  const opened = WalStorage.open({ directory: join(folder, 'log'), cluster: 'c', node: 1, fileSystem })
  await expect(opened).rejects.toMatchObject({ code: 'ERR_WAL_FAILED' })
  expect(count).toBe(0)
})

test('a snapshot that no file would take in one call is refused before anything is written', async () => {
  const directory = join(folder, 'log')
  const storage = WalStorage.openSync({ directory, cluster: 'c', node: 1 })
  const entry = { type: 'EntryNormal' as const, term: 1, index: 1, data: null }
  storage.append({ hardState: null, entries: [entry], snapshot: null, mustSync: true })
  const confState = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
  // Nobody ever looks into it, so it takes no memory.
  const data = new Uint8Array(2 ** 31)
  expect(() => storage.createSnapshot(1, confState, data)).toThrow(/at most 2147482624 bytes, got 2147483648/)
  const snapshot = { index: 5, term: 1, confState, data }
  const batch = { hardState: null, entries: [], snapshot, mustSync: true }
  expect(() => storage.append(batch)).toThrow(/FileSnapshotStore/)
  storage.createSnapshot(1, confState, new Uint8Array(5))
  await storage.close()
})

test('a log whose group has a name that begins with a byte order mark is opened again', async () => {
  const disk = new WalDisk()
  await openOn(disk, { cluster: '\uFEFFkv' }).close()
  expect(openOn(disk, { cluster: '\uFEFFkv' }).lastIndex()).toBe(0)
})
