import { type AsyncStorage, type SnapshotRef, UsageError } from 'quorate'
import { storageSuite } from 'quorate/testing'
import { SharedWal } from 'quorate/wal'
import { describe, expect, test } from 'vitest'
import { seededRandom } from '../../../src/core/random.ts'
import { SimulatedFileSystem } from '../../../tools/sim-common/env/file-system.ts'
import { confState, snapshotAt } from '../../support/entries.ts'
import { retainedBytes } from '../../support/gc.ts'
import { temporaryDirectory } from '../../support/temporary.ts'
import {
  afterKill,
  batchOf,
  contentsOf,
  diskIdle,
  entriesFrom,
  entryOf,
  errorCodeOf,
  observe,
  openOn,
  openSharedOn,
  recordCalls,
  segmentsOf,
} from '../../support/wal.ts'

const vote = batchOf({ hardState: { term: 1, vote: 1, commit: 0 } })

function append(log: AsyncStorage, size = 100): Promise<void> {
  return log.write(batchOf({ entries: [entryOf(log.lastIndex() + 1, 1, size)] }))
}

function logsOf(wal: SharedWal, count: number): AsyncStorage[] {
  return Array.from({ length: count }, (_, i) => wal.log(`group-${i}@${i}`))
}

describe('storage contract of one log among others', () => {
  const opened = new WeakMap<AsyncStorage, { wal: SharedWal; disk: SimulatedFileSystem }>()

  async function open(disk: SimulatedFileSystem): Promise<AsyncStorage> {
    const wal = await openSharedOn(disk, { segmentSize: 16_384, cacheSize: 4096 })
    await diskIdle()
    const [before, log, after] = ['before', 'log', 'after'].map((name) => wal.log(name))
    const writeTo = (other: AsyncStorage): Promise<void> =>
      other.write(batchOf({ entries: [entryOf(other.lastIndex() + 1, 1)], mustSync: false }))
    const writeAlone = log!.write.bind(log)
    log!.write = async (batch) => {
      await writeTo(before!)
      await writeAlone(batch)
      await writeTo(after!)
    }
    opened.set(log!, { wal, disk })
    return log!
  }

  storageSuite({
    test,
    seeds: [1, 2, 3],
    create: () => open(new SimulatedFileSystem()),
    async reopen(storage) {
      const { wal, disk } = opened.get(storage)!
      await wal.close()
      return open(disk)
    },
    crash: (storage) => open(opened.get(storage)!.disk.durableCopy()),
    async crashDuring(storage, batch, steps) {
      const { disk } = opened.get(storage)!
      const crashes: SimulatedFileSystem[] = []
      observe(disk, () => crashes.push(disk.durableCopy((_, sector) => sector % 3 !== steps % 4)))
      await storage.write(batch)
      disk.fault = null
      return steps < crashes.length ? open(crashes[steps]!) : null
    },
  })
})

