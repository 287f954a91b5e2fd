/** Derives the default of `maxDataBytes` from the heap limit. */

import { totalmem } from 'node:os'
import { getHeapStatistics } from 'node:v8'
import { resourceLimits } from 'node:worker_threads'

/**
 * A member that receives a snapshot holds its data and its machines' event histories twice. If the snapshot
 * was taken during a migration, it holds the data three times. The three copies get half of the heap that the
 * histories leave, so the divisor is 6. The other half is for the application and for fragmentation: only two
 * rows of 90 KB fit into a V8 page of 256 KiB.
 */
export function defaultMaxDataBytes(maxHistoryBytes: number): number {
  const heapBytes = oldGenerationBytes()
  // The data gets at least a sixteenth, because many machines never fill their histories to the limit.
  return Math.floor(Math.max((heapBytes - 2 * maxHistoryBytes) / 6, heapBytes / 16))
}

/**
 * Estimates the limit of V8's old generation, which holds the lasting data. V8 reports only the sum of both
 * generations, of which the old one has at least 90% by default. A configured limit is read from the flags,
 * because the young generation does not shrink with it: for 64 MiB, V8 reports up to 160 MiB.
 */
function oldGenerationBytes(): number {
  const total = getHeapStatistics().heap_size_limit
  const flags = [process.env['NODE_OPTIONS'], ...process.execArgv].join(' ')
  const size = [...flags.matchAll(/--max[-_]old[-_]space[-_]size="?([1-9]\d*)/g)].at(-1)
  const percent = [...flags.matchAll(/--max[-_]old[-_]space[-_]size[-_]percentage[= ]"?([\d.]+)/g)].at(-1)
  let mebibytes = size === undefined ? resourceLimits.maxOldGenerationSizeMb : Number(size[1])
  // Node.js prefers the percentage to the size, whichever comes first.
  const memory = Math.min(totalmem(), process.constrainedMemory() || Infinity) / 2 ** 20
  if (percent !== undefined) mebibytes = Math.floor((memory * Number(percent[1])) / 100)
  return mebibytes === undefined ? 0.9 * total : Math.min(total, mebibytes * 2 ** 20)
}
