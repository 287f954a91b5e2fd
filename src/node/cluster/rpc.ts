/** The requests between nodes outside the Raft protocol, and the client that sends them. */

import type { ConfState, LogIndex, NodeId, Term } from '../../core/types.ts'
import { isNodeId, isUint } from '../../core/validate.ts'
import { OutcomeUnknownError, RefusedError, withoutFix } from '../api/errors.ts'
import { isMemberName } from '../api/members.ts'
import type { Config } from '../runtime/config.ts'
import type { Tasks } from '../runtime/tasks.ts'
import { unknownOutcomeError } from '../runtime/waiters.ts'
import { hasName, type MembershipChange, validateChange } from '../state/membership.ts'
import { detached } from '../util/async-context.ts'
import { promiseTry } from '../util/async.ts'
import { type Hello, isHello } from './hello.ts'
import type { Identity } from './identity.ts'
import { isMemberReport, isReportResponse, type MemberReport, type ReportResponse } from './member-report.ts'
import type { Peers } from './peers.ts'
import {
  decodeResponse,
  encodeRequest,
  type Fields,
  isConfAtIndex,
  isTimeout,
  type RequestTable,
} from './request-envelope.ts'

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
  /** In the last request, the remaining fields of the MsgSnap; otherwise `null`. */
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

/** Responds once the recipient could take over from the sender, whose applied state and elapsed time these fields give. */
export interface ReadyToLeadRequest {
  readonly type: 'readyToLead'
  readonly index: LogIndex
  readonly confIndex: LogIndex
  readonly elapsed: number
}

const clearances = ['start', 'stop', 'leave', 'eviction'] as const

/** What a member asks the leader for: permission to become ready, to stop or to leave, or its eviction after that. */
export type Clearance = (typeof clearances)[number]

export type RpcRequest =
  | { readonly type: 'hello'; readonly kind: string; readonly hello: Hello }
  /** Asks the leader to add the sender as a learner, in place of any dead member with the same name. */
  | {
      readonly type: 'join'
      readonly kind: string
      readonly name: string
      readonly address: string
      /** The member whose old data the sender has, if any. */
      readonly replaces?: NodeId | undefined
      readonly timeoutMs: number
    }
  | ProposeRequest
  | SnapshotRequest
  /** Responds once the recipient has applied `index`. */
  | { readonly type: 'applied'; readonly index: LogIndex }
  /** Announces the removal of the recipient, and responds once it has run its stop hooks. */
  | { readonly type: 'prepareToStop'; readonly timeoutMs: number }
  | { readonly type: 'report'; readonly report: MemberReport }
  | ReadyToLeadRequest
  | { readonly type: 'clearance'; readonly clearance: Clearance }
  | { readonly type: 'transferLeadership'; readonly target: NodeId | null; readonly timeoutMs: number }
  | {
      readonly type: 'changeMembership'
      readonly change: MembershipChange<NodeId>
      readonly expectedConfIndex: LogIndex | null
      readonly timeoutMs: number
    }

/** The value of a successful response, by request type. */
export interface RpcResponses {
  hello: Hello
  join: null
  /** The index of the first entry, or else the position and the error of each command that the leader cannot decode. */
  propose:
    | { readonly index: LogIndex }
    | { readonly undecodable: readonly (readonly [position: number, problem: string])[] }
  snapshot: null
  applied: null
  prepareToStop: null
  report: ReportResponse
  readyToLead: null
  /** Whether the sender may go on. */
  clearance: boolean
  /** The new leader. */
  transferLeadership: NodeId
  /** The new configuration, and an index at which it is applied. */
  changeMembership: { readonly confState: ConfState; readonly index: LogIndex }
}

const isNull = (value: unknown): boolean => value === null
const isUndecodable = (item: unknown): boolean =>
  Array.isArray(item) && isUint(item[0]) && typeof item[1] === 'string'

