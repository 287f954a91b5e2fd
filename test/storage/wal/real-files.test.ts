/** Tests the WAL and the snapshot store on real directories, including ones that an operator moves, cleans or backs up. */

import { deepStrictEqual } from 'node:assert'
import { tmpdir } from 'node:os'
import { dirname, join, relative } from 'node:path'
import { type FileCall, FileSnapshotStore, type FileSystem, WalStorage } from 'quorate/wal'
import { beforeEach, expect, test, vi } from 'vitest'
import { nodeFileSystem } from '../../../src/storage/fs/node-fs.ts'
import { temporaryDirectory } from '../../support/temporary.ts'
import { systemError, WalDisk } from '../../support/wal-disk.ts'
import { batchOf, contentsOf, entriesFrom, openOn } from '../../support/wal.ts'

import fs, { rmSync } from 'node:fs'

let tempDir: string
let directory: string
beforeEach(() => {
  tempDir = temporaryDirectory()
  directory = join(tempDir, 'log')
})

/** Wraps the real file system. `watch` runs before each call and may throw to fail it. */
function watched(watch: (call: FileCall) => void): FileSystem {
  return {
    callSync(call) {
      watch(call)
      return nodeFileSystem.callSync(call)
    },
    call(call, done) {
      try {
        watch(call)
      } catch (error) {
        setImmediate(done, error, undefined)
        return
      }
      nodeFileSystem.call(call, done)
    },
    lock: (path) => nodeFileSystem.lock(path),
  }
}

function recording(): { readonly calls: FileCall[]; readonly fileSystem: FileSystem } {
  const calls: FileCall[] = []
  return { calls, fileSystem: watched((call) => void calls.push(call)) }
}

const syncedDirectories = (calls: readonly FileCall[]): readonly string[] =>
  calls.flatMap((call) => (call.op === 'syncDirectory' ? [call.path] : []))

test('the WAL syncs the parent of each directory it creates before writing any file', async () => {
  const { calls, fileSystem } = recording()
  directory = join(tempDir, 'data', 'node', 'log')
  const storage = await WalStorage.open({ directory, cluster: 'c', node: 1, fileSystem })
  await storage.close()
  const first = calls.findIndex(({ op }) => op === 'open')
  const parents = [join(tempDir, 'data', 'node'), join(tempDir, 'data'), tempDir]
  expect(syncedDirectories(calls.slice(0, first))).toEqual(parents)
})

test('the snapshot store syncs the parent of its directory and of each one it creates', async () => {
  const first = recording()
  directory = join(tempDir, 'data', 'snapshots')
  const store = await FileSnapshotStore.open({ directory, fileSystem: first.fileSystem })
  await store.close()
  expect(syncedDirectories(first.calls)).toEqual([join(tempDir, 'data'), tempDir])
  const second = recording()
  await FileSnapshotStore.open({ directory, fileSystem: second.fileSystem })
  expect(syncedDirectories(second.calls)).toEqual([dirname(directory)])
})

test('syncs the lock file before linking it, so power loss cannot leave an empty one', () => {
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
  const lock = nodeFileSystem.lock(tempDir)
  sync.mockRestore()
  link.mockRestore()
  expect(order).toEqual(['sync of content', 'link'])
  lock.release()
  expect(fs.readdirSync(tempDir)).toEqual([])
})

test.each(['close', 'rename'] as const)(
  'closes a snapshot file exactly once and deletes it if %s fails',
  async (failing) => {
    let isFailing = false
    const closed: number[] = []
    const fileSystem = watched((call) => {
      if (!isFailing) return
      if (call.op === 'close') closed.push(call.file)
      if (call.op === failing) throw systemError('EIO')
    })
    const store = await FileSnapshotStore.open({ directory: tempDir, fileSystem })
    isFailing = true
    await expect(store.save([new Uint8Array(10)])).rejects.toMatchObject({ code: 'ERR_WAL_FAILED' })
    expect(closed).toHaveLength(1)
    isFailing = false
    await store.close()
    expect(fs.readdirSync(tempDir)).toEqual([])
    if (failing === 'close') fs.closeSync(closed[0] as number)
  },
)

