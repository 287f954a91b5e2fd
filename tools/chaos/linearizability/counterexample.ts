/** Shrinks a non-linearizable history to a small counterexample and formats it as a timeline. */

import { checkKey } from './check-key.ts'
import { describeOperation, type Operation, show, type Value } from './history.ts'
import { relevantOperations } from './register.ts'

/** A counterexample for a key that is not linearizable. */
export interface Violation {
  readonly key: string
  /** The first operation whose response makes the history non-linearizable. */
  readonly violating: Operation
  /** Number of operations on the key that completed before the violating operation. */
  readonly completedBefore: number
  /**
   * A small, not always minimal, set of operations with no linearization, sorted by invocation time. It
   * includes the violating operation. Later or irrelevant responses are omitted.
   */
  readonly window: readonly Operation[]
  /**
   * A linearization of `window` without the violating operation's response. Empty if none was found within
   * the budget.
   */
  readonly order: readonly Operation[]
  /** Observations that help to diagnose the violation, one sentence each. */
  readonly hints: readonly string[]
  /** A human-readable report with a timeline. */
  readonly text: string
}

/** Total work allowed for shrinking one counterexample. */
const limits = { checks: 1000, placements: 2_000_000 }

/**
 * Builds the counterexample for a key that is not linearizable.
 * @param operations - All operations on the key.
 * @param placements - The cost of the original check, which scales the budget of each shrink attempt.
 */
export function explainViolation(operations: readonly Operation[], placements: number): Violation {
  const isViolation = boundedCheck(10_000 + 2 * placements)
  const completed = operations.filter((op) => op.returned !== null && op.failed !== true)
  completed.sort((a, b) => (a.returned as number) - (b.returned as number))
  const completedBefore = longestPrefix(operations, completed, isViolation)
  const violating = completed[completedBefore] as Operation
  const items = historyAt(operations, completed.slice(0, completedBefore + 1)).map((op): ShrinkItem => ({
    shown: op,
    checked: op,
    isViolating: op === violating,
  }))
  const remaining = [...shrink(items, isViolation)].sort((a, b) => a.shown.invoked - b.shown.invoked)
  const window = remaining.map(({ shown }) => shown)
  const relaxed = remaining.map(({ shown, isViolating }) => (isViolating ? withoutResponse(shown) : shown))
  const order = checkKey(relaxed, limits.placements, 'search').order ?? []
  const hints = hintsOf(violating, order, operations)
  const originals = new Set(operations)
  if (window.some((op) => op.returned === null && !originals.has(op)))
    hints.push('A question mark stands for a response that came later or is irrelevant.')
  const text = formatReport({
    violating,
    completedBefore,
    rows: remaining.map(({ shown, isViolating }) => ({ operation: shown, isViolating })),
    order,
    hints,
  })
  return { key: violating.key, violating, completedBefore, window, order, hints, text }
}

/** Returns the length of the longest linearizable prefix of `completed`, by binary search. */
function longestPrefix(
  operations: readonly Operation[],
  completed: readonly Operation[],
  isViolation: IsViolation,
): number {
  let lo = 0
  let hi = completed.length
  // Invariant: the first `hi` responses contain a violation; none was found in the first `lo`.
  while (hi - lo > 1) {
    const middle = Math.floor((lo + hi) / 2)
    if (isViolation(historyAt(operations, completed.slice(0, middle)))) hi = middle
    else lo = middle
  }
  return hi - 1
}

/** Returns the history as it stood at the last response in `prefix`. */
function historyAt(operations: readonly Operation[], prefix: readonly Operation[]): Operation[] {
  const completed = new Set(prefix)
  const now = prefix.at(-1)?.returned ?? -Infinity
  return operations
    .filter((op) => op.failed !== true && op.invoked <= now)
    .map((op) => (completed.has(op) ? op : withoutResponse(op)))
}

/**
 * Returns a violation test that spends at most `budget` per call, and returns `false` once `limits` is
 * reached.
 */
function boundedCheck(budget: number): IsViolation {
  let checks = 0
  let placements = 0
  return (operations) => {
    if (checks >= limits.checks || placements >= limits.placements) return false
    const result = checkKey(operations, Math.min(budget, limits.placements - placements))
    checks++
    placements += result.placements
    return result.outcome === 'none'
  }
}

