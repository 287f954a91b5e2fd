/** Tests what `storageSuite` cannot observe: files, descriptors, damage and I/O errors. */

import { deepStrictEqual } from 'node:assert'
import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { OptionsError } from 'quorate-raft'
import { FileSnapshotStore, type FileSnapshotStoreOptions } from 'quorate-raft/wal'
import { describe, expect, test } from 'vitest'
import type { FileSystem } from '../../src/storage/fs/file-system.ts'
import { SimulatedFileSystem } from '../../tools/sim/common/env/file-system.ts'
import { temporaryDirectory } from '../../tools/support/temporary.ts'
import { samePath } from '../support/paths.ts'
import { batchOf, diskIdle, entryOf, errorCodeOf, observe, openOn, recordCalls } from '../support/wal.ts'

const body = Uint8Array.from({ length: 70_001 }, (_, offset) => (offset * 7) & 0xff)

async function collect(chunks: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const parts: Uint8Array[] = []
  for await (const chunk of chunks) parts.push(chunk)
  return new Uint8Array(Buffer.concat(parts))
}

function openStore(fileSystem: SimulatedFileSystem, options: Partial<FileSnapshotStoreOptions> = {}) {
  return FileSnapshotStore.open({ directory: '/snapshots', chunkSize: 10_000, fileSystem, ...options })
}

/** Returns a disk with one saved snapshot. */
async function setUp() {
  const disk = new SimulatedFileSystem()
  const store = await openStore(disk)
  const ref = await store.save([body])
  return { disk, store, ref, path: disk.paths()[0]! }
}

