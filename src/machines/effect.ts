/**
 * The effect of a command, as the log stores it: a JSON array of the outcome, followed by the changes to machines. Rows and
 * results are in the encoding of the default codec, so a replica needs none of the application's code to apply them.
 */

import { decodeText, encodeText } from '../codec/bytes.ts'
import { describeCause, describeValue, unsupportedFormatError } from '../core/errors.ts'
import { parseValue, stringifyValue } from '../node/api/codecs.ts'
import { CommandRejectedError, HandlerError, withoutFix } from '../node/api/errors.ts'
import { createAllocator } from '../node/util/slab.ts'
import type { EncodedEvent } from './history.ts'
import type { Store, Write } from './store.ts'

/** The replicated rows of one machine. */
export interface MachineRows {
  store: Store
  /** The copy that a migration in progress converts. Queries do not see it. */
  staged: Store | null
}

/**
 * - `write`: changes the store.
 * - `stage`: changes the staged copy, which it creates if there is none.
 * - `publish`: like `stage`, and then replaces the store with the copy.
 * - `discard`: drops the staged copy, and changes the store.
 */
const changeTypes = ['write', 'stage', 'publish', 'discard'] as const

export type Change = readonly [
  machine: string,
  type: (typeof changeTypes)[number],
  writes: readonly Write[],
  events: readonly EncodedEvent[],
]

/** The encoded result, the encoded reason, message and details of a rejection, or a failure of the command. */
export type Outcome = string | readonly [rejection: string] | Failure

interface Failure {
  readonly reason: HandlerError['reason']
  readonly problem: string
}

/** The draft of a leader and the state of every replica change only through this function, so they cannot differ. */
export function applyChange(rows: MachineRows, [, type, writes]: Change): void {
  if (!changeTypes.includes(type))
    throw unsupportedFormatError(`Cannot apply an effect of the unknown type ${describeValue(type)}`)
  if (type === 'write' || type === 'discard') rows.store.apply(writes)
  else (rows.staged ??= rows.store.clone()).apply(writes)
  if (type === 'publish') rows.store = rows.staged as Store
  if (type === 'publish' || type === 'discard') rows.staged = null
}

/** @throws UsageError if the default codec cannot encode the result */
export function toOutcome(result: unknown): Outcome {
  return result === undefined ? '' : stringifyValue(result)
}

export function toRejection({ reason, message, details }: CommandRejectedError): Outcome {
  try {
    return [stringifyValue([reason, message, details])]
  } catch (error) {
    return [stringifyValue([reason, `${message} (the details were dropped: ${describeCause(error)})`])]
  }
}

export function toFailure(error: HandlerError): Outcome {
  return { reason: error.reason, problem: withoutFix(error) }
}

/** @throws CommandRejectedError or HandlerError if that is the outcome */
export function resultOf(outcome: Outcome): unknown {
  if (typeof outcome === 'string') return outcome === '' ? undefined : parseValue(outcome)
  if ('problem' in outcome) throw new HandlerError(outcome.reason, outcome.problem)
  const [reason, message, details] = parseValue(outcome[0]) as [string, string, unknown]
  throw new CommandRejectedError(reason, { message, details })
}

const allocate = /* @__PURE__ */ createAllocator()
const textEncoder = /* @__PURE__ */ new TextEncoder()

export function encodeEffect(outcome: Outcome, changes: readonly Change[]): Uint8Array {
  const text = JSON.stringify([outcome, ...changes])
  // Only ASCII text fits. It takes a part of a slab, whereas `encodeText` allocates a buffer each time.
  const bytes = allocate(text.length)
  return textEncoder.encodeInto(text, bytes).read === text.length ? bytes : encodeText(text)
}

export function decodeEffect(bytes: Uint8Array): [outcome: Outcome, ...changes: Change[]] {
  return JSON.parse(decodeText(bytes)) as [Outcome, ...Change[]]
}
