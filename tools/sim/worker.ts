/** Worker process: runs each chunk of seeds that it receives and responds with the totals. */

import { emptyTotals, runSeed } from './batch.ts'

export interface SeedChunk {
  readonly first: number
  readonly count: number
  readonly seconds: number
  readonly twice: boolean
}

process.on('message', ({ first, count, seconds, twice }: SeedChunk) => {
  const totals = emptyTotals()
  for (let seed = first; seed < first + count; seed++) runSeed(totals, seed, seconds, twice)
  process.send?.({ first, totals })
})