describe('FileSnapshotStore', () => {
  // Nodes that shared a directory would delete each other's snapshots.
  test('locks its directory until it is closed', async () => {
    const directory = temporaryDirectory()
    const store = await FileSnapshotStore.open({ directory })
    expect(await store.isEmpty()).toBe(true)
    const ref = await store.save([body])
    expect(ref).toHaveLength(40)
    expect(await errorCodeOf(FileSnapshotStore.open({ directory }))).toBe('ERR_WAL_LOCKED')
    await store.close()
    await store.close()
    for (const call of [
      store.save([body]),
      store.prune(null),
      store.isEmpty(),
      store.delete(ref),
      collect(store.read(ref)),
    ].map(errorCodeOf))
      expect(await call).toBe('ERR_WAL_CLOSED')
    const next = await FileSnapshotStore.open({ directory })
    deepStrictEqual(await collect(next.read(ref)), body)
    expect(await next.isEmpty()).toBe(false)
    await next.close()
  })

  test('deletes temporary files at open and keeps unrelated ones', async () => {
    const directory = temporaryDirectory()
    writeFileSync(join(directory, `${'a'.repeat(32)}.snapshot.tmp`), 'half')
    writeFileSync(join(directory, 'notes.txt'), 'mine')
    const store = await FileSnapshotStore.open({ directory })
    await store.prune(null)
    await store.close()
    expect(readdirSync(directory)).toEqual(['notes.txt'])
  })

  test('tolerates deleting a file that is already gone', async () => {
    const { disk, store, ref, path } = await setUp()
    disk.callSync({ op: 'remove', path })
    expect(await errorCodeOf(store.delete(ref))).toBe('resolved')
  })

  test('deletes a file when its last reader finishes', async () => {
    const { disk, store, ref, path } = await setUp()
    const [first, second] = [store.read(ref), store.read(ref)]
    await Promise.all([first.next(), second.next()])
    await store.delete(ref)
    await first.return()
    expect(disk.paths()).toEqual([path])
    expect(await errorCodeOf(collect(store.read(ref)))).toBe('ERR_WAL_CORRUPT')
    expect(await collect(second)).toHaveLength(body.length - 10_000)
    expect([disk.paths(), disk.openFiles]).toEqual([[], 0])
  })

  test('retries a failed deletion with the next one', async () => {
    const { disk, store, ref } = await setUp()
    const other = await store.save([body])
    disk.fault = (call) => (call.op === 'remove' ? 'EIO' : undefined)
    expect(await errorCodeOf(store.delete(ref))).toBe('ERR_WAL_FAILED')
    disk.fault = null
    await store.delete(other)
    expect(disk.paths()).toEqual([])
  })

  test('deletes a large file without a free descriptor', async () => {
    const disk = new SimulatedFileSystem()
    const store = await openStore(disk)
    const ref = await store.save([new Uint8Array(9 * 2 ** 20)])
    disk.fault = (call) => (call.op === 'open' ? 'EMFILE' : undefined)
    await store.delete(ref)
    expect(disk.paths()).toEqual([])
  })

  test('does not prune a snapshot that is being saved', async () => {
    const disk = new SimulatedFileSystem()
    const store = await openStore(disk)
    observe(disk, (call) => call.op === 'syncDirectory' && store.prune(null))
    deepStrictEqual(await collect(store.read(await store.save([body]))), body)
  })

  test('does not overwrite a snapshot when the random numbers repeat after a restart', async () => {
    const disk = new SimulatedFileSystem()
    const ref = await (await openStore(disk, { random: () => 0.5 })).save([body])
    disk.powerLoss()
    const store = await openStore(disk, { random: () => 0.5 })
    await store.save([new Uint8Array(1)])
    deepStrictEqual(await collect(store.read(ref)), body)
  })

  test.each<[string, (disk: SimulatedFileSystem, path: string) => void, RegExp]>([
    ['corrupted', (disk, path) => disk.flipBit(path), /does not match its checksum/],
    ['missing', (disk, path) => disk.callSync({ op: 'remove', path }), /is missing/],
    [
      'truncated',
      (disk, path) =>
        disk.callSync({ op: 'close', file: disk.callSync({ op: 'open', path, mode: 'create' }) as number }),
      /expected 70001 bytes, got 0/,
    ],
    [
      'unreadable',
      (disk) => (disk.fault = (call) => (call.op === 'read' ? 'EIO' : undefined)),
      /unreadable: .*EIO/,
    ],
  ])('reports a %s file as corrupt', async (_, damage, message) => {
    const { disk, store, ref, path } = await setUp()
    damage(disk, path)
    const reading = collect(store.read(ref))
    await expect(reading).rejects.toMatchObject({ code: 'ERR_WAL_CORRUPT', file: samePath(path) })
    await expect(reading).rejects.toThrow(message)
    expect(disk.openFiles).toBe(0)
  })

  test('does not report running out of descriptors as corruption', async () => {
    const { disk, store, ref } = await setUp()
    disk.fault = (call) => (call.op === 'open' ? 'EMFILE' : undefined)
    expect(await errorCodeOf(collect(store.read(ref)))).toBe('ERR_WAL_FAILED')
    disk.fault = null
    deepStrictEqual(await collect(store.read(ref)), body)
  })

  test('rejects an invalid reference, chunk or option', async () => {
    const { disk, store, ref, path } = await setUp()
    const flipped = ref.slice()
    flipped[30] = 1
    for (const wrong of [flipped, new Uint8Array(), 'ref' as never])
      for (const call of [collect(store.read(wrong)), store.delete(wrong), store.prune(wrong)].map(
        errorCodeOf,
      ))
        expect(await call).toBe('ERR_INVALID_ARGUMENT')
    expect(await errorCodeOf(store.save(['text' as never]))).toBe('ERR_INVALID_ARGUMENT')
    expect(disk.paths()).toEqual([path])
    for (const option of [{ directory: '' }, { chunkSize: 0 }, { chunksize: 1 }, { fileSystem: {} }])
      await expect(openStore(disk, option as never)).rejects.toThrow(OptionsError)
  })

  test('continues after short writes', async () => {
    const { disk, store } = await setUp()
    disk.fault = (call) => (call.op === 'write' ? Math.ceil(call.bytes.length / 3) : undefined)
    deepStrictEqual(await collect(store.read(await store.save([body]))), body)
  })

  test('syncs a large chunk incrementally, so that it does not stall the WAL', async () => {
    const { disk, store } = await setUp()
    let [unsynced, maxUnsynced] = [0, 0]
    observe(disk, (call) => {
      if (call.op === 'write') unsynced += call.bytes.length
      if (call.op === 'sync') unsynced = 0
      maxUnsynced = Math.max(maxUnsynced, unsynced)
    })
    await store.save([body, new Uint8Array(3_000_000)])
    expect(maxUnsynced).toBe(2 ** 20)
  })
})

