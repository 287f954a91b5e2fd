/** Looks after the writes under way: a leader whose disk stands still must not go on leading. */

import type { RawNode } from '../core/raw-node.ts'
import type { LogRecord } from './options.ts'
import { bestSuccessor } from './successor.ts'

/** What is needed of the node. */
interface DiskOwner {
  readonly raw: RawNode
  readonly options: { readonly diskStallTimeoutMs: number }
  log(level: LogRecord['level'], message: string): void
}

/**
 * A leader whose disk does not answer cannot add to its own log, yet its heartbeats would keep everybody loyal. It hands over; and if
 * that does not help within as much time again, it falls silent, so that the others elect somebody else.
 * @param age - milliseconds since the oldest write was begun
 * @returns whether to be silent
 */
export function isDiskStuck(node: DiskOwner, age: number): boolean {
  const { raw, options } = node
  const { diskStallTimeoutMs } = options
  if (age < diskStallTimeoutMs) return false
  const status = raw.status()
  if (status.role !== 'leader') return false
  if (age >= 2 * diskStallTimeoutMs) return true
  const target = bestSuccessor(status)
  if (target !== null && status.transferee === null) {
    node.log(
      'warn',
      `a write has stalled for ${diskStallTimeoutMs} ms; transferring leadership to node ${target}`,
    )
    raw.transferLeadership(target)
  }
  return false
}
