/** The load generator of the processes that run quorate. go/main.go has the same one. */

import { randomBytes } from 'node:crypto'
import { createHistogram, monitorEventLoopDelay } from 'node:perf_hooks'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import type { Offered, Turn } from './protocol.ts'
import type { Command } from './state-machine.ts'

/** The pause after a failed operation, so that immediate refusals do not occupy the event loop. */
const retryDelayMs = 50
/**
 * As many sockets as Node.js polls at once. Without a limit, a generator that is behind would block the event
 * loop for seconds.
 */
const maxStartsPerTurn = 1024

const pool = randomBytes(4 * 1024 * 1024)
const textPool = pool.toString('base64', 0, 65_536)
let sequence = 0

/** Returns consecutive slices of a random buffer, so that a storage engine cannot compress them. */
export function nextPayload(bytes: number): Uint8Array {
  const offset = (sequence++ % Math.floor(pool.length / bytes)) * bytes
  return pool.subarray(offset, offset + bytes)
}

/** Returns a command for the default codec, whose value has `length` characters. */
export function nextObject(length: number): Command {
  const offset = sequence++ % (textPool.length - length)
  return { type: 'set', key: `key-${offset}`, value: textPool.slice(offset, offset + length) }
}

/**
 * Starts `rate` operations per second for `ms`, whether or not earlier ones have ended. Latencies count from
 * the time at which an operation was due. Like a full listen queue, the generator skips those that are more
 * than a second overdue.
 * @param leadInMs - an additional time at the start, in which nothing is measured
 */
export async function offer(
  ms: number,
  rate: number,
  operation: () => Promise<unknown>,
  leadInMs = 0,
): Promise<Offered> {
  const micros = createHistogram()
  const start = performance.now() + leadInMs
  const end = start + ms
  const counts = { started: 0, pending: 0, succeeded: 0 }
  const run = async (dueAt: number): Promise<void> => {
    counts.pending++
    try {
      await operation()
      const now = performance.now()
      if (now >= start) micros.record(Math.ceil(1000 * (now - dueAt)))
      if (now >= start && now <= end) counts.succeeded++
    } catch {
      // Failures are the difference between the offered and the successful operations.
    }
    counts.pending--
  }
  for (let dueAt = start - leadInMs, now = dueAt; now < end; now = performance.now()) {
    dueAt = Math.max(dueAt, now - 1000)
    for (let i = 0; i < maxStartsPerTurn && dueAt <= now; i++) {
      if (now >= start) counts.started++
      void run(dueAt)
      dueAt += 1000 / rate
    }
    await (dueAt <= now ? nextTurn() : sleep(1))
  }
  while (counts.pending > 0) await sleep(10)
  return {
    offered: Math.round((1000 * counts.started) / ms),
    succeeded: Math.round((1000 * counts.succeeded) / ms),
    p50: micros.percentile(50) / 1000,
    p99: micros.percentile(99) / 1000,
  }
}

/** Keeps `inFlight` operations running for `ms`, then waits for the remaining ones. */
export async function runFor(ms: number, inFlight: number, operation: () => Promise<unknown>): Promise<Turn> {
  const end = performance.now() + ms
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
    } while (performance.now() < end)
  }
  await Promise.all(Array.from({ length: inFlight }, caller))
  const wallMicros = Math.round((performance.now() - start) * 1000)
  delay.disable()
  return { ...counts, wallMicros, longestStallMs: delay.max / 1e6 }
}
