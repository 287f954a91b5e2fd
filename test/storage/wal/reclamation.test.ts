/** How a `SharedWal` frees space. test/storage/crash checks that it does so safely under power loss. */

import type { AsyncStorage } from 'quorate'
import type { SharedWal, WalError } from 'quorate/wal'
import { describe, expect, test } from 'vitest'
import { SimulatedFileSystem } from '../../../tools/sim-common/env/file-system.ts'
import { confState, snapshotAt } from '../../support/entries.ts'
import {
  afterKill,
  batchOf,
  contentsOf,
  diskIdle,
  entriesFrom,
  entryOf,
  filesOf,
  observe,
  openSharedOn,
  segmentsOf,
} from '../../support/wal.ts'

const segmentSize = 4096

function append(log: AsyncStorage, size: number): Promise<void> {
  return log.write(batchOf({ entries: [entryOf(log.lastIndex() + 1, 1, size)] }))
}

/** Appends an entry, and keeps at most ten. */
async function appendAndCompact(log: AsyncStorage): Promise<void> {
  await append(log, 300)
  if (log.lastIndex() % 8 !== 0) return
  await log.writeSnapshot(log.lastIndex(), confState(), new Uint8Array(40))
  log.compact(log.lastIndex() - 2)
}

async function expectDurable(disk: SimulatedFileSystem, wal: SharedWal): Promise<void> {
  const reopened = await openSharedOn(afterKill(disk))
  expect(reopened.logs().toSorted()).toEqual(wal.logs().toSorted())
  for (const name of wal.logs()) expect(contentsOf(reopened.log(name)), name).toBe(contentsOf(wal.log(name)))
}

/** Fills ten segments with the log `garbage`, and a small part of each with the log `kept`. */
async function interleave(wal: SharedWal): Promise<void> {
  for (const name of ['idle', 'kept']) await wal.log(name).write(batchOf({ snapshot: snapshotAt(1, 1) }))
  // The segment with the snapshots has the least live data, so it is relocated first.
  await append(wal.log('garbage'), 2800)
  for (let i = 0; i < 30; i++)
    await Promise.all([append(wal.log('kept'), 50), append(wal.log('garbage'), 800)])
}

test('idle logs do not pin the segments of a busy one', async () => {
  const disk = new SimulatedFileSystem()
  const wal = await openSharedOn(disk, { cacheSize: 0 })
  let maxExcess = 0
  for (let i = 0; i < 800; i++) {
    if (i % 10 === 0) {
      const entries = entriesFrom(6, 7, 2)
      const hardState = { term: 2, vote: i + 1, commit: 6 }
      await wal.log(`idle-${i}`).write(batchOf({ snapshot: snapshotAt(5, 1), entries, hardState }))
    }
    await appendAndCompact(wal.log('busy'))
    maxExcess = Math.max(maxExcess, wal.stats().diskBytes - 2 * wal.stats().liveBytes)
  }
  await wal.close()
  const { liveBytes, relocatedBytes, segments } = wal.stats()
  expect(maxExcess).toBeLessThan(5 * segmentSize)
  expect(segmentsOf(disk)).toHaveLength(segments)
  expect(disk.usedBytes - filesOf(disk).get('MANIFEST')!.length).toBeLessThan(3 * liveBytes + 4 * segmentSize)
  expect(relocatedBytes).toBeGreaterThan(0)
  expect(relocatedBytes).toBeLessThan((800 * 300) / 2)
  const reopened = await openSharedOn(disk)
  expect(reopened.logs()).toHaveLength(81)
  for (let i = 0; i < 800; i += 10) {
    const log = reopened.log(`idle-${i}`)
    expect([log.hardState()?.vote, log.entries(6, 8, Infinity)]).toEqual([i + 1, entriesFrom(6, 7, 2)])
  }
})

test('copies neither a log that compacts normally nor a large idle one', async () => {
  const wal = await openSharedOn(new SimulatedFileSystem())
  for (let i = 0; i < 200; i++) await appendAndCompact(wal.log('busy'))
  expect(wal.stats().segments).toBeLessThan(4)
  for (let i = 0; i < 50; i++) await append(wal.log('large'), 1000)
  const { segments } = wal.stats()
  for (let i = 0; i < 800; i++) await appendAndCompact(wal.log('busy'))
  expect(wal.stats().relocatedBytes).toBe(0)
  expect(wal.stats().segments).toBeLessThan(segments + 4)
})

