/**
 * Client histories: their types, validation, NDJSON format and recorder.
 *
 * Every operation touches one key. Linearizability is compositional, so keys can be checked independently.
 */

import { describeValue } from '../../src/core/errors.ts'

/** A register value or list element. Values are compared with `===`. */
export type Value = string | number | boolean | null

/** The fields common to all operations. */
export interface OperationBase {
  /**
   * The client's id. A client runs one operation at a time, and must use a new id after one with an unknown
   * outcome.
   */
  readonly client: string | number
  /** The key, which is either a register or a list throughout the history. */
  readonly key: string
  /**
   * The invocation time in any unit, from a clock or counter shared by all clients. An operation precedes
   * another only if its `returned` is strictly less than the other's `invoked`, so a coarse clock weakens the
   * check.
   */
  readonly invoked: number
  /**
   * The response time, or `null` if the outcome is unknown. Such a pending operation may take effect at any
   * time after `invoked`, or never.
   */
  readonly returned: number | null
  /**
   * Set if the service guaranteed that the operation will never take effect. Observing it is then a
   * violation.
   */
  readonly failed?: boolean
  /** Arbitrary user data, ignored by the checker. */
  readonly note?: unknown
}

/** Reads a register. The initial value is `null`. */
interface ReadOperation extends OperationBase {
  readonly kind: 'read'
  /** The value read. Omitted if the operation is pending or failed. */
  readonly output?: Value
}

/** Writes a register. */
export interface WriteOperation extends OperationBase {
  readonly kind: 'write'
  readonly input: Value
}

/** Compare-and-set: writes `to` if the register holds `from`. */
export interface CasOperation extends OperationBase {
  readonly kind: 'cas'
  readonly input: { readonly from: Value; readonly to: Value }
  /**
   * Whether the value matched. A mismatch is a result, not a failure. Omitted if the operation is pending or
   * failed.
   */
  readonly output?: boolean
}

/** Appends an element to a list. A list is initially empty. */
export interface AppendOperation extends OperationBase {
  readonly kind: 'append'
  readonly input: Value
}

/** Reads a whole list. */
export interface ReadListOperation extends OperationBase {
  readonly kind: 'read-list'
  /** The elements in order. Omitted if the operation is pending or failed. */
  readonly output?: readonly Value[]
}

/** A client operation, discriminated by `kind`. */
export type Operation = ReadOperation | WriteOperation | CasOperation | AppendOperation | ReadListOperation

/** The `kind` of an {@link Operation}. */
export type OperationKind = Operation['kind']

export type KeyType = 'register' | 'list'

export const keyTypes: Readonly<Record<OperationKind, KeyType>> = {
  read: 'register',
  write: 'register',
  cas: 'register',
  append: 'list',
  'read-list': 'list',
}

/** Formats an operation, for example `write "a"`, `cas 1 to 2: no` or `read-list: [1, 2]`. */
export function describeOperation(operation: Operation): string {
  const { kind } = operation
  switch (kind) {
    case 'read':
      return operation.output === undefined ? kind : `${kind}: ${show(operation.output)}`
    case 'write':
    case 'append':
      return `${kind} ${show(operation.input)}`
    case 'cas': {
      const { from, to } = operation.input
      const result = operation.output === undefined ? '' : `: ${operation.output ? 'yes' : 'no'}`
      return `${kind} ${show(from)} to ${show(to)}${result}`
    }
    case 'read-list':
      return operation.output === undefined ? kind : `${kind}: ${showList(operation.output)}`
  }
}

export function show(value: Value): string {
  const text = JSON.stringify(value)
  return text.length > 24 ? `${text.slice(0, 23)}…` : text
}

/** Formats the last six elements of a list. */
export function showList(values: readonly Value[]): string {
  const shown = values.slice(-6).map(show).join(', ')
  return values.length > 6 ? `[… ${values.length - 6} more, ${shown}]` : `[${shown}]`
}

