import { crc32 } from 'node:zlib'
import { MemStorage, OptionsError, UsageError, type WriteBatch } from 'quorate-raft'
import { storageSuite } from 'quorate-raft/testing'
import { WalStorage } from 'quorate-raft/wal'
import { describe, expect, test } from 'vitest'
import { seededRandom } from '../../../src/core/random.ts'
import type { FileCall } from '../../../src/storage/fs/file-system.ts'
import { resolveWalOptions } from '../../../src/storage/wal/wal-options.ts'
import { SimulatedFileSystem } from '../../../tools/sim/common/env/file-system.ts'
import { confState, snapshotAt } from '../../support/entries.ts'
import {
  afterKill,
  batchOf,
  contentsOf,
  entriesFrom,
  entryOf,
  errorCodeOf,
  filesOf,
  observe,
  openOn,
  recordCalls,
  segmentsOf,
  walErrorOf,
} from '../../support/wal.ts'

const disks = new WeakMap<WalStorage, SimulatedFileSystem>()

async function open(fileSystem: SimulatedFileSystem): Promise<WalStorage> {
  const storage = await WalStorage.open({
    directory: '/wal',
    cluster: 'suite',
    node: 1,
    segmentSize: 16 * 1024,
    // Holds only a few entries, so that reads use both the cache and the disk.
    cacheSize: 2048,
    fileSystem,
  })
  disks.set(storage, fileSystem)
  return storage
}

function diskOf(storage: WalStorage): SimulatedFileSystem {
  return disks.get(storage) as SimulatedFileSystem
}

describe('storage contract', () => {
  storageSuite({
    test,
    create: () => open(new SimulatedFileSystem()),
    async reopen(storage) {
      await storage.close()
      return open(diskOf(storage))
    },
    crash: (storage) => open(diskOf(storage).durableCopy()),
    async crashDuring(storage, batch, steps) {
      // Rotate through keeping none, all, and alternate sectors of the unsynced writes.
      const survivals = [() => false, () => true, (_: number, sector: number) => sector % 2 === steps % 2]
      const crashed = await appendUntilPowerLoss(storage, batch, steps, survivals[steps % 3]!)
      return crashed === null ? null : open(crashed)
    },
  })
})

/**
 * Appends a batch. Returns the disk after a power loss in call number `steps`, or `null` if there were fewer
 * calls.
 */
async function appendUntilPowerLoss(
  storage: WalStorage,
  batch: WriteBatch,
  steps: number,
  survives: (change: number, sector: number) => boolean,
): Promise<SimulatedFileSystem | null> {
  const disk = diskOf(storage)
  let crashed: SimulatedFileSystem | null = null
  let calls = 0
  observe(disk, () => {
    if (calls++ === steps) crashed = disk.durableCopy(survives)
  })
  await storage.write(batch)
  disk.fault = null
  return crashed
}

async function openWithEntries(disk: SimulatedFileSystem): Promise<WalStorage> {
  const storage = await openOn(disk)
  await storage.write(batchOf({ entries: entriesFrom(1, 5, 1), hardState: { term: 1, vote: 1, commit: 3 } }))
  return storage
}

describe('I/O errors', () => {
  test.each(['EIO', 'ENOSPC'])(
    'fails permanently, without retrying, after a write fails with %s',
    async (code) => {
      const disk = new SimulatedFileSystem()
      const storage = await openWithEntries(disk)
      const before = contentsOf(storage)
      disk.fault = (call) => {
        if (call.op !== 'write') return undefined
        // Fail only once, like fsync on Linux, which succeeds on retry although the data is lost.
        disk.fault = null
        return code
      }
      const append = async (): Promise<void> => {
        await storage.write(batchOf({ entries: [entryOf(6, 1)] }))
      }
      const error = await walErrorOf(append)
      expect([error.code, (error.cause as NodeJS.ErrnoException).code]).toEqual(['ERR_WAL_FAILED', code])
      const calls = recordCalls(disk)
      expect(await walErrorOf(append)).toBe(error)
      expect(await walErrorOf(() => storage.writeSnapshot(3, confState({}), new Uint8Array()))).toBe(error)
      expect(calls).toEqual([])
      expect(contentsOf(storage)).toBe(before)
    },
  )

  test('rewrites a record that a failed sync left readable but not durable', async () => {
    // With this generator no unsynced data survives.
    const disk = new SimulatedFileSystem({ random: () => 0 })
    const storage = await openWithEntries(disk)
    disk.fault = (call) => (call.op === 'write' ? 'EIO' : undefined)
    expect((await walErrorOf(() => storage.write(batchOf({ entries: [entryOf(6, 1)] })))).code).toBe(
      'ERR_WAL_FAILED',
    )
    disk.fault = null
    disk.crash()
    expect((await openOn(disk.durableCopy())).lastIndex()).toBe(5)
    const reopened = await openOn(disk)
    expect(reopened.lastIndex()).toBe(6)
    // The node may acknowledge this entry without another write.
    expect((await openOn(disk.durableCopy())).lastIndex()).toBe(6)
    await reopened.write(batchOf({ entries: [entryOf(7, 1)] }))
    expect(contentsOf(await openOn(disk.durableCopy()))).toBe(contentsOf(reopened))
  })

  test('continues after a short write', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openWithEntries(disk)
    disk.fault = (call) => (call.op === 'write' ? Math.ceil(call.bytes.length / 2) : undefined)
    await storage.write(batchOf({ entries: entriesFrom(6, 9, 2, 300) }))
    await storage.write(batchOf({ entries: entriesFrom(10, 40, 2, 300) }))
    expect(contentsOf(await openOn(disk.durableCopy()))).toBe(contentsOf(storage))
  })

  test('fails if a write makes no progress', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openWithEntries(disk)
    disk.fault = (call) => (call.op === 'write' ? 0 : undefined)
    expect((await walErrorOf(() => storage.write(batchOf({ entries: [entryOf(6, 1)] })))).code).toBe(
      'ERR_WAL_FAILED',
    )
  })
})

