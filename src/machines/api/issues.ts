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
  // ArkType 2 quotes it in parentheses, as in `must be positive (was -5)`, once for each branch of a union.
  if (typeof actual === 'string')
    text = text.replace(`(${actual}) `, '').replace(/ \((was|SyntaxError:) (?!missing\)).*/s, '')
  // The message cannot contain a longer value, and the conversion of a huge bigint would take seconds.
  const isShortBigInt = typeof value === 'bigint' && BigInt.asIntN(4 * text.length, value) === value
  const quoted = isShortBigInt || ['string', 'number'].includes(typeof value) ? String(value) : ''
  // For other libraries and custom messages, the value itself is replaced. A value of fewer than four
  // characters is left, because it would also match ordinary words and limits.
  if (quoted.length < 4 || quoted.length > text.length) return text
  return text.replaceAll(quoted, '…').replaceAll(JSON.stringify(quoted).slice(1, -1), '…')
}