describe('logs', () => {
  test('lists a log after its first write, and stores nothing before', async () => {
    const disk = new SimulatedFileSystem()
    const wal = await openSharedOn(disk)
    expect(wal.log('unused')).toBe(wal.log('unused'))
    const written = wal.log('a').write(vote)
    expect(wal.logs()).toEqual([])
    await written
    await wal.log('b').write(batchOf({}))
    expect(wal.logs()).toEqual(['a', 'b'])
    await wal.close()
    expect((await openSharedOn(disk)).logs()).toEqual(['a', 'b'])
  })

  test('accepts any ASCII name of up to 200 characters', async () => {
    const disk = new SimulatedFileSystem()
    const wal = await openSharedOn(disk)
    const names = ['../../etc', '\0', 'x'.repeat(200)]
    await Promise.all(names.map((name) => wal.log(name).write(vote)))
    expect((await openSharedOn(disk.durableCopy())).logs().toSorted()).toEqual(names.toSorted())
    for (const name of ['', 'x'.repeat(201), 'é', 1 as never]) expect(() => wal.log(name)).toThrow(UsageError)
  })

  test('a directory belongs either to a SharedWal or to a WalStorage', async () => {
    const [single, shared] = [new SimulatedFileSystem(), new SimulatedFileSystem()]
    await (await openOn(single)).close()
    await (await openSharedOn(shared)).close()
    await expect(openSharedOn(single)).rejects.toThrow(/found the log of a single node, which openNode/)
    expect(await errorCodeOf(openSharedOn(single))).toBe('ERR_WAL_ID_MISMATCH')
    await expect(openOn(shared)).rejects.toThrow(/found the logs of a host, which openHost/)
  })

  test('makes the same calls for the same injected randomness', async () => {
    const run = async (): Promise<string> => {
      const random = seededRandom(1)
      const disk = new SimulatedFileSystem({ random })
      const calls = recordCalls(disk)
      const wal = await openSharedOn(disk, { random })
      const logs = logsOf(wal, 8)
      await logs[0]!.snapshotStore!.save([new Uint8Array(3000)])
      for (let i = 0; i < 30; i++) await Promise.all(logs.map((log) => append(log)))
      await Promise.all(wal.logs().map((name, i) => (i > 0 ? wal.deleteLog(name) : Promise.resolve())))
      await diskIdle()
      expect(wal.stats().relocatedBytes).toBeGreaterThan(0)
      return JSON.stringify(calls, (_, value: unknown) =>
        value instanceof Uint8Array ? value.length : value,
      )
    }
    expect(await run()).toBe(await run())
  })
})

describe('group commit', () => {
  test('one record serves all logs, and repeats a name once per segment', async () => {
    const disk = new SimulatedFileSystem()
    const wal = await openSharedOn(disk, { segmentSize: 2 ** 20 })
    const logs = logsOf(wal, 500)
    await Promise.all(logs.map((log) => append(log)))
    const before = wal.stats()
    const calls = recordCalls(disk)
    await Promise.all(logs.map((log) => append(log)))
    // The first write starts at once, and the others share the second record.
    expect(calls.map(({ op }) => op)).toEqual(['write', 'write'])
    expect(wal.stats().fsyncs - before.fsyncs).toBe(2)
    // This includes the copy of the previous table, which has the names.
    expect(wal.stats().diskBytes - before.diskBytes).toBeLessThan(500 * 150)
  })

  test('an invalid write affects no other log', async () => {
    const wal = await openSharedOn(new SimulatedFileSystem())
    const codes = [1, 1, 5, 1].map((index, i) =>
      errorCodeOf(wal.log(`log-${i}`).write(batchOf({ entries: [entryOf(index, 1)] }))),
    )
    expect(await Promise.all(codes)).toEqual(['resolved', 'resolved', 'ERR_INVALID_ARGUMENT', 'resolved'])
  })

  test('a write without mustSync does not wait for other logs', async () => {
    let isBlocked = false
    const disk = new SimulatedFileSystem({ schedule: (_, run) => isBlocked || queueMicrotask(run) })
    const wal = await openSharedOn(disk)
    isBlocked = true
    void wal.log('a').write(vote)
    await wal.log('b').write({ ...vote, mustSync: false })
    expect([wal.log('a').hardState(), wal.log('b').hardState()]).toEqual([null, vote.hardState])
  })

  test('a failed write fails all logs', async () => {
    const disk = new SimulatedFileSystem()
    const wal = await openSharedOn(disk)
    disk.fault = (call) => (call.op === 'write' ? 'EIO' : undefined)
    const codes = await Promise.all(logsOf(wal, 2).map((log) => errorCodeOf(log.write(vote))))
    disk.fault = null
    codes.push(await errorCodeOf(wal.log('other').write(vote)), await errorCodeOf(wal.deleteLog('other')))
    expect(codes).toEqual(Array(4).fill('ERR_WAL_FAILED'))
    await wal.close()
    expect(disk.openFiles).toBe(0)
  })
})