interface ShrinkItem {
  /** The operation to display. */
  readonly shown: Operation
  /** The operation to check: `shown`, possibly without its response. */
  readonly checked: Operation
  readonly isViolating: boolean
}

/** Returns `true` only if the operations are definitely not linearizable. */
type IsViolation = (operations: readonly Operation[]) => boolean

/**
 * Simplifies the history for as long as it remains a violation. Each step only removes constraints, so a
 * violation in the result implies one in the original:
 * - A read-only operation is removed.
 * - A write loses its response, so it may or may not take effect.
 */
function shrink(items: readonly ShrinkItem[], isViolation: IsViolation): readonly ShrinkItem[] {
  const accepts = (candidate: readonly ShrinkItem[]): boolean =>
    isViolation(candidate.map(({ checked }) => checked))
  let remaining = items
  removeInChunks(remaining, (chunk) => {
    const weaker = weaken(remaining, new Set(chunk))
    if (!accepts(weaker)) return false
    remaining = weaker
    return true
  })
  // A cas mismatch may be explained only by a write whose response was removed, so show such writes as
  // pending.
  const isStrict = remaining.some(({ shown }) => shown.kind === 'cas' && shown.output === false)
  return isStrict
    ? remaining.map(({ checked, isViolating }) => ({ shown: checked, checked, isViolating }))
    : remaining
}

export function withoutResponse(operation: Operation): Operation {
  if (operation.returned === null) return operation
  const { output: _, ...pending } = { output: null, ...operation, returned: null }
  return pending
}

/** Offers halves, then quarters, down to single items, to `accepts`. Accepted items are not offered again. */
function removeInChunks(
  items: readonly ShrinkItem[],
  accepts: (chunk: readonly ShrinkItem[]) => boolean,
): void {
  let remaining = items
  for (let size = Math.ceil(items.length / 2); remaining.length > 0; size = Math.ceil(size / 2)) {
    const kept: ShrinkItem[] = []
    for (let lo = 0; lo < remaining.length; lo += size) {
      const chunk = remaining.slice(lo, lo + size)
      if (!accepts(chunk)) for (const item of chunk) kept.push(item)
    }
    remaining = kept
    if (size === 1) return
  }
}

function weaken(items: readonly ShrinkItem[], chunk: ReadonlySet<ShrinkItem>): readonly ShrinkItem[] {
  const remaining: ShrinkItem[] = []
  for (const item of items) {
    if (item.isViolating || !chunk.has(item)) remaining.push(item)
    else if (!isReadOnly(item.checked)) remaining.push({ ...item, checked: withoutResponse(item.checked) })
  }
  const useful = new Set(
    relevantOperations(
      remaining.map(({ checked }) => checked),
      true,
    ),
  )
  return remaining.filter(({ checked, isViolating }) => isViolating || useful.has(checked))
}

function isReadOnly(operation: Operation): boolean {
  return operation.kind === 'read' || (operation.kind === 'cas' && operation.output === false)
}

/**
 * Returns diagnostic hints about the violating operation.
 * @param order - A linearization of the rest of the window.
 * @param operations - All operations on the key, including failed ones.
 */
function hintsOf(
  violating: Operation,
  order: readonly Operation[],
  operations: readonly Operation[],
): string[] {
  const value = valueSeen(violating)
  const origin = value === null ? null : originHint(value, violating, operations)
  return [...(origin === null ? [] : [origin]), ...(order.length > 0 ? [finalStateHint(order)] : [])]
}

/** Returns a hint if no write could have produced `value` before the violating operation returned. */
function originHint(value: Value, violating: Operation, operations: readonly Operation[]): string | null {
  const sources = operations.filter((op) => writes(op, value))
  const effective = sources.filter(({ failed }) => failed !== true)
  if (effective.some(({ invoked }) => invoked <= (violating.returned as number))) return null
  const first = effective[0] ?? sources[0]
  if (first === undefined) return `No operation wrote ${show(value)}.`
  const client = `client ${String(first.client)}`
  if (first.failed === true)
    return `The ${first.kind} of ${show(value)} by ${client} failed, so it must not take effect.`
  return `The ${first.kind} of ${show(value)} by ${client} was not invoked until ${first.invoked}.`
}

