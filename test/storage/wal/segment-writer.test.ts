import { expect, test } from 'vitest'
import { confState } from '../../support/entries.ts'
import { batchOf, contentsOf, entriesFrom, entryOf, openOn } from '../../support/wal.ts'
import { systemError, WalDisk } from '../../support/wal-disk.ts'

const mebibyte = 2 ** 20

/** Returns the segment sizes in MiB. */
function segmentSizesOn(disk: WalDisk): number[] {
  return [...disk.files()]
    .filter(([name]) => name.endsWith('.wal'))
    .map(([, bytes]) => bytes.length / mebibyte)
}

/** Creates a log with several large segments. Async calls that match `shouldBlock` wait in `blocked` until the test runs them. */
async function logOfLargeSegments(shouldBlock: (op: string) => boolean) {
  const disk = new WalDisk()
  const blocked: (() => void)[] = []
  const intercept: WalDisk['call'] = (call, done) => {
    if (shouldBlock(call.op)) blocked.push(() => disk.call(call, done))
    else disk.call(call, done)
  }
  const fileSystem = { callSync: disk.callSync.bind(disk), call: intercept, lock: disk.lock.bind(disk) }
  const storage = openOn(disk, { fileSystem, segmentSize: 3 * mebibyte })
  for (let index = 1; index <= 9; index++)
    await storage.write(batchOf({ entries: [entryOf(index, 1, mebibyte)] }))
  await storage.writeSnapshot(8, confState({ voters: [1] }), new Uint8Array(3))
  const calls: string[] = []
  disk.onMutation = ({ op }) => calls.push(op)
  return { disk, storage, held: blocked, calls }
}

test('does not block writes while segments are deleted', async () => {
  const { storage, held: blocked } = await logOfLargeSegments((op) => op === 'truncate')
  storage.compact(8)
  await storage.write(batchOf({ entries: [entryOf(10, 1)] }))
  await expect.poll(() => blocked.length).toBe(1)
  await storage.write(batchOf({ entries: entriesFrom(11, 12, 1) }))
  expect(storage.lastIndex()).toBe(12)
})

test('waits for pending deletions before reporting a full disk', async () => {
  let isFull = true
  const { disk, storage, held: blocked } = await logOfLargeSegments((op) => op === 'truncate' && isFull)
  storage.compact(8)
  await storage.write(batchOf({ entries: [entryOf(10, 1)] }))
  await expect.poll(() => blocked.length).toBe(1)
  let failures = 0
  disk.fault = (call) => {
    if (!isFull || call.op !== 'open' || call.mode !== 'create') return undefined
    failures++
    throw systemError('ENOSPC')
  }
  const written = storage.write(batchOf({ entries: [entryOf(11, 1, 4 * mebibyte)] }))
  await Promise.race([written, expect.poll(() => failures).toBe(1)])
  isFull = false
  blocked[0]?.()
  await written
  expect(storage.lastIndex()).toBe(11)
  await storage.close()
  expect(openOn(disk.afterPowerCut()).lastIndex()).toBe(11)
})

test('stores a snapshot while preallocation is running out of space', async () => {
  const disk = new WalDisk()
  const storage = openOn(disk, { segmentSize: 3 * mebibyte })
  disk.fault = (call) => {
    const isPreallocating = disk.files().has('next.tmp')
    const isSnapshot = call.op === 'open' && call.path.endsWith('.snap.tmp')
    const exceedsFreeSpace = call.op === 'write' && call.position === 2 * mebibyte
    if (isPreallocating && (isSnapshot || exceedsFreeSpace)) throw systemError('ENOSPC')
    return undefined
  }
  await storage.write(batchOf({ entries: [entryOf(1, 1, 1.6 * mebibyte)] }))
  await storage.writeSnapshot(1, confState({ voters: [1] }), new Uint8Array(mebibyte))
  expect(storage.snapshot()).toMatchObject({ index: 1 })
})

test('does not retry a failed preallocation on every write', async () => {
  const disk = new WalDisk()
  const storage = openOn(disk, { segmentSize: 3 * mebibyte })
  let attempts = 0
  disk.fault = (call) => {
    if (call.op !== 'write' || call.position !== 2 * mebibyte) return undefined
    attempts++
    throw systemError('ENOSPC')
  }
  await storage.write(batchOf({ entries: [entryOf(1, 1, 0.6 * mebibyte)] }))
  for (let index = 2; index < 20; index++) {
    await storage.write(batchOf({ entries: [entryOf(index, 1)] }))
    await new Promise((resolve) => setTimeout(resolve, 2))
  }
  expect(attempts).toBe(1)
})

