import { deepStrictEqual } from 'node:assert'
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { FileSnapshotStore } from 'quorate/wal'
import { describe, expect, test } from 'vitest'
import { snapshotAt } from '../support/entries.ts'
import { temporaryDirectory } from '../support/temporary.ts'
import { errorCodeOf } from '../support/wal.ts'
import { systemError, WalDisk } from '../support/wal-disk.ts'

const body = Uint8Array.from({ length: 70_001 }, (_, offset) => (offset * 7) & 0xff)

function* chunksOf(bytes: Uint8Array, size: number): Generator<Uint8Array> {
  for (let offset = 0; offset < bytes.length; offset += size) yield bytes.subarray(offset, offset + size)
}

async function* streamOf(bytes: Uint8Array, size = 1000): AsyncGenerator<Uint8Array> {
  for (const chunk of chunksOf(bytes, size)) {
    await Promise.resolve()
    yield chunk
  }
}

async function collect(chunks: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const parts: Uint8Array[] = []
  for await (const chunk of chunks) parts.push(chunk)
  return new Uint8Array(Buffer.concat(parts))
}

function snapshotFiles(directory: string): string[] {
  return readdirSync(directory).filter((name) => name.includes('.snapshot'))
}

describe('FileSnapshotStore', () => {
  // Nodes that shared a directory would delete each other's snapshots.
  test('locks its directory until it is closed', async () => {
    const directory = temporaryDirectory()
    const store = await FileSnapshotStore.open({ directory })
    const ref = await store.save([body])
    expect(await errorCodeOf(FileSnapshotStore.open({ directory }))).toBe('ERR_WAL_LOCKED')
    await store.close()
    await store.close()
    expect(await errorCodeOf(store.save([body]))).toBe('ERR_WAL_CLOSED')
    expect(await errorCodeOf(store.retain([]))).toBe('ERR_WAL_CLOSED')
    const next = await FileSnapshotStore.open({ directory })
    deepStrictEqual(await collect(next.read(ref)), body)
  })

  test('tolerates an obsolete file that was already deleted', async () => {
    const directory = temporaryDirectory()
    const store = await FileSnapshotStore.open({ directory })
    await store.save([body])
    await store.retain([])
    for (const name of snapshotFiles(directory)) rmSync(join(directory, name))
    await store.retain([])
    expect(snapshotFiles(directory)).toEqual([])
  })

  test('reads from any offset, before and after reopening', async () => {
    const directory = temporaryDirectory()
    const store = await FileSnapshotStore.open({ directory, chunkSize: 10_000 })
    const ref = await store.save(chunksOf(body, 6400))
    await store.close()
    for (const opened of [store, await FileSnapshotStore.open({ directory, chunkSize: 10_000 })]) {
      expect(opened.size(ref)).toBe(body.length)
      deepStrictEqual(await collect(opened.read(ref)), body)
      deepStrictEqual(await collect(opened.read(ref, 30_000)), body.subarray(30_000))
      deepStrictEqual(await collect(opened.read(ref, body.length)), new Uint8Array())
    }
  })

  test('receives a snapshot only if the data matches its reference', async () => {
    const source = await FileSnapshotStore.open({ directory: temporaryDirectory() })
    const directory = temporaryDirectory()
    const target = await FileSnapshotStore.open({ directory })
    const sent = { ...snapshotAt(9, 2), data: await source.save([body]) }
    const received = await target.receive(sent, streamOf(body))
    expect({ ...received, data: null }).toEqual({ ...sent, data: null })
    deepStrictEqual(await collect(target.read(received.data)), body)
    const wrong = body.slice()
    wrong[77] = 1
    async function* broken(): AsyncGenerator<Uint8Array> {
      yield* streamOf(body.subarray(0, 5000))
      throw new Error('the connection broke')
    }
    const attempts = [
      streamOf(wrong),
      streamOf(body.subarray(1)),
      streamOf(Buffer.concat([body, body])),
      broken(),
    ]
    const codes: unknown[] = []
    for (const chunks of attempts) codes.push(await errorCodeOf(target.receive(sent, chunks)))
    expect(codes).toEqual(['ERR_WAL_CORRUPT', 'ERR_WAL_CORRUPT', 'ERR_WAL_CORRUPT', 'the connection broke'])
    expect(snapshotFiles(directory).length).toBe(1)
  })

  test('retains referenced snapshots, new ones, and those being read', async () => {
    const directory = temporaryDirectory()
    const store = await FileSnapshotStore.open({ directory, chunkSize: 1000 })
    const [first, second] = [await store.save([body]), await store.save([body])]
    await store.retain([first])
    expect(snapshotFiles(directory).length).toBe(2)
    const reading = store.read(second)
    await reading.next()
    await store.retain([first])
    expect(snapshotFiles(directory).length).toBe(2)
    expect((await collect(reading)).length).toBe(body.length - 1000)
    expect(snapshotFiles(directory).length).toBe(1)
    expect(() => store.size(second)).toThrow(expect.objectContaining({ code: 'ERR_WAL_CORRUPT' }) as Error)
    expect(store.size(first)).toBe(body.length)
  })

  test('deletes temporary files at open and keeps unrelated ones', async () => {
    const directory = temporaryDirectory()
    writeFileSync(join(directory, `${'a'.repeat(32)}.snapshot.tmp`), 'half')
    writeFileSync(join(directory, 'notes.txt'), 'mine')
    const store = await FileSnapshotStore.open({ directory })
    await store.close()
    expect(readdirSync(directory)).toEqual(['notes.txt'])
  })

  test('detects corrupted and truncated files', async () => {
    const directory = temporaryDirectory()
    const store = await FileSnapshotStore.open({ directory })
    const ref = await store.save([body])
    const file = join(directory, snapshotFiles(directory)[0] as string)
    const bytes = readFileSync(file)
    bytes[50_000] = 1
    writeFileSync(file, bytes)
    expect(await errorCodeOf(collect(store.read(ref)))).toBe('ERR_WAL_CORRUPT')
    writeFileSync(file, bytes.subarray(0, 5))
    await store.close()
    const reopened = await FileSnapshotStore.open({ directory })
    expect(() => reopened.size(ref)).toThrow(/70001 bytes, got 5/)
  })

  test('rejects an invalid reference, offset or chunk', async () => {
    const directory = temporaryDirectory()
    const store = await FileSnapshotStore.open({ directory })
    const ref = await store.save([body])
    const flipped = ref.slice()
    flipped[30] = 1
    for (const wrong of [flipped, new Uint8Array(), null, 'ref'])
      expect(() => store.size(wrong as Uint8Array)).toThrow(/a snapshot reference/)
    expect(await errorCodeOf(collect(store.read(ref, -1)))).toBe('ERR_INVALID_ARGUMENT')
    expect(await errorCodeOf(store.save(['text'] as unknown as Uint8Array[]))).toBe('ERR_INVALID_ARGUMENT')
    expect(snapshotFiles(directory).length).toBe(1)
  })

  test('cleans up after a full disk or an I/O error and remains usable', async () => {
    const disk = new WalDisk()
    const store = await FileSnapshotStore.open({ directory: '/snapshots', fileSystem: disk })
    for (const [op, code, expected] of [
      ['write', 'ENOSPC', 'ERR_WAL_FULL'],
      ['sync', 'EIO', 'ERR_WAL_FAILED'],
    ] as const) {
      disk.fault = (call) => {
        if (call.op === op) throw systemError(code)
        return undefined
      }
      expect(await errorCodeOf(store.save([body]))).toBe(expected)
    }
    // Short writes.
    disk.fault = (call) => (call.op === 'write' ? Math.ceil(call.bytes.length / 3) : undefined)
    const ref = await store.save([body])
    expect(disk.files().size).toBe(1)
    deepStrictEqual(await collect(store.read(ref)), body)
  })

  test('keeps a saved snapshot across power loss', async () => {
    const disk = new WalDisk()
    const store = await FileSnapshotStore.open({ directory: '/snapshots', fileSystem: disk })
    const ref = await store.save([body])
    const after = await FileSnapshotStore.open({ directory: '/snapshots', fileSystem: disk.afterPowerCut() })
    deepStrictEqual(await collect(after.read(ref)), body)
  })

  test('syncs a large snapshot incrementally, so that it does not stall the WAL', async () => {
    const disk = new WalDisk()
    let [unsynced, maxUnsynced] = [0, 0]
    disk.onMutation = (call) => {
      if (call.op === 'write') unsynced += call.bytes.length
      if (call.op === 'sync') unsynced = 0
      maxUnsynced = Math.max(maxUnsynced, unsynced)
    }
    const store = await FileSnapshotStore.open({ directory: '/snapshots', fileSystem: disk })
    await store.save(chunksOf(new Uint8Array(5_000_000), 100_000))
    expect(maxUnsynced).toBeLessThan(1_000_000)
  })
})