function finalStateHint(order: readonly Operation[]): string {
  let current: Value = null
  for (const op of order) {
    if (op.kind === 'write') current = op.input
    else if (op.kind === 'cas' && op.output !== false && op.input.from === current) current = op.input.to
  }
  return `The register then holds ${show(current)}.`
}

/** Returns the value that the operation observed, or `null` if it observed none or the initial one. */
function valueSeen(violating: Operation): Value {
  if (violating.kind === 'read') return violating.output ?? null
  return violating.kind === 'cas' && violating.output === true ? violating.input.from : null
}

function writes(operation: Operation, value: Value): boolean {
  if (operation.kind === 'write') return operation.input === value
  return operation.kind === 'cas' && operation.output !== false && operation.input.to === value
}

interface Report {
  readonly violating: Operation
  readonly completedBefore: number
  /** Sorted by invocation time. */
  readonly rows: readonly { readonly operation: Operation; readonly isViolating: boolean }[]
  readonly order: readonly Operation[]
  readonly hints: readonly string[]
}

const maxRows = 24

function formatReport({ violating, completedBefore, rows, order, hints }: Report): string {
  const key = show(violating.key)
  const lines = [
    `Key ${key} is not linearizable: no order explains ${rows.length === 1 ? 'this operation' : `these ${rows.length} operations`}.`,
    '',
    ...drawRows(rows),
    '',
  ]
  if (order.length > 0) lines.push(`  A valid order for the others: ${describeOrder(order)}.`)
  lines.push(...hints.map((hint) => `  ${hint}`))
  lines.push(
    `  The marked operation returned at ${String(violating.returned)}. Until then the key was linearizable (${completedBefore} completed).`,
  )
  return lines.join('\n')
}

/** Draws one row per operation. Distinct timestamps are evenly spaced, not to scale. */
function drawRows(rows: Report['rows']): string[] {
  let excess = rows.length - maxRows
  const shown = rows.filter(({ isViolating }) => isViolating || excess-- <= 0)
  const times = new Set(
    shown.flatMap(({ operation }) => [operation.invoked, operation.returned ?? operation.invoked]),
  )
  const sorted = [...times].sort((a, b) => a - b)
  const width = sorted.length > 16 ? 2 : 4
  const columns = new Map(sorted.map((time, i) => [time, i * width]))
  const end = sorted.length * width
  const names = shown.map(({ operation }) => `client ${String(operation.client)}`)
  const texts = shown.map(({ operation }) => describeOperation(operation))
  const [nameWidth, textWidth] = [widest(names), widest(texts)]
  const lines = shown.map(({ operation, isViolating }, i) => {
    const bar = drawBar(operation, columns, end, isViolating ? '=' : '-')
    const label = `  ${names[i]?.padEnd(nameWidth)}  ${texts[i]?.padEnd(textWidth)}`
    return `${label}  ${isViolating ? `${bar.padEnd(end + 1)} <- cannot be placed` : bar}`
  })
  return shown.length === rows.length
    ? lines
    : [`  (${rows.length - shown.length} earlier operations)`, ...lines]
}

/** Draws a bar from invocation to response, ending in `?` if there is no response. */
function drawBar(
  operation: Operation,
  columns: ReadonlyMap<number, number>,
  end: number,
  line: string,
): string {
  const from = columns.get(operation.invoked) ?? 0
  if (operation.returned === null) return `${' '.repeat(from)}|${line.repeat(Math.max(0, end - from - 1))}?`
  const to = columns.get(operation.returned) ?? from
  return `${' '.repeat(from)}|${to > from ? `${line.repeat(to - from - 1)}|` : ''}`
}

/** Lists only the last six operations, which are the closest to the violating operation. */
function describeOrder(order: readonly Operation[]): string {
  const texts = order.slice(-6).map((op) => `${describeOperation(op)} (client ${String(op.client)})`)
  return `${order.length > 6 ? `${order.length - 6} others, ` : ''}${texts.join(', ')}`
}

function widest(texts: readonly string[]): number {
  return Math.max(0, ...texts.map((text) => text.length))
}
