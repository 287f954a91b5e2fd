/** Mistakes that show only at a restart, because the storage serves its reads from memory. */

import type { Entry } from 'quorate-raft'
import type { Stored } from './plain-storage.ts'

type Load = (stored: Stored) => Stored

function withEntries(change: (entries: readonly Entry[]) => readonly Entry[]): Load {
  return (stored) => ({ ...stored, entries: change(stored.entries) })
}

function sortedBy(key: (index: number) => string | number): Load {
  return withEntries((entries) => entries.toSorted((a, b) => (key(a.index) < key(b.index) ? -1 : 1)))
}

/** Truncates a value to the size of a BLOB column in MySQL. */
const toBlob = (data: Uint8Array) => data.subarray(0, 65_535)

const powersOf = (base: number) => `keeps the entries around each power of ${base} across a restart`

export const brokenLoaders: readonly (readonly [bug: string, load: Load, detectedBy: string])[] = [
  [
    'loads only 1,000 entries',
    withEntries((entries) => entries.slice(0, 1000)),
    'does not restore long ranges of removed entries on restart',
  ],
  [
    'loads only 10,000 entries',
    withEntries((entries) => entries.slice(0, 10_000)),
    'keeps a log of 12,000 entries across a restart',
  ],
  ['pads its keys to 6 digits', sortedBy((index) => String(index).padStart(6, '0')), powersOf(10)],
  ['pads its keys to 15 digits', sortedBy((index) => String(index).padStart(15, '0')), powersOf(10)],
  [
    'pads its keys to 10 hexadecimal digits',
    sortedBy((index) => index.toString(16).padStart(10, '0')),
    powersOf(16),
  ],
  ['has keys of 32 bits', sortedBy((index) => index % 2 ** 32), powersOf(16)],
  [
    'has signed keys of 32 bits',
    sortedBy((index) => Int32Array.of(index)[0]!),
    `round-trips indexes and terms near ${2 ** 31}`,
  ],
  [
    'loads 32 bits of the commit index',
    ({ hardState, ...rest }) => ({
      ...rest,
      hardState: hardState && { ...hardState, commit: hardState.commit % 2 ** 32 },
    }),
    powersOf(16),
  ],
  [
    'loads 64 KiB of an entry',
    withEntries((entries) =>
      entries.map((entry) =>
        entry.type === 'EntryNormal' ? { ...entry, data: entry.data && toBlob(entry.data) } : entry,
      ),
    ),
    'round-trips 1 MiB entries',
  ],
  [
    'loads 64 KiB of a snapshot',
    ({ snapshot, ...rest }) => ({
      ...rest,
      snapshot: snapshot && { ...snapshot, data: toBlob(snapshot.data) },
    }),
    'round-trips empty, binary and 1 MiB snapshot data',
  ],
  [
    'loads the metadata as text',
    ({ metadata, ...rest }) => ({
      ...rest,
      metadata: metadata && Buffer.from(Buffer.from(metadata).toString()),
    }),
    'keeps binary and empty metadata across a restart',
  ],
  [
    'loads empty metadata as null',
    ({ metadata, ...rest }) => ({ ...rest, metadata: metadata?.length === 0 ? null : metadata }),
    'keeps binary and empty metadata across a restart',
  ],
]
