/** Damage to a shared WAL must affect only the logs whose operations it touches, and must not cost them any data. */

import type { SharedWal } from 'quorate/wal'
import { expect, test } from 'vitest'
import { SimulatedFileSystem } from '../../../src/sim/env/file-system.ts'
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