test('unlinks a large segment durably before truncating it in steps', async () => {
  const { disk, storage, held: blocked, calls } = await logOfLargeSegments((op) => op === 'truncate')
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
      expect(contentsOf(openOn(disk.afterPowerCut(() => survives)))).toBe(contents)
    next()
  }
  expect(truncations).toBeGreaterThanOrEqual(4)
  const removals = calls.filter((op) => ['remove', 'syncDirectory', 'truncate'].includes(op))
  expect(removals.slice(0, 4)).toEqual(['remove', 'syncDirectory', 'truncate', 'truncate'])
})

test('syncs every 256 KiB during preallocation', async () => {
  const disk = new WalDisk()
  const unsynced = new Map<number, number>()
  let maxUnsynced = 0
  disk.onMutation = (call) => {
    if (call.op === 'sync' || call.op === 'syncData') unsynced.delete(call.file)
    if (call.op !== 'write') return
    const bytes = (unsynced.get(call.file) ?? 0) + call.bytes.length
    unsynced.set(call.file, bytes)
    maxUnsynced = Math.max(maxUnsynced, bytes)
  }
  const storage = openOn(disk, { segmentSize: 5 * mebibyte })
  for (let index = 1; index <= 45; index++)
    await storage.write(batchOf({ entries: [entryOf(index, 1, mebibyte / 10)] }))
  await storage.close()
  expect(disk.files().size).toBeGreaterThan(1)
  expect(maxUnsynced).toBe(mebibyte / 4)
})

test.each([
  ['a failed sync fails the log', 'sync', 'EIO', 'ERR_WAL_FAILED'],
  ['running out of descriptors does not fail the log', 'open', 'EMFILE', 'written'],
])('during preallocation, %s', async (_, op, code, outcome) => {
  const disk = new WalDisk()
  const storage = openOn(disk, { segmentSize: 3 * mebibyte })
  await storage.write(batchOf({ entries: [entryOf(1, 1, 1.6 * mebibyte)] }))
  let faults = 0
  disk.fault = (call) => {
    if (call.op === op && faults++ === 0) throw systemError(code)
    return undefined
  }
  await expect.poll(() => faults > 0 && !disk.files().has('next.tmp')).toBe(true)

  const next = storage.write(batchOf({ entries: [entryOf(2, 1, 1.6 * mebibyte)] }))

  expect(
    await next.then(
      () => 'written',
      (error: unknown) => (error as { code: string }).code,
    ),
  ).toBe(outcome)
})

test('does not allocate a full-size segment for the first large write', async () => {
  const disk = new WalDisk()
  const storage = openOn(disk, { segmentSize: 64 * mebibyte })
  let written = 0
  disk.onMutation = (call) => {
    if (call.op === 'write') written += call.bytes.length
  }

  await storage.write(batchOf({ entries: [entryOf(1, 1, mebibyte)] }))

  expect(written).toBeLessThan(6 * mebibyte)
})

test('grows segments fourfold up to segmentSize', async () => {
  const disk = new WalDisk()
  const storage = openOn(disk, { segmentSize: 5 * mebibyte })

  for (let index = 1; index <= 9; index++)
    await storage.write(batchOf({ entries: [entryOf(index, 1, mebibyte)] }))

  // The first segment, of 1 MiB, held no entries and was deleted.
  expect(segmentSizesOn(disk)).toEqual([4, 5, 5])
})

test('uses a preallocated segment even after a synchronous write has rotated past it', async () => {
  const disk = new WalDisk()
  const storage = openOn(disk, { segmentSize: 16 * mebibyte })
  await storage.write(batchOf({ entries: [entryOf(1, 1, 0.75 * mebibyte)] }))
  storage.append(batchOf({ entries: [entryOf(2, 1, 3 * mebibyte)] }))

  await storage.write(batchOf({ entries: [entryOf(3, 1, mebibyte)] }))

  expect(segmentSizesOn(disk)).toEqual([1, 4, 4])
})

test('does not retry a write that waits for space if the disk fails meanwhile', async () => {
  const { disk, storage, held: blocked } = await logOfLargeSegments((op) => op === 'truncate')
  storage.compact(8)
  await storage.write(batchOf({ entries: [entryOf(10, 1)] }))
  await expect.poll(() => blocked.length).toBe(1)
  let attempts = 0
  disk.fault = (call) => {
    if (call.op === 'truncate') throw systemError('EIO')
    if (call.op === 'open' && call.path.endsWith('segment.tmp') && ++attempts === 1)
      throw systemError('ENOSPC')
    return undefined
  }
  const written = storage.write(batchOf({ entries: [entryOf(11, 1, 4 * mebibyte)] }))
  await expect.poll(() => attempts).toBe(1)

  blocked[0]?.()

  await expect(written).rejects.toMatchObject({ code: 'ERR_WAL_FAILED' })
  expect(attempts).toBe(1)
})
