import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { WalStorage } from 'quorate-raft/wal'
import { expect, test } from 'vitest'
import { SimulatedFileSystem } from '../../../tools/sim/common/env/file-system.ts'
import { temporaryDirectory } from '../../../tools/support/temporary.ts'
import { quorate as run } from '../../support/command.ts'
import { confState } from '../../support/entries.ts'
import { batchOf, entriesFrom, entryOf, filesOf, openOn } from '../../support/wal.ts'

async function createLog(): Promise<string> {
  const directory = temporaryDirectory()
  const storage = await WalStorage.open({ directory, cluster: 'test', node: 7, segmentSize: 4096 })
  await storage.write(batchOf({ entries: entriesFrom(1, 5, 2), hardState: { term: 2, vote: 3, commit: 1 } }))
  await storage.write(batchOf({ entries: entriesFrom(4, 9, 3) }))
  await storage.writeMetadata(Uint8Array.of(0xca, 0xfe))
  await storage.close()
  return directory
}

function filesIn(directory: string): Buffer[] {
  const files = readdirSync(directory, { withFileTypes: true }).filter((entry) => entry.isFile())
  return files.map(({ name }) => readFileSync(join(directory, name)))
}

test('prints the records of an intact log without modifying it', async () => {
  const directory = await createLog()
  const before = filesIn(directory)
  const { code, out } = await run('inspect', directory, '--records')
  expect(out).toContain('node 7, cluster "test"')
  expect(out).toContain('entries 1 to 5 of term 2, term 2, vote 3, commit 1')
  expect(out).toContain('entries 1 to 9; term 2, vote 3, commit 1; no snapshot')
  expect(out).toContain('bytes: metadata of 2 bytes (cafe)')
  expect(out).toMatch(/^metadata of 2 bytes \(cafe\)$/m)
  expect(out).toMatch(/INTACT: the log can be opened\n$/)
  expect(code).toBe(0)
  expect(filesIn(directory)).toEqual(before)
})

test('prints a segment of 150,000 records without overflowing the stack', async () => {
  const disk = new SimulatedFileSystem()
  const storage = await openOn(disk, { segmentSize: 10 * 2 ** 20 })
  // Two large entries rotate the log to a full-size segment.
  for (const index of [1, 2]) await storage.write(batchOf({ entries: [entryOf(index, 1, 2 * 2 ** 20)] }))
  for (let term = 2; term <= 150_000; term++)
    await storage.write(batchOf({ hardState: { term, vote: 1, commit: 0 } }))
  const directory = temporaryDirectory()
  for (const [name, bytes] of filesOf(disk)) writeFileSync(join(directory, name), bytes)

  const { code, out } = await run('inspect', directory, '--records')
  expect(out.match(/DAMAGED.*/)).toBeNull()
  expect(out).toContain(': 150000 records')
  expect(out.match(/ bytes: term /g)).toHaveLength(149_999)
  expect(code).toBe(0)
})

test('reports the location of damage and exits with 1', async () => {
  const directory = await createLog()
  const name = readdirSync(directory).find((file) => file.endsWith('.wal')) as string
  const bytes = readFileSync(join(directory, name))
  bytes[600] = (bytes[600] as number) ^ 1
  writeFileSync(join(directory, name), bytes)
  const { code, out } = await run('inspect', directory)
  expect(out).toContain('DAMAGE follows')
  expect(out).toMatch(/^DAMAGED: .* at byte 552; entries from 1 /m)
  expect(code).toBe(1)
})

test('prints the records even if the manifest is missing', async () => {
  const directory = await createLog()
  rmSync(join(directory, 'MANIFEST'))
  const { code, out } = await run('inspect', directory, '--records')
  expect(out).toContain('MANIFEST: DAMAGED')
  expect(out).toContain('entries 1 to 5 of term 2')
  expect(code).toBe(1)
})

test('exits with 2 for a missing directory or an unknown command', async () => {
  expect(await run('inspect', '/nowhere/at/all')).toMatchObject({ code: 2 })
  expect(await run('repair', '.')).toMatchObject({ code: 2, out: '' })
})

test('exits with 2 for a newer format version, without reporting damage', async () => {
  const directory = await createLog()
  const bytes = readFileSync(join(directory, 'MANIFEST'))
  bytes[8] = 5
  bytes.writeUInt32LE(crc32(bytes.subarray(0, -4)), bytes.length - 4)
  writeFileSync(join(directory, 'MANIFEST'), bytes)
  const { code, out, error } = await run('inspect', directory)
  expect([code, out]).toEqual([2, ''])
  expect(error).toMatch(/^quorate-raft: Expected format version 3 to 4, got 5 .*Upgrade quorate-raft/)
})

test.each([0, 40])('accepts snapshot data of %i bytes that refers to no file', async (size) => {
  const directory = await createLog()
  const storage = await WalStorage.open({ directory, cluster: 'test', node: 7, segmentSize: 4096 })
  await storage.writeSnapshot(1, confState({ voters: [7] }), new Uint8Array(size))
  await storage.close()
  expect(await run('inspect', directory)).toMatchObject({ code: 0 })
})
