/** Passes a node's log messages to the application's logger, or by default to the console. */

import { describeValue, InvariantError, isRaftError, OptionsError } from '../../base/errors.ts'
import { isObject } from '../../base/validate.ts'
import { StateMachineError } from '../api/errors.ts'
import { promiseTry } from '../time/async.ts'
import type { Clock } from '../time/clock.ts'
import { detached } from '../work/async-context.ts'
import { escapeControls } from './text.ts'

/** The structured data of a log message. */
export type LogFields = Readonly<Record<string, unknown>>

/**
 * A logger with the methods of pino. Fastify's `log` and bunyan have them too. `console` and a winston logger
 * are recognized, and are called in their own way.
 *
 * In `fields`, `node` is the name of the node, and `err` is set if an error is the cause. Control
 * characters and invisible characters in `message` are escaped.
 *
 * The default logger, `console` and winston receive only the code and the stack trace of an error, because
 * its other properties may hold credentials. Any other logger receives the whole error.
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
  const write = (level: keyof Logger, message: string, fields: LogFields = {}): void => {
    if (logger === false || (logger === undefined && level === 'info')) return
    const { err, ...others } = fields
    const line = `quorate: node ${node}: ${message}`
    if (logger === undefined) return console[level](line + formatError(level, err))
    // Narrowing `logger` itself would keep the two-parameter signatures of `Logger`.
    const other: object = logger
    if (isConsole(other)) return other[level](line + formatFields(others) + formatError(level, err))
    // winston would take fields in a separate argument for the values of any `%s` in the message.
    if (isWinston(other)) return other[level]({ node, ...others, message: message + formatError(level, err) })
    return logger[level]({ node, ...fields }, message)
  }
  const loggedAt = new Map<string, number>()
  return (level, message, fields) => {
    const now = clock.now()
    if (now - (loggedAt.get(message) ?? -Infinity) < repeatIntervalMs) return false
    if (loggedAt.size >= maxRememberedMessages) loggedAt.clear()
    loggedAt.set(message, now)
    // A failing logger must not stop the node, and there is nowhere to report its failure.
    detached(() => promiseTry(() => write(level, escapeControls(message), fields))).catch(() => {})
    return true
  }
}

/** Unlike a comparison with `console`, this also recognizes a `new Console()`. */
function isConsole(logger: object): logger is Record<keyof Logger, (line: string) => void> {
  return 'groupCollapsed' in logger
}

function isWinston(logger: object): logger is Record<keyof Logger, (entry: LogFields) => void> {
  return 'transports' in logger && 'exceptions' in logger
}

/** Formats the fields for the console. The contents of an object are omitted, like those of an error. */
function formatFields(fields: LogFields): string {
  const pairs = Object.entries(fields).map(([name, value]) => {
    const isNames = Array.isArray(value) && value.every((item) => typeof item === 'string')
    if (typeof value === 'string' || isNames) return ` ${name}=${JSON.stringify(value)}`
    return ` ${name}=${isObject(value) ? describeValue(value) : String(value)}`
  })
  return escapeControls(pairs.join(''))
}

/**
 * Returns the codes and stack traces of an error and its causes, for the console and winston. Other
 * properties of an error are omitted, because they may hold a whole request with its credentials.
 */
function formatError(level: keyof Logger, error: unknown): string {
  if (!isObject(error)) return ''
  // The loop also visits the errors that it adds. The Set ends the loop even if the causes form a cycle.
  const chain = new Set<unknown>([error])
  for (const link of chain) {
    if (link instanceof AggregateError) for (const inner of link.errors) chain.add(inner)
    const cause = (link as Partial<Error> | null | undefined)?.cause
    if (cause !== undefined) chain.add(cause)
  }

  const errors = [...chain]
  const codes = formatCodes(errors)
  if (level === 'warn' && isOperational(error) && !errors.some(indicatesBug)) return codes
  // The lines are indented, so that none of them can be mistaken for a new log message.
  const lines = errors.map(stackOf).join('\nCaused by: ').split('\n')
  return `${codes}\n  ${lines.map((line) => escapeControls(line)).join('\n  ')}`
}

/** The codes follow the message on its line, so that a search for a code finds the message. */
function formatCodes(errors: readonly unknown[]): string {
  const codes = errors
    .map((error) => (error as { code?: unknown } | null | undefined)?.code)
    .filter((code) => typeof code === 'string')
  return codes.length === 0 ? '' : ` [${escapeControls([...new Set(codes)].join(', '))}]`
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
  const text = typeof message === 'string' ? message : ''
  // Only V8 starts the stack with the message. The replacer is a function, so that a `$` stays literal.
  if (stack.includes(text)) return stack.replace(text, () => escapeControls(text))
  return `${name}: ${escapeControls(text)}\n${stack}`
}