describe('full disk', () => {
  /** Appends until the disk is full, and returns the last index. */
  async function appendUntilFull(storage: WalStorage, size = 500): Promise<number> {
    for (let index = storage.lastIndex() + 1; ; index++) {
      try {
        await storage.write(batchOf({ entries: [entryOf(index, 1, size)] }))
      } catch (error) {
        expect(error).toMatchObject({ code: 'ERR_WAL_FULL' })
        return index - 1
      }
    }
  }

  test('rejects entries, still persists votes, and resumes when space is freed', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openWithEntries(disk)
    disk.capacity = 0
    const last = await appendUntilFull(storage)
    expect(storage.lastIndex()).toBe(last)
    for (let term = 2; term < 8; term++)
      await storage.write(batchOf({ hardState: { term, vote: 2, commit: 3 } }))
    expect(
      (
        await walErrorOf(() =>
          storage.write(batchOf({ snapshot: { ...snapshotAt(99, 7), data: new Uint8Array(20_000) } })),
        )
      ).code,
    ).toBe('ERR_WAL_FULL')
    expect(contentsOf(await openOn(disk.durableCopy()))).toBe(contentsOf(storage))
    disk.capacity = Infinity
    await storage.write(batchOf({ entries: entriesFrom(last + 1, last + 9, 7, 500) }))
    expect(contentsOf(await openOn(disk.durableCopy()))).toBe(contentsOf(storage))
  })

  test('records a snapshot reference and frees space by compacting', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openWithEntries(disk)
    disk.capacity = 40_000
    await appendUntilFull(storage)
    const last = await appendUntilFull(storage, 1)
    await storage.writeSnapshot(last, confState({ voters: [1] }), new Uint8Array(40))
    storage.compact(last)
    await storage.write(batchOf({ hardState: { term: 1, vote: 1, commit: last } }))
    expect(await appendUntilFull(storage)).toBeGreaterThan(last + 20)
    expect(contentsOf(await openOn(disk.durableCopy()))).toBe(contentsOf(storage))
  })

  test('erases a partly written record, and recovers from power loss at any point of that', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk, { segmentSize: 65_536 })
    // This entry stays buffered, so it is part of the rejected record. Its zeros make that record masked.
    const zeros = { type: 'EntryNormal', term: 1, index: 1, data: new Uint8Array(2000) } as const
    await storage.write(batchOf({ entries: [zeros], mustSync: false }))
    disk.capacity = disk.usedBytes + 3000
    const crashes: SimulatedFileSystem[] = []
    observe(disk, () => {
      for (const parity of [0, 1]) crashes.push(disk.durableCopy((_, sector) => sector % 2 === parity))
    })
    const append = () => storage.write(batchOf({ entries: [entryOf(2, 1, 40_000)] }))
    expect((await walErrorOf(append)).code).toBe('ERR_WAL_FULL')
    disk.fault = null
    for (const crashed of crashes) expect((await openOn(crashed)).lastIndex()).toBe(0)
    await storage.write(batchOf({ hardState: { term: 2, vote: 1, commit: 0 } }))
    const reopened = await openOn(disk.durableCopy())
    expect([reopened.torn, contentsOf(reopened)]).toEqual([null, contentsOf(storage)])
  })

  test('persists votes after a large record has taken the last free space', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk, { segmentSize: 2 ** 20 })
    await storage.write(batchOf({ entries: [entryOf(1, 1, 500_000)] }))
    disk.capacity = 0
    for (let term = 2; term < 300; term++)
      await storage.write(batchOf({ hardState: { term, vote: 1, commit: 0 } }))
    expect((await openOn(disk.durableCopy())).hardState()?.term).toBe(299)
  })

  test('deletes a partially allocated segment', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openWithEntries(disk)
    const names = [...filesOf(disk).keys()]
    disk.capacity = disk.usedBytes + 3000
    await appendUntilFull(storage)
    expect([...filesOf(disk).keys()]).toEqual(names)
  })

  test('closes the segment even if the final flush fails', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openWithEntries(disk)
    disk.capacity = 0
    const append = async (mustSync: boolean): Promise<void> => {
      const entries = [entryOf(storage.lastIndex() + 1, 1, 900)]
      await storage.write(batchOf({ entries, mustSync }))
    }
    expect(
      (
        await walErrorOf(async () => {
          for (;;) await append(true)
        })
      ).code,
    ).toBe('ERR_WAL_FULL')
    // This write stays buffered until close.
    await append(false)
    await expect(storage.close()).rejects.toMatchObject({ code: 'ERR_WAL_FULL' })
    expect(disk.openFiles).toBe(0)
  })

  test('rejects overlapping writes, and resumes when space is freed', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openWithEntries(disk)
    disk.capacity = 0
    const last = await appendUntilFull(storage)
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
    disk.capacity = Infinity
    await storage.write(batchOf({ entries: [entryOf(last + 1, 2, 500)] }))
    expect(contentsOf(await openOn(disk.durableCopy()))).toBe(contentsOf(storage))
  })

  test.each(['in flight', 'queued'])(
    'keeps a compaction made while a rejected write was %s',
    async (when) => {
      const disk = new SimulatedFileSystem()
      const storage = await openWithEntries(disk)
      for (let index = 6; index <= 40; index++)
        await storage.write(batchOf({ entries: [entryOf(index, 1, 500)] }))
      await storage.writeSnapshot(40, confState({ voters: [1] }), new Uint8Array(1))
      disk.capacity = 0
      const last = await appendUntilFull(storage)
      const files = filesOf(disk).size
      const vote = (term: number) => storage.write(batchOf({ hardState: { term, vote: 2, commit: 40 } }))
      const before = when === 'in flight' ? null : vote(2)
      const rejected = storage.write(batchOf({ entries: [entryOf(last + 1, 1, 500)] }))
      storage.compact(40)
      await expect(rejected).rejects.toMatchObject({ code: 'ERR_WAL_FULL' })
      await before
      await vote(3)
      const reopened = await openOn(disk.durableCopy())
      expect(reopened.firstIndex()).toBe(41)
      expect(contentsOf(reopened)).toBe(contentsOf(storage))
      await storage.close()
      expect(filesOf(disk).size).toBeLessThan(files)
    },
  )
})

