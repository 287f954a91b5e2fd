/** Canonical text for application values, used both to compare them and to show them. */

import { Buffer } from 'node:buffer'
import { types } from 'node:util'
import { CommandRejectedError } from '../../../src/common/api/errors.ts'
import type { Status } from '../../../src/core/status.ts'

/**
 * Returns text that is equal for structurally equal values. It ignores classes, methods, and the order of
 * properties, map entries and set elements.
 */
export function describe(value: unknown, ancestors: unknown[] = []): string {
  if (typeof value === 'string') return JSON.stringify(value)
  if (typeof value === 'bigint') return `${value}n`
  if (typeof value === 'function') return 'function'
  if (typeof value !== 'object' || value === null) return String(value)
  if (ancestors.includes(value)) return 'circular'
  if (ArrayBuffer.isView(value))
    return `bytes ${JSON.stringify(Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString('latin1'))}`
  if (types.isDate(value)) return `Date(${value.getTime()})`
  if (value instanceof CommandRejectedError)
    return `rejection ${describe([value.reason, value.message, value.details], ancestors)}`
  if (Error.isError(value)) return `${value.name}(${JSON.stringify(value.message)})`
  ancestors.push(value)
  const inner = (item: unknown): string => describe(item, ancestors)
  let text: string
  if (Array.isArray(value)) text = `[${value.map(inner).join(', ')}]`
  else if (types.isSet(value)) text = `Set ${unordered(Array.from(value, inner))}`
  else if (types.isMap(value))
    text = `Map ${unordered(Array.from(value, ([key, item]) => `${inner(key)} => ${inner(item)}`))}`
  else {
    const fields = Object.entries(value).filter(([, item]) => typeof item !== 'function')
    text = unordered(fields.map(([key, item]) => `${key}: ${inner(item)}`))
  }
  ancestors.pop()
  return text
}

function unordered(items: string[]): string {
  return items.length === 0 ? '{}' : `{ ${items.sort().join(', ')} }`
}

export function describeStatus({
  role,
  term,
  leader,
  lastIndex,
  commit,
  applied,
  confState,
}: Status): string {
  const { voters, votersOutgoing, learners } = confState
  return (
    `${role} in term ${term}, leader ${leader}, last ${lastIndex}, commit ${commit}, applied ${applied}, ` +
    `voters [${voters.join()}], outgoing [${votersOutgoing.join()}], learners [${learners.join()}]`
  )
}

const maxShownLength = 300

/** Shortens text to the part around `position`. */
export function excerpt(text: string, position = 0): string {
  const start = text.length <= maxShownLength ? 0 : Math.max(0, position - maxShownLength / 2)
  const end = start + maxShownLength
  return `${start > 0 ? '…' : ''}${text.slice(start, end)}${end < text.length ? '…' : ''}`
}

/** Formats two labeled texts on separate lines, shortened to the part in which they start to differ. */
export function showDifference(first: readonly [string, string], second: readonly [string, string]): string {
  let position = 0
  while (position < first[1].length && first[1][position] === second[1][position]) position++
  const width = Math.max(first[0].length, second[0].length) + 1
  return [first, second]
    .map(([label, text]) => `\n  ${`${label}:`.padEnd(width)} ${excerpt(text, position)}`)
    .join('')
}