describe('deleteLog', () => {
  test('completes earlier writes, rejects later ones, and frees the name at once', async () => {
    const disk = new SimulatedFileSystem()
    const wal = await openSharedOn(disk)
    const old = wal.log('a')
    const results = [append(old), wal.deleteLog('a'), append(old), wal.log('a').write(vote)].map(errorCodeOf)
    expect(await Promise.all(results)).toEqual(['resolved', 'resolved', 'ERR_WAL_CLOSED', 'resolved'])
    for (const { log } of [wal, await openSharedOn(disk.durableCopy())].map((one) => ({ log: one.log('a') })))
      expect([log.lastIndex(), log.hardState()]).toEqual([0, vote.hardState])
    const calls = recordCalls(disk)
    await wal.deleteLog('unknown')
    expect(calls).toEqual([])
  })

  test('a second call waits for the first', async () => {
    const disk = new SimulatedFileSystem()
    const wal = await openSharedOn(disk)
    await wal.log('a').write(vote)
    void wal.log('b').write(vote)
    void wal.deleteLog('a')
    await wal.deleteLog('a')
    expect((await openSharedOn(disk.durableCopy())).logs()).toEqual(['b'])
  })

  test('a log stays deleted when the segment with its tombstone is dropped before its own', async () => {
    const disk = new SimulatedFileSystem()
    let wal = await openSharedOn(disk)
    await append(wal.log('deleted'))
    await append(wal.log('idle'), 2500)
    await append(wal.log('temporary'), 2900)
    await wal.deleteLog('deleted')
    const [first, withTombstone] = segmentsOf(disk)
    for (let restart = 0; restart < 3; restart++) {
      await append(wal.log('temporary'), 2900)
      await wal.deleteLog('temporary')
      await wal.close()
      wal = await openSharedOn(disk)
      expect(segmentsOf(disk)).toContain(first)
      expect(segmentsOf(disk)).not.toContain(withTombstone)
      expect(wal.logs()).toEqual(['idle'])
    }
  })

  test('a new log does not take the number of a deleted one after a restart', async () => {
    const disk = new SimulatedFileSystem()
    let wal = await openSharedOn(disk)
    await append(wal.log('idle'), 2500)
    await append(wal.log('deleted'))
    await wal.deleteLog('deleted')
    // After the first restart, the manifest holds the tombstone.
    for (let restart = 0; restart < 2; restart++) {
      await wal.close()
      wal = await openSharedOn(disk)
    }
    await wal.log('new').write(vote)
    expect((await openSharedOn(disk.durableCopy())).logs()).toEqual(['idle', 'new'])
  })
})

