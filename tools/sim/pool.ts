import { type ChildProcess, fork } from 'node:child_process'
import { addTotals, emptyTotals, type Totals } from './batch.ts'
import type { SeedChunk } from './worker.ts'

export interface BatchOptions extends SeedChunk {
  readonly workers: number
}

/** Runs the seeds on worker processes. The totals do not depend on the number of workers. */
export async function runAll(options: BatchOptions, onProgress: (totals: Totals) => void): Promise<Totals> {
  const { first, count, workers, simulator, seconds, machine, twice } = options
  const size = Math.max(1, Math.min(20, Math.ceil(count / workers / 4)))
  const chunks: SeedChunk[] = []
  for (let at = 0; at < count; at += size)
    chunks.push({ first: first + at, count: Math.min(size, count - at), simulator, seconds, machine, twice })
  const done = new Map<number, Totals>()
  const progress = emptyTotals(simulator)
  // `main.ts` puts the bundle of the worker next to this one.
  const worker = new URL('worker.mjs', import.meta.url)
  const children = Array.from({ length: Math.min(workers, count) }, () => fork(worker))
  try {
    await Promise.all(
      children.map(async (child) => {
        for (let next = chunks.shift(); next !== undefined; next = chunks.shift()) {
          const totals = await runChunk(child, next)
          done.set(next.first, totals)
          addTotals(progress, totals)
          onProgress(progress)
        }
      }),
    )
  } finally {
    for (const child of children) child.kill()
  }
  const all = emptyTotals(simulator)
  for (const [, totals] of [...done].sort(([a], [b]) => a - b)) addTotals(all, totals)
  return all
}

function runChunk(child: ChildProcess, chunk: SeedChunk): Promise<Totals> {
  return new Promise((resolve, reject) => {
    const onExit = (code: number | null): void => {
      reject(new Error(`a worker exited with code ${code} in the chunk starting at seed ${chunk.first}`))
    }
    child.once('exit', onExit)
    child.once('message', ({ totals }: { totals: Totals }) => {
      child.off('exit', onExit)
      resolve(totals)
    })
    child.send(chunk)
  })
}
