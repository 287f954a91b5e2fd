/** Reads of entries that are not in memory, and the limits on memory and descriptors. */

import { type Entry, MemStorage } from 'quorate-raft'
import { WalStorage } from 'quorate-raft/wal'
import { describe, expect, test } from 'vitest'
import { seededRandom } from '../../../src/core/random.ts'
import { releaseHeapBlocks } from '../../../src/storage/wal/heap-pacer.ts'
import { SimulatedFileSystem } from '../../../tools/sim/common/env/file-system.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { confState, snapshotAt } from '../../support/entries.ts'
import { countRetained, retainedBytes } from '../../support/gc.ts'
import { samePath } from '../../support/paths.ts'
import {
  batchOf,
  contentsOf,
  diskIdle,
  entriesFrom,
  entryOf,
  filesOf,
  openOn,
  recordCalls,
  segmentsOf,
  walErrorOf,
} from '../../support/wal.ts'

const mebibyte = 2 ** 20

/** Appends `count` entries, each in its own record. */
async function appendEach(storage: WalStorage, count: number, size: number): Promise<void> {
  for (let i = 0; i < count; i++)
    await storage.write(batchOf({ entries: [entryOf(storage.lastIndex() + 1, 1, size)] }))
}

/** Reads the log from `from` to its end, and returns the number of entries. */
function readThrough(storage: WalStorage, pageSize: number, from = 1): number {
  let next = from
  while (next <= storage.lastIndex()) next += storage.entries(next, storage.lastIndex() + 1, pageSize).length
  return next - from
}

test.each([0, 20_000])(
  'matches MemStorage under overlapping writes and restarts, with a cache of %i bytes',
  async (cacheSize) => {
    const random = seededRandom(cacheSize + 1)
    const between = (low: number, high: number): number => low + Math.floor(random() * (high - low + 1))
    const disk = new SimulatedFileSystem()
    const model = new MemStorage()
    let storage = await openOn(disk, { cacheSize, segmentSize: 16_384 })
    let term = 1
    for (let round = 0; round < 400; round++) {
      const batches = Array.from({ length: between(1, 4) }, () => {
        const covered = model.confState().index + 1
        const next = model.lastIndex() + 1
        const snapshot = random() < 0.01 ? snapshotAt(between(covered, next + 5), ++term) : null
        const from = snapshot
          ? snapshot.index + 1
          : random() < 0.2
            ? between(Math.max(covered, next - 12), next)
            : next
        if (from < next) term++
        const entries = entriesFrom(from, from + between(0, 4), term, between(0, 400))
        const batch = batchOf({ snapshot, entries, mustSync: random() < 0.7 })
        model.append(batch)
        return batch
      })
      if (random() < 0.7) await Promise.all(batches.map((batch) => storage.write(batch)))
      else for (const batch of batches) await storage.write(batch)
      if (random() < 0.05) {
        const index = between(model.confState().index + 1, model.lastIndex())
        model.createSnapshot(index, confState(), new Uint8Array())
        await storage.writeSnapshot(index, confState(), new Uint8Array())
        for (const target of [model, storage]) target.compact(index)
      }
      if (random() < 0.1) {
        await storage.close()
        storage = await openOn(disk, { cacheSize, segmentSize: 16_384 })
      }
      expect(contentsOf(storage), `round ${round}`).toBe(contentsOf(model))
      if (model.lastIndex() < model.firstIndex()) continue
      const lo = between(model.firstIndex(), model.lastIndex())
      const range = [lo, between(lo, model.lastIndex()) + 1, between(0, 6000)] as const
      const indexesOf = (source: MemStorage | WalStorage) =>
        (source.entries(...range) as Entry[]).map(({ index }) => index)
      expect([storage.term(lo), indexesOf(storage)]).toEqual([model.term(lo), indexesOf(model)])
    }
  },
)

describe('cache', () => {
  test('reads ahead for interleaved sequential readers, and keeps the newest entries', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk, { segmentSize: 4 * mebibyte, cacheSize: 2 * mebibyte })
    await appendEach(storage, 4000, 1000)
    const calls = recordCalls(disk)
    for (let index = 1; index <= 2000; index++)
      for (const lo of [index, index + 2000]) storage.entries(lo, lo + 1, 0)
    // About 3 MiB are not cached, and a read covers 256 KiB.
    expect(calls.length).toBeGreaterThan(10)
    expect(calls.length).toBeLessThan(18)

    readThrough(storage, 0, 2000)
    calls.length = 0
    expect(readThrough(storage, 0, 3301)).toBe(700)
    expect(calls).toEqual([])
  })

  test('does not copy entries that together fill their buffer', async () => {
    const storage = await openOn(new SimulatedFileSystem())
    const { buffer } = new Uint8Array(mebibyte)
    const entries = Array.from({ length: 64 }, (_, i) => {
      const data = new Uint8Array(buffer, i * 16_384, 16_384)
      return { type: 'EntryNormal', index: i + 1, term: 1, data } as const
    })
    await storage.write(batchOf({ entries }))
    const cached = storage.entries(1, 65, Infinity)
    expect(entries.every((entry, i) => entry === cached[i])).toBe(true)
  })

  test('does not keep a large buffer alive for a small view of it', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk)
    const write = async (index: number): Promise<WeakRef<object>> => {
      const data = new Uint8Array(mebibyte).fill(index).subarray(0, 3)
      const change = { version: 1, type: 'AddNode', nodeId: 2, context: data } as const
      const content =
        index === 1
          ? ({ type: 'EntryNormal', data } as const)
          : ({ type: 'EntryConfChange', change } as const)
      await storage.write(batchOf({ entries: [{ ...content, index, term: 1 }] }))
      return new WeakRef(data.buffer)
    }
    const buffers = [await write(1), await write(2)]
    expect(await countRetained(buffers)).toBe(0)
    expect(storage.entries(1, 3, Infinity)).toEqual(
      (await openOn(disk.durableCopy())).entries(1, 3, Infinity),
    )
  })

  test.each([
    { count: 200_000, size: 10 },
    { count: 2000, size: 16_384 },
  ])(
    'bounds the memory for writing, reopening and reading $count entries of $size bytes',
    async ({ count, size }) => {
      const options = { directory: temporaryDirectory(), cluster: 'c', node: 1, cacheSize: 2 * mebibyte }
      const before = retainedBytes()
      let storage = await WalStorage.open(options)
      for (let first = 1; first <= count; first += count / 100)
        await storage.write(batchOf({ entries: entriesFrom(first, first + count / 100 - 1, 1, size) }))
      // The heap pacer has a bound of its own.
      releaseHeapBlocks()
      expect(retainedBytes() - before).toBeLessThan(6 * mebibyte)
      await storage.close()
      storage = await WalStorage.open(options)
      expect(readThrough(storage, mebibyte)).toBe(count)
      expect(retainedBytes() - before).toBeLessThan(6 * mebibyte)
      await storage.close()
    },
  )
})