describe('full disk', () => {
  async function fullWal() {
    const disk = new SimulatedFileSystem()
    const wal = await openSharedOn(disk, { segmentSize: 16_384 })
    await append(wal.log('small'))
    disk.capacity = 100_000
    while ((await errorCodeOf(append(wal.log('large'), 500))) === 'resolved');
    return { disk, wal }
  }

  test('rejects entries, but not the vote of another log in the same record', async () => {
    const { disk, wal } = await fullWal()
    const [small, large] = [wal.log('small'), wal.log('large')]
    const writes = [small.write(vote), append(large, 500), small.write(vote), large.write(vote)]
    expect(await Promise.all(writes.map(errorCodeOf))).toEqual([
      'resolved',
      'ERR_WAL_FULL',
      'resolved',
      'ERR_WAL_FULL',
    ])
    const reopened = await openSharedOn(disk.durableCopy())
    for (const name of wal.logs()) expect(contentsOf(reopened.log(name))).toBe(contentsOf(wal.log(name)))
  })

  test('accepts a vote that must carry the copy of a table larger than the reserve', async () => {
    const disk = new SimulatedFileSystem()
    const wal = await openSharedOn(disk, { segmentSize: 2 ** 17 })
    await Promise.all(Array.from({ length: 100 }, (_, i) => append(wal.log(`${i}`.padEnd(200, '-')))))
    disk.capacity = disk.usedBytes
    for (let term = 2; term < 60; term++)
      await wal.log('voter').write(batchOf({ hardState: { term, vote: 1, commit: 0 } }))
    expect(wal.log('voter').hardState()?.term).toBe(59)
  })

  test('deleteLog frees space for other logs', async () => {
    const { wal } = await fullWal()
    const rejected = errorCodeOf(append(wal.log('large'), 500))
    await wal.deleteLog('large')
    expect(await rejected).toBe('ERR_WAL_FULL')
    for (let i = 0; i < 70; i++) await append(wal.log('small'), 500)
  })

  test('a deletion that does not fit in the reserve precedes the next write', async () => {
    const { disk, wal } = await fullWal()
    while ((await errorCodeOf(wal.log('large').write(vote))) === 'resolved');
    expect(await errorCodeOf(wal.deleteLog('small'))).toBe('ERR_WAL_FULL')
    expect(await errorCodeOf(wal.deleteLog('small'))).toBe('ERR_WAL_FULL')
    disk.capacity = Infinity
    await wal.log('small').write(vote)
    const reopened = await openSharedOn(disk.durableCopy())
    expect([reopened.logs(), reopened.stats().liveBytes]).toEqual([wal.logs(), wal.stats().liveBytes])
    expect(reopened.log('small').lastIndex()).toBe(0)
  })
})

describe('snapshots', () => {
  const large = new Uint8Array(2049).fill(7)
  const snapshotFiles = (disk: SimulatedFileSystem): string[] =>
    disk.paths().filter((path) => path.includes('.snapshot'))

  async function read(log: AsyncStorage, ref: SnapshotRef): Promise<Uint8Array> {
    const chunks: Uint8Array[] = []
    for await (const chunk of log.snapshotStore!.read(ref)) chunks.push(chunk)
    return new Uint8Array(Buffer.concat(chunks))
  }

  test.each([0, 1, 2048])('keeps %i bytes in the reference, without a disk call', async (size) => {
    const disk = new SimulatedFileSystem()
    const log = (await openSharedOn(disk)).log('a')
    const calls = recordCalls(disk)
    const data = large.subarray(0, size)
    const ref = await log.snapshotStore!.save([data.subarray(0, 1), data.subarray(1)])
    await log.snapshotStore!.prune(ref)
    expect(await read(log, ref)).toEqual(data)
    await log.snapshotStore!.delete(ref)
    expect([ref.length, calls]).toEqual([size + 1, []])
  })

  test('closes the source if a file cannot be created', async () => {
    const disk = new SimulatedFileSystem()
    const log = (await openSharedOn(disk)).log('a')
    let isClosed = false
    function* chunks(): Generator<Uint8Array> {
      try {
        for (;;) yield large
      } finally {
        isClosed = true
      }
    }
    disk.fault = (call) => (call.op === 'open' ? 'EMFILE' : undefined)
    expect([await errorCodeOf(log.snapshotStore!.save(chunks())), isClosed]).toEqual(['ERR_WAL_FAILED', true])
  })

  test('prune and deleteLog remove only the files of their log, without listing the directory', async () => {
    const disk = new SimulatedFileSystem()
    let wal = await openSharedOn(disk)
    const refs = await Promise.all(['a', 'b', 'c'].map((name) => wal.log(name).snapshotStore!.save([large])))
    await wal.close()
    wal = await openSharedOn(disk)
    const calls = recordCalls(disk)
    const deleted = wal.log('b').snapshotStore!
    await wal.log('a').snapshotStore!.prune(null)
    await wal.deleteLog('b')
    expect(await errorCodeOf(deleted.save([large]))).toBe('ERR_WAL_CLOSED')
    expect(snapshotFiles(disk)).toHaveLength(1)
    expect(await read(wal.log('c'), refs[2]!)).toEqual(large)
    expect(calls.filter(({ op }) => op === 'list')).toEqual([])
  })

  test('after a power loss during deleteLog, the log has its snapshot or both are gone', async () => {
    const disk = new SimulatedFileSystem()
    const wal = await openSharedOn(disk)
    const data = await wal.log('a').snapshotStore!.save([large])
    await wal.log('a').write(batchOf({ snapshot: { ...snapshotAt(5, 1), data } }))
    const crashes: SimulatedFileSystem[] = []
    observe(disk, () => crashes.push(disk.durableCopy(), afterKill(disk)))
    // The tombstone waits for this write.
    void append(wal.log('b'), 5000)
    await wal.deleteLog('a')
    const outcomes = new Set<string>()
    for (const crashed of [...crashes, disk.durableCopy()]) {
      const exists = (await openSharedOn(crashed)).logs().includes('a')
      outcomes.add(`${exists} ${snapshotFiles(crashed).length}`)
    }
    expect([...outcomes]).toEqual(['true 1', 'false 0'])
  })
})

