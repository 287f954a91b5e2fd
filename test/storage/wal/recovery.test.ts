/**
 * Corrupts bytes, records and files of a log. Recovery must either return the original log or fail.
 * The only exception is a final record with a zeroed sector after a crash, which looks like a torn write.
 */

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { WalError, WalStorage } from 'quorate-raft/wal'
import { beforeAll, describe, expect, test } from 'vitest'
import { SimulatedFileSystem } from '../../../tools/sim/common/env/file-system.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { confState } from '../../support/entries.ts'
import { samePath } from '../../support/paths.ts'
import {
  batchOf,
  contentsOf,
  diskIdle,
  diskWith,
  entriesFrom,
  entryOf,
  filesOf,
  openOn,
  setVersion,
} from '../../support/wal.ts'

const recoveryErrors = new Set(['ERR_WAL_CORRUPT', 'ERR_UNSUPPORTED_FORMAT', 'ERR_WAL_ID_MISMATCH'])
/** Distance between corrupted bytes. Set `QUORATE_FLIPS=1` to corrupt every byte. */
const stride = process.env['QUORATE_FLIPS'] === undefined ? 7 : 1

type Files = Map<string, Uint8Array>

/** Creates a log with several segments and a snapshot, as after a crash. Its last record is a vote. */
async function createLog(): Promise<{ files: Files; contents: string }> {
  const disk = new SimulatedFileSystem()
  const storage = await openOn(disk, { segmentSize: 4096 })
  await storage.write(
    batchOf({ entries: entriesFrom(1, 6, 1, 200), hardState: { term: 1, vote: 1, commit: 0 } }),
  )
  await storage.write(batchOf({ entries: entriesFrom(7, 12, 1, 200) }))
  await storage.writeSnapshot(3, confState({ voters: [1, 2, 3] }), new Uint8Array(3000).fill(9))
  await storage.write(
    batchOf({ entries: entriesFrom(11, 20, 2, 150), hardState: { term: 2, vote: null, commit: 9 } }),
  )
  await storage.write(batchOf({ entries: entriesFrom(21, 22, 2, 30) }))
  await storage.write(batchOf({ hardState: { term: 3, vote: 2, commit: 15 } }))
  await diskIdle()
  return { files: filesOf(disk), contents: contentsOf(storage) }
}

async function tryOpen(files: Files): Promise<{ contents: string; torn: boolean } | WalError> {
  try {
    const storage: WalStorage = await openOn(diskWith(files), { segmentSize: 4096 })
    return { contents: contentsOf(storage), torn: storage.torn !== null }
  } catch (error) {
    if (error instanceof WalError && recoveryErrors.has(error.code)) return error
    throw error
  }
}

function withModifiedFile(files: Files, name: string, change: (bytes: Uint8Array) => Uint8Array): Files {
  return new Map(files).set(name, change((files.get(name) as Uint8Array).slice()))
}

let files: Files = new Map()
let contents = ''
let names: string[] = []

beforeAll(async () => {
  ;({ files, contents } = await createLog())
  names = [...files.keys()].toSorted()
})

/** Returns the start and end offset of each record in a segment. */
function recordsOf(bytes: Uint8Array): [number, number][] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  const records: [number, number][] = []
  for (let offset = 512; offset + 32 <= bytes.length && view.getUint32(offset + 16, true) === offset;) {
    const end = offset + ((32 + view.getUint32(offset, true) + 8) & ~7)
    records.push([offset, end])
    offset = end
  }
  return records
}

function segments(): string[] {
  return names.filter((name) => name.endsWith('.wal'))
}

