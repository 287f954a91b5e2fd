/** A folder that a later version of quorate has written to, as after an upgrade that was taken back. */

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { WalStorage } from 'quorate/wal'
import { expect, test } from 'vitest'
import { confState } from '../../support/entries.ts'
import { temporaryDirectory } from '../../support/temporary.ts'
import { batchOf, contentsOf, entriesFrom } from '../../support/wal.ts'

function filesIn(directory: string): Record<string, string> {
  const names = readdirSync(directory).filter((name) => !name.startsWith('LOCK'))
  return Object.fromEntries(names.map((name) => [name, readFileSync(join(directory, name), 'base64')]))
}

function setVersion(file: string, version: number): void {
  const bytes = readFileSync(file)
  const header = file.endsWith('MANIFEST') ? bytes : bytes.subarray(0, 512)
  header.writeUInt32LE(version, 8)
  header.writeUInt32LE(crc32(header.subarray(0, -4)), header.length - 4)
  writeFileSync(file, bytes)
}

test.each(['MANIFEST', '.wal', '.snap'])(
  'a log with a %s of a later version is refused, and left as it is',
  async (kind) => {
    const directory = temporaryDirectory()
    const options = { directory, cluster: 'test', node: 1, segmentSize: 8192 }
    const storage = await WalStorage.open(options)
    storage.append(batchOf({ entries: entriesFrom(1, 5, 1) }))
    storage.createSnapshot(3, confState({ voters: [1] }), new Uint8Array(20_000))
    await storage.close()
    const name = readdirSync(directory).find((one) => one.endsWith(kind))!
    setVersion(join(directory, name), 2)
    const before = filesIn(directory)

    const opened = WalStorage.open(options)
    await expect(opened).rejects.toMatchObject({ code: 'ERR_WAL_VERSION' })
    await expect(opened).rejects.toThrow(/version 1, got 2 .*Run the version of quorate that wrote it/)
    await expect(opened).rejects.toThrow(name)
    expect(filesIn(directory)).toEqual(before)

    // Nor is it left locked.
    setVersion(join(directory, name), 1)
    const again = await WalStorage.open(options)
    expect(contentsOf(again)).toBe(contentsOf(storage))
    await again.close()
  },
)
