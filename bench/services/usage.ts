/** Measures the resources of processes from the outside, in the same way for every library. Linux only. */

import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { roundTo, sum } from '../../tools/support/statistics.ts'
import type { Worker } from '../worker.ts'

/** Means per process. */
export interface Usage {
  /** Percent of one core. */
  readonly cpuPercent: number
  /** 1 MB is 10^6 bytes. */
  readonly rssMegabytes: number
}

/** Measures the CPU time over `ms`, and the memory at the end of that time. */
export async function measureUsage(workers: readonly Worker[], ms: number): Promise<Usage> {
  const mean = (measure: (worker: Worker) => number): number => sum(workers.map(measure)) / workers.length
  const before = { cpu: mean(cpuSeconds), at: performance.now() }
  await sleep(ms)
  const seconds = (performance.now() - before.at) / 1000
  return {
    cpuPercent: roundTo(((mean(cpuSeconds) - before.cpu) / seconds) * 100, 2),
    rssMegabytes: roundTo(mean(residentBytes) / 1e6, 1),
  }
}

/** The bytes that a process has sent to the block layer, which excludes its sockets. */
export function writtenBytes({ pid }: Worker): number {
  return readNumber(`/proc/${pid}/io`, 'write_bytes')
}

/** /proc/PID/stat counts in units of 10 ms, which is about what an idle process uses in a second. */
function cpuSeconds({ pid }: Worker): number {
  const nanoseconds = readdirSync(`/proc/${pid}/task`).map((thread) =>
    Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8'), 10),
  )
  return sum(nanoseconds) / 1e9
}

function residentBytes({ pid }: Worker): number {
  return readNumber(`/proc/${pid}/status`, 'VmRSS') * 1024
}

function readNumber(path: string, name: string): number {
  const match = new RegExp(`^${name}:\\s*(\\d+)`, 'm').exec(readFileSync(path, 'utf8'))
  if (match === null) throw new Error(`${path} has no ${name}`)
  return Number(match[1])
}
