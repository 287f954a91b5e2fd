/** Measures allocation as heap growth between garbage collections. Requires `--expose-gc` and a large young generation. */

import { getHeapSpaceStatistics } from 'node:v8'
import { median } from '../statistics.ts'

const samples = 7

/**
 * Returns the bytes that `work` allocates per operation.
 * @param sampleSize - operations per sample; their allocations must fit in the young generation
 */
export function measureAllocation(work: (count: number) => void, sampleSize = 3_000): number {
  const measured: number[] = []
  for (let attempt = 0; measured.length < samples; attempt++) {
    // JIT compilation also grows the old generation, so early samples may need a retry.
    if (attempt === 3 * samples)
      throw new Error('Cannot measure allocation: garbage collection interrupted too many samples')
    globalThis.gc?.()
    const before = heapUsage()
    work(sampleSize)
    const after = heapUsage()
    // Discard the sample if the old generation grew: a collection has probably hidden some allocations.
    if (after.old - before.old > (after.young - before.young) / 10) continue
    measured.push((after.young + after.old - before.young - before.old) / sampleSize)
  }
  return median(measured)
}

function heapUsage(): { readonly young: number; readonly old: number } {
  let [young, old] = [0, 0]
  for (const { space_name: name, space_used_size: used } of getHeapSpaceStatistics()) {
    if (name.startsWith('new_')) young += used
    else old += used
  }
  return { young, old }
}