test.each(['whole', 'shared'])(
  'frees %s segments after a compaction without further writes',
  async (kind) => {
    const disk = new SimulatedFileSystem()
    const wal = await openSharedOn(disk)
    const log = wal.log('garbage')
    if (kind === 'shared') await interleave(wal)
    else for (let i = 0; i < 30; i++) await append(log, 1000)
    await log.writeSnapshot(log.lastIndex(), confState(), new Uint8Array(1))
    await diskIdle()
    log.compact(log.lastIndex())
    await diskIdle()
    expect(segmentsOf(disk).length).toBeLessThan(6)
    await expectDurable(disk, wal)
  },
)

test('frees the space of a deleted log without further writes', async () => {
  const disk = new SimulatedFileSystem()
  const wal = await openSharedOn(disk, { cacheSize: 0 })
  await interleave(wal)
  expect(segmentsOf(disk).length).toBeGreaterThan(9)
  await wal.deleteLog('garbage')
  await diskIdle()
  expect(segmentsOf(disk).length).toBeLessThan(6)
  expect(disk.openFiles).toBe(segmentsOf(disk).length)
  await expectDurable(disk, wal)
})

test('resumes after a restart, and can be closed at any point', async () => {
  const template = new SimulatedFileSystem()
  await interleave(await openSharedOn(template))
  for (let closeAt = 0, isDone = false; !isDone; closeAt += 3) {
    const disk = afterKill(template)
    const warnings: WalError[] = []
    const wal = await openSharedOn(disk, { onWarning: (warning) => warnings.push(warning) })
    let calls = 0
    observe(disk, () => calls++ === closeAt && queueMicrotask(() => void wal.close()))
    await wal.deleteLog('garbage')
    await diskIdle()
    isDone = calls <= closeAt
    await wal.close()
    expect([disk.openFiles, warnings]).toEqual([0, []])
    await openSharedOn(disk)
    await diskIdle()
    expect(segmentsOf(disk).length).toBeLessThan(7)
  }
})

describe('a write during relocation', () => {
  const writes: Record<string, (log: AsyncStorage) => unknown> = {
    overwrite: (log) => log.write(batchOf({ entries: entriesFrom(3, 40, 2) })),
    install: (log) => log.write(batchOf({ snapshot: snapshotAt(2, 2), entries: entriesFrom(3, 40, 2) })),
    snapshot: (log) => log.writeSnapshot(30, confState(), new Uint8Array(1)),
    vote: (log) => log.write(batchOf({ hardState: { term: 9, vote: 1, commit: 0 } })),
  }

  test.each(Object.keys(writes))('is not undone by a copy: %s', async (kind) => {
    const template = new SimulatedFileSystem()
    await interleave(await openSharedOn(template))
    const name = kind === 'vote' ? 'idle' : 'kept'
    const reference = (await openSharedOn(afterKill(template))).log(name)
    await writes[kind]!(reference)
    for (let writeAt = 0; writeAt < 30; writeAt++) {
      const disk = afterKill(template)
      const wal = await openSharedOn(disk, { cacheSize: 0 })
      let calls = 0
      observe(disk, () => {
        if (calls++ !== writeAt) return
        // The rotation for this entry keeps the next write in the queue for a while.
        void append(wal.log('other'), 3500)
        writes[kind]!(wal.log(name))
      })
      await wal.deleteLog('garbage')
      await diskIdle()
      expect(contentsOf(wal.log(name))).toBe(contentsOf(reference))
      await expectDurable(disk, wal)
    }
  })
})

test('a compaction is durable before the segments that it frees are deleted', async () => {
  const disk = new SimulatedFileSystem()
  const wal = await openSharedOn(disk)
  const log = wal.log('a')
  for (let i = 0; i < 10; i++) await append(log, 1000)
  await log.writeSnapshot(10, confState(), new Uint8Array(1))
  log.compact(10)
  await append(wal.log('b'), 10)
  await diskIdle()
  expect(segmentsOf(disk).length).toBeLessThan(3)
  await expectDurable(disk, wal)
})

