/**
 * Keeps large entries from causing a full garbage collection every few writes.
 *
 * V8 counts ArrayBuffers against the limit of the old generation, but derives that limit from allocations on
 * the heap alone. In a process that mostly moves bytes, the limit therefore stays about 8 MB above the live
 * data. This file allocates unused arrays (blocks) on the heap in proportion to the large entries, so that V8
 * raises the limit. It belongs to the WAL because every member writes each entry once, whatever its
 * transport.
 *
 * V8's flag `--external-memory-accounted-in-global-limit` removes the cause, but a library must not set the
 * flags of its host. Delete this file once that flag is the default in Node.js.
 */

import { clearTimeout, setTimeout } from 'node:timers'
import { getHeapStatistics } from 'node:v8'
import type { ByteCount, Entry } from '../../core/types.ts'

/** Smaller entries allocate enough on the heap by themselves. */
const minEntryBytes = 4 * 1024
const entryBytesPerBlock = 64 * 1024
const blockBytes = 32 * 1024
/** A block raises the limit only if it survives into the old generation, so the latest 8 MiB are kept. */
const maxBlocks = 256
/** If the maximum heap size is below this, V8 hardly lets the heap grow, so blocks would only fill it. */
const minHeapLimitBytes = 1.5 * 2 ** 30
/** The old generation's limit grows with the live data, so above this size collections are already rare. */
const maxUsedHeapBytes = 256 * 2 ** 20
const releaseAfterMs = 1000

interface Blocks {
  /** Each block is a copy of this array. It holds doubles of 8 bytes, which the collector does not scan. */
  readonly template: readonly number[]
  /** Oldest first. */
  readonly recent: unknown[]
  readonly releaseTimer: NodeJS.Timeout
}

/** All storages of a thread share these, as they share the heap. */
let blocks: Blocks | null = null
/** The bytes of large entries that are not matched by a block yet. */
let unpacedBytes: ByteCount = 0

/** Call this with the entries of each write. */
export function paceHeap(entries: readonly Entry[]): void {
  for (const entry of entries) {
    const length = entry.type === 'EntryNormal' ? (entry.data?.length ?? 0) : 0
    if (length >= minEntryBytes) unpacedBytes += length
  }
  const count = Math.min(Math.floor(unpacedBytes / entryBytesPerBlock), maxBlocks)
  unpacedBytes %= entryBytesPerBlock
  if (count === 0 || !isUseful()) return

  blocks ??= {
    template: Array.from({ length: blockBytes / 8 }, () => 0.5),
    recent: [],
    releaseTimer: setTimeout(releaseHeapBlocks, releaseAfterMs).unref(),
  }
  const { template, recent, releaseTimer } = blocks
  releaseTimer.refresh()
  for (let i = 0; i < count; i++) if (recent.push(template.slice()) > maxBlocks) recent.shift()
}

/** Lets the collector free all blocks. A timer also does so when allocations stop. */
export function releaseHeapBlocks(): void {
  clearTimeout(blocks?.releaseTimer)
  blocks = null
}

function isUseful(): boolean {
  // Bun has another engine, and Deno a later V8. On both, the blocks only cost memory.
  const { bun, deno } = process.versions
  if (bun !== undefined || deno !== undefined) return false
  const heap = getHeapStatistics()
  return heap.heap_size_limit >= minHeapLimitBytes && heap.used_heap_size <= maxUsedHeapBytes
}
