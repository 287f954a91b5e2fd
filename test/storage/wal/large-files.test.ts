import { expect, test } from 'vitest'
import { confState } from '../../support/entries.ts'
import { batchOf, contentsOf, entriesFrom, entryOf, openOn } from '../../support/wal.ts'
import { systemError, WalDisk } from '../../support/wal-disk.ts'

const mebibyte = 2 ** 20

/** In MiB. */
function segmentSizesOn(disk: WalDisk): number[] {
  return [...disk.files()]
    .filter(([name]) => name.endsWith('.wal'))
    .map(([, bytes]) => bytes.length / mebibyte)
}

/** A log of several large segments, on a disk whose calls are told of, and wait where `holds` says so. */
async function logOfLargeSegments(holds: (op: string) => boolean) {
  const disk = new WalDisk()
  const held: (() => void)[] = []
  const start: WalDisk['start'] = (call, done) => {
    if (holds(call.op)) held.push(() => disk.start(call, done))
    else disk.start(call, done)
  }
  const fileSystem = { run: disk.run.bind(disk), start, lock: disk.lock.bind(disk) }
  const storage = openOn(disk, { fileSystem, segmentSize: 3 * mebibyte })
  for (let index = 1; index <= 9; index++)
    await storage.write(batchOf({ entries: [entryOf(index, 1, mebibyte)] }))
  await storage.writeSnapshot(8, confState({ voters: [1] }), new Uint8Array(3))
  const calls: string[] = []
  disk.record = ({ op }) => calls.push(op)
  return { disk, storage, held, calls }
}

test('who writes does not wait for segments that are being removed', async () => {
  const { storage, held } = await logOfLargeSegments((op) => op === 'truncate')
  storage.compact(8)
  await storage.write(batchOf({ entries: [entryOf(10, 1)] }))
  await expect.poll(() => held.length).toBe(1)
  await storage.write(batchOf({ entries: entriesFrom(11, 12, 1) }))
  expect(storage.lastIndex()).toBe(12)
})

test('a disk is not called full while segments are being removed: who needs their room waits for it', async () => {
  let isFull = true
  const { disk, storage, held } = await logOfLargeSegments((op) => op === 'truncate' && isFull)
  storage.compact(8)
  await storage.write(batchOf({ entries: [entryOf(10, 1)] }))
  await expect.poll(() => held.length).toBe(1)
  let refusals = 0
  disk.fault = (call) => {
    if (!isFull || call.op !== 'open' || call.how !== 'create') return undefined
    refusals++
    throw systemError('ENOSPC')
  }
  const written = storage.write(batchOf({ entries: [entryOf(11, 1, 4 * mebibyte)] }))
  await Promise.race([written, expect.poll(() => refusals).toBe(1)])
  isFull = false
  held[0]?.()
  await written
  expect(storage.lastIndex()).toBe(11)
  await storage.close()
  expect(openOn(disk.afterPowerCut()).lastIndex()).toBe(11)
})

test('nor while the next segment is being filled, for which there is no room: a snapshot may be what makes some', async () => {
  const disk = new WalDisk()
  const storage = openOn(disk, { segmentSize: 3 * mebibyte })
  disk.fault = (call) => {
    const isBlankThere = disk.files().has('next.tmp')
    const isSnapshot = call.op === 'open' && call.path.endsWith('.snap.tmp')
    const isEndOfBlank = call.op === 'write' && call.position === 2 * mebibyte
    if (isBlankThere && (isSnapshot || isEndOfBlank)) throw systemError('ENOSPC')
    return undefined
  }
  await storage.write(batchOf({ entries: [entryOf(1, 1, 1.6 * mebibyte)] }))
  await storage.writeSnapshot(1, confState({ voters: [1] }), new Uint8Array(mebibyte))
  expect(storage.snapshot()).toMatchObject({ index: 1 })
})

test('a next segment for which there is no room does not fill the disk again and again, with each write', async () => {
  const disk = new WalDisk()
  const storage = openOn(disk, { segmentSize: 3 * mebibyte })
  let filled = 0
  disk.fault = (call) => {
    if (call.op !== 'write' || call.position !== 2 * mebibyte) return undefined
    filled++
    throw systemError('ENOSPC')
  }
  await storage.write(batchOf({ entries: [entryOf(1, 1, 0.6 * mebibyte)] }))
  for (let index = 2; index < 20; index++) {
    await storage.write(batchOf({ entries: [entryOf(index, 1)] }))
    await new Promise((resolve) => setTimeout(resolve, 2))
  }
  expect(filled).toBe(1)
})

