import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { Entry, HardState, Snapshot, Term } from '../../../../src/core/types.ts'
import { type DiskRecord, DiskImage } from '../../../../src/sim/raw-node/env/disk-image.ts'
import { Disk, DiskError } from '../../../../src/sim/raw-node/env/disk.ts'
import { Rng } from '../../../../src/sim/env/rng.ts'
import type { FaultRates } from '../../../../src/sim/raw-node/faults/faults.ts'
import { entriesOf, entry, snapshotAt, termsOf } from '../../../support/entries.ts'
import { always, faultsWith } from '../fixtures.ts'

const start = snapshotAt(1, 1)

/** Returns a formatted and recovered disk. */
function diskWith(overrides: Partial<FaultRates> = {}, key = 1): Disk {
  const disk = new Disk(1, new Rng(key), faultsWith(overrides))
  disk.format(start)
  disk.recover()
  return disk
}

function write(entries: readonly Entry[], hardState: HardState | null = null): DiskRecord {
  return { kind: 'write', hardState, entries, snapshot: null }
}

function contentOf(image: DiskImage): unknown {
  const { hardState, snapshot, firstIndex, lastIndex } = image
  const all = image.entries(firstIndex, lastIndex + 1, Infinity)
  return { hardState, snapshot, before: image.term(firstIndex - 1), firstIndex, all }
}

/** Returns the contents of a fresh image after applying `records`. */
function contentAfter(records: readonly DiskRecord[]): unknown {
  const image = new DiskImage()
  image.apply({ kind: 'write', hardState: null, entries: [], snapshot: start })
  for (const record of records) image.apply(record)
  return contentOf(image)
}

function visibleTerms(disk: Disk): Term[] {
  const all = disk.entries(disk.firstIndex(), disk.lastIndex() + 1, Infinity)
  return typeof all === 'string' ? [] : termsOf(all)
}

describe('writes and syncs', () => {
  test('a write is visible immediately and durable after a sync', () => {
    const disk = diskWith()
    disk.write(write(entriesOf([1, 1], 2), { term: 1, vote: 3, commit: 2 }))

    expect(disk.lastIndex()).toBe(3)
    expect(disk.hardState()).toEqual({ term: 1, vote: 3, commit: 2 })
    expect(disk.durable.lastIndex).toBe(1)
    expect(disk.durable.hardState).toBeNull()

    disk.sync(disk.written)
    expect(disk.durable.lastIndex).toBe(3)
    expect(disk.durable.hardState).toEqual({ term: 1, vote: 3, commit: 2 })
  })

  test('a sync persists only the records written before it began', () => {
    const disk = diskWith()
    disk.write(write([entry(2, 1)]))
    const { written } = disk
    disk.write(write([entry(3, 1)]))
    disk.sync(written)

    expect(disk.durable.lastIndex).toBe(2)
    expect(disk.visible.lastIndex).toBe(3)
  })

  test('repeating a sync does not persist later writes', () => {
    const disk = diskWith()
    disk.write(write([entry(2, 1)]))
    disk.sync(disk.written)
    disk.write(write([entry(3, 1)]))
    disk.sync(1)

    expect(disk.durable.lastIndex).toBe(2)
  })

  test('a sync persists overlapping writes in order', () => {
    const disk = diskWith()
    disk.write(write(entriesOf([1, 1, 1], 2)))
    disk.write(write([entry(3, 2)]))
    disk.sync(disk.written)

    expect(termsOf(disk.durable.entries(2, 4, Infinity) as Entry[])).toEqual([1, 2])
    expect(disk.durable.last).toEqual({ index: 3, term: 2 })
  })

  test('a sync started before a crash has no effect after it', () => {
    const disk = diskWith()
    disk.write(write([entry(2, 1)]))
    const { written } = disk
    disk.crash()
    disk.recover()
    const next = disk.lastIndex() + 1
    disk.write(write([entry(next, 2)]))
    disk.sync(written)

    expect(disk.written).toBe(2)
    expect(disk.durable.lastIndex).toBe(next - 1)
  })
})