test.skipIf(process.platform === 'win32')(
  'creates files that only their owner can access (requires POSIX file modes)',
  async () => {
    const snapshots = join(tempDir, 'snapshots')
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

test('leaks no descriptor when a rename fails during open', async () => {
  let count = 0
  const fileSystem = watched((call) => {
    if (call.op === 'open') count++
    if (call.op === 'close') count--
    if (call.op === 'rename') throw systemError('EIO')
  })
  const opened = WalStorage.open({ directory: join(tempDir, 'log'), cluster: 'c', node: 1, fileSystem })
  await expect(opened).rejects.toMatchObject({ code: 'ERR_WAL_FAILED' })
  expect(count).toBe(0)
})

test('rejects a 2 GiB snapshot before writing it', async () => {
  const storage = WalStorage.openSync({ directory, cluster: 'c', node: 1 })
  const entry = { type: 'EntryNormal' as const, term: 1, index: 1, data: null }
  storage.append({ hardState: null, entries: [entry], snapshot: null, mustSync: true })
  const confState = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
  // The pages are never touched, so this uses no memory.
  const data = new Uint8Array(2 ** 31)
  expect(() => storage.createSnapshot(1, confState, data)).toThrow(/at most 2147482624 bytes, got 2147483648/)
  const snapshot = { index: 5, term: 1, confState, data }
  const batch = { hardState: null, entries: [], snapshot, mustSync: true }
  expect(() => storage.append(batch)).toThrow(/FileSnapshotStore/)
  storage.createSnapshot(1, confState, new Uint8Array(5))
  await storage.close()
})

test('reopens a log whose cluster name starts with a byte order mark', async () => {
  const disk = new WalDisk()
  await openOn(disk, { cluster: '\uFEFFkv' }).close()
  expect(openOn(disk, { cluster: '\uFEFFkv' }).lastIndex()).toBe(0)
})

const open = (path = directory): WalStorage =>
  WalStorage.openSync({ directory: path, cluster: 'c', node: 1, segmentSize: 8192 })

/** Appends up to `maxIndex` or until the lock is lost. Returns the last acknowledged index. */
function fill(storage: WalStorage, maxIndex = 2000): number {
  for (let last = storage.lastIndex(); last < maxIndex; last += 10) {
    try {
      storage.append(batchOf({ entries: entriesFrom(last + 1, last + 10, 1) }))
    } catch (error) {
      expect(error).toMatchObject({ code: 'ERR_WAL_FAILED' })
      expect((error as Error).message).toContain('Lost the directory lock')
      return last
    }
  }
  return maxIndex
}

test('does not write to a directory that replaced its own after a move', async () => {
  const moved = open()
  fill(moved, 50)
  fs.renameSync(directory, join(tempDir, 'away'))
  const other = open()
  fill(other, 100)

  // Writes succeed until the log needs a new file.
  const acknowledged = fill(moved)
  expect(acknowledged).toBeLessThan(2000)
  fill(other, 1000)
  await Promise.all([moved.close(), other.close()])

  expect(open().lastIndex()).toBe(1000)
  // `close` could not find the moved lock file.
  rmSync(join(tempDir, 'away', 'LOCK.1'))
  expect(open(join(tempDir, 'away')).lastIndex()).toBe(acknowledged)
})

test('fails after its lock file is removed and another log takes over', async () => {
  const first = open()
  fill(first, 50)
  rmSync(join(directory, 'LOCK.1'))
  const second = open()
  expect(fill(first)).toBeLessThan(2000)
  expect(fill(second, 1000)).toBe(1000)
  await Promise.all([first.close(), second.close()])
  expect(open().lastIndex()).toBe(1000)
})

test('resolves a relative directory at open', async () => {
  const paths = new Set<string>()
  const fileSystem = watched((call) => {
    if ('path' in call) paths.add(call.path)
    if (call.op === 'rename') paths.add(call.from).add(call.to)
  })
  const relativePath = relative(process.cwd(), directory)
  const storage = await WalStorage.open({ directory: relativePath, cluster: 'c', node: 1, fileSystem })
  const store = await FileSnapshotStore.open({ directory: relative(process.cwd(), tempDir), fileSystem })
  await store.save([new Uint8Array(10)])
  await Promise.all([storage.close(), store.close()])
  expect(paths.size).toBeGreaterThan(5)
  expect([...paths].filter((path) => !path.startsWith('/tmp') && !path.startsWith(tmpdir()))).toEqual([])
})

test('merges small segments, so repeated restarts do not accumulate files', async () => {
  const options = { directory, cluster: 'c', node: 1 }
  const sizeOf = (): number =>
    fs.readdirSync(directory).reduce((sum, name) => sum + fs.statSync(join(directory, name)).size, 0)
  for (let start = 0; start < 60; start++) {
    const storage = WalStorage.openSync(options)
    expect(storage.lastIndex()).toBe(10 * start)
    const hardState = { term: start + 1, vote: 1, commit: 10 * start }
    storage.append(
      batchOf({ hardState, entries: entriesFrom(10 * start + 1, 10 * start + 10, start + 1, 500) }),
    )
    await storage.close()
  }
  // 300 KB were written.
  expect(sizeOf()).toBeLessThan(4 * 2 ** 20)
  const storage = WalStorage.openSync(options)
  const expected = Array.from({ length: 60 }, (_, i) =>
    entriesFrom(10 * i + 1, 10 * i + 10, i + 1, 500),
  ).flat()
  deepStrictEqual(storage.entries(1, 601, Infinity), expected)
})

test('leaves a segment unchanged when lenient recovery drops its last record', async () => {
  const options = { directory, cluster: 'c', node: 1 }
  const storage = WalStorage.openSync(options)
  fill(storage, 50)
  await storage.close()
  const name = fs.readdirSync(directory).findLast((file) => file.endsWith('.wal')) as string
  const bytes = fs.readFileSync(join(directory, name))
  const last = bytes.findLastIndex((byte) => byte !== 0)
  bytes[last] = 1
  fs.writeFileSync(join(directory, name), bytes)

  const lenient = WalStorage.openSync({ ...options, tornTail: 'lenient' })
  expect(lenient.lastIndex()).toBe(40)
  expect(lenient.torn).toMatchObject({ file: join(directory, name), kind: 'ambiguous' })
  expect(fs.readFileSync(join(directory, name)).equals(bytes)).toBe(true)
  await lenient.close()
})

test('keeps orphaned snapshots across restarts until their log returns', async () => {
  const first = await FileSnapshotStore.open({ directory })
  const ref = await first.save([new Uint8Array(10)])
  await first.close()
  for (let start = 0; start < 2; start++) {
    const withoutLog = await FileSnapshotStore.open({ directory })
    await withoutLog.retain([])
    const newRef = await withoutLog.save([new Uint8Array(start + 1)])
    for (let i = 0; i < 3; i++) await withoutLog.retain([newRef])
    expect(withoutLog.size(ref)).toBe(10)
    await withoutLog.close()
  }
  const withLog = await FileSnapshotStore.open({ directory })
  await withLog.retain([ref])
  await withLog.retain([ref])
  expect(withLog.size(ref)).toBe(10)
  await withLog.close()
})

test('does not truncate files that a hard-link backup shares', async () => {
  const snapshots = join(tempDir, 'snapshots')
  const storage = WalStorage.openSync({ directory, cluster: 'c', node: 1, segmentSize: 4 * 2 ** 20 })
  const store = await FileSnapshotStore.open({ directory: snapshots })
  const confState = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
  for (let i = 1; i < 10; i++) storage.append(batchOf({ entries: entriesFrom(i, i, 1, 2 ** 20) }))
  storage.createSnapshot(4, confState, new Uint8Array(5 * 2 ** 20).fill(4))
  const ref = await store.save([new Uint8Array(5 * 2 ** 20).fill(5)])
  const before = contentsOf(storage)
  await storage.close()

  for (const from of [directory, snapshots]) {
    fs.mkdirSync(`${from}-copy`)
    for (const name of fs.readdirSync(from))
      if (!name.startsWith('LOCK')) fs.linkSync(join(from, name), join(`${from}-copy`, name))
  }
  const reopened = open()
  reopened.createSnapshot(9, confState, new Uint8Array(5 * 2 ** 20).fill(9))
  reopened.compact(9)
  await store.retain([])
  await store.retain([])
  expect(fs.readdirSync(snapshots).filter((name) => name.endsWith('.snapshot'))).toEqual([])

  expect(contentsOf(open(`${directory}-copy`))).toBe(before)
  const copy = await FileSnapshotStore.open({ directory: `${snapshots}-copy` })
  expect(copy.size(ref)).toBe(5 * 2 ** 20)
})

test('persists votes and compacts on a full disk', async () => {
  const disk = new WalDisk()
  const storage = openOn(disk)
  const confState = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
  const vote = (term: number) => storage.append(batchOf({ hardState: { term, vote: 1, commit: 0 } }))
  for (let i = 1; i <= 60; i++) storage.append(batchOf({ entries: entriesFrom(i, i, 1, 500) }))
  storage.createSnapshot(50, confState, new Uint8Array(10))
  disk.fault = (call) => {
    if (call.op === 'open' && call.mode === 'create') throw systemError('ENOSPC')
    return undefined
  }
  expect(() => {
    for (let i = 61; ; i++) storage.append(batchOf({ entries: entriesFrom(i, i, 1, 500) }))
  }).toThrow(/disk is full/)
  vote(2)
  const before = disk.files().size
  storage.compact(50)
  vote(3)
  vote(4)
  expect(disk.files().size).toBeLessThan(before)
  await storage.close()
})

test('does not delete a snapshot when its last reader finishes after the store is closed', async () => {
  const first = await FileSnapshotStore.open({ directory, chunkSize: 4 })
  const old = await first.save([new Uint8Array(64)])
  await first.retain([old])
  const next = await first.save([new Uint8Array(64)])
  const reader = first.read(old)[Symbol.asyncIterator]()
  await reader.next()
  await first.retain([next])
  await first.close()
  const second = await FileSnapshotStore.open({ directory })
  await reader.return(undefined)
  for await (const _ of second.read(old));
  await second.close()
})

test('stores a payload crafted to defeat the first 4,096 masks', async () => {
  const storage = open()
  // Try each alignment of the four-byte pattern.
  const data = new Uint8Array(4 * 2 ** 20)
  const view = new DataView(data.buffer)
  for (const shift of [0, 1, 2, 3]) {
    let mask = 0
    for (let i = 0; i < data.length; i += 4) {
      // Each run is two sectors long, so it covers at least one completely. The first run is all zeros.
      if (i % 1024 === 0 && i > 0) mask = i === 1024 ? 0x5bd1_e995 : (mask * 5 + 1) >>> 0
      view.setUint32(i, (mask << (8 * shift)) | (mask >>> (32 - 8 * shift)), true)
    }
    const index = storage.lastIndex() + 1
    storage.append(batchOf({ entries: [{ type: 'EntryNormal', term: 1, index, data: data.slice() }] }))
  }
  await storage.close()
  const reopened = open()
  expect(reopened.lastIndex()).toBe(4)
  const last = reopened.entries(4, 5, Infinity) as readonly { data: Uint8Array }[]
  expect(Buffer.compare(last[0]!.data, data)).toBe(0)
})
