/** Helpers for the WAL tests. */

import type { AsyncStorage, Entry, Storage, WriteBatch } from 'quorate'
import { WalError, type WalOptions, WalStorage } from 'quorate/wal'
import type { WalDisk } from './wal-disk.ts'

const directory = '/wal'

export function openOn(disk: WalDisk, options: Partial<WalOptions> = {}): WalStorage {
  return WalStorage.openSync({
    directory,
    cluster: 'test',
    node: 1,
    segmentSize: 8192,
    fileSystem: disk,
    ...options,
  })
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

/** Returns the `WalError` that `call` must throw. */
export function walErrorOf(call: () => unknown): WalError {
  try {
    call()
  } catch (error) {
    if (error instanceof WalError) return error
    throw error
  }
  throw new Error('expected a WalError, but nothing was thrown')
}
