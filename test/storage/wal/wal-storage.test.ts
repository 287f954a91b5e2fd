import { OptionsError, type WriteBatch } from 'quorate'
import { storageSuite } from 'quorate/testing'
import { WalStorage } from 'quorate/wal'
import { describe, expect, test } from 'vitest'
import { confState, snapshotAt } from '../../support/entries.ts'
import { PowerCut, systemError, WalDisk } from '../../support/wal-disk.ts'
import { batchOf, contentsOf, entriesFrom, entryOf, openOn, walErrorOf } from '../../support/wal.ts'

const disks = new WeakMap<WalStorage, WalDisk>()

function open(fileSystem: WalDisk): WalStorage {
  const storage = WalStorage.openSync({
    directory: '/wal',
    cluster: 'suite',
    node: 1,
    segmentSize: 16 * 1024,
    fileSystem,
  })
  disks.set(storage, fileSystem)
  return storage
}

function diskOf(storage: WalStorage): WalDisk {
  return disks.get(storage) as WalDisk
}

describe('storage contract', () => {
  storageSuite({
    test,
    create: () => open(new WalDisk()),
    async reopen(storage) {
      await storage.close()
      return open(diskOf(storage))
    },
    crash: (storage) => open(diskOf(storage).afterPowerCut()),
    crashDuring(storage, batch, steps) {
      const disk = diskOf(storage)
      if (!appendUntilPowerCut(storage, disk, batch, steps)) return null
      // Rotate through keeping none, all, and alternate sectors of the unsynced writes.
      const survivals = [() => false, () => true, () => (sector: number) => sector % 2 === steps % 2]
      return open(disk.afterPowerCut(survivals[steps % 3]))
    },
  })
})

/** Appends a batch and returns whether a power loss after `steps` disk calls interrupted it. */
function appendUntilPowerCut(storage: WalStorage, disk: WalDisk, batch: WriteBatch, steps: number): boolean {
  disk.callsUntilPowerCut = steps
  try {
    storage.append(batch)
  } catch (error) {
    if ((error as Error).cause instanceof PowerCut) return true
    throw error
  }
  disk.callsUntilPowerCut = Infinity
  return false
}

function openWithEntries(disk: WalDisk): WalStorage {
  const storage = openOn(disk)
  storage.append(batchOf({ entries: entriesFrom(1, 5, 1), hardState: { term: 1, vote: 1, commit: 3 } }))
  return storage
}

describe('I/O errors', () => {
  test.each(['write', 'syncData'] as const)(
    'fails permanently, without retrying, after a failed %s',
    (op) => {
      const disk = new WalDisk()
      const storage = openWithEntries(disk)
      const before = contentsOf(storage)
      disk.fault = (call) => {
        if (call.op !== op) return undefined
        // Fail only once, like fsync on Linux, which succeeds on retry although the data is lost.
        disk.fault = () => undefined
        throw systemError('EIO')
      }
      const append = (): void => {
        storage.append(batchOf({ entries: [entryOf(6, 1)] }))
      }
      const error = walErrorOf(append)
      expect([error.code, (error.cause as NodeJS.ErrnoException).code]).toEqual(['ERR_WAL_FAILED', 'EIO'])
      const calls = JSON.stringify([...disk.counts])
      expect(walErrorOf(append)).toBe(error)
      expect(walErrorOf(() => storage.createSnapshot(3, confState({}), new Uint8Array()))).toBe(error)
      expect(JSON.stringify([...disk.counts])).toBe(calls)
      expect(contentsOf(storage)).toBe(before)
    },
  )

  test('rewrites a record that a failed sync left readable but not durable', () => {
    const disk = new WalDisk()
    const storage = openWithEntries(disk)
    disk.fault = (call) => {
      if (call.op === 'syncData') throw systemError('EIO')
      return undefined
    }
    expect(
      walErrorOf(() => {
        storage.append(batchOf({ entries: [entryOf(6, 1)] }))
      }).code,
    ).toBe('ERR_WAL_FAILED')
    const restarted = disk.afterFailedSync()
    const reopened = openOn(restarted)
    expect(reopened.lastIndex()).toBe(6)
    reopened.append(batchOf({ entries: [entryOf(7, 1)] }))
    expect(contentsOf(openOn(restarted.afterPowerCut()))).toBe(contentsOf(reopened))
  })

  test('continues after a short write', () => {
    const disk = new WalDisk()
    const storage = openWithEntries(disk)
    disk.fault = (call) => (call.op === 'write' ? Math.ceil(call.bytes.length / 2) : undefined)
    storage.append(batchOf({ entries: entriesFrom(6, 9, 2, 300) }))
    storage.append(batchOf({ entries: entriesFrom(10, 40, 2, 300) }))
    expect(contentsOf(openOn(disk.afterPowerCut()))).toBe(contentsOf(storage))
  })

  test('fails if a write makes no progress', () => {
    const disk = new WalDisk()
    const storage = openWithEntries(disk)
    disk.fault = (call) => (call.op === 'write' ? 0 : undefined)
    expect(
      walErrorOf(() => {
        storage.append(batchOf({ entries: [entryOf(6, 1)] }))
      }).code,
    ).toBe('ERR_WAL_FAILED')
  })
})