describe('bit flips', () => {
  test('never yields a different log, wherever a bit is flipped', async () => {
    let rejected = 0
    for (const name of names) {
      const size = (files.get(name) as Uint8Array).length
      for (let offset = 0; offset < size; offset += stride) {
        const result = await tryOpen(
          withModifiedFile(files, name, (bytes) => {
            bytes[offset] = (bytes[offset] as number) ^ (1 << (offset & 7))
            return bytes
          }),
        )
        if (result instanceof WalError) rejected++
        else expect(result.contents, `${name} at byte ${offset}`).toBe(contents)
      }
    }
    expect(rejected).toBeGreaterThan(500)
  })

  test('reports the file, offset and entries of a damaged record in the middle of the log', async () => {
    const name = segments()[0] as string
    const [start] = recordsOf(files.get(name) as Uint8Array)[1] as [number, number]
    const error = (await tryOpen(
      withModifiedFile(files, name, (bytes) => {
        bytes[start + 100] = (bytes[start + 100] as number) ^ 1
        return bytes
      }),
    )) as WalError
    expect(error).toBeInstanceOf(WalError)
    expect([error.code, error.file, error.offset]).toEqual([
      'ERR_WAL_CORRUPT',
      samePath(`/wal/${name}`),
      start,
    ])
    expect(error.indexes).toMatchObject({ from: 1 })
    expect(error.message).toContain('npx quorate-raft inspect')
  })

  test('rejects a damaged last record unless tornTail is lenient', async () => {
    const name = segments().at(-1) as string
    const [start, end] = recordsOf(files.get(name) as Uint8Array).at(-1) as [number, number]
    const damaged = withModifiedFile(files, name, (bytes) => {
      bytes[end - 9] = (bytes[end - 9] as number) ^ 1
      return bytes
    })
    expect(await tryOpen(damaged)).toMatchObject({ code: 'ERR_WAL_CORRUPT', offset: start })
    const storage = await openOn(diskWith(damaged), { segmentSize: 4096, tornTail: 'lenient' })
    expect(storage.torn).toEqual({ file: samePath(`/wal/${name}`), offset: start, kind: 'ambiguous' })
    expect(storage.hardState()).toEqual({ term: 2, vote: null, commit: 9 })
  })

  test('does not mistake a damaged last record with an all-zero payload for a torn write', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk, { segmentSize: 16_384 })
    for (const index of [1, 2])
      await storage.write(
        batchOf({ entries: [{ type: 'EntryNormal', term: 1, index, data: new Uint8Array(3000) }] }),
      )
    const name = [...filesOf(disk).keys()].find((file) => file.endsWith('.wal')) ?? ''
    const [start, end] = recordsOf(filesOf(disk).get(name) as Uint8Array).at(-1) as [number, number]
    for (let offset = start; offset < end; offset += 97) {
      const damaged = withModifiedFile(filesOf(disk), name, (bytes) => {
        bytes[offset] = (bytes[offset] as number) ^ 4
        return bytes
      })
      expect([offset, await tryOpen(damaged)]).toEqual([
        offset,
        expect.objectContaining({ code: 'ERR_WAL_CORRUPT' }),
      ])
    }
    expect((await openOn(diskWith(filesOf(disk)))).entries(1, 3, Infinity)).toEqual(
      storage.entries(1, 3, Infinity),
    )
  })

  test('does not modify a damaged log', async () => {
    const name = segments()[0] as string
    const damaged = withModifiedFile(files, name, (bytes) => bytes.fill(1, 600, 700))
    const disk = diskWith(damaged)
    await expect(openOn(disk)).rejects.toThrow(WalError)
    expect(filesOf(disk)).toEqual(damaged)
  })
})

describe('zeroed sectors', () => {
  test('treats a zeroed sector as a torn write only in the last record', async () => {
    for (const name of names) {
      const size = (files.get(name) as Uint8Array).length
      for (let offset = 0; offset < size; offset += 512) {
        const result = await tryOpen(
          withModifiedFile(files, name, (bytes) => bytes.fill(0, offset, offset + 512)),
        )
        if (result instanceof WalError || result.contents === contents) continue
        const last = recordsOf(files.get(name) as Uint8Array).at(-1) as [number, number]
        expect([name, result.torn]).toEqual([segments().at(-1), true])
        expect(offset + 512).toBeGreaterThan(last[0])
      }
    }
  })
})

/**
 * Copies `record` over each record of a segment, and after the last. Returns the number of positions checked.
 */
