/** A close records the end of the log, so that damage to the last records cannot pass for a torn write. */

import type { WalError } from 'quorate-raft/wal'
import { expect, test } from 'vitest'
import { SimulatedFileSystem } from '../../../tools/sim/common/env/file-system.ts'
import {
  afterKill,
  batchOf,
  contentsOf,
  diskWith,
  entryOf,
  filesOf,
  observe,
  openOn,
  recordCalls,
  segmentsOf,
} from '../../support/wal.ts'

async function openAndWrite(disk: SimulatedFileSystem, onWarning: (warning: WalError) => void = () => {}) {
  const storage = await openOn(disk, { onWarning })
  const first = storage.lastIndex() + 1
  for (let index = first; index < first + 10; index++)
    await storage.write(batchOf({ entries: [entryOf(index, 1, 100)] }))
  return storage
}

test.each([512, 4096])('no %i zeroed bytes lose a write after a close', async (size) => {
  const disk = new SimulatedFileSystem()
  // The later runs continue a merged segment, and a rotated one.
  for (let run = 0; run < 4; run++) {
    const storage = await openAndWrite(disk)
    const contents = contentsOf(storage)
    await storage.close()
    const files = filesOf(disk)
    for (const [name, bytes] of files)
      for (let offset = 0; offset < bytes.length; offset += size) {
        const damaged = new Map(files).set(name, bytes.slice().fill(0, offset, offset + size))
        const result = await openOn(diskWith(damaged)).then(
          contentsOf,
          (error: unknown) => (error as WalError).code,
        )
        expect([contents, 'ERR_WAL_CORRUPT'], `${name} at ${offset}`).toContain(result)
      }
  }
})

test('`lenient` gives up only the damaged end of a closed log, and the log then continues', async () => {
  const disk = new SimulatedFileSystem()
  await (await openAndWrite(disk)).close()
  const files = filesOf(disk)
  const [name, bytes] = [...files].find(([file]) => file.endsWith('1.wal'))!
  const end = bytes.findLastIndex((byte) => byte !== 0)
  const withZeros = (from: number, to?: number) =>
    diskWith(new Map(files).set(name, bytes.slice().fill(0, from, to)))
  const corrupt = { code: 'ERR_WAL_CORRUPT' }
  const lenient = { tornTail: 'lenient' } as const
  await expect(openOn(withZeros(end - 600, end - 500), lenient)).rejects.toMatchObject(corrupt)

  const damaged = withZeros(end - (end % 512) - 512)
  const crashes: SimulatedFileSystem[] = []
  observe(damaged, () => crashes.push(damaged.durableCopy(() => false)))
  const opened = await openOn(damaged, lenient)
  expect(opened.torn).toMatchObject({ kind: 'ambiguous' })
  expect(opened.lastIndex()).toBeGreaterThan(0)
  for (const crashed of crashes) expect(contentsOf(await openOn(crashed, lenient))).toBe(contentsOf(opened))
  await opened.close()
  const continued = await openAndWrite(damaged)
  const contents = contentsOf(continued)
  await continued.close()
  expect(contentsOf(await openOn(damaged))).toBe(contents)
})

test('`lenient` refuses a damaged end of a segment if the log continues in the next one', async () => {
  const disk = new SimulatedFileSystem()
  const storage = await openOn(disk, { segmentSize: 4096 })
  for (let term = 1; segmentsOf(disk).length < 2; term++)
    await storage.write(
      batchOf({ entries: [entryOf(term, term, 100)], hardState: { term, vote: 1, commit: 0 } }),
    )
  await storage.close()
  const files = filesOf(disk)
  const [, bytes] = [...files].find(([file]) => file.endsWith('1.wal'))!
  bytes[bytes.findLastIndex((byte) => byte !== 0)]! ^= 1
  const opened = openOn(diskWith(files), { tornTail: 'lenient' })
  await expect(opened).rejects.toThrow(/A record is damaged or missing.*1\.wal/)
})

test('a crash at any call of a close leaves the whole log', async () => {
  const disk = new SimulatedFileSystem()
  const storage = await openAndWrite(disk)
  const crashes: SimulatedFileSystem[] = []
  observe(disk, () =>
    crashes.push(
      afterKill(disk),
      disk.durableCopy(() => false),
    ),
  )
  await storage.close()
  expect(crashes.length).toBeGreaterThan(20)
  for (const crashed of crashes) expect(contentsOf(await openOn(crashed))).toBe(contentsOf(storage))
})

test.each(['ENOSPC', 'EMFILE', 'EIO'])('%s from any call of a close on does not fail it', async (code) => {
  const messages = new Set<string>()
  for (let working = 0, hasFailed = true; hasFailed; working++) {
    const disk = new SimulatedFileSystem()
    const storage = await openAndWrite(disk, ({ message }) => messages.add(message))
    let calls = 0
    disk.fault = () => (calls++ < working ? undefined : code)
    await storage.close()
    hasFailed = calls > working
    disk.fault = null
    expect(contentsOf(await openOn(disk))).toBe(contentsOf(storage))
  }
  expect([...messages].join()).toContain('Cannot record the end of the log')
})

test('a close writes nothing without the directory lock', async () => {
  const disk = new SimulatedFileSystem()
  const lock = disk.lock('/wal')
  disk.lock = () => lock
  const storage = await openAndWrite(disk)
  lock.release()
  const calls = recordCalls(disk)
  await storage.close()
  expect(new Set(calls.map(({ op }) => op))).toEqual(new Set(['close']))
})

test('a close after a failed write does not record the end', async () => {
  const disk = new SimulatedFileSystem()
  const storage = await openAndWrite(disk)
  disk.fault = () => 'EIO'
  await expect(storage.write(batchOf({ entries: [entryOf(11, 1)] }))).rejects.toThrow('EIO')
  const calls = recordCalls(disk)
  await storage.close()
  expect(new Set(calls.map(({ op }) => op))).toEqual(new Set(['close']))
})

test.each([false, true])('restarts add no files (with a vote in each: %s)', async (isVoting) => {
  const disk = new SimulatedFileSystem()
  const first = await openOn(disk)
  // This segment is too large to be merged.
  await first.write(batchOf({ entries: [entryOf(1, 1, 5000)] }))
  await first.close()
  for (let term = 1; term <= 30; term++) {
    const storage = await openOn(disk)
    if (isVoting) await storage.write(batchOf({ hardState: { term, vote: 1, commit: 1 } }))
    await storage.close()
    expect(segmentsOf(disk).length).toBeLessThanOrEqual(3)
  }
})