describe('crashes', () => {
  test('any prefix of the unsynced records can survive', () => {
    const lastIndexes = new Set<number>()
    for (let key = 0; key < 100; key++) {
      const disk = diskWith({}, key)
      for (const index of [2, 3, 4]) disk.write(write([entry(index, 1)]))
      disk.crash()
      lastIndexes.add(disk.lastIndex())
      expect(disk.durable.lastIndex).toBe(disk.lastIndex())
      expect(disk.recover()).toBe(disk.lastIndex() < 4 ? 'torn' : 'intact')
    }
    expect([...lastIndexes].sort((a, b) => a - b)).toEqual([1, 2, 3, 4])
  })

  test('only the first recovery reports a torn tail', () => {
    const torn = Array.from({ length: 20 }, (_, key) => diskWith({}, key)).filter((disk) => {
      disk.write(write([entry(2, 1)]))
      disk.crash()
      return disk.lastIndex() === 1
    })
    expect(torn.length).toBeGreaterThan(0)
    for (const disk of torn) expect([disk.recover(), disk.recover()]).toEqual(['torn', 'intact'])
  })

  test('a fully synced log recovers intact', () => {
    const disk = diskWith()
    disk.write(write([entry(2, 1)]))
    disk.sync(disk.written)
    disk.crash()

    expect(disk.recover()).toBe('intact')
    expect(disk.lastIndex()).toBe(2)
  })

  test('writes after a crash are not durable until synced', () => {
    const disk = diskWith()
    disk.crash()
    disk.recover()
    disk.write(write([entry(2, 3)]))

    expect(disk.visible.lastIndex).toBe(2)
    expect(disk.durable.lastIndex).toBe(1)
  })

  test('every recovery rejects a corrupt log', () => {
    const disk = diskWith()
    disk.crash()
    disk.corrupt()
    expect([disk.recover(), disk.recover()]).toEqual(['corrupt', 'corrupt'])
  })
})

describe('a failed sync', () => {
  /** Returns a disk on which one sync has failed and later syncs succeed. */
  function failsOnce(key: number): Disk {
    const faults = faultsWith({ failedSync: always })
    const disk = new Disk(1, new Rng(key), faults)
    disk.format(start)
    disk.write(write([entry(2, 1)]))
    expect(() => {
      disk.sync(disk.written)
    }).toThrow(DiskError)
    expect(faults.counts.get('failedSync')).toBe(1)
    faults.stop()
    return disk
  }

  test('persists nothing and leaves the writes visible', () => {
    const disk = failsOnce(1)
    expect(disk.durable.lastIndex).toBe(1)
    expect(disk.visible.lastIndex).toBe(2)
  })

  test('causes all later writes to be lost in a crash, even synced ones', () => {
    for (let key = 0; key < 20; key++) {
      const disk = failsOnce(key)
      disk.write(write([entry(3, 1)]))
      disk.sync(disk.written)
      disk.write(write([entry(4, 1)]))
      expect(disk.durable.lastIndex).toBe(1)
      disk.crash()

      expect(disk.recover()).toBe('torn')
      expect(disk.lastIndex()).toBe(1)
    }
  })

  test('has no effect after a restart', () => {
    const disk = failsOnce(1)
    disk.crash()
    disk.recover()
    disk.write(write([entry(2, 2)]))
    disk.sync(disk.written)

    expect(disk.durable.last).toEqual({ index: 2, term: 2 })
  })
})

