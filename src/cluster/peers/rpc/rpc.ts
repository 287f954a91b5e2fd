/**
 * The requests between nodes outside the Raft protocol: their fields, their responses, the validation of
 * both, and how each is delivered. `rpc-client.ts` sends them, and `operations/rpc-server.ts` serves them.
 *
 * A request is a JSON object. *Payloads* are byte arrays that follow it (`request-envelope.ts`).
 */

import { isNodeId, isObject, isUint } from '../../../base/validate.ts'
import type { ConfState, LogIndex, NodeId, Term } from '../../../core/types.ts'
import { validateConfState } from '../../../core/validate.ts'
import { isMemberList, isMemberName, type Member } from '../../api/members.ts'
import { isRequestedChange, type RequestedChange } from '../../state/membership-change.ts'
import type { Fields } from '../identity/fields.ts'
import { type Hello, isHello } from '../identity/hello.ts'
import { type EncodedRefusal, isRefusal } from './command-refusal.ts'
import { isMemberReport, isReportResponse, type MemberReport, type ReportResponse } from './member-report.ts'

/**
 * Identifies a request by the sending process and its sequence number there. `oldest` is the lowest sequence
 * number for which that process still awaits a response from the recipient, which may forget earlier ones.
 */
export type RequestId = readonly [process: number, sequence: number, oldest: number]

/** A part of a snapshot transfer. The payloads are the data at `offset`. */
export interface SnapshotRequest {
  readonly type: 'snapshot'
  /** Identifies the transfer. */
  readonly transfer: number
  /** The sender's term. */
  readonly term: Term
  /** The index of the snapshot. */
  readonly index: LogIndex
  readonly offset: number
  /**
   * In the last request, the remaining fields of the core's MsgSnap; otherwise `null`. `session` is the
   * leader's replication session, and `term` is the term of the snapshot's last entry.
   */
  readonly last: {
    readonly session: number | null
    readonly term: Term
    readonly confState: ConfState
  } | null
}

/** Appends the payloads as entries, if the recipient is the leader of `term`. */
export interface ProposeRequest {
  readonly type: 'propose'
  readonly term: Term
  readonly priority?: 'high' | undefined
}

/**
 * Of the submitted operations that were not refused, the leader has appended a prefix, in order and at
 * consecutive indexes. The leader has not appended the remaining operations, and never will.
 */
export interface ProposeResponse {
  /** The index of the first entry, if there is one. */
  readonly index: LogIndex
  /**
   * The number of operations in each entry. Without these, a proposer that has restored a snapshot could not
   * tell which of its commands the snapshot includes, and would repeat an applied command.
   */
  readonly entrySizes: readonly number[]
  readonly refusals: readonly EncodedRefusal[]
  /** The average time for which the leader has run each command. */
  readonly evaluationMs: number
}

/**
 * Responds once the recipient could take over as leader from the sender. `index` is the sender's applied
 * index. The recipient cannot campaign until it has applied the configuration at `confIndex`. `elapsed` is
 * how long the cluster has run, which the next leader continues to count.
 */
export interface ReadyToLeadRequest {
  readonly type: 'readyToLead'
  readonly index: LogIndex
  readonly confIndex: LogIndex
  readonly elapsed: number
}

const clearances = ['start', 'leave', 'eviction'] as const

/**
 * What a member asks the leader for: permission to become ready (`start`) or to leave (`leave`), or its
 * removal once leaving is permitted (`eviction`).
 */
export type Clearance = (typeof clearances)[number]

/** `RpcClient` adds the `id` when it sends the request. */
export type RpcRequest = RequestFields & { readonly id?: RequestId }

type RequestFields =
  /** Asks what has become of the unanswered request `id`. `term` is {@link leaderTermOf} that request. */
  | { readonly type: 'poll'; readonly id: RequestId; readonly term: Term | undefined }
  /** Lets two nodes check that they belong to the same cluster. */
  | { readonly type: 'hello'; readonly hello: Hello }
  /** Asks the leader to add the sender as a learner, in place of any dead member with the same name. */
  | {
      readonly type: 'join'
      /** A checksum that identifies the cluster to join. */
      readonly cluster: number
      readonly name: string
      readonly address: string
      readonly timeoutMs: number
    }
  | ProposeRequest
  | SnapshotRequest
  /**
   * Responds once the recipient has applied `index`. `isPromotion` means that the recipient is to become a
   * voter, so it refuses if it is leaving.
   */
  | { readonly type: 'applied'; readonly index: LogIndex; readonly isPromotion?: true }
  /** The periodic exchange of health and progress. */
  | { readonly type: 'report'; readonly report: MemberReport }
  | ReadyToLeadRequest
  | { readonly type: 'clearance'; readonly clearance: Clearance }
  | {
      readonly type: 'transferLeadership'
      readonly term: Term
      readonly target: NodeId | null
      readonly timeoutMs: number
    }
  | {
      readonly type: 'changeMembership'
      readonly term: Term
      readonly change: RequestedChange
      readonly expectedConfIndex: LogIndex | null
      readonly timeoutMs: number
    }

