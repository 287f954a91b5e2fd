import { expect, test } from 'vitest'
import { SimulatedFileSystem } from '../../../tools/sim/common/env/file-system.ts'
import { confState } from '../../support/entries.ts'
import {
  batchOf,
  contentsOf,
  diskIdle,
  entriesFrom,
  entryOf,
  filesOf,
  observe,
  openOn,
  recordCalls,
  segmentsOf,
} from '../../support/wal.ts'

const mebibyte = 2 ** 20

/** Returns the segment sizes in MiB. */
function segmentSizesOn(disk: SimulatedFileSystem): number[] {
  return [...filesOf(disk)]
    .filter(([name]) => name.endsWith('.wal'))
    .map(([, bytes]) => bytes.length / mebibyte)
}

/**
 * Creates a log with several large segments. While `shouldBlock` is true, the steps of a deletion wait in
 * `blocked`.
 */
async function logOfLargeSegments(shouldBlock = () => true) {
  const blocked: (() => void)[] = []
  let isFilled = false
  const disk = new SimulatedFileSystem({
    schedule: (call, run) =>
      isFilled && call.op === 'truncate' && call.size < 18 * mebibyte && shouldBlock()
        ? blocked.push(run)
        : queueMicrotask(run),
  })
  const storage = await openOn(disk, { segmentSize: 18 * mebibyte })
  for (let index = 1; index <= 9; index++)
    await storage.write(batchOf({ entries: [entryOf(index, 1, index < 9 ? 6 * mebibyte : 1)] }))
  await storage.writeSnapshot(8, confState({ voters: [1] }), new Uint8Array(3))
  await diskIdle()
  isFilled = true
  return { disk, storage, blocked, calls: recordCalls(disk) }
}

test('deletes compacted segments without another write', async () => {
  const { disk, storage } = await logOfLargeSegments(() => false)
  storage.compact(8)
  await diskIdle()
  expect(disk.usedBytes).toBeLessThan(18 * mebibyte)
  expect(contentsOf(await openOn(disk.durableCopy()))).toBe(contentsOf(storage))
})

test('does not block writes while segments are deleted', async () => {
  const { storage, blocked } = await logOfLargeSegments()
  storage.compact(8)
  await storage.write(batchOf({ entries: [entryOf(10, 1)] }))
  await diskIdle()
  expect(blocked).toHaveLength(1)
  await storage.write(batchOf({ entries: entriesFrom(11, 12, 1) }))
  expect(storage.lastIndex()).toBe(12)
})

test('waits for pending deletions before reporting a full disk', async () => {
  let isFull = true
  const { disk, storage, blocked } = await logOfLargeSegments(() => isFull)
  storage.compact(8)
  await storage.write(batchOf({ entries: [entryOf(10, 1)] }))
  await diskIdle()
  expect(blocked).toHaveLength(1)
  disk.capacity = 0
  const written = storage.write(batchOf({ entries: [entryOf(11, 1, 19 * mebibyte)] }))
  await diskIdle()
  isFull = false
  disk.capacity = Infinity
  blocked[0]?.()
  await written
  expect(storage.lastIndex()).toBe(11)
  await storage.close()
  expect((await openOn(disk.durableCopy())).lastIndex()).toBe(11)
})

test('unlinks a large segment durably before truncating it in steps', async () => {
  const { disk, storage, blocked, calls } = await logOfLargeSegments()
  storage.compact(8)
  await storage.write(batchOf({ entries: [entryOf(10, 1)] }))
  const contents = contentsOf(storage)
  const closed = storage.close().then(() => 'closed')
  const nextTurn = (): Promise<string> => new Promise((resolve) => setImmediate(resolve, 'open'))
  let truncations = 0
  while ((await Promise.race([closed, nextTurn()])) === 'open') {
    const next = blocked.shift()
    if (next === undefined) continue
    truncations++
    for (const survives of [true, false])
      expect(contentsOf(await openOn(disk.durableCopy(() => survives)))).toBe(contents)
    next()
  }
  expect(truncations).toBeGreaterThanOrEqual(4)
  const removals = calls
    .map(({ op }) => op)
    .filter((op) => ['remove', 'syncDirectory', 'truncate'].includes(op))
  // The first segment is small, and is deleted in one step.
  expect(removals.slice(0, 5)).toEqual(['remove', 'remove', 'syncDirectory', 'truncate', 'truncate'])
})

/**
 * Appends 8 MiB in records of the given sizes. Returns the bytes written, and the share of writes that
 * allocated space.
 */
async function measureWrites(
  sizes: readonly number[],
): Promise<{ amplification: number; allocating: number }> {
  const disk = new SimulatedFileSystem()
  const storage = await openOn(disk, { segmentSize: 64 * mebibyte })
  let [written, appended, allocating] = [0, 0, 0]
  observe(disk, (call) => {
    if (call.op === 'write') written += call.bytes.length
  })
  for (let index = 1; appended < 8 * mebibyte; index++) {
    const size = sizes[index % sizes.length]!
    const { usedBytes } = disk
    await storage.write(batchOf({ entries: [entryOf(index, 1, size)] }))
    appended += size
    if (disk.usedBytes > usedBytes) allocating++
  }
  return { amplification: written / appended, allocating: allocating / storage.lastIndex() }
}

test('writes large records about once, even between small ones', async () => {
  expect((await measureWrites([mebibyte / 2])).amplification).toBeLessThan(1.05)
  expect((await measureWrites([mebibyte / 2, 100])).amplification).toBeLessThan(1.1)
})

test('writes most small records to space that is already allocated', async () => {
  expect((await measureWrites([4000])).allocating).toBeLessThan(0.02)
})

test('grows segments fourfold up to segmentSize', async () => {
  const disk = new SimulatedFileSystem()
  const storage = await openOn(disk, { segmentSize: 5 * mebibyte })

  for (let index = 1; index <= 9; index++)
    await storage.write(batchOf({ entries: [entryOf(index, 1, mebibyte)] }))

  await diskIdle()
  // The first segment, of 1 MiB, held no entries and was deleted.
  expect(segmentSizesOn(disk)).toEqual([4, 5, 5])
})

test('repeats the term, vote and metadata in each segment', async () => {
  const disk = new SimulatedFileSystem()
  const storage = await openOn(disk)
  await storage.write(batchOf({ entries: [entryOf(1, 1)], hardState: { term: 7, vote: 3, commit: 0 } }))
  await storage.writeMetadata(Uint8Array.of(42))
  const [first] = segmentsOf(disk)
  for (let index = 2; index <= 60; index++)
    await storage.write(batchOf({ entries: [entryOf(index, 1, 1000)] }))
  await storage.writeSnapshot(58, confState(), new Uint8Array(1))
  storage.compact(58)
  await storage.close()

  expect(segmentsOf(disk)).not.toContain(first)
  // Do not simulate a power loss, which could bring back the deleted segments.
  const reopened = await openOn(disk)
  expect(reopened.hardState()).toEqual({ term: 7, vote: 3, commit: 0 })
  expect(reopened.metadata()).toEqual(Uint8Array.of(42))
})

test('makes each record durable with a single write to a dsync file', async () => {
  const disk = new SimulatedFileSystem()
  const storage = await openOn(disk)
  const calls = recordCalls(disk)
  for (let index = 1; index <= 30; index++) {
    await storage.write(batchOf({ entries: [entryOf(index, 1, 1000)] }))
    if (index === 1) expect(calls.map(({ op }) => op)).toEqual(['write'])
    expect((await openOn(disk.durableCopy())).lastIndex()).toBe(index)
  }
  expect(segmentsOf(disk).length).toBeGreaterThan(2)
})
