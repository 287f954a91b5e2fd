/** Helpers for the WAL tests. */

import { readFileSync, writeFileSync } from 'node:fs'
import { crc32 } from 'node:zlib'
import type { AsyncStorage, Entry, Storage, WriteBatch } from 'quorate-raft'
import { WalError, type WalOptions, WalStorage } from 'quorate-raft/wal'
import type { FileCall } from '../../src/storage/fs/file-system.ts'
import { SimulatedFileSystem } from '../../tools/sim/common/env/file-system.ts'

const directory = '/wal'

export function openOn(disk: SimulatedFileSystem, options: Partial<WalOptions> = {}): Promise<WalStorage> {
  return WalStorage.open({
    directory,
    cluster: 'test',
    node: 1,
    segmentSize: 8192,
    fileSystem: disk,
    onWarning: () => {},
    ...options,
  })
}

/** Returns a disk on which `files`, keyed by name in the log's directory, are durable. */
export function diskWith(files: ReadonlyMap<string, Uint8Array>): SimulatedFileSystem {
  const disk = new SimulatedFileSystem()
  disk.callSync({ op: 'makeDirectory', path: directory })
  for (const [name, bytes] of files) {
    const file = disk.callSync({ op: 'open', path: `${directory}/${name}`, mode: 'create' }) as number
    disk.callSync({ op: 'write', file, bytes, position: 0 })
    disk.callSync({ op: 'sync', file })
  }
  return afterKill(disk)
}

/** Returns a copy of the disk with all unsynced changes. */
export function afterKill(disk: SimulatedFileSystem): SimulatedFileSystem {
  return disk.durableCopy(() => true)
}

/**
 * Returns copies of the files, keyed by name in the log's directory. Does not invoke the disk's `fault` hook.
 */
export function filesOf(disk: SimulatedFileSystem): Map<string, Uint8Array> {
  const { fault } = disk
  disk.fault = null
  const read = (path: string) => disk.callSync({ op: 'readFile', path }) as Uint8Array
  const files = new Map(disk.paths().map((path) => [path.slice(directory.length + 1), read(path)]))
  disk.fault = fault
  return files
}

export function segmentsOf(disk: SimulatedFileSystem): string[] {
  return disk.paths().filter((path) => path.endsWith('.wal'))
}

/** Invokes `listener` before each call on the disk. Replaces the `fault` hook. */
export function observe(
  disk: SimulatedFileSystem,
  listener: (call: FileCall, path: string) => unknown,
): void {
  disk.fault = (call, path) => void listener(call, path)
}

/** Returns an array that collects the later calls on the disk. Replaces the `fault` hook. */
export function recordCalls(disk: SimulatedFileSystem): FileCall[] {
  const calls: FileCall[] = []
  observe(disk, (call) => calls.push(call))
  return calls
}

/** Resolves when a disk with the default schedule has finished all background work. */
export function diskIdle(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}

export function systemError(code: string): NodeJS.ErrnoException {
  return Object.assign(new Error(`${code}: injected`), { code })
}

export function batchOf(overrides: Partial<WriteBatch>): WriteBatch {
  return { hardState: null, entries: [], snapshot: null, mustSync: true, ...overrides }
}

/** Returns an entry with `size` bytes derived from its index and term. */
export function entryOf(index: number, term: number, size = 20): Entry {
  const data = new Uint8Array(size)
  for (let i = 0; i < Math.min(size, 256); i++) data[i] = (index * 31 + term * 7 + i) & 0xff
  // The pattern repeats every 256 bytes.
  for (let filled = 256; filled < size; filled *= 2) data.copyWithin(filled, 0, filled)
  return { type: 'EntryNormal', term, index, data }
}

/** Returns the entries from `first` to `last`, inclusive. */
export function entriesFrom(first: number, last: number, term: number, size = 20): Entry[] {
  return Array.from({ length: last - first + 1 }, (_, i) => entryOf(first + i, term, size))
}

/** Serializes everything readable from a storage, for comparison. */
export function contentsOf(storage: Storage | AsyncStorage): string {
  const [first, last] = [storage.firstIndex(), storage.lastIndex()]
  const contents = {
    first,
    last,
    before: storage.term(first - 1),
    metadata: storage.metadata(),
    hardState: storage.hardState(),
    confState: storage.confState(),
    snapshot: storage.snapshot(),
    entries: last < first ? [] : storage.entries(first, last + 1, Infinity),
  }
  return JSON.stringify(contents, (_, value: unknown) =>
    value instanceof Uint8Array ? Buffer.from(value).toString('base64') : value,
  )
}

/** Returns the code of the rejection (or its message if it has no code), or `'resolved'`. */
export async function errorCodeOf(promise: Promise<unknown>): Promise<unknown> {
  try {
    await promise
  } catch (error) {
    return (error as { code?: unknown }).code ?? (error as Error).message
  }
  return 'resolved'
}

/** Returns the `WalError` that `call` must throw or reject with. */
export async function walErrorOf(call: () => unknown): Promise<WalError> {
  try {
    await call()
  } catch (error) {
    if (error instanceof WalError) return error
    throw error
  }
  throw new Error('expected a WalError, but nothing was thrown')
}

export function setVersion(file: string, version: number): void {
  const bytes = readFileSync(file)
  const header = file.endsWith('MANIFEST') ? bytes : bytes.subarray(0, 512)
  header.writeUInt32LE(version, 8)
  header.writeUInt32LE(crc32(header.subarray(0, -4)), header.length - 4)
  writeFileSync(file, bytes)
}