/** The value of a successful response, by request type. */
export interface RpcResponses {
  /** A cancelled request may be sent again. After `unknown`, the request may have been executed. */
  poll: 'pending' | 'cancelled' | 'unknown' | { readonly response: string }
  hello: Hello
  join: null
  /** The entries that the leader has appended, and the position and the error of each refused command. */
  propose: ProposeResponse
  snapshot: null
  applied: null
  report: ReportResponse
  readyToLead: null
  /** Whether the clearance is granted. */
  clearance: boolean
  /** The new leader. */
  transferLeadership: NodeId
  /** The new configuration, and an index at which it is applied. */
  changeMembership: {
    readonly confState: ConfState
    readonly members: readonly Member[]
    readonly index: LogIndex
  }
}

export const isRequestId = (value: unknown): boolean =>
  Array.isArray(value) && value.length === 3 && value.every(isUint)
const isTimeout = (value: unknown): boolean => typeof value === 'number' && value > 0
const isConfAtIndex = (value: unknown): boolean =>
  isObject(value) &&
  isUint((value as Fields)['index']) &&
  validateConfState((value as Fields)['confState']) === null
const isAbsentOr = (expected: unknown, value: unknown): boolean => (value ?? expected) === expected
const isNull = (value: unknown): boolean => value === null

interface Validator {
  readonly request: (fields: Fields) => boolean
  readonly response: (value: unknown) => boolean
}

/** Validates each type of request, and the value of its response. */
export const validators: Readonly<Record<RpcRequest['type'], Validator>> = {
  poll: {
    request: ({ id, term }) => isRequestId(id) && (term === undefined || isUint(term)),
    response: (value) =>
      ['pending', 'cancelled', 'unknown'].includes(value as string) ||
      typeof ((value ?? {}) as Fields)['response'] === 'string',
  },
  hello: { request: ({ hello }) => isHello(hello), response: isHello },
  join: {
    request: ({ cluster, name, address, timeoutMs }) =>
      isUint(cluster) && isMemberName(name) && typeof address === 'string' && isTimeout(timeoutMs),
    response: isNull,
  },
  propose: {
    request: ({ term, priority }) => isUint(term) && isAbsentOr('high', priority),
    response(value) {
      const { index, entrySizes, refusals, evaluationMs } = (value ?? {}) as Fields
      const hasEntries = isUint(index) && Array.isArray(entrySizes) && entrySizes.every(isUint)
      const hasRefusals = Array.isArray(refusals) && refusals.every(isRefusal)
      return hasEntries && hasRefusals && Number.isFinite(evaluationMs)
    },
  },
  snapshot: {
    // The core validates the MsgSnap that is built from `last`.
    request: ({ transfer, term, index, offset, last }) =>
      [transfer, term, index, offset].every(isUint) && (last === null || isConfAtIndex({ ...last, index })),
    response: isNull,
  },
  applied: {
    request: ({ index, isPromotion }) => isUint(index) && isAbsentOr(true, isPromotion),
    response: isNull,
  },
  report: { request: ({ report }) => isMemberReport(report), response: isReportResponse },
  readyToLead: {
    request: ({ index, confIndex, elapsed }) => [index, confIndex, elapsed].every(isUint),
    response: isNull,
  },
  clearance: {
    request: ({ clearance }) => clearances.includes(clearance as Clearance),
    response: (value) => typeof value === 'boolean',
  },
  transferLeadership: {
    request: ({ term, target, timeoutMs }) =>
      isUint(term) && (target === null || isNodeId(target)) && isTimeout(timeoutMs),
    response: isNodeId,
  },
  changeMembership: {
    request: ({ term, change, expectedConfIndex, timeoutMs }) =>
      isUint(term) &&
      isRequestedChange(change) &&
      (expectedConfIndex === null || isUint(expectedConfIndex)) &&
      isTimeout(timeoutMs),
    response: (value) => isConfAtIndex(value) && isMemberList((value as Fields)['members']),
  },
}

/**
 * Returns the term of a request that must not be executed twice. Only the leader of that term executes the
 * request. Any other request is idempotent.
 */
export function leaderTermOf(request: RpcRequest): Term | undefined {
  const { type } = request
  const hasTerm =
    type === 'propose' || type === 'transferLeadership' || type === 'changeMembership' || type === 'poll'
  return hasTerm ? request.term : undefined
}

/**
 * Returns whether a request must overtake the entries that wait to be sent. A report that waited behind them
 * would make a busy member appear dead, and a hello would delay a restart.
 */
export function isUrgent({ type }: RpcRequest): boolean {
  return type === 'report' || type === 'hello'
}
