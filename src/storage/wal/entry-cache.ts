/** The two caches of entries. They have separate limits, so reading old entries never evicts the newest ones. */

import { EntryList } from '../../core/entry-list.ts'
import type { ByteCount, Entry, LogIndex } from '../../core/types.ts'
import type { Extent } from './entry-index.ts'
import { readOperations } from './operations.ts'
import type { RecordSpan } from './segment-scanner.ts'

/** The approximate memory used by an entry object, its Uint8Array and its ArrayBuffer, without the data. */
const entryOverhead = 256

/** Consecutive entries that are evicted together. */
interface Chunk {
  next: LogIndex
  size: ByteCount
}

/** The newest entries of a log. They share their data with the writer, so caching them needs no copy. */
export class TailCache {
  readonly #maxSize: ByteCount
  readonly #entries: EntryList
  #chunks: Chunk[] = []
  #size: ByteCount = 0
  /** The buffer of the latest entry. Consecutive entries are often views of one buffer, which counts once. */
  #lastBuffer: ArrayBufferLike | null = null

  constructor(maxSize: ByteCount, next: LogIndex) {
    this.#maxSize = maxSize
    this.#entries = new EntryList(next, 16_384)
  }

  /** The cache holds all entries from this index on. */
  get first(): LogIndex {
    return this.#entries.first
  }

  /** See {@link EntryList.slice}. */
  slice(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): Entry[] {
    return this.#entries.slice(lo, hi, maxSize)
  }

  /** Adds one or more entries, which replace all entries from the first one's index on. */
  append(entries: readonly Entry[]): void {
    const list = this.#entries
    const { index: from } = entries[0] as Entry
    if (from < list.first) this.reset(from)
    if (from < list.next) for (const chunk of this.#chunks) chunk.next = Math.min(chunk.next, from)
    list.truncateFrom(from)
    let dataSize = 0
    let bufferSize = 0
    for (const entry of entries) {
      const data = bytesOf(entry)
      if (data === null) continue
      dataSize += data.length
      const { buffer } = data
      if (buffer !== this.#lastBuffer) bufferSize += buffer.byteLength
      this.#lastBuffer = buffer
    }
    // A view keeps its whole buffer alive. Small views of large buffers would leave room for only a few entries.
    const shouldCopy = bufferSize > 4 * dataSize + 64 * 1024
    if (shouldCopy) this.#lastBuffer = null
    for (const entry of entries) list.push(shouldCopy ? copyEntry(entry) : entry)
    this.#addSize((shouldCopy ? dataSize : bufferSize) + entries.length * entryOverhead)
  }

  /** Evicts the oldest entries until the cache is within its limit, but none from `firstPinned` on. */
  evict(firstPinned: LogIndex): void {
    while (this.#size > this.#maxSize && (this.#chunks[0] as Chunk).next <= firstPinned) {
      const { next, size } = this.#chunks.shift() as Chunk
      this.#size -= size
      this.dropBefore(next)
    }
  }

  dropBefore(index: LogIndex): void {
    if (index > this.#entries.first) this.#entries.dropBefore(index)
  }

  /** Removes all entries. The next one appended has index `next`. */
  reset(next: LogIndex): void {
    this.#entries.reset(next)
    this.#chunks = []
    this.#size = 0
    this.#lastBuffer = null
  }

  #addSize(size: ByteCount): void {
    const { next } = this.#entries
    const last = this.#chunks.at(-1)
    this.#size += size
    if (last === undefined || last.size + size > this.#maxSize / 16) this.#chunks.push({ next, size })
    else {
      last.next = next
      last.size += size
    }
  }
}

function bytesOf(entry: Entry): Uint8Array | null {
  return entry.type === 'EntryNormal' ? entry.data : (entry.change?.context ?? null)
}

function copyEntry(entry: Entry): Entry {
  const bytes = bytesOf(entry)
  if (bytes === null) return entry
  const copy = new Uint8Array(bytes)
  if (entry.type === 'EntryNormal') return { ...entry, data: copy }
  return { ...entry, change: { ...entry.change, context: copy } } as Entry
}

/** The decoded entries of the most recently read extents. The latest one is kept even if it exceeds the limit. */
export class ReadCache {
  readonly #maxSize: ByteCount
  readonly #read: (span: RecordSpan) => readonly Uint8Array[]
  /** Least recently used first. */
  readonly #extents = new Map<Extent, { readonly entries: readonly Entry[]; readonly size: ByteCount }>()
  #size: ByteCount = 0

  /** @param read - returns the payloads of the records in a span */
  constructor(maxSize: ByteCount, read: (span: RecordSpan) => readonly Uint8Array[]) {
    this.#maxSize = maxSize
    this.#read = read
  }

  /** Returns the entries of an extent, starting at `extent.first`. */
  get(extent: Extent): readonly Entry[] {
    const cached = this.#extents.get(extent) ?? this.#load(extent)
    this.#extents.delete(extent)
    for (const [oldest, { size }] of this.#extents) {
      if (this.#size <= this.#maxSize) break
      this.#extents.delete(oldest)
      this.#size -= size
    }
    this.#extents.set(extent, cached)
    return cached.entries
  }

  #load({ first, span }: Extent): { readonly entries: readonly Entry[]; readonly size: ByteCount } {
    const entries: Entry[] = []
    for (const operation of this.#read(span).flatMap(readOperations)) {
      if (operation.type === 'install') entries.length = 0
      if (operation.type !== 'entries') continue
      for (const entry of operation.entries) if (entry.index >= first) entries[entry.index - first] = entry
    }
    const size = span.end - span.offset + entries.length * entryOverhead
    this.#size += size
    return { entries, size }
  }
}