describe('full disk', () => {
  function injectDiskFull(disk: WalDisk): void {
    disk.fault = (call) => {
      if (call.op === 'open' && call.mode === 'create') throw systemError('ENOSPC')
      return undefined
    }
  }

  /** Appends until the disk is full, and returns the last index. */
  function appendUntilFull(storage: WalStorage, size = 500): number {
    for (let index = storage.lastIndex() + 1; ; index++) {
      try {
        storage.append(batchOf({ entries: [entryOf(index, 1, size)] }))
      } catch (error) {
        expect(error).toMatchObject({ code: 'ERR_WAL_FULL' })
        return index - 1
      }
    }
  }

  test('rejects entries, still persists votes, and resumes when space is freed', () => {
    const disk = new WalDisk()
    const storage = openWithEntries(disk)
    injectDiskFull(disk)
    const last = appendUntilFull(storage)
    expect(storage.lastIndex()).toBe(last)
    for (let term = 2; term < 8; term++) storage.append(batchOf({ hardState: { term, vote: 2, commit: 3 } }))
    expect(
      walErrorOf(() => {
        storage.append(batchOf({ snapshot: { ...snapshotAt(99, 7), data: new Uint8Array(20_000) } }))
      }).code,
    ).toBe('ERR_WAL_FULL')
    expect(contentsOf(openOn(disk.afterPowerCut()))).toBe(contentsOf(storage))
    disk.fault = () => undefined
    storage.append(batchOf({ entries: entriesFrom(last + 1, last + 9, 7, 500) }))
    expect(contentsOf(openOn(disk.afterPowerCut()))).toBe(contentsOf(storage))
  })

  test('deletes a snapshot file whose record cannot be written', () => {
    const disk = new WalDisk()
    const storage = openWithEntries(disk)
    disk.fault = (call) => {
      // The snapshot fits, but the segment for its record does not.
      if (call.op === 'open' && call.mode === 'create' && call.path.endsWith('segment.tmp'))
        throw systemError('ENOSPC')
      return undefined
    }
    appendUntilFull(storage)
    appendUntilFull(storage, 1)
    const before = [...disk.files().keys()]
    expect(
      walErrorOf(() => {
        storage.createSnapshot(4, confState({ voters: [1] }), new Uint8Array(20_000))
      }).code,
    ).toBe('ERR_WAL_FULL')
    expect([...disk.files().keys()]).toEqual(before)
  })

  test('deletes a partially allocated segment', () => {
    const disk = new WalDisk()
    const storage = openWithEntries(disk)
    const names = [...disk.files().keys()]
    let freeBytes = 3000
    disk.fault = (call) => {
      if (call.op !== 'write' || call.bytes.length < 4096) return undefined
      if (freeBytes <= 0) throw systemError('ENOSPC')
      freeBytes -= 1000
      return 1000
    }
    appendUntilFull(storage)
    expect([...disk.files().keys()]).toEqual(names)
  })

  test('closes the segment even if the final flush fails', async () => {
    const disk = new WalDisk()
    const storage = openWithEntries(disk)
    injectDiskFull(disk)
    const append = (mustSync: boolean): void => {
      const entries = [entryOf(storage.lastIndex() + 1, 1, 900)]
      storage.append(batchOf({ entries, mustSync }))
    }
    expect(
      walErrorOf(() => {
        for (;;) append(true)
      }).code,
    ).toBe('ERR_WAL_FULL')
    // This write stays buffered until close.
    append(false)
    const before = disk.counts.get('close') ?? 0
    await expect(storage.close()).rejects.toMatchObject({ code: 'ERR_WAL_FULL' })
    expect(disk.counts.get('close')).toBe(before + 1)
  })

  test('rejects asynchronous writes, and resumes when space is freed', async () => {
    const disk = new WalDisk()
    const storage = openWithEntries(disk)
    injectDiskFull(disk)
    const last = appendUntilFull(storage)
    const results = await Promise.allSettled([
      storage.write(batchOf({ entries: [entryOf(last + 1, 1, 500)] })),
      storage.write(batchOf({ entries: [entryOf(last + 2, 1, 500)] })),
    ])
    expect(
      results.map((result) =>
        result.status === 'rejected' ? (result.reason as { code: string }).code : 'ok',
      ),
    ).toEqual(['ERR_WAL_FULL', 'ERR_WAL_FULL'])
    await storage.write(batchOf({ hardState: { term: 2, vote: 3, commit: 3 } }))
    disk.fault = () => undefined
    await storage.write(batchOf({ entries: [entryOf(last + 1, 2, 500)] }))
    expect(contentsOf(openOn(disk.afterPowerCut()))).toBe(contentsOf(storage))
  })

  test.each(['in flight', 'queued'])(
    'keeps a compaction made while a rejected write was %s',
    async (when) => {
      const disk = new WalDisk()
      const storage = openWithEntries(disk)
      for (let index = 6; index <= 40; index++) storage.append(batchOf({ entries: [entryOf(index, 1, 500)] }))
      storage.createSnapshot(40, confState({ voters: [1] }), new Uint8Array(1))
      injectDiskFull(disk)
      const last = appendUntilFull(storage)
      const files = disk.files().size
      const vote = (term: number) => storage.write(batchOf({ hardState: { term, vote: 2, commit: 40 } }))
      const before = when === 'in flight' ? null : vote(2)
      const rejected = storage.write(batchOf({ entries: [entryOf(last + 1, 1, 500)] }))
      storage.compact(40)
      await expect(rejected).rejects.toMatchObject({ code: 'ERR_WAL_FULL' })
      await before
      await vote(3)
      const reopened = openOn(disk.afterPowerCut())
      expect(reopened.firstIndex()).toBe(41)
      expect(contentsOf(reopened)).toBe(contentsOf(storage))
      await storage.close()
      expect(disk.files().size).toBeLessThan(files)
    },
  )
})

