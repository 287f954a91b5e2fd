/** Diagnostic output. */

import { describeValue, InvariantError, isRaftError, OptionsError } from '../core/errors.ts'
import { isObject } from '../core/validate.ts'
import { detached } from './async-context.ts'
import { promiseTry } from './async.ts'
import type { Clock } from './clock.ts'
import { StateMachineError } from './errors.ts'

/** The structured data of a log message. */
export type LogFields = Readonly<Record<string, unknown>>

/**
 * A logger with the methods of pino. Fastify's `log` and bunyan have them too. winston takes the message
 * before the fields, and needs the adapter in docs/guide/monitoring.md.
 *
 * In `fields`, `node` is the name of the node, and `err` is set if an error is the cause.
 */
export interface Logger {
  /** Receives elections, membership changes and snapshots. */
  info(fields: Readonly<Record<string, unknown>>, message: string): void
  /** Receives problems that the node can recover from, such as a lost peer. */
  warn(fields: Readonly<Record<string, unknown>>, message: string): void
  /** Receives problems that need an operator. */
  error(fields: Readonly<Record<string, unknown>>, message: string): void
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
    const line = `quorate: node ${node}: ${message}`
    if (logger === undefined) {
      if (level !== 'info') console[level](line + formatError(level, fields?.['err']))
    } else if (logger === console) console[level]('%s', line, ...(fields === undefined ? [] : [fields]))
    else if (logger !== false) return logger[level]({ node, ...fields }, message)
  }
  const loggedAt = new Map<string, number>()
  return (level, message, fields) => {
    const now = clock.now()
    if (now - (loggedAt.get(message) ?? -Infinity) < repeatIntervalMs) return false
    if (loggedAt.size >= maxRememberedMessages) loggedAt.clear()
    loggedAt.set(message, now)
    // A failing logger must not stop the node, and there is nowhere to report its failure.
    detached(() => promiseTry(() => write(level, message, fields))).catch(() => {})
    return true
  }
}

/**
 * Returns the codes and stack traces of an error and its causes, for the default logger. Other properties of
 * an error are omitted, because they may hold a whole request with its credentials.
 */
function formatError(level: keyof Logger, error: unknown): string {
  if (!isObject(error)) return ''
  // Iterating over a Set also visits the elements that are added meanwhile, and ends although the causes form
  // a cycle.
  const chain = new Set<unknown>([error])
  for (const link of chain) {
    if (link instanceof AggregateError) for (const inner of link.errors) chain.add(inner)
    const cause = (link as Partial<Error> | null | undefined)?.cause
    if (cause !== undefined) chain.add(cause)
  }

  const errors = [...chain]
  const codes = formatCodes(errors)
  if (level === 'warn' && isOperational(error) && !errors.some(indicatesBug)) return codes
  return `${codes}\n${errors.map(stackOf).join('\nCaused by: ')}`
}

/** The codes follow the message on its line, so that a search for a code finds the message. */
function formatCodes(errors: readonly unknown[]): string {
  const codes = errors
    .map((error) => (error as { code?: unknown } | null | undefined)?.code)
    .filter((code) => typeof code === 'string')
  return codes.length === 0 ? '' : ` [${[...new Set(codes)].join(', ')}]`
}

/**
 * Returns whether the message of an error says all there is to know, as for a refused connection or a full
 * disk.
 */
function isOperational(error: object): boolean {
  return isRaftError(error) || 'syscall' in error
}

function indicatesBug(error: unknown): boolean {
  return error instanceof StateMachineError || error instanceof InvariantError
}

function stackOf(error: unknown): string {
  const { name, message, stack } = (error ?? {}) as Partial<Error>
  if (typeof stack !== 'string') return describeValue(error)
  // Only V8 starts the stack with the message.
  return stack.includes(message ?? '') ? stack : `${name}: ${message}\n${stack}`
}
