/**
 * The protocol between the runner and a process that runs one node. The last argument of the process is its
 * `NodeSettings` as JSON. The process exits when its stdin closes.
 *
 *     Request                                  Response
 *     (once the process has started)           Hello (../worker.ts)
 *     status                                   Status
 *     propose MILLISECONDS IN_FLIGHT BYTES     Turn
 *     read MILLISECONDS IN_FLIGHT              Turn
 *     offer MILLISECONDS RATE BYTES TIMEOUT    Offered (quorate only)
 *
 * `propose` submits at least IN_FLIGHT proposals.
 */

import { parseObject, positiveNumber, WorkerError } from '../worker.ts'

/**
 * A subset of the options of `openNode`. The Go workers require `members` and ignore `listen`, `join` and
 * `snapshots`.
 */
export interface NodeSettings {
  readonly name: string
  readonly directory: string
  readonly members?: Readonly<Record<string, string>>
  readonly listen?: string
  readonly join?: readonly string[]
  readonly snapshots?: false
  /**
   * Only for quorate: bytes with `bytesCodec` or the default codec, or objects with the default codec,
   * without or with idempotency keys.
   */
  readonly commands?: 'bytes' | 'json-bytes' | 'objects' | 'keyed'
  /** Only for quorate: the number of other objects in the heap. */
  readonly liveObjects?: number
  /** Only for quorate: whether the log is in the example's `SqliteStorage`, in place of the WAL. */
  readonly isOnSqlite?: boolean
  /** Only for quorate: the duration of `apply`. */
  readonly applyMs?: number
  /** Only for a client of quorate: the timeout of its calls. */
  readonly clientTimeoutMs?: number | undefined
}

/** The state of the benchmark's state machine. */
export interface State {
  readonly commands: number
  readonly bytes: number
  /** A hash of the first two bytes of each command, which depends on their order. */
  readonly hash: number
}

export interface Status extends State {
  readonly isLeader: boolean
  /** CPU time since the process started. */
  readonly cpuMicros: number
}

export interface Turn {
  /** Completed proposals or reads. */
  readonly operations: number
  /** Operations that failed. A failed proposal may have been applied. */
  readonly failures: number
  /** The message of the first failure, or an empty string. */
  readonly firstError: string
  readonly wallMicros: number
  /** The largest event-loop delay. Only quorate reports it. */
  readonly longestStallMs?: number
  /** The CPU time of each process, the leader's first. The runner adds it. */
  readonly cpuMicros?: readonly number[]
}

/** The operations per second of an open loop, and the latency of the successful ones in milliseconds. */
export interface Offered {
  readonly offered: number
  readonly succeeded: number
  readonly p50: number
  readonly p99: number
}

export function parseStatus(line: string): Status {
  const response = parseObject(line)
  for (const name of ['commands', 'bytes', 'hash', 'cpuMicros'])
    if (!Number.isSafeInteger(response[name])) throw new WorkerError(`${name} must be an integer: ${line}`)
  return response as unknown as Status
}

export function parseTurn(line: string): Turn {
  const response = parseObject(line)
  if (!Number.isSafeInteger(response['failures']))
    throw new WorkerError(`failures must be an integer: ${line}`)
  return {
    ...(response as unknown as Turn),
    operations: positiveNumber(response, 'operations', line),
    wallMicros: positiveNumber(response, 'wallMicros', line),
  }
}
