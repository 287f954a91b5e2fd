import { OptionsError, UsageError } from 'quorate-raft'
import { describe, expect, test } from 'vitest'
import { seededRandom } from '../../../../src/core/random.ts'
import type { FileCall, OpenMode } from '../../../../src/storage/fs/file-system.ts'
import { SimulatedFileSystem } from '../env/file-system.ts'

function open(disk: SimulatedFileSystem, path: string, mode: OpenMode): number {
  return disk.callSync({ op: 'open', path, mode }) as number
}

function writeCall(file: number, value: number, size = 4, position = 0): FileCall {
  return { op: 'write', file, bytes: new Uint8Array(size).fill(value), position }
}

function syncDirectory(disk: SimulatedFileSystem, path: string): void {
  const file = open(disk, path, 'read')
  disk.callSync({ op: 'syncDirectory', file })
  disk.callSync({ op: 'close', file })
}

function read(disk: SimulatedFileSystem, path = '/a'): number[] {
  return [...(disk.callSync({ op: 'readFile', path }) as Uint8Array)]
}

/** Returns a disk with the durable, empty file `/a`, and a descriptor for it. */
function setUp(mode: OpenMode, seed = 1) {
  const scheduled: (() => void)[] = []
  const disk = new SimulatedFileSystem({
    random: seededRandom(seed),
    schedule: (_, run) => scheduled.push(run),
  })
  disk.callSync({ op: 'close', file: open(disk, '/a', 'create') })
  syncDirectory(disk, '/')
  return { disk, file: open(disk, '/a', mode), scheduled }
}

const seeds = Array.from({ length: 200 }, (_, i) => i)

describe('durability', () => {
  test('makes a write durable only on sync, unless the file was opened as dsync', () => {
    const { disk, file } = setUp('write')
    disk.callSync(writeCall(file, 1))
    expect([read(disk), read(disk.durableCopy())]).toEqual([[1, 1, 1, 1], []])
    disk.callSync(writeCall(open(disk, '/a', 'dsync'), 2, 1, 1))
    expect(read(disk.durableCopy())).toEqual([0, 2])
    disk.callSync({ op: 'sync', file })
    expect(read(disk.durableCopy())).toEqual([1, 2, 1, 1])
  })

  test('makes a name durable only when its directory and all its parents are synced', () => {
    const disk = new SimulatedFileSystem()
    disk.callSync({ op: 'makeDirectory', path: '/d' })
    disk.callSync({ op: 'sync', file: open(disk, '/d/a', 'create') })
    syncDirectory(disk, '/d')
    expect(disk.durableCopy().paths()).toEqual([])
    disk.callSync({ op: 'rename', from: '/d/a', to: '/d/b' })
    syncDirectory(disk, '/')
    expect(disk.durableCopy().paths()).toEqual(['/d/a'])
    syncDirectory(disk, '/d')
    expect(disk.durableCopy().paths()).toEqual(['/d/b'])
  })

  test.each(['unsynced', 'in flight'])('keeps any subset of the sectors of a write that is %s', (state) => {
    const outcomes = seeds.map((seed) => {
      const { disk, file } = setUp(state === 'unsynced' ? 'write' : 'dsync', seed)
      if (state === 'unsynced') disk.callSync(writeCall(file, 1, 4, 510))
      else disk.call(writeCall(file, 1, 4, 510), () => {})
      disk.powerLoss()
      return read(disk).slice(510).join('')
    })
    expect(new Set(outcomes)).toEqual(new Set(['', '11', '0011', '1111']))
  })

  test('keeps unsynced data across a crash, without making it durable', () => {
    const { disk, file } = setUp('write')
    disk.callSync(writeCall(file, 1))
    disk.crash()
    expect([read(disk), read(disk.durableCopy())]).toEqual([[1, 1, 1, 1], []])
  })

  test('does not write the data of a failed sync when the sync is retried', () => {
    const outcomes = seeds.map((seed) => {
      const { disk, file } = setUp('write', seed)
      disk.callSync(writeCall(file, 1))
      disk.fault = () => 'EIO'
      expect(() => disk.callSync({ op: 'sync', file })).toThrow('EIO')
      disk.fault = null
      disk.callSync({ op: 'sync', file })
      return `${read(disk).length} readable, ${read(disk.durableCopy()).length} durable`
    })
    expect(new Set(outcomes)).toEqual(new Set(['4 readable, 0 durable', '4 readable, 4 durable']))
  })

  test('returns copies that are independent of the original', () => {
    const { disk, file } = setUp('dsync')
    disk.callSync(writeCall(file, 1, 2))
    const copy = disk.durableCopy()
    disk.callSync(writeCall(file, 2, 1))
    copy.callSync(writeCall(open(copy, '/a', 'dsync'), 3, 1, 1))
    expect([read(disk.durableCopy()), read(copy)]).toEqual([
      [2, 1],
      [1, 3],
    ])
  })
})

