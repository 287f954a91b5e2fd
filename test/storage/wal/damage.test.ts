/** Damage to a shared WAL must affect only the logs whose operations it touches, and must not cost them any data. */

import type { SharedWal } from 'quorate/wal'
import { beforeAll, describe, expect, test } from 'vitest'
import { SimulatedFileSystem } from '../../../tools/sim-common/env/file-system.ts'
import { confState, snapshotAt } from '../../support/entries.ts'
import {
  afterKill,
  batchOf,
  contentsOf,
  diskIdle,
  diskWith,
  entryOf,
  filesOf,
  openSharedOn,
  segmentsOf,
} from '../../support/wal.ts'

const stride = process.env['QUORATE_FLIPS'] === undefined ? 7 : 1
const first = '0000000000000001.wal'
const vote = (term: number) => batchOf({ hardState: { term, vote: 1, commit: 0 } })

/** Returns the contents of each log, or the code of its error. */
function logsOf(wal: SharedWal): Record<string, unknown> {
  const read = (name: string): unknown => {
    try {
      return contentsOf(wal.log(name))
    } catch (error) {
      return (error as { code: unknown }).code
    }
  }
  return Object.fromEntries(wal.logs().map((name) => [name, read(name)]))
}

/** The logs `a` and `b` share records. The last one has a vote of each, and the tombstone of a third log. */
async function create() {
  const disk = new SimulatedFileSystem()
  const wal = await openSharedOn(disk, { cacheSize: 0 })
  const [a, b, gone] = [wal.log('a'), wal.log('b'), wal.log('gone')]
  const batch = (term: number) => batchOf({ entries: [entryOf(1, term)] })
  await Promise.all([gone.write(vote(1)), a.write(batch(1)), b.write(batch(2))])
  await Promise.all([gone.write(vote(2)), a.write(vote(3)), b.write(vote(3)), wal.deleteLog('gone')])
  const bytes = Buffer.from(filesOf(disk).get(first) as Uint8Array)
  const entryOfA = 8 * bytes.indexOf((entryOf(1, 1) as { data: Uint8Array }).data)
  return {
    disk,
    wal,
    bytes,
    intact: logsOf(wal),
    flip: (on: SimulatedFileSystem) => on.flipBit(`/wal/${first}`, entryOfA),
  }
}

/** Fills segments that an idle log each keeps from being deleted, so that they are relocated. */
async function churn(wal: SharedWal): Promise<void> {
  for (let i = 0; i < 12; i++) {
    await wal.log(`idle-${i}`).writeMetadata(new Uint8Array(200))
    await wal.log('busy').writeMetadata(new Uint8Array(1500))
    await wal.deleteLog('busy')
  }
  await diskIdle()
  expect(wal.stats().diskBytes).toBeLessThan(2 * wal.stats().liveBytes + 4 * 4096)
}

test('a flipped byte in a record damages only the log of its operation, or none', async () => {
  const { disk, bytes, intact } = await create()
  const outcomes = { header: new Set(), payload: new Set(), table: new Set(), padding: new Set() }
  for (let start = 512; bytes.readUInt32LE(start + 16) === start;) {
    const padding = start + 32 + bytes.readUInt32LE(start)
    const ends = {
      header: start + 32,
      payload: padding - bytes.readUInt32LE(start + 12),
      table: padding,
      padding: (padding + 8) & ~7,
    }
    for (const part of ['header', 'payload', 'table', 'padding'] as const)
      for (; start < ends[part]; start++) {
        if ((ends[part] - 1 - start) % stride !== 0) continue
        const flipped = diskWith(
          filesOf(disk).set(
            first,
            bytes.map((byte, i) => (i === start ? ~byte : byte)),
          ),
        )
        const logs = logsOf(await openSharedOn(flipped))
        const damaged = ['a', 'b'].filter((name) => logs[name] === 'ERR_WAL_CORRUPT')
        expect(logs).toEqual({ ...intact, ...Object.fromEntries(damaged.map((name) => [name, logs[name]])) })
        expect(logsOf(await openSharedOn(afterKill(flipped)))).toEqual(logs)
        outcomes[part].add(damaged.join())
      }
  }
  const none = new Set([''])
  expect(outcomes).toEqual({ header: none, payload: new Set(['', 'a', 'b']), table: none, padding: none })
})