describe('WalStorage.snapshotStore', () => {
  test.each([
    ['EIO', 'ERR_WAL_FAILED'],
    ['EMFILE', 'ERR_WAL_FAILED'],
    ['ENOSPC', 'ERR_WAL_FULL'],
  ])('leaves nothing behind and does not affect the log after %s in any call', async (code, expected) => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk)
    const [paths, openFiles] = [disk.paths(), disk.openFiles]
    const calls = recordCalls(disk)
    const ref = await storage.snapshotStore.save([body])
    const ops = calls.map(({ op }) => op)
    await storage.snapshotStore.delete(ref)
    for (const [failing, op] of ops.entries()) {
      // The data is already durable when a file is closed.
      if (op === 'close') continue
      let count = 0
      disk.fault = () => (count++ === failing ? code : undefined)
      expect(await errorCodeOf(storage.snapshotStore.save([body])), op).toBe(expected)
      expect([disk.paths(), disk.openFiles], op).toEqual([paths, openFiles])
      await storage.write(batchOf({ entries: [entryOf(storage.lastIndex() + 1, 1)] }))
    }
    expect(storage.lastIndex()).toBeGreaterThan(4)
  })

  test('is closed with the log, without waiting for a stalled source or reader', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk)
    const store = storage.snapshotStore
    const ref = await store.save([new Uint8Array(300_000)])
    const paths = disk.paths()
    const reader = store.read(ref)[Symbol.asyncIterator]()
    await reader.next()
    let resume = (): void => {}
    async function* stalled(): AsyncGenerator<Uint8Array> {
      yield body
      await new Promise<void>((resolve) => (resume = resolve))
    }
    const saved = errorCodeOf(store.save(stalled()))
    await diskIdle()

    await storage.close()
    expect([disk.paths(), disk.openFiles]).toEqual([paths, 0])
    const calls = recordCalls(disk)
    resume()
    expect([await saved, await errorCodeOf(reader.next())]).toEqual(['ERR_WAL_CLOSED', 'ERR_WAL_CLOSED'])
    expect(calls).toEqual([])
  })

  test('cannot delete the files of its successor after the lock is lost', async () => {
    const disk = new SimulatedFileSystem()
    const { snapshotStore } = await openOn(disk)
    const ref = await snapshotStore.save([body])
    disk.crash()
    const successor = await openOn(disk)
    expect(await errorCodeOf(snapshotStore.delete(ref))).toBe('ERR_WAL_FAILED')
    deepStrictEqual(await collect(successor.snapshotStore.read(ref)), body)
  })
})

test('does not delete a file while its last reader is closing it', async () => {
  const disk = new SimulatedFileSystem()
  const calls: string[] = []
  let onClose: ((resume: () => void) => void) | null = null
  const fileSystem: FileSystem = {
    call(call, done) {
      const run = (): void => {
        calls.push(call.op)
        disk.call(call, done)
      }
      if (call.op === 'close' && onClose !== null) onClose(run)
      else run()
    },
    callSync: (call) => disk.callSync(call),
    lock: (directory) => disk.lock(directory),
  }
  const store = await FileSnapshotStore.open({ directory: '/snapshots', fileSystem })
  const ref = await store.save([Uint8Array.of(1)])
  const closing = new Promise<() => void>((resolve) => (onClose = resolve))
  const read = (async () => {
    for await (const _ of store.read(ref));
  })()
  const resume = await closing
  onClose = null
  await store.delete(ref)
  expect(calls).not.toContain('remove')
  resume()
  await read
  expect(calls).toContain('remove')
})

test('does not open a file whose deletion has begun', async () => {
  const { disk, store, ref } = await setUp()
  const calls = recordCalls(disk)

  const deleted = store.delete(ref)
  expect(await errorCodeOf(collect(store.read(ref)))).toBe('ERR_WAL_CORRUPT')
  await deleted
  expect(calls.map(({ op }) => op)).toEqual(['size', 'remove'])
})