test.each(['crash', 'powerLoss', 'wipe'] as const)(
  '%s drops calls in flight, descriptors and locks',
  (event) => {
    const { disk, file, scheduled } = setUp('dsync')
    const lock = disk.lock('/')
    let completions = 0
    for (const value of [1, 2]) disk.call(writeCall(file, value), () => completions++)
    expect(read(disk)).toEqual([])
    scheduled[0]!()
    disk[event]()
    scheduled[1]!()
    expect([completions, lock.isHeld(), disk.paths()]).toEqual([1, false, event === 'wipe' ? [] : ['/a']])
    open(disk, '/b', 'create')
    expect(() => disk.callSync(writeCall(file, 1))).toThrow('EBADF')
    const next = disk.lock('/')
    lock.release()
    expect(next.isHeld()).toBe(true)
  },
)

test('shortens and then fails writes at its capacity, until a removed file is closed', () => {
  const { disk, file } = setUp('write')
  disk.capacity = 6
  expect(disk.callSync(writeCall(file, 1, 10))).toBe(6)
  expect(disk.callSync(writeCall(file, 2, 6))).toBe(6)
  const other = open(disk, '/b', 'create')
  disk.callSync({ op: 'remove', path: '/a' })
  expect(() => disk.callSync(writeCall(other, 1))).toThrow('ENOSPC')
  disk.callSync({ op: 'close', file })
  expect(disk.callSync(writeCall(other, 1))).toBe(4)
})

test('flips a bit durably', () => {
  const { disk, file } = setUp('dsync')
  disk.callSync(writeCall(file, 0, 2))
  disk.flipBit('/a', 9)
  expect([read(disk), read(disk.durableCopy())]).toEqual([
    [0, 2],
    [0, 2],
  ])
  expect(() => disk.flipBit('/a', 16)).toThrow(UsageError)
})

test('restores only the flipped bits that have not been overwritten or truncated, also after a power loss', () => {
  const { disk, file } = setUp('dsync')
  disk.callSync({ op: 'write', file, position: 0, bytes: Uint8Array.of(0, 0, 0) })
  for (const bit of [0, 8, 16]) disk.flipBit('/a', bit)
  disk.callSync({ op: 'write', file, position: 1, bytes: Uint8Array.of(3) })
  for (const size of [2, 3]) disk.callSync({ op: 'truncate', file, size })
  disk.callSync({ op: 'sync', file })
  disk.powerLoss()
  expect(disk.hasFlippedBits('/a')).toBe(true)

  disk.restoreBits('/a')
  expect(disk.hasFlippedBits('/a')).toBe(false)
  for (const copy of [disk, disk.durableCopy()])
    expect(copy.callSync({ op: 'readFile', path: '/a' })).toEqual(Uint8Array.of(0, 3, 0))
})

test('rejects an unknown option', () => {
  expect(() => new SimulatedFileSystem({ seed: 1 } as never)).toThrow(OptionsError)
})