async function checkMisplaced(record: Uint8Array, name: string): Promise<number> {
  const bytes = files.get(name) as Uint8Array
  const records = recordsOf(bytes)
  const starts = [...records.map(([start]) => start), records.at(-1)?.[1] ?? 512]
  const fitting = starts.filter((start) => start + record.length <= bytes.length)
  for (const start of fitting) {
    const result = await tryOpen(
      withModifiedFile(files, name, (copy) => {
        copy.set(record, start)
        return copy
      }),
    )
    if (result instanceof WalError || result.contents === contents) continue
    expect([name, start, result.torn]).toEqual([segments().at(-1), records.at(-1)?.[0], true])
  }
  return fitting.length
}

describe('misplaced records', () => {
  test('never replays a record that was copied to another position', async () => {
    let tried = 0
    for (const from of segments())
      for (const source of recordsOf(files.get(from) as Uint8Array))
        for (const to of segments())
          tried += await checkMisplaced((files.get(from) as Uint8Array).slice(...source), to)
    expect(tried).toBeGreaterThan(50)
  })
})

/** Returns a copy of the log with more entries, the first of which has `term`. */
async function divergedCopy(term: number): Promise<Files> {
  const disk = diskWith(new Map([...files].map(([name, bytes]) => [name, bytes.slice()])))
  const storage = await openOn(disk, { segmentSize: 4096 })
  await storage.write(batchOf({ entries: [entryOf(23, term, 100)] }))
  for (let index = 24; index < 30; index++)
    await storage.write(batchOf({ entries: [entryOf(index, 9, 900)] }))
  await storage.close()
  return filesOf(disk)
}

describe('diverged copies of a log', () => {
  let one: Files = new Map()
  let other: Files = new Map()
  let newSegments: string[] = []

  beforeAll(async () => {
    ;[one, other] = [await divergedCopy(3), await divergedCopy(4)]
    newSegments = [...one.keys()].filter((name) => name.endsWith('.wal') && !files.has(name)).toSorted()
    expect([...other.keys()].toSorted()).toEqual([...one.keys()].toSorted())
  })

  test('rejects a record from the other copy, because it breaks the checksum chain', async () => {
    const [name = ''] = newSegments
    const [first, second] = [one, other].map((copy) => copy.get(name) as Uint8Array) as [
      Uint8Array,
      Uint8Array,
    ]
    // The segment headers and record positions are identical.
    expect(first.slice(0, 512)).toEqual(second.slice(0, 512))
    const [, [start, end] = [0, 0], next] = recordsOf(first)
    expect(recordsOf(second)[1]).toEqual([start, end])
    expect(next).toBeDefined()
    const mixed = withModifiedFile(one, name, (bytes) => {
      bytes.set(second.subarray(start, end), start)
      return bytes
    })
    expect(await tryOpen(mixed)).toMatchObject({ code: 'ERR_WAL_CORRUPT' })
  })

  test('rejects a segment from the other copy', async () => {
    expect(newSegments.length).toBeGreaterThan(1)
    for (const name of newSegments.slice(1))
      expect([name, await tryOpen(new Map(one).set(name, other.get(name) as Uint8Array))]).toEqual([
        name,
        expect.objectContaining({ code: 'ERR_WAL_CORRUPT' }),
      ])
  })
})

