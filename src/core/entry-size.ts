/**
 * Entry sizes. Memory limits count the payload. Message limits count the raftpb encoding, so that batches
 * split at the same points as in etcd/raft. In the sums below, each field tag and each enum value is 1 byte.
 */

import type { ProposedEntry } from './messages.ts'
import type { ByteCount, ConfChange, Entry } from './types.ts'

/** Returns the size of an entry's command or encoded configuration change, or 0 for an empty entry. */
export function payloadSize(entry: ProposedEntry): ByteCount {
  if (entry.type === 'EntryNormal') return entry.data === null ? 0 : entry.data.length
  return entry.change === null ? 0 : confChangeSize(entry.change)
}

/** Returns the total {@link payloadSize} of `entries`. */
export function payloadsSize(entries: readonly ProposedEntry[]): ByteCount {
  let size = 0
  for (let i = 0; i < entries.length; i++) size += payloadSize(entries[i] as ProposedEntry)
  return size
}

/** Returns the encoded size of an entry. */
export function entrySize(entry: Entry): ByteCount {
  return 2 + varintSize(entry.term) + varintSize(entry.index) + contentSize(entry)
}

/** Returns the encoded size of an entry without its term and index. */
export function contentSize(entry: ProposedEntry): ByteCount {
  if (entry.type === 'EntryNormal') return entry.data === null ? 0 : bytesSize(entry.data.length)
  return 2 + (entry.change === null ? 0 : bytesSize(confChangeSize(entry.change)))
}

/** Returns the total {@link entrySize} of `entries`. */
export function entriesSize(entries: readonly Entry[]): ByteCount {
  let size = 0
  for (const entry of entries) size += entrySize(entry)
  return size
}

/**
 * Returns how many leading entries of `[from, to)` fit in `maxSize` bytes. The first entry always counts, so
 * that an oversized entry cannot block progress.
 */
export function countWithin(
  entries: readonly Entry[],
  maxSize: ByteCount,
  from = 0,
  to: number = entries.length,
): number {
  const count = Math.max(0, to - from)
  if (maxSize === Infinity || count < 2) return count
  let size = 0
  for (let i = from; i < to; i++) {
    size += entrySize(entries[i] as Entry)
    if (size > maxSize && i > from) return i - from
  }
  return count
}

/** Returns the encoded size of a configuration change. */
export function confChangeSize(change: ConfChange): ByteCount {
  const context = change.context === null ? 0 : bytesSize(change.context.length)
  if (change.version === 1) return 2 + 1 + varintSize(change.nodeId) + context
  let size = 2 + context
  for (const { nodeId } of change.changes) size += bytesSize(2 + 1 + varintSize(nodeId))
  return size
}

/** Returns the size of a length-delimited field: a one-byte tag, the length and the content. */
export function bytesSize(length: number): ByteCount {
  return 1 + varintSize(length) + length
}

/** Returns the size of a non-negative safe integer encoded as a varint. */
export function varintSize(value: number): ByteCount {
  if (value < 0x80) return 1
  if (value < 0x4000) return 2
  if (value < 0x20_0000) return 3
  if (value < 0x1000_0000) return 4
  return 4 + varintSize(Math.floor(value / 0x1000_0000))
}
