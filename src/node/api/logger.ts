/** Diagnostic output. */

import { OptionsError } from '../../core/errors.ts'
import { promiseTry } from '../util/async.ts'
import type { Clock } from './clock.ts'

/** The structured data of a log message. `node` is the name of the node or host. `group` and `err` are set where they apply. */
export type LogFields = Readonly<Record<string, unknown>>

/** A logger with the methods of pino. Fastify's `log` and bunyan have them too. */
export interface Logger {
  /** Receives elections, membership changes and snapshots. */
  info(fields: LogFields, message: string): void
  /** Receives problems that the node can recover from, such as a lost peer. */
  warn(fields: LogFields, message: string): void
  /** Receives problems that need an operator. */
  error(fields: LogFields, message: string): void
}

/** Logs a message. Returns false if it was suppressed as a repetition. */
export type Log = (level: keyof Logger, message: string, fields?: LogFields) => boolean

const repeatIntervalMs = 60_000
const maxRememberedMessages = 100
const levels = ['info', 'warn', 'error'] as const

/** Returns a function that passes each distinct message to the `logger` option at most once a minute. */
export function createLog(node: string, clock: Clock, logger: Logger | false | undefined): Log {
  if (logger !== undefined && logger !== false && levels.some((level) => typeof logger[level] !== 'function'))
    throw new OptionsError('logger', 'false, or an object with the methods info, warn and error', logger)
  const write = (level: keyof Logger, message: string, fields: LogFields | undefined): void => {
    const group = fields?.['group'] === undefined ? '' : `group ${fields['group'] as string}: `
    const line = `quorate: node ${node}: ${group}${message}`
    if (logger === undefined) {
      if (level !== 'info') console[level](line)
    } else if (logger === console) console[level]('%s', line, ...(fields === undefined ? [] : [fields]))
    else if (logger !== false) return logger[level]({ node, ...fields }, message)
  }
  const loggedAt = new Map<string, number>()
  return (level, message, fields) => {
    const group = fields?.['group'] as string | undefined
    // A warning usually has the same cause in all groups, such as a lost host, and is logged for the first.
    const key = group === undefined || level === 'warn' ? message : `${group} ${message}`
    // The progress of thousands of groups would displace all other messages.
    if (group === undefined || level !== 'info') {
      const now = clock.now()
      if (now - (loggedAt.get(key) ?? -Infinity) < repeatIntervalMs) return false
      if (loggedAt.size >= maxRememberedMessages) loggedAt.clear()
      loggedAt.set(key, now)
    }
    // A failing logger must not stop the node, and there is nowhere to report its failure.
    promiseTry(() => write(level, message, fields)).catch(() => {})
    return true
  }
}