describe('missing and misplaced files', () => {
  test('rejects a log with a missing file', async () => {
    for (const name of names) {
      const others = new Map(files)
      others.delete(name)
      expect([name, await tryOpen(others)]).toEqual([name, expect.any(WalError)])
    }
  })

  test('rejects an empty or truncated file', async () => {
    for (const name of names) {
      const size = (files.get(name) as Uint8Array).length
      for (const length of [0, 12, size >> 1, size - 1])
        expect([
          name,
          await tryOpen(withModifiedFile(files, name, (bytes) => bytes.slice(0, length))),
        ]).toEqual([name, expect.any(WalError)])
    }
  })

  test('rejects a segment stored under the name of another', async () => {
    for (const from of segments())
      for (const to of segments())
        if (from !== to)
          expect([from, to, await tryOpen(new Map(files).set(to, files.get(from) as Uint8Array))]).toEqual([
            from,
            to,
            expect.objectContaining({ message: expect.stringContaining('was renamed') as string }),
          ])
  })

  test('rejects a file from an earlier log of the same node', async () => {
    const other = (await createLog()).files
    for (const name of [...segments(), 'MANIFEST'])
      expect([name, await tryOpen(new Map(files).set(name, other.get(name) as Uint8Array))]).toEqual([
        name,
        expect.any(WalError),
      ])
  })

  test('ignores a compacted segment that reappears', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk, { segmentSize: 4096 })
    await storage.write(batchOf({ entries: entriesFrom(1, 40, 1, 300) }))
    for (let index = 41; index < 60; index++)
      await storage.write(batchOf({ entries: [entryOf(index, 1, 900)] }))
    const old = new Map([...filesOf(disk)].map(([name, bytes]) => [name, bytes.slice()]))
    await storage.writeSnapshot(50, confState({ voters: [1] }), new Uint8Array(1))
    storage.compact(50)
    for (let index = 60; index < 70; index++)
      await storage.write(batchOf({ entries: [entryOf(index, 1, 900)] }))
    await storage.close()
    const deleted = [...old.keys()].filter((name) => name.endsWith('.wal') && !filesOf(disk).has(name))
    expect(deleted.length).toBeGreaterThan(2)
    for (const name of deleted) {
      const result = await tryOpen(new Map(filesOf(disk)).set(name, old.get(name) as Uint8Array))
      expect(result).toMatchObject({ contents: contentsOf(storage) })
    }
  })

  test('keeps unrelated files', async () => {
    const disk = diskWith(new Map(files).set('notes.txt', Uint8Array.of(1)))
    await openOn(disk, { segmentSize: 4096 })
    expect(filesOf(disk).get('notes.txt')).toEqual(Uint8Array.of(1))
  })
  test('rejects a rolled-back manifest and keeps the newer segments', async () => {
    const disk = new SimulatedFileSystem()
    const storage = await openOn(disk, { segmentSize: 4096 })
    await storage.write(
      batchOf({ entries: entriesFrom(1, 10, 1), hardState: { term: 1, vote: 1, commit: 0 } }),
    )
    const earlier = filesOf(disk).get('MANIFEST') as Uint8Array
    for (let index = 11; index <= 60; index++)
      await storage.write(
        batchOf({ entries: entriesFrom(index, index, 5, 200), hardState: { term: 5, vote: 3, commit: 9 } }),
      )
    await storage.close()
    const rolledBack = diskWith(new Map(filesOf(disk)).set('MANIFEST', earlier))
    const before = filesOf(rolledBack)
    await expect(openOn(rolledBack, { segmentSize: 4096 })).rejects.toThrow(
      /does not list a segment that was in use/,
    )
    expect(filesOf(rolledBack)).toEqual(before)
  })
})

function filesIn(directory: string): Record<string, string> {
  const fileNames = readdirSync(directory).filter((name) => !/^(LOCK|snapshots)/.test(name))
  return Object.fromEntries(fileNames.map((name) => [name, readFileSync(join(directory, name), 'base64')]))
}

test.each(['MANIFEST', '.wal'])(
  'rejects a %s file of a newer format version without modifying the log',
  async (kind) => {
    const directory = temporaryDirectory()
    const options = { directory, cluster: 'test', node: 1, segmentSize: 8192 }
    const storage = await WalStorage.open(options)
    await storage.write(batchOf({ entries: entriesFrom(1, 5, 1) }))
    await storage.writeSnapshot(3, confState({ voters: [1] }), new Uint8Array(20_000))
    await storage.close()
    const name = readdirSync(directory).find((one) => one.endsWith(kind))!
    setVersion(join(directory, name), 5)
    const before = filesIn(directory)

    const opened = WalStorage.open(options)
    await expect(opened).rejects.toMatchObject({ code: 'ERR_UNSUPPORTED_FORMAT' })
    await expect(opened).rejects.toThrow(/version 3 to 4, got 5 .*Upgrade quorate-raft/)
    await expect(opened).rejects.toThrow(name)
    expect(filesIn(directory)).toEqual(before)

    // The failed open must have released the lock.
    setVersion(join(directory, name), 4)
    const reopened = await WalStorage.open(options)
    expect(contentsOf(reopened)).toBe(contentsOf(storage))
    await reopened.close()
  },
)
