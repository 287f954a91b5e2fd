/** Diagnostic output. */

import type { NodeId } from '../core/types.ts'
import { promiseTry } from './async.ts'
import type { Clock } from './clock.ts'

/** A diagnostic message passed to {@link RaftNodeOptions.logger}. */
export interface LogRecord {
  readonly level: 'debug' | 'info' | 'warn' | 'error'
  readonly message: string
  readonly node: NodeId
  readonly error?: unknown
}

/** Logs a message. Returns false if it was suppressed as a repetition. */
export type Log = (level: LogRecord['level'], message: string, error?: unknown) => boolean

const repeatIntervalMs = 60_000
const maxRememberedMessages = 100

/** The default logger. Writes warnings and errors to the console. */
export function consoleLogger({ level, node, message }: LogRecord): void {
  if (level === 'warn' || level === 'error') console[level](`quorate: node ${node}: ${message}`)
}

/** Returns a function that passes each distinct message to `logger` at most once a minute. */
export function createLog(node: NodeId, clock: Clock, logger: (record: LogRecord) => void): Log {
  const loggedAt = new Map<string, number>()
  return (level, message, error) => {
    const now = clock.now()
    if (now - (loggedAt.get(message) ?? -Infinity) < repeatIntervalMs) return false
    if (loggedAt.size >= maxRememberedMessages) loggedAt.clear()
    loggedAt.set(message, now)
    // A failing logger must not stop the node, and there is nowhere to report its failure.
    promiseTry(() => logger({ level, message, node, ...(error !== undefined && { error }) })).catch(() => {})
    return true
  }
}
