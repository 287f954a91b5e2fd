/** What people do to the directory of a log while it is open: move it away, tidy up in it, copy it by hard links. */

import fs, { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { type FileSystem, FileSnapshotStore, WalStorage } from 'quorate/wal'
import { beforeEach, expect, onTestFinished, test } from 'vitest'
import { nodeFileSystem } from '../../../src/storage/wal/node-file-system.ts'
import { batchOf, contentsOf, entriesFrom, openOn } from '../../support/wal.ts'
import { systemError, WalDisk } from '../../support/wal-disk.ts'

let folder: string
let directory: string
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-operators-'))
  directory = join(folder, 'log')
  onTestFinished(() => {
    rmSync(folder, { recursive: true })
  })
})

const open = (path = directory): WalStorage =>
  WalStorage.openSync({ directory: path, cluster: 'c', node: 1, segmentSize: 8192 })

/** Writes entries, some of them at a time, until that fails; answers up to which one it did not. */
function fill(storage: WalStorage, most = 2000): number {
  for (let last = storage.lastIndex(); last < most; last += 10) {
    try {
      storage.append(batchOf({ entries: entriesFrom(last + 1, last + 10, 1) }))
    } catch (error) {
      expect(error).toMatchObject({ code: 'ERR_WAL_FAILED' })
      expect((error as Error).message).toContain('not locked by this log any more')
      return last
    }
  }
  return most
}

test('a log whose directory is moved away writes nothing into the one that takes its place', async () => {
  const moved = open()
  fill(moved, 50)
  fs.renameSync(directory, join(folder, 'away'))
  const other = open()
  fill(other, 100)

  // It goes on up to where it needs another file.
  const acknowledged = fill(moved)
  expect(acknowledged).toBeLessThan(2000)
  fill(other, 1000)
  await Promise.all([moved.close(), other.close()])

  expect(open().lastIndex()).toBe(1000)
  // Its lock was out of its reach.
  rmSync(join(folder, 'away', 'LOCK.1'))
  expect(open(join(folder, 'away')).lastIndex()).toBe(acknowledged)
})

test('a log whose lock somebody removed stops when another one has taken over', async () => {
  const first = open()
  fill(first, 50)
  rmSync(join(directory, 'LOCK.1'))
  const second = open()
  expect(fill(first)).toBeLessThan(2000)
  expect(fill(second, 1000)).toBe(1000)
  await Promise.all([first.close(), second.close()])
  expect(open().lastIndex()).toBe(1000)
})

test('a log and a store of snapshots that are given a relative path stay there, wherever the process goes', async () => {
  const paths = new Set<string>()
  const note = (call: object): void => {
    for (const name of ['path', 'from', 'to'] as const)
      if (name in call) paths.add(String((call as Record<typeof name, unknown>)[name]))
  }
  const fileSystem: FileSystem = {
    ...nodeFileSystem,
    run(call) {
      note(call)
      return nodeFileSystem.run(call)
    },
    start(call, done) {
      note(call)
      nodeFileSystem.start(call, done)
    },
  }
  const here = relative(process.cwd(), directory)
  const storage = await WalStorage.open({ directory: here, cluster: 'c', node: 1, fileSystem })
  const store = await FileSnapshotStore.open({ directory: relative(process.cwd(), folder), fileSystem })
  await store.save([new Uint8Array(10)])
  await Promise.all([storage.close(), store.close()])
  expect(paths.size).toBeGreaterThan(5)
  expect([...paths].filter((path) => !path.startsWith('/tmp') && !path.startsWith(tmpdir()))).toEqual([])
})

test('a node that is started again and again, and writes a little each time, leaves no file for each', async () => {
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
  const entries = storage.entries(1, 601, Infinity)
  expect(entries).toEqual(
    Array.from({ length: 60 }, (_, at) => entriesFrom(10 * at + 1, 10 * at + 10, at + 1, 500)).flat(),
  )
})

test('what may be dropped of a damaged log stays where it is, for whoever wants to look into it', async () => {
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
  expect(lenient.torn).toMatchObject({ file: join(directory, name), verdict: 'ambiguous' })
  expect(fs.readFileSync(join(directory, name))).toEqual(bytes)
  await lenient.close()
})

test('snapshots whose log is away are found again, however often it was', async () => {
  const first = await FileSnapshotStore.open({ directory })
  const ticket = await first.save([new Uint8Array(10)])
  await first.close()
  for (let start = 0; start < 2; start++) {
    const without = await FileSnapshotStore.open({ directory })
    await without.keep([])
    const own = await without.save([new Uint8Array(start + 1)])
    for (let i = 0; i < 3; i++) await without.keep([own])
    expect(without.size(ticket)).toBe(10)
    await without.close()
  }
  const back = await FileSnapshotStore.open({ directory })
  await back.keep([ticket])
  await back.keep([ticket])
  expect(back.size(ticket)).toBe(10)
  await back.close()
})

