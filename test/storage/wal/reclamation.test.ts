/** How the WAL frees space. test/storage/crash checks that it does so safely under power loss. */

import type { WalError, WalStorage } from 'quorate-raft/wal'
import { expect, test } from 'vitest'
import { SimulatedFileSystem } from '../../../tools/sim/common/env/file-system.ts'
import { confState } from '../../support/entries.ts'
import { samePath } from '../../support/paths.ts'
import {
  afterKill,
  batchOf,
  contentsOf,
  diskIdle,
  entryOf,
  errorCodeOf,
  observe,
  openOn,
  segmentsOf,
} from '../../support/wal.ts'

const options = { segmentSize: 4096 }

function append(storage: WalStorage, size: number): Promise<void> {
  return storage.write(batchOf({ entries: [entryOf(storage.lastIndex() + 1, 1, size)] }))
}

async function compactAll(storage: WalStorage): Promise<void> {
  await storage.writeSnapshot(storage.lastIndex(), confState(), new Uint8Array(1))
  storage.compact(storage.lastIndex())
}

async function expectDurable(disk: SimulatedFileSystem, storage: WalStorage): Promise<void> {
  expect(contentsOf(await openOn(afterKill(disk), options))).toBe(contentsOf(storage))
}

test('a log that is compacted regularly keeps only a few segments', async () => {
  const disk = new SimulatedFileSystem()
  const storage = await openOn(disk, options)
  for (let index = 1; index <= 200; index++) {
    await append(storage, 300)
    if (index % 8 === 0) await compactAll(storage)
    expect(segmentsOf(disk).length).toBeLessThan(4)
  }
})

test('a compaction is durable before the segments that it frees are deleted', async () => {
  const disk = new SimulatedFileSystem()
  const storage = await openOn(disk, options)
  for (let i = 0; i < 10; i++) await append(storage, 1000)
  await compactAll(storage)
  await diskIdle()
  expect(segmentsOf(disk)).toHaveLength(1)
  expect(disk.openFiles).toBe(1)
  await expectDurable(disk, storage)
})

test('the log can be closed at any point of a deletion', async () => {
  const template = new SimulatedFileSystem()
  const filled = await openOn(template, options)
  for (let i = 0; i < 10; i++) await append(filled, 3000)
  await filled.writeSnapshot(10, confState(), new Uint8Array(1))
  for (let closeAt = 0, isDone = false; !isDone; closeAt += 3) {
    const disk = afterKill(template)
    const warnings: WalError[] = []
    const storage = await openOn(disk, { ...options, onWarning: (warning) => warnings.push(warning) })
    let calls = 0
    observe(disk, () => calls++ === closeAt && queueMicrotask(() => void storage.close()))
    storage.compact(10)
    await diskIdle()
    isDone = calls <= closeAt
    await storage.close()
    expect([disk.openFiles, warnings]).toEqual([0, []])
    expect(segmentsOf(disk).length).toBeLessThan(3)
  }
})

test.each(['rotation', 'restart'])('keeps a vote that is in the first record after a %s', async (event) => {
  const disk = new SimulatedFileSystem()
  let storage = await openOn(disk, options)
  const hardState = { term: 9, vote: 1, commit: 0 }
  await append(storage, 1500)
  if (event === 'rotation') await storage.write(batchOf({ hardState, entries: [entryOf(2, 1, 3000)] }))
  else {
    await storage.write(batchOf({ hardState }))
    await storage.close()
    storage = await openOn(disk, options)
  }
  const earlier = segmentsOf(disk)
  for (let i = 0; i < 2; i++) await append(storage, 3000)
  await compactAll(storage)
  await storage.close()
  expect(segmentsOf(disk).filter((path) => earlier.includes(path))).toEqual([])
  expect((await openOn(disk, options)).hardState()).toEqual(hardState)
})

test('detects any missing segment, although others between them have been dropped', async () => {
  const disk = new SimulatedFileSystem()
  const storage = await openOn(disk, options)
  // The second write of each entry replaces the first, and frees its segment.
  for (const index of [1, 2, 3])
    for (const term of [2 * index, 2 * index + 1])
      await storage.write(batchOf({ entries: [entryOf(index, term, 3000)] }))
  await storage.close()
  // The close has added the last one.
  expect(segmentsOf(disk)).toHaveLength(4)
  await expectDurable(disk, storage)
  for (const path of segmentsOf(disk)) {
    const damaged = afterKill(disk)
    damaged.callSync({ op: 'remove', path })
    await expect(openOn(damaged, options)).rejects.toMatchObject({
      code: 'ERR_WAL_CORRUPT',
      file: samePath(path),
    })
  }
})

test('a full disk rejects entries and the writes after them, but not an earlier vote in the same record', async () => {
  const disk = new SimulatedFileSystem()
  const storage = await openOn(disk, { segmentSize: 16_384 })
  disk.capacity = 100_000
  while ((await errorCodeOf(append(storage, 500))) === 'resolved');
  const vote = (term: number) => storage.write(batchOf({ hardState: { term, vote: 1, commit: 0 } }))
  // The first write starts at once, and the others share the second record.
  const writes = [vote(2), vote(3), append(storage, 500), vote(4)]
  expect(await Promise.all(writes.map(errorCodeOf))).toEqual([
    'resolved',
    'resolved',
    'ERR_WAL_FULL',
    'ERR_WAL_FULL',
  ])
  expect(storage.hardState()?.term).toBe(3)
  await expectDurable(disk, storage)
})

test('a log opens on a full disk by deleting the segments that it had dropped before a crash', async () => {
  const disk = new SimulatedFileSystem()
  const storage = await openOn(disk, options)
  for (let i = 0; i < 10; i++) await append(storage, 1000)
  disk.fault = ({ op }) => (op === 'remove' ? 'EBUSY' : undefined)
  await compactAll(storage)
  await append(storage, 100)
  await diskIdle()

  const full = afterKill(disk)
  full.capacity = full.usedBytes
  const reopened = await openOn(full, options)
  expect(contentsOf(reopened)).toBe(contentsOf(storage))
  expect(segmentsOf(full).length).toBeLessThan(segmentsOf(disk).length)
  await append(reopened, 100)
  await expectDurable(full, reopened)
})