export const nodeRequests: RequestTable<RpcRequest> = {
  hello: { request: ({ kind, hello }) => typeof kind === 'string' && isHello(hello), response: isHello },
  join: {
    request: ({ kind, name, address, replaces, timeoutMs }) =>
      typeof kind === 'string' &&
      isMemberName(name) &&
      (replaces === undefined || isNodeId(replaces)) &&
      typeof address === 'string' &&
      isTimeout(timeoutMs),
    response: isNull,
  },
  propose: {
    request: ({ term, priority }) => isUint(term) && (priority ?? 'high') === 'high',
    response(value) {
      const { index, undecodable } = (value ?? {}) as Fields
      return index === undefined
        ? Array.isArray(undecodable) && undecodable.every(isUndecodable)
        : isUint(index)
    },
  },
  snapshot: {
    // The core validates the MsgSnap that is built from `last`.
    request: ({ transfer, term, index, offset, last }) =>
      [transfer, term, index, offset].every(isUint) && (last === null || isConfAtIndex({ ...last, index })),
    response: isNull,
  },
  applied: { request: ({ index }) => isUint(index), response: isNull },
  prepareToStop: { request: ({ timeoutMs }) => isTimeout(timeoutMs), response: isNull },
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
    request: ({ target, timeoutMs }) => (target === null || isNodeId(target)) && isTimeout(timeoutMs),
    response: isNodeId,
  },
  changeMembership: {
    request: ({ change, expectedConfIndex, timeoutMs }) =>
      validateChange(change) === null &&
      !hasName(change as MembershipChange) &&
      (expectedConfIndex === null || isUint(expectedConfIndex)) &&
      isTimeout(timeoutMs),
    response: isConfAtIndex,
  },
}

interface Parts {
  readonly tasks: Pick<Tasks, 'timeout'>
  readonly identity: Pick<Identity, 'fingerprint' | 'incarnation'>
  readonly peers: Pick<Peers, 'nameOf'>
}

/** Ends one wait for the arrival of a request. */
const stillWaiting = new Error('The request is in transit')

/** Sends requests and enforces their timeouts. */
export class RpcClient {
  readonly #options: Config<'transport'>
  readonly #parts: Parts

  constructor(options: Config<'transport'>, parts: Parts) {
    this.#options = options
    this.#parts = parts
  }

  /**
   * Sends a request and resolves with the value of the response.
   * @param timeoutMs - for a request with payloads, it starts when the request has arrived, which on a slow link may take minutes
   * @throws RefusedError if the peer refused the request, or it was certainly not delivered
   * @throws IncompleteChangeError if the peer carried out part of a membership change
   * @throws OutcomeUnknownError for any other failure
   */
  async request<Request extends RpcRequest>(
    peer: NodeId,
    request: Request,
    timeoutMs: number,
    payloads: readonly Uint8Array[] = [],
  ): Promise<RpcResponses[Request['type']]> {
    const { tasks, identity, peers } = this.#parts
    const { fingerprint, incarnation } = identity
    const bytes = encodeRequest({ request, fingerprint, incarnation: incarnation?.token, payloads })
    const controller = new AbortController()
    // A report that waited behind a backlog of entries would make a busy member appear dead, and a hello
    // would delay a member that has restarted.
    const isUrgent = request.type === 'report' || request.type === 'hello'
    // A connection that this request opens outlives the caller.
    const send = () =>
      this.#options.transport.request?.(peer, bytes, controller.signal, isUrgent) as Promise<Uint8Array>
    const delivery = promiseTry(() => detached(send)).catch((error: unknown) => {
      const problem = `The request to node ${peers.nameOf(peer)} failed: ${withoutFix(error)}`
      const { mayHaveArrived } = (error ?? {}) as { readonly mayHaveArrived?: unknown }
      throw mayHaveArrived === false
        ? new RefusedError('unreachable', problem, null, error)
        : new OutcomeUnknownError(problem, error)
    })
    if (payloads.length > 0) await this.#awaitArrival(peer, controller.signal, delivery, timeoutMs / 4)
    const response = await tasks.timeout(delivery, timeoutMs, (cancellation) => {
      controller.abort()
      return unknownOutcomeError(`The request was sent to node ${peers.nameOf(peer)}`, cancellation)
    })
    return decodeResponse(
      response,
      peers.nameOf(peer),
      nodeRequests[request.type].response,
    ) as RpcResponses[Request['type']]
  }

  /** Resolves when the request has arrived or settled, or this node has stopped. */
  async #awaitArrival(
    peer: NodeId,
    signal: AbortSignal,
    delivery: Promise<unknown>,
    pollMs: number,
  ): Promise<void> {
    while (this.#options.transport.isInTransit?.(peer, signal) === true) {
      const outcome = await this.#parts.tasks
        .timeout(delivery, pollMs, ({ reason, message }) =>
          reason === 'timeout' ? stillWaiting : new Error(message),
        )
        .catch((error: unknown) => error)
      if (outcome !== stillWaiting) return
    }
  }
}
