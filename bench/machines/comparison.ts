/** Compares machines with those of another commit, in alternating turns. */

import { join } from 'node:path'
import { median, medianRatio } from '../../tools/support/statistics.ts'
import { bundledScript } from '../build.ts'
import { bundleAt } from '../node/baseline.ts'
import { atLeast, atMost, logProgress, type Target } from '../report.ts'
import { field, turnOrder, Worker } from '../worker.ts'

const turns = 7

/** The targets detect a regression, and leave room for the noise of each measurement. */
const parts = {
  writes: [
    ['leader', 'sets on the leader per CPU second', atLeast, 0.95],
    ['follower', 'sets on a follower per CPU second', atLeast, 0.95],
    ['counter', 'increments of one counter per CPU second', atLeast, 0.95],
  ],
  large: [
    ['snapshot', 'a million keys: longest wait of a command during a snapshot, ms', atMost, 1.5],
    ['list', 'a million keys: list 100 by prefix, ms', atMost, 1.2],
    ['memory', 'a million keys: heap, MiB', atMost, 1.05],
  ],
} as const

export async function compareWith(
  ref: string,
  root: string,
  report: (target: Target) => void,
): Promise<void> {
  bundleAt(ref, 'baseline-machines-process', 'bench/machines/machines-process.ts', true)
  for (const [part, measurements] of Object.entries(parts)) {
    const workers = ['machines-process', 'baseline-machines-process'].map(
      (name) => new Worker(name, bundledScript(name, ['--expose-gc'], [part, join(root, name, part)])),
    )
    try {
      for (const [name, title, toTarget, limit] of measurements) {
        const [current = [], baseline = []] = await measure(workers, name)
        logProgress(`${title}: ${median(current).toFixed(2)}, and ${median(baseline).toFixed(2)} at ${ref}`)
        report(toTarget(`${title}, relative to ${ref}`, medianRatio(current, baseline), limit))
      }
    } finally {
      await Promise.all(workers.map((worker) => worker.close()))
    }
  }
}

/** Returns the values of each worker, without those of the first turn, which warms up. */
async function measure(workers: readonly Worker[], name: string): Promise<number[][]> {
  const values = new Map(workers.map((worker) => [worker, [] as number[]]))
  for (let turn = 0; turn <= turns; turn++)
    for (const worker of turnOrder(workers, turn))
      values.get(worker)?.push(await worker.request(name, field('value')))
  return Array.from(values.values(), (list) => list.slice(1))
}