/** Thrown when a history is malformed (`ERR_HISTORY`). */
export class HistoryError extends Error {
  override readonly name = 'HistoryError'
  readonly code = 'ERR_HISTORY'
  /** The suggested remedy, which is also the last sentence of `message`. */
  readonly fix: string
  /** The rejected value. */
  readonly value: unknown
  /** The 1-based line number, or `null` if the history was not parsed from text. */
  readonly line: number | null
  /** The index of the operation, or `null` for a line that is not valid JSON. */
  readonly index: number | null

  constructor(location: HistoryLocation, problem: string, fix: string, value: unknown, cause?: unknown) {
    super(`${describeLocation(location)}: ${problem}. ${fix}`, cause === undefined ? undefined : { cause })
    this.fix = fix
    this.value = value
    this.line = location.line
    this.index = location.index
  }
}

/** The location of an operation: its 1-based line in a file and its index in the history, where known. */
export interface HistoryLocation {
  readonly line: number | null
  readonly index: number | null
}

function describeLocation({ line, index }: HistoryLocation): string {
  return line === null ? `index ${index ?? 0}` : `line ${line}`
}

type Fields = Readonly<Record<string, unknown>>

interface FieldRule {
  readonly expected: string
  readonly accepts: (value: unknown) => boolean
}

const valueRule: FieldRule = { expected: 'a string, a finite number, a boolean or null', accepts: isValue }
const booleanRule: FieldRule = { expected: 'true or false', accepts: (value) => typeof value === 'boolean' }
const listRule: FieldRule = {
  expected: 'an array of strings, finite numbers, booleans and nulls',
  accepts: (value) => Array.isArray(value) && value.every(isValue),
}
const casRule: FieldRule = {
  expected: 'an object with `from` and `to`, and nothing else',
  accepts: (value) =>
    isObject(value) && Object.keys(value).length === 2 && isValue(value['from']) && isValue(value['to']),
}

/** `null` means that the field must be absent. */
const rules: Readonly<Record<OperationKind, { input: FieldRule | null; output: FieldRule | null }>> = {
  read: { input: null, output: valueRule },
  write: { input: valueRule, output: null },
  cas: { input: casRule, output: booleanRule },
  append: { input: valueRule, output: null },
  'read-list': { input: null, output: listRule },
}

const fieldNames = new Set([
  'client',
  'key',
  'kind',
  'invoked',
  'returned',
  'failed',
  'note',
  'input',
  'output',
])
const removeFieldFix = 'Remove it, or move custom data to `note`'

function checkOperation(record: unknown, location: HistoryLocation): Operation {
  if (!isObject(record))
    throw new HistoryError(location, `expected an object, got ${describeValue(record)}`, objectFix, record)
  const kind = record['kind']
  if (!isKind(kind)) {
    const fix = 'Use read, write or cas for a register, and append or read-list for a list'
    throw fieldError(location, 'kind', `one of ${Object.keys(keyTypes).join(', ')}`, kind, fix)
  }
  checkBase(record, location)
  checkTimes(record, location)
  const { input, output } = rules[kind]
  const hasNoOutput = record['returned'] === null || record['failed'] === true
  checkField(record, 'input', input, location, `Pass the argument of the ${kind}`)
  if (hasNoOutput) checkField(record, 'output', null, location, removeFieldFix)
  else checkField(record, 'output', output, location, 'Set `returned` to null if there was no response')
  return record as unknown as Operation
}

const objectFix = 'Write one object with client, key, kind, invoked and returned per operation'

function checkBase(record: Fields, location: HistoryLocation): void {
  for (const name of Object.keys(record)) {
    if (fieldNames.has(name)) continue
    throw new HistoryError(location, `unknown field \`${name}\``, removeFieldFix, record[name])
  }
  const { client, key, failed } = record
  if (typeof client !== 'string' && !Number.isFinite(client))
    throw fieldError(
      location,
      'client',
      'a string or a finite number',
      client,
      'Give each client a unique id',
    )
  if (typeof key !== 'string') throw fieldError(location, 'key', 'a string', key, 'Name the register or list')
  if (failed !== undefined && typeof failed !== 'boolean')
    throw fieldError(location, 'failed', 'true or false', failed, 'Omit it unless the operation failed')
}