describe('reads', () => {
  test('a read error affects entries but not metadata', () => {
    const disk = diskWith({ readError: always })
    expect(() => disk.entries(1, 2, Infinity)).toThrow(DiskError)
    expect(disk.term(1)).toBe(1)
    expect(disk.confState()).toEqual({ confState: start.confState, index: 1 })
  })

  test('entries() respects the range and the size limit', () => {
    const disk = diskWith()
    disk.write(write(entriesOf([1, 2, 3], 2)))

    expect(visibleTerms(disk)).toEqual([1, 2, 3])
    expect(termsOf(disk.entries(3, 4, Infinity) as Entry[])).toEqual([2])
    expect(termsOf(disk.entries(2, 5, 0) as Entry[])).toEqual([1])
  })

  test('the snapshot can be unavailable while running, but not at startup', () => {
    const disk = new Disk(1, new Rng(1), faultsWith({ noSnapshot: always }))
    disk.format(start)
    expect(disk.snapshot()).toBe(start)
    disk.recover()
    expect(disk.snapshot()).toBe('temporarily-unavailable')
    disk.crash()
    expect(disk.snapshot()).toBe(start)
  })

  test('an unformatted disk is empty', () => {
    const disk = new Disk(1, new Rng(1), faultsWith())
    expect(disk.snapshot()).toBe('temporarily-unavailable')
    expect(disk.confState().confState.voters).toEqual([])
    expect([disk.firstIndex(), disk.lastIndex(), disk.term(0)]).toEqual([1, 0, 0])
  })
})

/** A random disk operation, with offsets relative to the current end of the log. */
const step = fc.oneof(
  fc.record({ kind: fc.constant('append' as const), back: fc.nat(3), count: fc.integer({ min: 1, max: 3 }) }),
  fc.record({ kind: fc.constant('vote' as const) }),
  fc.record({ kind: fc.constant('snapshot' as const), back: fc.nat(2) }),
  fc.record({ kind: fc.constant('install' as const), ahead: fc.integer({ min: 1, max: 3 }) }),
  fc.record({ kind: fc.constant('sync' as const), back: fc.nat(3) }),
)

test('a crash leaves a prefix of the writes that includes all synced ones', () => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 25 }), fc.integer(), (steps, key) => {
      const disk = diskWith({}, key)
      const records: DiskRecord[] = []
      let synced = 0
      const put = (record: DiskRecord): void => {
        records.push(record)
        disk.write(record)
      }
      for (const [i, op] of steps.entries()) {
        const term = 2 + i
        const { firstIndex, lastIndex } = disk.visible
        if (op.kind === 'append') {
          const first = Math.max(firstIndex, lastIndex + 1 - op.back)
          put(
            write(
              entriesOf(
                Array.from({ length: op.count }, () => term),
                first,
              ),
            ),
          )
        } else if (op.kind === 'vote') put(write([], { term, vote: 1, commit: 0 }))
        else if (op.kind === 'install') {
          const snapshot: Snapshot = snapshotAt(lastIndex + op.ahead, term)
          put({ kind: 'write', hardState: { term, vote: null, commit: 0 }, entries: [], snapshot })
        } else if (op.kind === 'snapshot') {
          const index = Math.max(firstIndex - 1, lastIndex - op.back)
          put({ kind: 'snapshot', snapshot: snapshotAt(index, disk.visible.term(index) as Term) })
          put({ kind: 'compact', index })
        } else {
          const upTo = Math.max(0, disk.written - op.back)
          disk.sync(upTo)
          synced = Math.max(synced, upTo)
        }
        expect(contentOf(disk.visible)).toEqual(contentAfter(records))
        expect(contentOf(disk.durable)).toEqual(contentAfter(records.slice(0, synced)))
      }
      disk.crash()

      const found = contentOf(disk.visible)
      const possible = Array.from({ length: records.length - synced + 1 }, (_, more) =>
        JSON.stringify(contentAfter(records.slice(0, synced + more))),
      )
      expect(possible).toContain(JSON.stringify(found))
      expect(contentOf(disk.durable)).toEqual(found)
      if (disk.recover() === 'intact') expect(found).toEqual(contentAfter(records))
    }),
    { numRuns: 200 },
  )
})
