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
import { ByteReader, ByteWriter } from '../codec/bytes.ts'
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
  const writer = new ByteWriter(size).uvarint(proposeKind)
  for (const { data } of proposals) writer.bytes(data)
  return writer.view()
}

/**
 * The proposals behind the first byte. Throws RangeError where they are none: what cannot be read once it is in the log stops every node.
 */
export function decodeProposals(reader: ByteReader): readonly Uint8Array[] {
  const proposals: Uint8Array[] = []
  while (!reader.isAtEnd) {
    const data = reader.bytes()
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
  writer: ByteWriter,
  { outcome, index, term }: Done<Outcome<Result>>,
  results: Codec<Result>,
  limit: number,
): void {
  let result: Uint8Array | null = null
  try {
    if (outcome.type === 'result') result = results.encode(outcome.result)
    if (result !== null && writer.length + result.length > limit)
      throw new RangeError('the response is too large')
  } catch (error) {
    // It is done, and cannot be told: no reason for a leader to stop.
    putError(writer, new Error(`the result cannot be encoded: ${describeCause(error)}`))
    return
  }
  const kind = outcome.type === 'session-expired' ? noSession : withoutResult
  writer
    .uvarint(result === null ? kind : withResult)
    .uvarint(index)
    .uvarint(term)
  if (result !== null) writer.bytes(result)
}

/** Whatever is no refusal, nobody knows the outcome of. */
export function putError(writer: ByteWriter, error: unknown): ByteWriter {
  if (!(error instanceof RefusedError))
    return writer.uvarint(unknown).text(error instanceof RaftError ? withoutFix(error) : describeCause(error))
  const { reason, leader } = error
  return writer
    .uvarint(refused)
    .text(reason)
    .text(withoutFix(error))
    .uvarint(leader ?? 0)
}

/** Throws RangeError where the bytes are no such answer. */
export function decodeProposed(bytes: Uint8Array, asked: NodeId): readonly AnsweredProposal[] {
  const reader = new ByteReader(bytes, RangeError)
  const answers: AnsweredProposal[] = []
  while (!reader.isAtEnd) answers.push(readAnswer(reader, asked))
  return answers
}

function readAnswer(reader: ByteReader, asked: NodeId): AnsweredProposal {
  const kind = reader.uvarint()
  if (kind > noSession) return readError(kind, reader, asked)
  const index = reader.uvarint()
  const term = reader.uvarint()
  if (kind === withResult) return { outcome: { type: 'result', result: reader.bytes() }, index, term }
  return { outcome: { type: kind === withoutResult ? 'nothing' : 'session-expired' }, index, term }
}

/** What {@link putError} has written, behind its kind. */
export function readError(kind: number, reader: ByteReader, asked: NodeId): Error {
  if (kind === unknown)
    return new OutcomeUnknownError(`Node ${asked} could not report the outcome: ${reader.text()}`)
  if (kind !== refused) throw new RangeError(`unknown type ${kind}`)
  const reason = reader.text() as RefusalReason
  const message = reader.text()
  const leader = reader.uvarint()
  return new RefusedError(reason, `Node ${asked} refused: ${message}`, leader === 0 ? null : leader)
}
