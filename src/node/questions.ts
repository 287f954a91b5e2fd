/** What one node asks another on behalf of its callers, and the answers: beside the protocol, over `Transport.request`. */

import type { Status } from '../core/status.ts'
import type { ConfState, LogIndex, NodeId } from '../core/types.ts'
import { decodeProposals, proposeKind, putError, readError } from './batch-question.ts'
import { ByteReader, ByteWriter } from '../codec/bytes.ts'
import type { MembershipChange } from './membership.ts'
import { IncompleteChangeError, type RefusalReason, withoutFix } from './errors.ts'

/** A question, to the leader but for the last. */
export type Question =
  /** "Propose these entries, and answer with what came of each." */
  | { readonly type: 'propose'; readonly proposals: readonly Uint8Array[] }
  | {
      readonly type: 'changeMembership'
      readonly change: MembershipChange
      readonly expectedConfIndex: LogIndex | null
      readonly timeoutMs: number
    }
  | { readonly type: 'transfer'; readonly target: NodeId | null; readonly timeoutMs: number }
  /** "Have I taken part in this group?" To anybody, not only the leader. */
  | { readonly type: 'isKnown' }

const control = 1

/** A question about anything else than proposals. */
export type ControlQuestion = Exclude<Question, { readonly type: 'propose' }>

export function encodeQuestion(question: ControlQuestion): Uint8Array {
  return new ByteWriter().uvarint(control).text(JSON.stringify(question)).view()
}

/** Throws where it is none. */
export function decodeQuestion(bytes: Uint8Array): Question {
  const reader = new ByteReader(bytes, RangeError)
  const kind = reader.uvarint()
  if (kind === proposeKind) return { type: 'propose', proposals: decodeProposals(reader) }
  if (kind !== control) throw new RangeError(`unknown type ${kind}`)
  return JSON.parse(reader.text()) as ControlQuestion
}

const answered = 0
/** All other errors are as those of proposals, whose kinds are higher. */
const incomplete = 1

export function encodeAnswer(answer: ConfState | NodeId | boolean | null): Uint8Array {
  return new ByteWriter().uvarint(answered).text(JSON.stringify(answer)).view()
}

type Incomplete = readonly [RefusalReason, string, Pick<Status, 'confState' | 'confIndex'>]

/** What an error becomes on its way to who has asked. */
export function encodeError(error: unknown): Uint8Array {
  if (!(error instanceof IncompleteChangeError)) return putError(new ByteWriter(), error).view()
  const { reason, confState, confIndex } = error
  return new ByteWriter()
    .uvarint(incomplete)
    .text(JSON.stringify([reason, withoutFix(error), { confState, confIndex }]))
    .view()
}

/** What was answered. Throws the refusal, or that the outcome is unknown. */
export function decodeAnswer(bytes: Uint8Array, asked: NodeId): unknown {
  const reader = new ByteReader(bytes, RangeError)
  const kind = reader.uvarint()
  if (kind === answered) return JSON.parse(reader.text())
  if (kind !== incomplete) throw readError(kind, reader, asked)
  const [reason, what, reached] = JSON.parse(reader.text()) as Incomplete
  throw new IncompleteChangeError(reason, `Node ${asked} responded: ${what}`, reached)
}