test('a copy of hard links stays whole when the log, and the store of snapshots, remove what they need no more', async () => {
  const snapshots = join(folder, 'snapshots')
  const storage = WalStorage.openSync({ directory, cluster: 'c', node: 1, segmentSize: 4 * 2 ** 20 })
  const store = await FileSnapshotStore.open({ directory: snapshots })
  const confState = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
  for (let at = 1; at < 10; at++) storage.append(batchOf({ entries: entriesFrom(at, at, 1, 2 ** 20) }))
  storage.createSnapshot(4, confState, new Uint8Array(5 * 2 ** 20).fill(4))
  const ticket = await store.save([new Uint8Array(5 * 2 ** 20).fill(5)])
  const before = contentsOf(storage)
  await storage.close()

  for (const from of [directory, snapshots]) {
    fs.mkdirSync(`${from}-copy`)
    for (const name of fs.readdirSync(from))
      if (!name.startsWith('LOCK')) fs.linkSync(join(from, name), join(`${from}-copy`, name))
  }
  const again = open()
  again.createSnapshot(9, confState, new Uint8Array(5 * 2 ** 20).fill(9))
  again.compact(9)
  await store.keep([])
  await store.keep([])
  expect(fs.readdirSync(snapshots).filter((name) => name.endsWith('.body'))).toEqual([])

  expect(contentsOf(open(`${directory}-copy`))).toBe(before)
  const copy = await FileSnapshotStore.open({ directory: `${snapshots}-copy` })
  expect(copy.size(ticket)).toBe(5 * 2 ** 20)
})

test('with a full disk a node can vote, and compact its log to make room, in any order', async () => {
  const disk = new WalDisk()
  const storage = openOn(disk)
  const confState = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
  const vote = (term: number) => storage.append(batchOf({ hardState: { term, vote: 1, commit: 0 } }))
  for (let at = 1; at <= 60; at++) storage.append(batchOf({ entries: entriesFrom(at, at, 1, 500) }))
  storage.createSnapshot(50, confState, new Uint8Array(10))
  disk.fault = (call) => {
    if (call.op === 'open' && call.how === 'create') throw systemError('ENOSPC')
    return undefined
  }
  expect(() => {
    for (let at = 61; ; at++) storage.append(batchOf({ entries: entriesFrom(at, at, 1, 500) }))
  }).toThrow(/no room/)
  vote(2)
  const before = disk.files().size
  storage.compact(50)
  vote(3)
  vote(4)
  expect(disk.files().size).toBeLessThan(before)
  await storage.close()
})

test('a store of snapshots that is closed removes nothing any more, though somebody has still read it', async () => {
  const first = await FileSnapshotStore.open({ directory, chunkSize: 4 })
  const old = await first.save([new Uint8Array(64)])
  await first.keep([old])
  const next = await first.save([new Uint8Array(64)])
  const reader = first.read(old)[Symbol.asyncIterator]()
  await reader.next()
  await first.keep([next])
  await first.close()
  const second = await FileSnapshotStore.open({ directory })
  await reader.return(undefined)
  for await (const _ of second.read(old));
  await second.close()
})

test('a value that is made of the masks that are tried first is written like every other', async () => {
  const storage = open()
  // In each of the ways in which it can lie across the sectors.
  const data = new Uint8Array(4 * 2 ** 20)
  const view = new DataView(data.buffer)
  for (const shift of [0, 1, 2, 3]) {
    let mask = 0
    for (let at = 0; at < data.length; at += 4) {
      // Runs of two sectors: each has a whole one in it, and the first is all zeros.
      if (at % 1024 === 0 && at > 0) mask = at === 1024 ? 0x5bd1_e995 : (mask * 5 + 1) >>> 0
      view.setUint32(at, (mask << (8 * shift)) | (mask >>> (32 - 8 * shift)), true)
    }
    const index = storage.lastIndex() + 1
    storage.append(batchOf({ entries: [{ type: 'EntryNormal', term: 1, index, data: data.slice() }] }))
  }
  await storage.close()
  const again = open()
  expect(again.lastIndex()).toBe(4)
  const last = again.entries(4, 5, Infinity) as readonly { data: Uint8Array }[]
  expect(Buffer.compare(last[0]!.data, data)).toBe(0)
})
