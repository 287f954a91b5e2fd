/**
 * The protocol between the runner and a process that runs one node. The last argument of the process is its
 * `NodeSettings` as JSON. The process exits when its stdin closes or an operation fails.
 *
 *     Request                                  Response
 *     (once the node has started)              Hello (../compare/protocol.ts)
 *     status                                   Status
 *     propose MILLISECONDS IN_FLIGHT BYTES     Turn
 *     read MILLISECONDS IN_FLIGHT              Turn
 */

import { parseObject, positiveNumber, WorkerError } from '../worker.ts'

/** A subset of the options of `openNode`. The Go workers require `members` and ignore the other optional ones. */
export interface NodeSettings {
  readonly name: string
  readonly directory: string
  readonly members?: Readonly<Record<string, string>>
  readonly listen?: string
  readonly join?: readonly string[]
  readonly snapshots?: false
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
  readonly wallMicros: number
  /** In milliseconds. Only quorate reports it. */
  readonly eventLoopDelay?: { readonly p99: number; readonly max: number }
}

export function parseStatus(line: string): Status {
  const response = parseObject(line)
  for (const name of ['commands', 'bytes', 'hash', 'cpuMicros'])
    if (!Number.isSafeInteger(response[name])) throw new WorkerError(`${name} must be an integer: ${line}`)
  return response as unknown as Status
}

export function parseTurn(line: string): Turn {
  const response = parseObject(line)
  return {
    ...response,
    operations: positiveNumber(response, 'operations', line),
    wallMicros: positiveNumber(response, 'wallMicros', line),
  }
}