test.each(['rotation', 'restart'])('keeps a vote that is in the first record after a %s', async (event) => {
  const disk = new SimulatedFileSystem()
  let wal = await openSharedOn(disk)
  const hardState = { term: 9, vote: 1, commit: 0 }
  await append(wal.log('a'), 1500)
  const vote = (): Promise<void> => wal.log('a').write(batchOf({ hardState }))
  if (event === 'rotation')
    await Promise.all([append(wal.log('b'), 1), vote(), append(wal.log('garbage'), 3000)])
  else {
    await vote()
    await wal.close()
    wal = await openSharedOn(disk)
  }
  for (let i = 0; i < 2; i++) await append(wal.log('garbage'), 3000)
  await wal.deleteLog('garbage')
  await wal.close()
  expect((await openSharedOn(disk)).log('a').hardState()).toEqual(hardState)
})

test('relocates in steps, between which other writes complete', async () => {
  const disk = new SimulatedFileSystem()
  const wal = await openSharedOn(disk, { segmentSize: 8 * 2 ** 20 })
  for (let i = 0; i < 64; i++)
    await Promise.all([append(wal.log('kept'), 100_000), append(wal.log('garbage'), 500_000)])
  await wal.deleteLog('garbage')
  const steps = new Set<number>()
  for (let i = 0; i < 40; i++) {
    const { relocatedBytes } = wal.stats()
    await append(wal.log('other'), 10)
    steps.add(wal.stats().relocatedBytes - relocatedBytes)
  }
  expect(Math.max(...steps)).toBeGreaterThan(2 ** 20)
  expect(Math.max(...steps)).toBeLessThan(1.2 * 2 ** 20)
})

test.each(['EMFILE', 'ENOSPC'])(
  'warns if relocation fails with %s, and tries again after a rotation',
  async (code) => {
    const disk = new SimulatedFileSystem()
    const warnings: WalError[] = []
    const wal = await openSharedOn(disk, { onWarning: (warning) => warnings.push(warning) })
    await interleave(wal)
    if (code === 'ENOSPC') disk.capacity = 0
    else disk.fault = (call) => (call.op === 'open' ? code : undefined)
    await wal.deleteLog('garbage')
    await diskIdle()
    expect(warnings.at(-1)?.code).toBe(code === 'ENOSPC' ? 'ERR_WAL_FULL' : 'ERR_WAL_FAILED')
    expect(warnings.length).toBeLessThan(5)
    disk.capacity = Infinity
    disk.fault = null
    await append(wal.log('other'), 4000)
    await wal.deleteLog('other')
    await diskIdle()
    expect(segmentsOf(disk).length).toBeLessThan(6)
    await expectDurable(disk, wal)
  },
)

test('detects any missing segment, although others have been dropped', async () => {
  const disk = new SimulatedFileSystem()
  const wal = await openSharedOn(disk)
  for (const name of ['a', 'garbage', 'b', 'garbage', 'c']) await append(wal.log(name), 3000)
  await wal.deleteLog('garbage')
  await wal.close()
  expect(segmentsOf(disk)).toHaveLength(3)
  await expectDurable(disk, await openSharedOn(afterKill(disk)))
  for (const path of segmentsOf(disk)) {
    const damaged = afterKill(disk)
    damaged.callSync({ op: 'remove', path })
    await expect(openSharedOn(damaged)).rejects.toMatchObject({ code: 'ERR_WAL_CORRUPT', file: path })
  }
})

test('a restart writes no state of idle logs, and does not use more space each time', async () => {
  const disk = new SimulatedFileSystem()
  const wal = await openSharedOn(disk)
  for (let i = 0; i < 300; i++) await wal.log(`idle-${i}`).writeMetadata(new Uint8Array(50).fill(1))
  const sizes: number[] = []
  let written = 0
  observe(
    disk,
    (call, path) => (written += call.op === 'write' && !path.includes('MANIFEST') ? call.bytes.length : 0),
  )
  for (let restart = 0; restart < 10; restart++) {
    disk.crash()
    await openSharedOn(disk)
    sizes.push(disk.usedBytes - filesOf(disk).get('MANIFEST')!.length)
  }
  // The first restarts merge the trailing segments.
  expect(sizes.at(-1)).toBe(sizes[3])
  expect(written / 10).toBeLessThan(segmentSize)
})
