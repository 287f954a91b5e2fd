/** Worker process: runs each chunk of seeds that it receives and responds with the totals. */

import { emptyTotals, runSeed, type SeedOptions } from './batch.ts'

export interface SeedChunk extends SeedOptions {
  readonly first: number
  readonly count: number
}

async function runChunk(chunk: SeedChunk): Promise<void> {
  const totals = emptyTotals(chunk.simulator)
  for (let seed = chunk.first; seed < chunk.first + chunk.count; seed++) await runSeed(totals, seed, chunk)
  process.send?.({ totals })
}

// A run creates many errors, and their stack traces are expensive.
Error.stackTraceLimit = 0
process.on('message', (chunk: SeedChunk) => void runChunk(chunk))
