/**
 * Reduces the issues of a schema to what is safe to send and to log. The original issues refer to the input,
 * and may quote the input.
 */

import type { UsageError } from '../../base/errors.ts'

export type Issue = NonNullable<UsageError['issues']>[number]

interface LibraryIssue {
  readonly message: string
  readonly path?: readonly (PropertyKey | { readonly key: unknown })[] | undefined
  /** The text with which Valibot quotes the value, which an earlier step may have transformed. */
  readonly received?: unknown
  /** The text with which ArkType quotes the value. */
  readonly actual?: unknown
}

const limits = { issues: 20, messageLength: 300, keys: 10, keyLength: 64 }

export function toIssues(issues: readonly LibraryIssue[], input: unknown): Issue[] {
  // ArkType uses subclasses of Array, which `map` would keep and the codec would refuse.
  return [...issues].slice(0, limits.issues).map((issue) => {
    const keys = Array.from(issue.path ?? [], (one) => keyToText(typeof one === 'object' ? one.key : one))
    // The part of the input at the issue's path is the invalid value.
    const value = keys.reduce((parent, key) => (parent as Record<string, unknown> | null)?.[key], input)
    const path = keys.slice(0, limits.keys).map((key) => key.slice(0, limits.keyLength))
    return { message: withoutValue(issue, value).slice(0, limits.messageLength), path }
  })
}

/** The key of a Map may be any value, so only strings and numbers are shown. */
function keyToText(key: unknown): string {
  return typeof key === 'string' || typeof key === 'number' ? String(key) : '…'
}

/** Returns the message of an issue without the quotations of the invalid value. */
function withoutValue({ message, received, actual }: LibraryIssue, value: unknown): string {
  let text = typeof message === 'string' ? message : 'Invalid value'
  // Valibot ends its message with the value, as in `Expected number but received "abc"`.
  if (typeof received === 'string' && received !== 'undefined' && text.endsWith(` ${received}`))
    text = `${text.slice(0, -received.length)}…`
  // ArkType 2 quotes the value in parentheses: before the problem, as in `(-5) must be…`, or after it, as in
  // `must be positive (was -5)`. A union repeats the second form for each branch, so the rest of the message
  // is cut. `(was missing)` quotes no value, and is kept.
  if (typeof actual === 'string')
    text = text.replace(`(${actual}) `, '').replace(/ \((was|SyntaxError:) (?!missing\)).*/s, '')
  // Converting a huge bigint to text would take seconds, so a bigint is converted only if it could fit into
  // the message. A decimal digit holds less than 4 bits.
  const isShortBigInt = typeof value === 'bigint' && BigInt.asIntN(4 * text.length, value) === value
  const quoted = isShortBigInt || ['string', 'number'].includes(typeof value) ? String(value) : ''
  // For other libraries and custom messages, the value itself is replaced. A value of fewer than four
  // characters is left, because it would also match ordinary words and limits.
  if (quoted.length < 4 || quoted.length > text.length) return text
  return text.replaceAll(quoted, '…').replaceAll(JSON.stringify(quoted).slice(1, -1), '…')
}