describe('open', () => {
  test('rejects the log of another node or cluster', () => {
    const disk = new WalDisk()
    openWithEntries(disk)
    for (const other of [{ node: 2 }, { cluster: 'other' }])
      expect(walErrorOf(() => openOn(disk.afterKill(), other)).code).toBe('ERR_WAL_ID_MISMATCH')
  })

  test('rejects a second open, and writes after close', async () => {
    const disk = new WalDisk()
    const storage = openWithEntries(disk)
    expect(() => openOn(disk)).toThrow(/in use/)
    await storage.close()
    await storage.close()
    expect(
      walErrorOf(() => {
        storage.append(batchOf({}))
      }).code,
    ).toBe('ERR_WAL_CLOSED')
    expect(openOn(disk).lastIndex()).toBe(5)
  })

  test('does not accumulate files when repeated', async () => {
    const disk = new WalDisk()
    await openWithEntries(disk).close()
    const count = disk.files().size
    for (let i = 0; i < 10; i++) await openOn(disk).close()
    // Only the rewritten last record may need another segment.
    expect(disk.files().size).toBeLessThanOrEqual(count + 1)
  })

  test('reports a read error as ERR_WAL_CORRUPT and other I/O errors as ERR_WAL_FAILED', () => {
    for (const op of ['readFile', 'sync', 'rename', 'list'] as const) {
      const disk = new WalDisk()
      openWithEntries(disk)
      const restarted = disk.afterKill()
      restarted.fault = (call) => {
        if (call.op === op) throw systemError('EIO')
        return undefined
      }
      expect([op, walErrorOf(() => openOn(restarted)).code]).toEqual([
        op,
        op === 'readFile' ? 'ERR_WAL_CORRUPT' : 'ERR_WAL_FAILED',
      ])
    }
  })

  test('rejects invalid options', () => {
    const valid = { directory: '/wal', cluster: 'test', node: 1, fileSystem: new WalDisk() }
    const invalid: object[] = [
      { directory: '' },
      { cluster: '' },
      { cluster: 'x'.repeat(201) },
      { node: 0 },
      { segmentSize: 100 },
      { tornTail: 'maybe' },
      { fileSystem: {} },
      { folder: '/wal' },
    ]
    for (const option of invalid)
      expect(() => WalStorage.openSync({ ...valid, ...option })).toThrow(OptionsError)
  })
})