describe('open', () => {
  test('rejects the log of another node or cluster', async () => {
    const disk = new SimulatedFileSystem()
    await openWithEntries(disk)
    for (const other of [{ node: 2 }, { cluster: 'other' }])
      expect((await walErrorOf(() => openOn(afterKill(disk), other))).code).toBe('ERR_WAL_ID_MISMATCH')
  })

  test('identifies a log by a member name of up to 200 bytes', async () => {
    const disk = new SimulatedFileSystem()
    const identity = { cluster: 'c'.repeat(200), node: 'n'.repeat(200) }
    await (await openOn(disk, identity)).write(batchOf({ entries: [entryOf(1, 1)] }))
    expect((await openOn(afterKill(disk), identity)).lastIndex()).toBe(1)
    await expect(openOn(afterKill(disk), { ...identity, node: 'app-1' })).rejects.toThrow(
      /node "app-1" .* found node "n{200}"/,
    )
  })

  test('rejects a second open, and writes after close', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openWithEntries(disk)
    await expect(openOn(disk)).rejects.toThrow(/is locked/)
    await storage.close()
    await storage.close()
    expect((await walErrorOf(() => storage.write(batchOf({})))).code).toBe('ERR_WAL_CLOSED')
    expect((await openOn(disk)).lastIndex()).toBe(5)
  })

  test('does not accumulate files when repeated', async () => {
    const disk = new SimulatedFileSystem()
    await (await openWithEntries(disk)).close()
    const count = filesOf(disk).size
    for (let i = 0; i < 10; i++) await (await openOn(disk)).close()
    // Only the rewritten last record may need another segment.
    expect(filesOf(disk).size).toBeLessThanOrEqual(count + 1)
  })

  test('reports a read error as ERR_WAL_CORRUPT and other I/O errors as ERR_WAL_FAILED', async () => {
    for (const op of ['readFile', 'read', 'sync', 'rename', 'list'] as const) {
      const disk = new SimulatedFileSystem()
      await openWithEntries(disk)
      const restarted = afterKill(disk)
      restarted.fault = (call) => (call.op === op ? 'EIO' : undefined)
      expect([op, (await walErrorOf(() => openOn(restarted))).code]).toEqual([
        op,
        op.startsWith('read') ? 'ERR_WAL_CORRUPT' : 'ERR_WAL_FAILED',
      ])
    }
  })

  test.each(['EMFILE', 'EACCES'])('does not report %s while reading the log as damage', async (code) => {
    const disk = new SimulatedFileSystem()
    await openWithEntries(disk)
    disk.crash()
    disk.fault = (call) => (call.op === 'readFile' ? code : undefined)
    const error = await walErrorOf(() => openOn(disk))
    expect(error.code).toBe('ERR_WAL_FAILED')
    expect(error.fix).toMatch(code === 'EMFILE' ? /limit on open files/ : /permissions/)
    disk.fault = null
    expect((await openOn(disk)).lastIndex()).toBe(5)
  })

  test('omitted options get their documented defaults', () => {
    expect(resolveWalOptions({ directory: '/wal', cluster: 'test', node: 1 })).toMatchObject({
      segmentSize: 64 * 2 ** 20,
      cacheSize: 32 * 2 ** 20,
      tornTail: 'strict',
    })
  })

  test('rejects invalid options', async () => {
    const valid = { directory: '/wal', cluster: 'test', node: 1, fileSystem: new SimulatedFileSystem() }
    const invalid: object[] = [
      { directory: '' },
      { cluster: '' },
      { cluster: 'x'.repeat(201) },
      { node: 0 },
      { node: '' },
      { node: 'x'.repeat(201) },
      { segmentSize: 100 },
      { cacheSize: -1 },
      { tornTail: 'maybe' },
      { fileSystem: {} },
      { folder: '/wal' },
      { random: 1 },
    ]
    for (const option of invalid)
      await expect(WalStorage.open({ ...valid, ...option })).rejects.toThrow(OptionsError)
  })
})