test('a large segment gives its space back a little at a time, and its name first, so that no crash leaves half of one', async () => {
  const { disk, storage, held, calls } = await logOfLargeSegments((op) => op === 'truncate')
  storage.compact(8)
  await storage.write(batchOf({ entries: [entryOf(10, 1)] }))
  const contents = contentsOf(storage)
  const closed = storage.close().then(() => 'closed')
  const soon = (): Promise<string> => new Promise((resolve) => setImmediate(resolve, 'open'))
  let pieces = 0
  while ((await Promise.race([closed, soon()])) === 'open') {
    const next = held.shift()
    if (next === undefined) continue
    pieces++
    for (const survives of [true, false])
      expect(contentsOf(openOn(disk.afterPowerCut(() => survives)))).toBe(contents)
    next()
  }
  expect(pieces).toBeGreaterThanOrEqual(4)
  const removals = calls.filter((op) => ['remove', 'syncDirectory', 'truncate'].includes(op))
  expect(removals.slice(0, 4)).toEqual(['remove', 'syncDirectory', 'truncate', 'truncate'])
})

test('the next segment is filled with a sync after each quarter of a mebibyte: all at once would keep the writes waiting', async () => {
  const disk = new WalDisk()
  const unsynced = new Map<number, number>()
  let most = 0
  disk.record = (call) => {
    if (call.op === 'sync' || call.op === 'syncData') unsynced.delete(call.file)
    if (call.op !== 'write') return
    const bytes = (unsynced.get(call.file) ?? 0) + call.bytes.length
    unsynced.set(call.file, bytes)
    most = Math.max(most, bytes)
  }
  const storage = openOn(disk, { segmentSize: 5 * mebibyte })
  for (let index = 1; index <= 45; index++)
    await storage.write(batchOf({ entries: [entryOf(index, 1, mebibyte / 10)] }))
  await storage.close()
  expect(disk.files().size).toBeGreaterThan(1)
  expect(most).toBe(mebibyte / 4)
})

test.each([
  ['a sync that fails ends the log', 'sync', 'EIO', 'ERR_WAL_FAILED'],
  ['a lack of descriptors does not end the log', 'open', 'EMFILE', 'written'],
])('while the next segment is being made, %s', async (_, op, code, outcome) => {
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

test('a large write right after opening does not wait for a segment of full size to be filled', async () => {
  const disk = new WalDisk()
  const storage = openOn(disk, { segmentSize: 64 * mebibyte })
  let written = 0
  disk.record = (call) => {
    if (call.op === 'write') written += call.bytes.length
  }

  await storage.write(batchOf({ entries: [entryOf(1, 1, mebibyte)] }))

  expect(written).toBeLessThan(6 * mebibyte)
})

test('segments grow fourfold until they have their full size', async () => {
  const disk = new WalDisk()
  const storage = openOn(disk, { segmentSize: 5 * mebibyte })

  for (let index = 1; index <= 9; index++)
    await storage.write(batchOf({ entries: [entryOf(index, 1, mebibyte)] }))

  // The first one, of 1 MiB, has held no entry and is gone.
  expect(segmentSizesOn(disk)).toEqual([4, 5, 5])
})

test('a next segment that a synchronous call has overtaken is used all the same, though a larger one is due by then', async () => {
  const disk = new WalDisk()
  const storage = openOn(disk, { segmentSize: 16 * mebibyte })
  await storage.write(batchOf({ entries: [entryOf(1, 1, 0.75 * mebibyte)] }))
  storage.append(batchOf({ entries: [entryOf(2, 1, 3 * mebibyte)] }))

  await storage.write(batchOf({ entries: [entryOf(3, 1, mebibyte)] }))

  expect(segmentSizesOn(disk)).toEqual([1, 4, 4])
})

test('a write that waits for room is not tried again if the disk fails meanwhile', async () => {
  const { disk, storage, held } = await logOfLargeSegments((op) => op === 'truncate')
  storage.compact(8)
  await storage.write(batchOf({ entries: [entryOf(10, 1)] }))
  await expect.poll(() => held.length).toBe(1)
  let attempts = 0
  disk.fault = (call) => {
    if (call.op === 'truncate') throw systemError('EIO')
    if (call.op === 'open' && call.path.endsWith('segment.tmp') && ++attempts === 1)
      throw systemError('ENOSPC')
    return undefined
  }
  const written = storage.write(batchOf({ entries: [entryOf(11, 1, 4 * mebibyte)] }))
  await expect.poll(() => attempts).toBe(1)

  held[0]?.()

  await expect(written).rejects.toMatchObject({ code: 'ERR_WAL_FAILED' })
  expect(attempts).toBe(1)
})
