/**
 * Many proposals in one question to the leader, and what came of each in one answer: beside the protocol, over `Transport.request`.
 *
 * The question is a byte 0 and the proposals, each with its length before it. The answer is as many parts, each one of
 *
 *     0  index, term, and the result with its length before it
 *     1  index, term: a session was opened, or whatever else has no result
 *     2  index, term: the session is not open, or has that answer already
 *     3  refused: reason, message, and the leader or 0
 *     4  nobody knows: message
 */

import type { NodeId } from '../core/types.ts'
import type { Outcome } from './applier.ts'
import { Cursor, Parts } from './bytes.ts'
import { describeCause, RaftError } from '../core/errors.ts'
import { unseal } from './envelope.ts'
import { OutcomeUnknownError, RefusedError, type RefusalReason, withoutFix } from './errors.ts'
import type { Done } from './proposal.ts'
import type { Codec } from './state-machine.ts'

/** In one question: their results have to fit into one answer. */
export const mostProposals = 64

/** The first byte of such a question. */
export const proposeKind = 0

const withResult = 0
const withoutResult = 1
const noSession = 2
const refused = 3
const unknown = 4

export function encodeProposals(proposals: readonly { readonly data: Uint8Array }[]): Uint8Array {
  let size = 1
  for (const { data } of proposals) size += data.length + 4
  const parts = new Parts(size).number(proposeKind)
  for (const { data } of proposals) parts.bytes(data)
  return parts.done()
}

/**
 * The proposals behind the first byte. Throws RangeError where they are none: what cannot be read once it is in the log stops every node.
 */
export function decodeProposals(cursor: Cursor): readonly Uint8Array[] {
  const proposals: Uint8Array[] = []
  while (!cursor.isAtEnd) {
    const data = cursor.bytes()
    unseal(data)
    if (proposals.push(data) > mostProposals) throw new RangeError('too many proposals')
  }
  return proposals
}

/** What came of one proposal, as the asked node tells it. */
export type AnsweredProposal = Done<Outcome<Uint8Array>> | Error

/**
 * Writes what came of one.
 * @param limit - bytes of the answer to all: beyond, a result is left out, and nobody else has to do without his
 */
export function putDone<Result>(
  parts: Parts,
  { outcome, index, term }: Done<Outcome<Result>>,
  results: Codec<Result>,
  limit: number,
): void {
  let result: Uint8Array | null = null
  try {
    if (outcome.type === 'result') result = results.encode(outcome.result)
    if (result !== null && parts.done().length + result.length > limit)
      throw new RangeError('the answer is too long')
  } catch (error) {
    // It is done, and cannot be told: no reason for a leader to stop.
    putError(parts, new Error(`its result cannot be written: ${describeCause(error)}`))
    return
  }
  const kind = outcome.type === 'session-expired' ? noSession : withoutResult
  parts
    .number(result === null ? kind : withResult)
    .number(index)
    .number(term)
  if (result !== null) parts.bytes(result)
}

/** Whatever is no refusal, nobody knows the outcome of. */
export function putError(parts: Parts, error: unknown): Parts {
  if (!(error instanceof RefusedError))
    return parts.number(unknown).text(error instanceof RaftError ? withoutFix(error) : describeCause(error))
  const { reason, leader } = error
  return parts
    .number(refused)
    .text(reason)
    .text(withoutFix(error))
    .number(leader ?? 0)
}

/** Throws RangeError where the bytes are no such answer. */
export function decodeProposed(bytes: Uint8Array, asked: NodeId): readonly AnsweredProposal[] {
  const cursor = new Cursor(bytes)
  const answers: AnsweredProposal[] = []
  while (!cursor.isAtEnd) answers.push(readAnswer(cursor, asked))
  return answers
}

function readAnswer(cursor: Cursor, asked: NodeId): AnsweredProposal {
  const kind = cursor.number()
  if (kind > noSession) return readError(kind, cursor, asked)
  const index = cursor.number()
  const term = cursor.number()
  if (kind === withResult) return { outcome: { type: 'result', result: cursor.bytes() }, index, term }
  return { outcome: { type: kind === withoutResult ? 'nothing' : 'session-expired' }, index, term }
}

/** What {@link putError} has written, behind its kind. */
export function readError(kind: number, cursor: Cursor, asked: NodeId): Error {
  if (kind === unknown) return new OutcomeUnknownError(`Node ${asked} does not know: ${cursor.text()}`)
  if (kind !== refused) throw new RangeError(`kind ${kind} is not known`)
  const reason = cursor.text() as RefusalReason
  const message = cursor.text()
  const leader = cursor.number()
  return new RefusedError(reason, `Node ${asked} refused: ${message}`, leader === 0 ? null : leader)
}