describe('metadata', () => {
  test('is ordered with other writes, and visible only when it is durable', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk)
    const data = Uint8Array.of(1, 2, 3)
    void storage.write(batchOf({ entries: [entryOf(1, 1)] }))
    const written = storage.writeMetadata(data)
    data.fill(0)
    expect(storage.metadata()).toBeNull()
    await written
    expect([storage.lastIndex(), storage.metadata()]).toEqual([1, Uint8Array.of(1, 2, 3)])
    expect(contentsOf(await openOn(disk.durableCopy()))).toBe(contentsOf(storage))
  })

  test('is limited to 32 KiB', async () => {
    const storage = await openOn(new SimulatedFileSystem())
    for (const data of [new Uint8Array(32 * 1024 + 1), 'text' as never]) {
      expect(await errorCodeOf(storage.writeMetadata(data))).toBe('ERR_INVALID_ARGUMENT')
      expect(() => new MemStorage().saveMetadata(data)).toThrow(UsageError)
    }
  })
})

describe('inline snapshots', () => {
  test('rejects data above 64 MiB before writing it, and says that a reference needs a transfer', async () => {
    const storage = await openWithEntries(new SimulatedFileSystem())
    const data = new Uint8Array(64 * 2 ** 20 + 1)
    const tooLarge = /at most 67108864 bytes, got 67108865.*transfer the data to a follower/
    await expect(storage.writeSnapshot(1, confState(), data)).rejects.toThrow(tooLarge)
    await expect(storage.write(batchOf({ snapshot: { ...snapshotAt(9, 1), data } }))).rejects.toThrow(
      tooLarge,
    )
    await storage.writeSnapshot(1, confState(), new Uint8Array(5))
  })

  test('writes data larger than a segment once, and deletes it when it is superseded', async () => {
    const disk = new SimulatedFileSystem()
    let storage = await openOn(disk)
    const data = new Uint8Array(500_000).fill(7)
    await storage.write(batchOf({ snapshot: { ...snapshotAt(9, 1), data } }))
    const calls = recordCalls(disk)
    for (let index = 10; index < 70; index++) {
      await storage.write(batchOf({ entries: [entryOf(index, 1, 1000)] }))
      if (index % 20 !== 0) continue
      await storage.close()
      storage = await openOn(disk)
    }
    expect(calls.reduce((sum, call) => sum + (call.op === 'write' ? call.bytes.length : 0), 0)).toBeLessThan(
      data.length,
    )
    expect(contentsOf(await openOn(disk.durableCopy()))).toBe(contentsOf(storage))
    await storage.writeSnapshot(69, confState(), new Uint8Array(1))
    storage.compact(69)
    await storage.close()
    expect(disk.usedBytes).toBeLessThan(20_000)
  })

  test('compacts up to a snapshot with empty data, also after reopening', async () => {
    const disk = new SimulatedFileSystem()
    let storage = await openOn(disk)
    for (let index = 1; index <= 40; index++)
      await storage.write(batchOf({ entries: [entryOf(index, 1, 1000)] }))
    const snapshot = await storage.writeSnapshot(38, confState(), new Uint8Array())
    for (const index of [20, 38]) {
      const { usedBytes } = disk
      storage.compact(index)
      await storage.close()
      storage = await openOn(disk)
      expect([storage.firstIndex(), storage.snapshot()]).toEqual([index + 1, snapshot])
      expect(disk.usedBytes).toBeLessThan(usedBytes)
    }
  })

  test('keeps the segment that holds the snapshot, and fails to open without it', async () => {
    const disk = new SimulatedFileSystem()
    let storage = await openWithEntries(disk)
    await storage.writeSnapshot(5, confState(), new Uint8Array(100))
    storage.compact(5)
    for (let term = 2; term < 600; term++) {
      await storage.write(batchOf({ hardState: { term, vote: 1, commit: 5 } }))
      if (term % 250 !== 0) continue
      await storage.close()
      storage = await openOn(disk)
    }
    expect(contentsOf(await openOn(disk.durableCopy()))).toBe(contentsOf(storage))
    const damaged = disk.durableCopy()
    damaged.callSync({ op: 'remove', path: segmentsOf(damaged)[0]! })
    expect((await walErrorOf(() => openOn(damaged))).message).toMatch(/^A segment is missing/)
  })
})