describe('resources', () => {
  test('reads only the bytes of one log from shared records, and verifies them', async () => {
    const disk = new SimulatedFileSystem()
    const wal = await openSharedOn(disk, { segmentSize: 2 ** 20, cacheSize: 0 })
    const logs = logsOf(wal, 100)
    for (let i = 0; i < 20; i++) await Promise.all(logs.map((log) => append(log)))
    const calls = recordCalls(disk)
    expect(logs[50]!.entries(1, 21, Infinity)).toEqual(entriesFrom(1, 20, 1, 100))
    const reads = calls.filter((call) => call.op === 'read')
    expect(reads.map(({ buffer }) => buffer.length)).toEqual(Array(20).fill(107))

    disk.flipBit(segmentsOf(disk)[0]!, 8 * (reads[0]!.position + 50))
    expect(logs[51]!.entries(1, 21, Infinity)).toHaveLength(20)
    expect(() => logs[50]!.entries(1, 21, Infinity)).toThrow(/A durable record is damaged/)
    expect(disk.openFiles).toBe(1)
  })

  test('an idle log takes about 3 KB, also after it has been busy', async () => {
    const count = 1000
    const cacheSize = 2 ** 19
    const wal = await SharedWal.open({ directory: temporaryDirectory(), cluster: 'c', node: 1, cacheSize })
    const work = async (log: AsyncStorage, i: number): Promise<void> => {
      await log.writeMetadata(new Uint8Array(100))
      // Each entry is a small view of a buffer of its own.
      const writes = Array.from({ length: i % 10 === 0 ? 200 : 4 }, (_, index) => {
        const data = new Uint8Array(2000).subarray(0, 50)
        return log.write({ ...vote, entries: [{ type: 'EntryNormal', term: 1, index: index + 1, data }] })
      })
      await Promise.all(writes)
      log.entries(1, log.lastIndex() + 1, Infinity)
      const ref = await log.snapshotStore!.save([new Uint8Array(i === 1 ? 3000 : 100)])
      await log.writeSnapshot(log.lastIndex() - 2, confState({ voters: [1, 2, 3] }), ref)
      log.compact(log.lastIndex() - 2)
    }
    const retainedAfter = async (round: number): Promise<number> => {
      for (let start = 0; start < count; start += 50)
        await Promise.all(
          Array.from({ length: 50 }, (_, i) => work(wal.log(`group-${round}@${start + i}`), i)),
        )
      await wal.log('last').write(vote)
      return retainedBytes()
    }
    // The first round fills the cache and the write buffers.
    const before = await retainedAfter(1)
    const perLog = ((await retainedAfter(2)) - before) / count
    await wal.close()
    expect(perLog).toBeLessThan(3300)
    expect(wal.logs()).toHaveLength(2 * count + 1)
  })
})
