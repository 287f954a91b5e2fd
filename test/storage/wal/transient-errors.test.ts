/** Failures of files that the log does not depend on must not fail the log. */

import type { WalError, WalStorage } from 'quorate-raft/wal'
import { describe, expect, test } from 'vitest'
import { SimulatedFileSystem } from '../../../tools/sim/common/env/file-system.ts'
import { confState } from '../../support/entries.ts'
import {
  afterKill,
  batchOf,
  contentsOf,
  diskIdle,
  diskWith,
  entryOf,
  errorCodeOf,
  filesOf,
  openOn,
  segmentsOf,
  walErrorOf,
} from '../../support/wal.ts'

async function setUp() {
  const disk = new SimulatedFileSystem()
  const warnings: WalError[] = []
  const storage = await openOn(disk, { onWarning: (warning) => warnings.push(warning) })
  return { disk, storage, warnings }
}

async function writeEntries(storage: WalStorage, count: number): Promise<void> {
  for (let i = 0; i < count; i++)
    await storage.write(batchOf({ entries: [entryOf(storage.lastIndex() + 1, 1, 1000)] }))
}

/** Snapshots and compacts the whole log, and persists the compaction. */
async function compactAll(storage: WalStorage): Promise<void> {
  await storage.writeSnapshot(storage.lastIndex(), confState(), new Uint8Array(1))
  storage.compact(storage.lastIndex())
  await writeEntries(storage, 1)
  await diskIdle()
}

async function expectDurable(disk: SimulatedFileSystem, storage: WalStorage): Promise<void> {
  for (const copy of [disk.durableCopy(), afterKill(disk)])
    expect(contentsOf(await openOn(copy))).toBe(contentsOf(storage))
}

describe('writes', () => {
  test('continue without free descriptors, and rotation resumes afterwards', async () => {
    const { disk, storage, warnings } = await setUp()
    disk.fault = (call) => (call.op === 'open' ? 'EMFILE' : undefined)
    await writeEntries(storage, 40)
    expect(segmentsOf(disk)).toHaveLength(1)
    expect(warnings.at(-1)?.message).toMatch(/^Cannot create a segment.*EMFILE.*limit on open files/)
    await expectDurable(disk, storage)

    disk.fault = null
    await writeEntries(storage, 20)
    await compactAll(storage)
    expect(disk.usedBytes).toBeLessThan(30_000)
    await expectDurable(disk, storage)
  })

  test.each(['EIO', 'ENOSPC', 'EMFILE'])(
    'survive %s in any call that the log does not depend on',
    async (code) => {
      const fatal = new Set<string>()
      for (let failing = 0; ; failing++) {
        const { disk, storage } = await setUp()
        let count = 0
        let previous = ''
        let failed = ''
        disk.fault = (call, path) => {
          const name = `${call.op} ${path.replace(/^.*\//, '').replace(/.*\.wal$/, 'segment')}`
          const step = previous === 'rename MANIFEST.tmp' ? 'sync after the manifest' : name
          previous = name
          // Only `open` needs a descriptor.
          if ((code === 'EMFILE' && call.op !== 'open') || count++ !== failing) return undefined
          failed = step
          return code
        }
        const outcome = await errorCodeOf(writeEntries(storage, 9).then(() => compactAll(storage)))
        if (failed === '') break
        const isUsable = outcome === 'resolved' || (outcome === 'ERR_WAL_FULL' && code === 'ENOSPC')
        if (isUsable) {
          // A later rotation must work too.
          await writeEntries(storage, 12)
          await expectDurable(disk, storage)
        } else {
          expect(outcome, failed).toBe('ERR_WAL_FAILED')
          expect(await errorCodeOf(storage.write(batchOf({}))), failed).toBe('ERR_WAL_FAILED')
          expect((await openOn(disk.durableCopy())).lastIndex(), failed).toBeGreaterThanOrEqual(
            storage.lastIndex(),
          )
          fatal.add(failed)
        }
        await storage.close()
        expect(disk.openFiles, failed).toBe(0)
        if (isUsable) expect(disk.paths().join(), failed).not.toContain('.tmp')
      }
      const expected = {
        EIO: ['rename MANIFEST.tmp', 'sync after the manifest', 'write segment'],
        ENOSPC: ['sync after the manifest', 'write segment'],
        EMFILE: [],
      }
      expect([...fatal].sort()).toEqual(expected[code as keyof typeof expected])
    },
  )
})

test('uses the remaining space before it reports a full disk', async () => {
  const disk = new SimulatedFileSystem()
  const storage = await openOn(disk, { segmentSize: 65_536 })
  disk.capacity = 100_000
  expect(await errorCodeOf(writeEntries(storage, 200))).toBe('ERR_WAL_FULL')
  // Each of the two segments reserves 8 KiB.
  expect(storage.lastIndex()).toBeGreaterThan(75)
  await storage.write(batchOf({ hardState: { term: 2, vote: 1, commit: 0 } }))
  await expectDurable(disk, storage)
})

test('fails the log if growing the active segment fails with EIO', async () => {
  const { disk, storage } = await setUp()
  disk.fault = (call) => (call.op === 'open' || call.op === 'sync' ? 'EIO' : undefined)
  expect(await errorCodeOf(writeEntries(storage, 20))).toBe('ERR_WAL_FAILED')
})

test('detects the truncation of a grown segment wherever it loses a record', async () => {
  const { disk, storage } = await setUp()
  disk.fault = (call) => (call.op === 'open' ? 'EMFILE' : undefined)
  await writeEntries(storage, 10)
  const files = filesOf(disk)
  const [name, bytes] = [...files].find(([file]) => file.endsWith('.wal'))!
  const end = bytes.findLastIndex((byte) => byte !== 0)
  expect(end).toBeGreaterThan(10_000)
  for (let size = 8192; size < end; size += 8) {
    const truncated = diskWith(new Map(files).set(name, bytes.subarray(0, size)))
    expect((await walErrorOf(() => openOn(truncated))).code).toBe('ERR_WAL_CORRUPT')
  }
})

test('deletes a segment later if deleting it fails', async () => {
  const { disk, storage, warnings } = await setUp()
  await writeEntries(storage, 20)
  const [oldest] = segmentsOf(disk)
  disk.fault = (call) => (call.op === 'remove' ? 'EIO' : undefined)
  await compactAll(storage)
  expect(segmentsOf(disk)).toContain(oldest)
  expect(warnings[0]?.message).toMatch(/^Cannot delete the segment .*EIO/)
  await expectDurable(disk, storage)

  disk.fault = null
  await writeEntries(storage, 10)
  expect(segmentsOf(disk)).not.toContain(oldest)
})

test('opens a log whose leftover files cannot be deleted', async () => {
  const { disk, storage } = await setUp()
  await writeEntries(storage, 5)
  disk.callSync({ op: 'open', path: '/wal/segment.tmp', mode: 'create' })
  disk.crash()
  disk.fault = (call) => (call.op === 'remove' ? 'EIO' : undefined)
  const reopened = await openOn(disk)
  await writeEntries(reopened, 10)
  await expectDurable(disk, reopened)
})

test('a log survives a power loss although an earlier open failed to sync the directories that it created', async () => {
  const disk = new SimulatedFileSystem()
  const options = { directory: '/var/data/raft' }
  disk.fault = (call) => (call.op === 'open' ? 'EMFILE' : undefined)
  await expect(openOn(disk, options)).rejects.toThrow('EMFILE')
  disk.fault = null
  await writeEntries(await openOn(disk, options), 1)
  expect((await openOn(disk.durableCopy(), options)).lastIndex()).toBe(1)
})