function checkTimes({ invoked, returned, failed }: Fields, location: HistoryLocation): void {
  if (typeof invoked !== 'number' || !Number.isFinite(invoked))
    throw fieldError(location, 'invoked', 'a finite number', invoked, 'Record the invocation time')
  if (returned === null && failed === true) {
    const fix = 'Omit `failed`: an operation without a response may still take effect'
    throw fieldError(location, 'returned', 'a number, since the operation failed', returned, fix)
  }
  if (returned === null) return
  if (typeof returned !== 'number' || !Number.isFinite(returned))
    throw fieldError(
      location,
      'returned',
      'a finite number or null',
      returned,
      'Use null if there was no response',
    )
  if (returned < invoked) {
    const fix = 'Take both times from the same monotonic clock'
    throw fieldError(location, 'returned', `at least \`invoked\`, ${invoked}`, returned, fix)
  }
}

function checkField(
  record: Fields,
  name: 'input' | 'output',
  rule: FieldRule | null,
  location: HistoryLocation,
  fix: string,
): void {
  const value = record[name]
  if (rule === null) {
    if (value !== undefined) throw fieldError(location, name, 'omitted', value, removeFieldFix)
  } else if (!rule.accepts(value)) throw fieldError(location, name, rule.expected, value, fix)
}

function fieldError(
  location: HistoryLocation,
  field: string,
  expected: string,
  value: unknown,
  fix: string,
): HistoryError {
  return new HistoryError(
    location,
    `expected \`${field}\` to be ${expected}, got ${describeValue(value)}`,
    fix,
    value,
  )
}

function isKind(kind: unknown): kind is OperationKind {
  return typeof kind === 'string' && Object.hasOwn(keyTypes, kind)
}

function isValue(value: unknown): boolean {
  return value === null || typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value)
}