test('recovery reads a segment in parts', async () => {
  const disk = new SimulatedFileSystem()
  await appendEach(await openOn(disk, { segmentSize: 4 * mebibyte }), 30, 100_000)
  disk.crash()
  const calls = recordCalls(disk)
  expect((await openOn(disk)).lastIndex()).toBe(30)
  expect(Math.max(...calls.map((call) => (call.op === 'read' ? call.buffer.length : 0)))).toBe(mebibyte / 4)
  expect(calls.filter(({ op }) => op === 'readFile')).toEqual([
    { op: 'readFile', path: samePath('/wal/MANIFEST') },
  ])
})

describe('errors', () => {
  test('reports a record that is damaged or unreadable after the log was opened', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk, { cacheSize: 0 })
    await appendEach(storage, 20, 1000)
    const [file = ''] = segmentsOf(disk)
    disk.flipBit(file, 8 * 1000)
    expect(await walErrorOf(() => storage.entries(1, 2, 0))).toMatchObject({
      code: 'ERR_WAL_CORRUPT',
      file: samePath(file),
      offset: 584,
      indexes: { from: 1, to: 1 },
    })
    disk.fault = () => 'EIO'
    expect((await walErrorOf(() => storage.entries(10, 11, 0))).code).toBe('ERR_WAL_CORRUPT')
  })

  test('does not depend on the original of the record that was rewritten at open', async () => {
    const disk = new SimulatedFileSystem()
    const options = { cacheSize: 0, segmentSize: 16_384 }
    await appendEach(await openOn(disk, options), 50, 100)
    disk.crash()
    const [path = ''] = segmentsOf(disk)
    const storage = await openOn(disk, options)
    // After a failed sync, the original is lost when the page cache evicts it.
    disk.flipBit(
      path,
      8 *
        filesOf(disk)
          .get(path.slice('/wal/'.length))!
          .findLastIndex((byte) => byte !== 0),
    )
    expect(storage.entries(1, 51, Infinity)).toEqual(entriesFrom(1, 50, 1, 100))
  })

  test('rejects a read from disk after close', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk, { cacheSize: 0 })
    await appendEach(storage, 1, 10)
    await storage.close()
    expect((await walErrorOf(() => storage.entries(1, 2, 0))).code).toBe('ERR_WAL_CLOSED')
    expect(disk.openFiles).toBe(0)
  })
})

describe.each(['written', 'reopened'])('descriptors of a %s log', (kind) => {
  async function logOf(segments: number) {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk, { cacheSize: 0 })
    await appendEach(storage, segments, 5000)
    if (kind === 'written') return { disk, storage }
    disk.crash()
    return { disk, storage: await openOn(disk, { cacheSize: 0 }) }
  }

  test('up to 64 segments are read without opening a file', async () => {
    const { disk, storage } = await logOf(60)
    disk.fault = (call) => (call.op === 'open' ? 'EMFILE' : undefined)
    expect(readThrough(storage, 0)).toBe(60)
  })

  test('more segments are read without a free descriptor, even if another thread takes one', async () => {
    const { disk, storage } = await logOf(100)
    expect(disk.openFiles).toBe(64)
    for (const limit of [64, 62]) {
      disk.fault = (call) => (call.op === 'open' && disk.openFiles >= limit ? 'EMFILE' : undefined)
      expect(readThrough(storage, 0)).toBe(100)
      expect(disk.openFiles).toBe(limit)
    }
    await appendEach(storage, 1, 10)
  })

  test('compaction closes the segments that it deletes', async () => {
    const { disk, storage } = await logOf(10)
    await storage.writeSnapshot(10, confState(), new Uint8Array())
    storage.compact(10)
    await appendEach(storage, 1, 10)
    await diskIdle()
    expect([disk.openFiles, segmentsOf(disk).length]).toEqual([1, 1])
  })
})