test('makes the same calls for the same injected randomness', async () => {
  const run = async (seed: number): Promise<string> => {
    const random = seededRandom(seed)
    const disk = new SimulatedFileSystem({ random })
    const calls = recordCalls(disk)
    for (let start = 0; start < 5; start++) {
      const storage = await openOn(disk, { random })
      const write = () => storage.write(batchOf({ entries: [entryOf(storage.lastIndex() + 1, 1, 3000)] }))
      await Promise.all([write(), storage.snapshotStore.save([new Uint8Array(10)])])
      void write()
      disk.powerLoss()
    }
    return JSON.stringify(
      [calls, [...filesOf(disk)].map(([name, bytes]) => [name, crc32(bytes)])],
      (key, value: unknown) => (key === 'bytes' ? null : value),
    )
  }
  expect(await run(1)).toBe(await run(1))
  expect(await run(1)).not.toBe(await run(2))
})

test('stores the data that a snapshot had at the call', async () => {
  const storage = await open(new SimulatedFileSystem())
  await storage.write(batchOf({ entries: entriesFrom(1, 3, 1) }))
  const scratch = Buffer.from([1])
  const written = storage.writeSnapshot(2, confState(), scratch)
  scratch.fill(2)
  await written

  expect(storage.snapshot()).toHaveProperty('data', Uint8Array.of(1))
  await storage.close()
  expect((await open(diskOf(storage))).snapshot()).toHaveProperty('data', Uint8Array.of(1))
})

test('reads an intact log and its snapshot although every read is short', async () => {
  const disk = new SimulatedFileSystem()
  const storage = await open(disk)
  await storage.write(batchOf({ entries: entriesFrom(1, 300, 1) }))
  const data = new Uint8Array(1000).fill(7)
  const ref = await storage.snapshotStore.save([data])
  await storage.writeSnapshot(2, confState(), ref)
  const expected = contentsOf(storage)
  await storage.close()

  const shorten = (call: FileCall) =>
    call.op === 'read' ? { ...call, buffer: call.buffer.subarray(0, 17) } : call
  const callSync = disk.callSync.bind(disk)
  const call = disk.call.bind(disk)
  disk.callSync = (request) => callSync(shorten(request))
  disk.call = (request, done) => call(shorten(request), done)
  const reopened = await open(disk)

  expect(contentsOf(reopened)).toEqual(expected)
  const chunks = []
  for await (const chunk of reopened.snapshotStore.read(ref)) chunks.push(...chunk)
  expect(chunks).toEqual([...data])
})
