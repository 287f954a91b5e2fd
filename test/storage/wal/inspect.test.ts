import { execFile } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { WalStorage } from 'quorate/wal'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { bundle } from '../../../tools/mutants/plant.ts'
import { temporaryDirectory } from '../../support/temporary.ts'
import { batchOf, entriesFrom } from '../../support/wal.ts'

const folder = mkdtempSync(join(tmpdir(), 'quorate-inspect-'))
const main = join(folder, 'quorate-wal.mjs')

beforeAll(() => bundle(null, main, 'src/storage/wal/inspect-main.ts'))
afterAll(() => {
  rmSync(folder, { recursive: true })
})

function run(...args: string[]): Promise<{ code: number; out: string; error: string }> {
  return new Promise((resolve) => {
    execFile(process.execPath, [main, ...args], (failure, out, error) => {
      resolve({ code: Number(failure?.code ?? 0), out, error })
    })
  })
}

async function aLog(): Promise<string> {
  const directory = temporaryDirectory()
  const storage = WalStorage.openSync({ directory, cluster: 'test', node: 7, segmentSize: 4096 })
  storage.append(batchOf({ entries: entriesFrom(1, 5, 2), hardState: { term: 2, vote: 3, commit: 1 } }))
  storage.append(batchOf({ entries: entriesFrom(4, 9, 3) }))
  await storage.close()
  return directory
}

test('an intact log is told record by record, and nothing is changed', async () => {
  const directory = await aLog()
  const before = readdirSync(directory).map((name) => readFileSync(join(directory, name)))
  const { code, out } = await run('inspect', directory, '--records')
  expect(out).toContain('of node 7 of the cluster "test"')
  expect(out).toContain('entries 1 to 5, terms 2 to 2, term 2, vote 3, commit 1')
  expect(out).toContain('entries 1 to 9; term 2, vote 3, commit 1; no snapshot')
  expect(out).toMatch(/INTACT: it can be opened\n$/)
  expect(code).toBe(0)
  expect(readdirSync(directory).map((name) => readFileSync(join(directory, name)))).toEqual(before)
})

test('a damaged log is told with the place, and what can be read of it is told all the same', async () => {
  const directory = await aLog()
  const name = readdirSync(directory).find((file) => file.endsWith('.wal')) as string
  const bytes = readFileSync(join(directory, name))
  bytes[600] = (bytes[600] as number) ^ 1
  writeFileSync(join(directory, name), bytes)
  const { code, out } = await run('inspect', directory)
  expect(out).toContain('DAMAGE follows')
  expect(out).toMatch(/^DAMAGED: .* at byte 552; entries from 1 /m)
  expect(code).toBe(1)
})

test('without its manifest a log cannot be opened, and is told all the same', async () => {
  const directory = await aLog()
  rmSync(join(directory, 'MANIFEST'))
  const { code, out } = await run('inspect', directory, '--records')
  expect(out).toContain('MANIFEST: DAMAGED')
  expect(out).toContain('entries 1 to 5, terms 2 to 2')
  expect(code).toBe(1)
})

test('what is no directory, and what is no command, cannot be looked at', async () => {
  expect(await run('inspect', '/nowhere/at/all')).toMatchObject({ code: 2 })
  expect(await run('repair', '.')).toMatchObject({ code: 2, out: '' })
})

test('a log of a later version is not called damaged', async () => {
  const directory = await aLog()
  const bytes = readFileSync(join(directory, 'MANIFEST'))
  bytes[8] = 2
  bytes.writeUInt32LE(crc32(bytes.subarray(0, -4)), bytes.length - 4)
  writeFileSync(join(directory, 'MANIFEST'), bytes)
  const { code, out, error } = await run('inspect', directory)
  expect([code, out]).toEqual([2, ''])
  expect(error).toMatch(/^Expected format version 1, got 2 .*Run the version of quorate that wrote it/)
})