function isObject(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

interface LocatedOperation {
  readonly operation: Operation
  readonly location: HistoryLocation
}

type Locator = (index: number) => HistoryLocation

/**
 * Validates each record, then their consistency per key and per client.
 * @throws HistoryError
 */
export function checkHistory(records: readonly unknown[], locate: Locator = byIndex): readonly Operation[] {
  const located: LocatedOperation[] = []
  for (let index = 0; index < records.length; index++) {
    const location = locate(index)
    located.push({ operation: checkOperation(records[index], location), location })
  }
  checkKeys(located)
  for (const clientOperations of groupBy(located, ({ operation }) => operation.client))
    checkClient(clientOperations)
  return records as readonly Operation[]
}

const byIndex: Locator = (index) => ({ line: null, index })

/** Rejects a key that is used as both a register and a list. */
function checkKeys(located: readonly LocatedOperation[]): void {
  const first = new Map<string, { kind: OperationKind; location: HistoryLocation }>()
  for (const { operation, location } of located) {
    const { key, kind } = operation
    const known = first.get(key)
    if (known === undefined) first.set(key, { kind, location })
    else if (keyTypes[known.kind] !== keyTypes[kind]) {
      const other = `${known.kind} (${describeLocation(known.location)}) made it a ${keyTypes[known.kind]}`
      const problem = `cannot use ${kind} on key ${describeValue(key)}: ${other}`
      throw new HistoryError(location, problem, 'Use different keys for registers and lists', kind)
    }
  }
}

/** Rejects overlapping operations of one client, which indicate a recording error. */
function checkClient(clientOperations: LocatedOperation[]): void {
  clientOperations.sort((a, b) => a.operation.invoked - b.operation.invoked || endOf(a) - endOf(b))
  let previous: LocatedOperation | null = null
  for (const current of clientOperations) {
    if (previous !== null && endOf(previous) > current.operation.invoked)
      throw overlapError(previous, current)
    previous = current
  }
}

function overlapError(previous: LocatedOperation, current: LocatedOperation): HistoryError {
  const { client, invoked } = current.operation
  const { returned } = previous.operation
  const outcome = returned === null ? 'never returned' : `returned at ${returned}`
  const problem = `client ${describeValue(client)} invoked an operation at ${invoked}, but its previous one (${describeLocation(previous.location)}) ${outcome}`
  const fix = 'Wait for each response, and use a new client id after an unknown outcome'
  return new HistoryError(current.location, problem, fix, client)
}

function endOf({ operation }: LocatedOperation): number {
  return operation.returned ?? Infinity
}

/** Groups items by key, preserving their order. */
export function groupBy<Item>(items: Iterable<Item>, keyOf: (item: Item) => unknown): Item[][] {
  const groups = new Map<unknown, Item[]>()
  for (const item of items) {
    const key = keyOf(item)
    const group = groups.get(key)
    if (group === undefined) groups.set(key, [item])
    else group.push(item)
  }
  return [...groups.values()]
}

/**
 * Parses NDJSON with one operation per line. Ignores blank lines and a byte order mark.
 * @throws HistoryError with the line number if the history is malformed
 */
export function parseHistory(text: string): readonly Operation[] {
  const records: unknown[] = []
  const lines: number[] = []
  for (const [i, line] of text
    .replace(/^\uFEFF/, '')
    .split('\n')
    .entries()) {
    if (line.trim() === '') continue
    records.push(parseLine(line, i + 1))
    lines.push(i + 1)
  }
  return checkHistory(records, (index) => ({ line: lines[index] ?? null, index }))
}

/** Serializes a history in the format that {@link parseHistory} reads. */
export function formatHistory(operations: readonly Operation[]): string {
  return operations.map((operation) => `${JSON.stringify(operation)}\n`).join('')
}

function parseLine(line: string, lineNumber: number): unknown {
  try {
    return JSON.parse(line)
  } catch (error) {
    const location = { line: lineNumber, index: null }
    const problem = `expected a JSON object, got ${describeValue(line.trim())}`
    throw new HistoryError(location, problem, 'Write one operation per line, as JSON', line, error)
  }
}

/** The part of an {@link Operation} that is known at invocation. */
export type Invocation = { readonly client: string | number; readonly key: string } & (
  | { readonly kind: 'read' | 'read-list' }
  | { readonly kind: 'write' | 'append'; readonly input: Value }
  | { readonly kind: 'cas'; readonly input: { readonly from: Value; readonly to: Value } }
)

/** An operation awaiting its response. Call one of the methods once, or neither if the outcome is unknown. */
export interface PendingOperation {
  /** Records a response. `read`, `read-list` and `cas` require an `output`. */
  complete(time: number, output?: Value | readonly Value[]): void
  /** Records that the operation has not taken effect and never will. */
  fail(time: number): void
}

/**
 * Records a history for {@link checkLinearizability}.
 *
 * @example
 * ```ts
 * import { HistoryRecorder } from 'quorate/testing'
 *
 * declare function get(key: string): Promise<string | null>
 *
 * const recorder = new HistoryRecorder()
 * const read = recorder.invoke({ client: 1, key: 'x', kind: 'read' }, performance.now())
 * const value = await get('x')
 * read.complete(performance.now(), value)
 * ```
 */
export class HistoryRecorder {
  readonly #operations: Operation[] = []

  /**
   * Records an invocation. Call it before sending the request.
   * @param time - See {@link OperationBase.invoked}.
   * @throws HistoryError if the invocation is malformed
   */
  invoke(invocation: Invocation, time: number): PendingOperation {
    const location = { line: null, index: this.#operations.length }
    const pending = checkOperation({ ...invocation, invoked: time, returned: null }, location)
    this.#operations.push(pending)
    const finish = (response: Partial<Record<string, unknown>>): void => {
      if (this.#operations[location.index] !== pending) {
        const fix = 'Call `complete` or `fail` only once'
        throw new HistoryError(location, 'the operation has already returned', fix, response['returned'])
      }
      this.#operations[location.index] = checkOperation({ ...pending, ...response }, location)
    }
    return {
      complete: (returned, output) => finish(output === undefined ? { returned } : { returned, output }),
      fail: (returned) => finish({ returned, failed: true }),
    }
  }

  /**
   * Returns the operations recorded so far, in invocation order.
   * @throws HistoryError if operations of one client overlap
   */
  operations(): readonly Operation[] {
    return checkHistory([...this.#operations])
  }
}
