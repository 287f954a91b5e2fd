import { MemStorage } from 'quorate-raft'
import type { WalStorage } from 'quorate-raft/wal'
import { describe, expect, test } from 'vitest'
import { runAsync } from '../../../src/storage/fs/steps.ts'
import { CommitQueue } from '../../../src/storage/wal/commit-queue.ts'
import { resolveWalOptions } from '../../../src/storage/wal/wal-options.ts'
import { openWal } from '../../../src/storage/wal/wal.ts'
import { SimulatedFileSystem } from '../../../tools/sim/common/env/file-system.ts'
import { confState, snapshotAt } from '../../support/entries.ts'
import {
  batchOf,
  contentsOf,
  entriesFrom,
  entryOf,
  errorCodeOf,
  observe,
  openOn,
  recordCalls,
  segmentsOf,
} from '../../support/wal.ts'

function countWrites(disk: SimulatedFileSystem): () => number {
  const calls = recordCalls(disk)
  return () => calls.filter(({ op }) => op === 'write').length
}

function reopened(disk: SimulatedFileSystem): Promise<WalStorage> {
  return openOn(disk.durableCopy())
}

describe('writes', () => {
  test('makes a write visible only when it is durable', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk)
    const written = storage.write(batchOf({ entries: entriesFrom(1, 3, 1) }))
    expect(storage.lastIndex()).toBe(0)
    expect((await reopened(disk)).lastIndex()).toBe(0)
    await written
    expect(storage.lastIndex()).toBe(3)
    expect(contentsOf(await reopened(disk))).toBe(contentsOf(storage))
  })

  test('syncs a batch that lacks mustSync', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk)
    const hardState = { term: 1, vote: 2, commit: 0 }
    await storage.write({ hardState, entries: [entryOf(1, 1)], snapshot: null } as never)

    const recovered = await reopened(disk)
    expect([recovered.hardState(), recovered.lastIndex()]).toEqual([hardState, 1])
  })

  test('lets the caller reuse its array of entries while the write is pending', async () => {
    const storage = await openOn(new SimulatedFileSystem())
    const entries = [...entriesFrom(1, 2, 1)]
    const first = storage.write(batchOf({ entries }))
    entries.splice(0, 2, ...entriesFrom(3, 4, 1))
    await first
    await storage.write(batchOf({ entries }))

    expect(storage.entries(1, 5, Infinity)).toEqual(entriesFrom(1, 4, 1))
  })

  test('starts a write immediately when idle', async () => {
    const started: string[] = []
    const disk = new SimulatedFileSystem({
      schedule(call, run) {
        started.push(call.op)
        queueMicrotask(run)
      },
    })
    const storage = await openOn(disk)
    started.length = 0
    const written = storage.write(batchOf({ entries: [entryOf(1, 1)] }))
    expect(started).toEqual(['write'])
    await written
  })

  test('skips the disk for an empty batch', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk)
    await storage.write(batchOf({ entries: [entryOf(1, 1)] }))
    const writes = countWrites(disk)
    for (let i = 0; i < 10; i++) await storage.write(batchOf({}))
    expect(writes()).toBe(0)
    await storage.write(batchOf({ entries: [entryOf(2, 1)] }))
    expect((await reopened(disk)).lastIndex()).toBe(2)
  })

  test('groups writes that arrive during a flush into one sync', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk)
    const writes = countWrites(disk)
    const order: number[] = []
    const first = storage.write(batchOf({ entries: [entryOf(1, 1)] })).then(() => order.push(1))
    const others = [2, 3, 4, 5, 6].map((index) =>
      storage.write(batchOf({ entries: [entryOf(index, 1)] })).then(() => order.push(index)),
    )
    await Promise.all([first, ...others])
    expect(order).toEqual([1, 2, 3, 4, 5, 6])
    expect(writes()).toBe(2)
    expect(contentsOf(await reopened(disk))).toBe(contentsOf(storage))
  })

  test('lets a write overwrite pending entries', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk)
    await Promise.all([
      storage.write(batchOf({ entries: entriesFrom(1, 5, 1) })),
      storage.write(batchOf({ entries: entriesFrom(3, 4, 2) })),
      storage.write(batchOf({ entries: entriesFrom(5, 6, 3), hardState: { term: 3, vote: 2, commit: 2 } })),
    ])
    const terms = [1, 2, 3, 4, 5, 6].map((index) => storage.term(index))
    expect(terms).toEqual([1, 1, 2, 2, 3, 3])
    expect(contentsOf(await reopened(disk))).toBe(contentsOf(storage))
  })

  test('rejects only the writes that are inconsistent with pending ones', async () => {
    const storage = await openOn(new SimulatedFileSystem())
    const first = storage.write(batchOf({ entries: entriesFrom(1, 5, 4) }))
    const gap = errorCodeOf(storage.write(batchOf({ entries: [entryOf(7, 4)] })))
    const lowerTerm = errorCodeOf(storage.write(batchOf({ entries: [entryOf(6, 3)] })))
    const next = storage.write(batchOf({ entries: [entryOf(6, 4)] }))
    await Promise.all([first, next])
    expect([await gap, await lowerTerm]).toEqual(['ERR_INVALID_ARGUMENT', 'ERR_INVALID_ARGUMENT'])
    expect(storage.lastIndex()).toBe(6)
  })

  test('resolves a write without mustSync as soon as earlier writes are durable', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk)
    const writes = countWrites(disk)
    const unsynced = { hardState: { term: 2, vote: null, commit: 0 }, mustSync: false }
    await storage.write(batchOf(unsynced))
    expect([storage.hardState()?.term, writes()]).toEqual([2, 0])
    const order: string[] = []
    await Promise.all([
      storage.write(batchOf({ entries: [entryOf(1, 2)] })).then(() => order.push('durable')),
      storage
        .write(batchOf({ hardState: { term: 2, vote: null, commit: 1 }, mustSync: false }))
        .then(() => order.push('unsynced')),
    ])
    expect(order).toEqual(['durable', 'unsynced'])
    expect(storage.hardState()?.commit).toBe(1)
  })

  test('orders snapshots, configurations and compactions with other writes', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk)
    await storage.write(batchOf({ entries: entriesFrom(1, 9, 1) }))
    const large = new Uint8Array(40_000).fill(7)
    const local = storage.writeSnapshot(5, confState({ voters: [1, 2] }), large)
    const membership = storage.writeConfState(confState({ voters: [1, 3] }), 8)
    const after = storage.write(batchOf({ entries: entriesFrom(10, 11, 2) }))
    expect(storage.snapshot()).toBe('temporarily-unavailable')
    expect(await local).toBe(storage.snapshot())
    storage.compact(5)
    expect(storage.firstIndex()).toBe(6)
    await Promise.all([membership, after])
    await storage.write(batchOf({ snapshot: snapshotAt(20, 3), entries: [entryOf(21, 3)] }))
    expect([storage.firstIndex(), storage.lastIndex()]).toEqual([21, 21])
    await storage.close()
    expect(contentsOf(await openOn(disk.durableCopy()))).toBe(contentsOf(storage))
  })

  test('rejects all pending and later writes after an I/O error', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk)
    await storage.write(batchOf({ entries: [entryOf(1, 1)] }))
    disk.fault = (call) => {
      if (call.op !== 'write') return undefined
      disk.fault = null
      return 'EIO'
    }
    const codes = [2, 3].map((index) => errorCodeOf(storage.write(batchOf({ entries: [entryOf(index, 1)] }))))
    await Promise.resolve()
    const late = errorCodeOf(storage.write(batchOf({ entries: [entryOf(4, 1)] })))
    expect(await Promise.all([...codes, late])).toEqual([
      'ERR_WAL_FAILED',
      'ERR_WAL_FAILED',
      'ERR_WAL_FAILED',
    ])
    const writes = countWrites(disk)
    expect(await errorCodeOf(storage.write(batchOf({})))).toBe('ERR_WAL_FAILED')
    expect(writes()).toBe(0)
    expect(storage.lastIndex()).toBe(1)
    await storage.close()
  })

  test('limits a group to 4 MiB and preserves the order', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk)
    const mebibytes = 1.25
    const lengths: number[] = []
    observe(disk, (call) => {
      if (call.op === 'write' && call.bytes.length > 2 ** 20) lengths.push(call.bytes.length)
    })
    const order: number[] = []
    const write = async (index: number): Promise<void> => {
      const entry = entryOf(index, 1, mebibytes * 2 ** 20)
      await storage.write(batchOf({ entries: [entry], hardState: { term: 1, vote: 1, commit: index - 1 } }))
      expect(storage.lastIndex()).toBeGreaterThanOrEqual(index)
      order.push(index)
    }
    await Promise.all([1, 2, 3, 4, 5, 6, 7].map(write))
    expect(order).toEqual([1, 2, 3, 4, 5, 6, 7])
    expect(lengths).toHaveLength(3)
    expect(Math.max(...lengths)).toBeLessThan(4 * 2 ** 20)
    expect(storage.term(7)).toBe(1)
    await storage.close()
    expect((await reopened(disk)).lastIndex()).toBe(7)
  })

  test('rejects all queued groups on a full disk, and accepts them on retry', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk)
    const large = (index: number) => batchOf({ entries: [entryOf(index, 1, 3 * 2 ** 20)] })
    disk.capacity = 0
    const codes = await Promise.all([1, 2, 3].map((index) => errorCodeOf(storage.write(large(index)))))
    expect(codes).toEqual(['ERR_WAL_FULL', 'ERR_WAL_FULL', 'ERR_WAL_FULL'])
    disk.capacity = Infinity
    await Promise.all([1, 2, 3].map((index) => storage.write(large(index))))
    await storage.close()
    expect((await reopened(disk)).lastIndex()).toBe(3)
  })

  test('waits for pending writes on close', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk)
    const order: string[] = []
    const written = storage.write(batchOf({ entries: [entryOf(1, 1)] })).then(() => order.push('written'))
    await storage.close().then(() => order.push('closed'))
    await written
    expect(order).toEqual(['written', 'closed'])
    expect(await errorCodeOf(storage.write(batchOf({})))).toBe('ERR_WAL_CLOSED')
    expect((await reopened(disk)).lastIndex()).toBe(1)
  })

  test('matches MemStorage after many writes across segments', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk)
    const memory = new MemStorage()
    const written: Promise<void>[] = []
    for (let index = 1; index <= 400; index++) {
      const batch = batchOf({
        entries: [entryOf(index, 1 + Math.floor(index / 50), 300)],
        mustSync: index % 3 > 0,
      })
      memory.append(batch)
      written.push(storage.write(batch))
      if (index % 7 === 0) await Promise.all(written)
    }
    await Promise.all(written)
    expect(contentsOf(storage)).toBe(contentsOf(memory))
    await storage.close()
    expect(contentsOf(await openOn(disk.durableCopy()))).toBe(contentsOf(memory))
    expect(segmentsOf(disk).length).toBeGreaterThan(10)
  })
})

/** Returns the buffers of three consecutive groups, the first of which holds `size` bytes. */
async function buffersAfter(size: number): Promise<readonly unknown[]> {
  const fileSystem = new SimulatedFileSystem()
  const options = resolveWalOptions({ directory: '/wal', cluster: 'test', node: 1, fileSystem })
  const queue = new CommitQueue((await runAsync(fileSystem, openWal(options))).log)
  const groups = [size, 10].map((length) => {
    const group = queue.take()
    group.bytes.raw(new Uint8Array(length))
    queue.reuse(group)
    return group
  })
  return [...groups, queue.current].map(({ bytes }) => bytes)
}

test('CommitQueue reuses the buffer of a written group', async () => {
  const [first, , third] = await buffersAfter(1000)
  expect(third).toBe(first)
})

test('CommitQueue releases a large buffer', async () => {
  const [first, , third] = await buffersAfter(2 ** 23)
  expect(third).not.toBe(first)
})
