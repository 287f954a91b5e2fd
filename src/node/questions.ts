/** What one node asks another on behalf of its callers, and the answers: beside the protocol, over `Transport.request`. */

import type { Status } from '../core/status.ts'
import type { ConfState, LogIndex, NodeId } from '../core/types.ts'
import { decodeProposals, proposeKind, putError, readError } from './batch-question.ts'
import { Cursor, Parts } from './bytes.ts'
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
  return new Parts().number(control).text(JSON.stringify(question)).done()
}

/** Throws where it is none. */
export function decodeQuestion(bytes: Uint8Array): Question {
  const cursor = new Cursor(bytes)
  const kind = cursor.number()
  if (kind === proposeKind) return { type: 'propose', proposals: decodeProposals(cursor) }
  if (kind !== control) throw new RangeError(`kind ${kind} is not known`)
  return JSON.parse(cursor.text()) as ControlQuestion
}

const answered = 0
/** All other errors are as those of proposals, whose kinds are higher. */
const incomplete = 1

export function encodeAnswer(answer: ConfState | NodeId | boolean | null): Uint8Array {
  return new Parts().number(answered).text(JSON.stringify(answer)).done()
}

type Incomplete = readonly [RefusalReason, string, Pick<Status, 'confState' | 'confIndex'>]

/** What an error becomes on its way to who has asked. */
export function encodeError(error: unknown): Uint8Array {
  if (!(error instanceof IncompleteChangeError)) return putError(new Parts(), error).done()
  const { reason, confState, confIndex } = error
  return new Parts()
    .number(incomplete)
    .text(JSON.stringify([reason, withoutFix(error), { confState, confIndex }]))
    .done()
}

/** What was answered. Throws the refusal, or that the outcome is unknown. */
export function decodeAnswer(bytes: Uint8Array, asked: NodeId): unknown {
  const cursor = new Cursor(bytes)
  const kind = cursor.number()
  if (kind === answered) return JSON.parse(cursor.text())
  if (kind !== incomplete) throw readError(kind, cursor, asked)
  const [reason, what, reached] = JSON.parse(cursor.text()) as Incomplete
  throw new IncompleteChangeError(reason, `node ${asked} has answered: ${what}`, reached)
}