describe('a damaged sector', () => {
  const options = { segmentSize: 16_384 }
  /** The model: the location of each record, and the logs that it may concern. */
  const records: { file: string; start: number; end: number; logs: readonly string[] }[] = []
  let files = new Map<string, Uint8Array>()
  let intact: Record<string, unknown> = {}

  function addRecords(disk: SimulatedFileSystem, logs: readonly string[]): void {
    files = filesOf(disk)
    for (const [file, content] of files) {
      const bytes = Buffer.from(content)
      let start = records.findLast((record) => record.file === file)?.end ?? 512
      while (bytes.readUInt32LE(start + 16) === start) {
        const end = start + ((40 + bytes.readUInt32LE(start)) & ~7)
        records.push({ file, start, end, logs })
        start = end
      }
    }
  }

  // Segments end at a rotation and at a restart. The logs vote, append, truncate and are deleted.
  beforeAll(async () => {
    const disk = new SimulatedFileSystem()
    let wal = await openSharedOn(disk, options)
    addRecords(disk, [])
    for (let term = 1; term <= 100; term++) {
      const names = [`a${term % 17}`, `b${term % 13}`, `c${term % 7}`].slice(0, term % 2 === 0 ? 1 : 3)
      const write = (name: string, i: number): Promise<void> => {
        if (term % 20 === 0) return wal.deleteLog(name)
        const index = Math.max(1, wal.log(name).lastIndex() + (term % 3 === 0 ? 0 : 1))
        const entries = [entryOf(index, term, term % 40 === 9 && i === 1 ? 5000 : 20)]
        return wal.log(name).write((term + i) % 4 === 0 ? vote(term) : batchOf({ entries }))
      }
      await Promise.all(names.map(write))
      addRecords(disk, names)
      if (term !== 53) continue
      const sealed = segmentsOf(disk)
      await wal.close()
      wal = await openSharedOn(disk, options)
      expect(segmentsOf(disk).slice(0, -1)).toEqual(sealed)
      addRecords(disk, names)
    }
    intact = logsOf(wal)
  })

  function damagedDisk(kind: string, file: string, start: number, end: number): SimulatedFileSystem {
    const bytes = Uint8Array.from(files.get(file) as Uint8Array)
    if (kind !== 'unreadable') bytes.fill(kind === 'zeroed' ? 0 : 0x5a, start, end)
    const disk = diskWith(new Map(files).set(file, bytes))
    disk.fault = (call, path) => {
      if (kind !== 'unreadable' || call.op !== 'read' || path !== `/wal/${file}`) return undefined
      return call.position < end && call.position + call.buffer.length > start ? 'EIO' : undefined
    }
    return disk
  }

  test.each([
    ['zeroed', 512],
    ['zeroed', 4096],
    ['overwritten', 4096],
    ['unreadable', 4096],
  ])('that is %s and has %i bytes affects only the logs of its records', async (kind, size) => {
    const last = records.at(-1)!
    const marked = new Set<string>()
    for (const [file, { length }] of files)
      for (let start = 0; start < length; start += size) {
        const hit = records.filter((one) => one.file === file && one.start < start + size && one.end > start)
        const disk = damagedDisk(kind, file, start, start + size)
        // Zeros over the last record cannot be told from a write that was never completed.
        if (kind === 'zeroed' && hit.includes(last)) continue
        // The records that end in the last sector have no copy yet.
        const mayFail = hit.some(({ end }) => file === last.file && end > last.start - (last.start % size))
        const wal = await openSharedOn(disk, options).catch((error: unknown) => {
          if (!mayFail || (error as { code: unknown }).code !== 'ERR_WAL_CORRUPT') throw error
        })
        if (wal === undefined) continue
        const logs = logsOf(wal)
        const damaged = hit.flatMap((one) => one.logs).filter((name) => logs[name] === 'ERR_WAL_CORRUPT')
        const expected = { ...intact, ...Object.fromEntries(damaged.map((name) => [name, logs[name]])) }
        expect(logs, `${file} at ${start}`).toEqual(expected)
        if (size === 4096 && kind !== 'unreadable')
          expect(logsOf(await openSharedOn(afterKill(disk), options))).toEqual(expected)
        for (const name of damaged) marked.add(name)
      }
    expect(marked.size).toBeGreaterThan(30)
  })

  test('that holds the end of one record and the start of the last is not taken for a torn write', async () => {
    const disk = new SimulatedFileSystem()
    const wal = await openSharedOn(disk, options)
    for (const size of [100, 5000]) await wal.log(`${size}`).writeMetadata(new Uint8Array(size).fill(1))
    const zeroed = filesOf(disk)
    zeroed.get(first)!.fill(0, 512, 1024)
    await expect(openSharedOn(diskWith(zeroed), options)).rejects.toThrow(/durable record is damaged/)
  })
})

test.each(['at open', 'by relocation'])(
  'damage that is found %s is kept until its log is deleted',
  async (when) => {
    const { disk, wal, intact, flip } = await create()
    flip(disk)
    if (when === 'at open') await wal.close()
    await churn(when === 'at open' ? await openSharedOn(disk) : wal)
    const [copy, restored] = [afterKill(disk), afterKill(disk)]
    flip(restored)
    expect(logsOf(await openSharedOn(restored))).toMatchObject(intact)
    const reopened = await openSharedOn(copy)
    expect(logsOf(reopened)).toMatchObject({ ...intact, a: 'ERR_WAL_CORRUPT' })
    await expect(reopened.log('a').write(vote(9))).rejects.toThrow(/log "a" is damaged/)
    await reopened.deleteLog('a')
    await churn(reopened)
    expect(segmentsOf(copy)).not.toContain(`/wal/${first}`)
  },
)

test('a segment whose only live data is damaged is not deleted', async () => {
  const { disk, wal } = await create()
  await wal.log('a').writeSnapshot(1, confState({ voters: [1] }), new Uint8Array(4000).fill(9))
  disk.flipBit(segmentsOf(disk)[1]!, 8 * 2000)
  const copy = afterKill(disk)
  await (await openSharedOn(copy)).close()
  expect(logsOf(await openSharedOn(copy))).toMatchObject({ a: 'ERR_WAL_CORRUPT' })
})

test('a log continues if all its data was written after the damaged segment', async () => {
  const { disk, wal, flip } = await create()
  await wal.log('b').writeMetadata(new Uint8Array(4000))
  await wal.log('a').write(batchOf({ snapshot: snapshotAt(5, 3) }))
  const intact = logsOf(wal)
  flip(disk)
  expect(logsOf(await openSharedOn(afterKill(disk)))).toEqual(intact)
})
