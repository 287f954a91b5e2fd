/** The load generator of the processes that run quorate. go/main.go has the same one. */

import { randomBytes } from 'node:crypto'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Turn } from './protocol.ts'

/** The pause after a failed operation, so that immediate refusals do not occupy the event loop. */
export const retryDelayMs = 50

const pool = randomBytes(4 * 1024 * 1024)
let sequence = 0

/** Returns consecutive slices of a random buffer, so that a storage engine cannot compress them. */
export function nextPayload(bytes: number): Uint8Array {
  const offset = (sequence++ % Math.floor(pool.length / bytes)) * bytes
  return pool.subarray(offset, offset + bytes)
}

/** Keeps `inFlight` operations running for `ms`, then waits for the remaining ones. */
export function runFor(ms: number, inFlight: number, operation: () => Promise<unknown>): Promise<Turn> {
  const end = performance.now() + ms
  return runWhile(() => performance.now() < end, inFlight, operation)
}

/** Starts `inFlight` operations, and replaces each one that ends while `condition` holds. */
export async function runWhile(
  condition: () => boolean,
  inFlight: number,
  operation: () => Promise<unknown>,
): Promise<Turn> {
  const delay = monitorEventLoopDelay({ resolution: 1 })
  delay.enable()
  const start = performance.now()
  const counts = { operations: 0, failures: 0, firstError: '' }
  const caller = async (): Promise<void> => {
    do {
      try {
        await operation()
        counts.operations++
      } catch (error) {
        if (counts.failures++ === 0) counts.firstError = String(error)
        await sleep(retryDelayMs)
      }
    } while (condition())
  }
  await Promise.all(Array.from({ length: inFlight }, caller))
  const wallMicros = Math.round((performance.now() - start) * 1000)
  delay.disable()
  return { ...counts, wallMicros, eventLoopDelay: { p99: delay.percentile(99) / 1e6, max: delay.max / 1e6 } }
}
