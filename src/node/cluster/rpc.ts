/**
 * Requests between nodes outside the Raft protocol, sent with `Transport.request` (docs/reference/interop.md).
 *
 * A request is a length-prefixed JSON header followed by length-prefixed payloads. A response is JSON: `{ value }` or `{ error }`.
 */

import { ByteReader, ByteWriter, decodeText, encodeText } from '../../codec/bytes.ts'
import type { ConfState, LogIndex, NodeId, Term } from '../../core/types.ts'
import { isNodeId, isObject, isUint, validateConfState } from '../../core/validate.ts'
import {
  IncompleteChangeError,
  OutcomeUnknownError,
  type RefusalReason,
  RefusedError,
  withoutFix,
} from '../api/errors.ts'
import { isMemberName } from '../api/members.ts'
import type { Config } from '../runtime/config.ts'
import type { Tasks } from '../runtime/tasks.ts'
import { unknownOutcomeError } from '../runtime/waiters.ts'
import { hasName, type MembershipChange, validateChange } from '../state/membership.ts'
import { promiseTry } from '../util/async.ts'
import { type Hello, type Identity, isHello } from './identity.ts'
import type { Peers } from './peers.ts'

/** A part of a snapshot transfer. The payloads are the data at `offset`. */
export interface SnapshotRequest {
  readonly type: 'snapshot'
  /** Identifies the transfer. */
  readonly transfer: number
  /** The sender's term. */
  readonly term: Term
  readonly offset: number
  /** In the last request, the remaining fields of the MsgSnap; otherwise `null`. */
  readonly last: {
    readonly session: number | null
    readonly index: LogIndex
    readonly term: Term
    readonly confState: ConfState
  } | null
}

export type RpcRequest =
  | { readonly type: 'hello'; readonly hello: Hello }
  /** Asks the leader to add the sender as a learner, in place of any dead member with the same name. */
  | { readonly type: 'join'; readonly name: string; readonly address: string; readonly timeoutMs: number }
  /** Appends the payloads as entries, if the recipient is the leader of `term`. */
  | { readonly type: 'propose'; readonly term: Term }
  | SnapshotRequest
  /** Responds once the recipient has applied `index` and could take over as leader. */
  | { readonly type: 'readyToLead'; readonly index: LogIndex }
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
  /** The index of the first entry. */
  propose: LogIndex
  snapshot: null
  readyToLead: null
  /** The new leader. */
  transferLeadership: NodeId
  /** The new configuration, and an index at which it is applied. */
  changeMembership: { readonly confState: ConfState; readonly index: LogIndex }
}

type Fields = Readonly<Record<string, unknown>>

const isNull = (value: unknown): boolean => value === null
const isTimeout = (value: unknown): boolean => typeof value === 'number' && value > 0
const isConfAtIndex = (value: unknown): boolean =>
  isObject(value) &&
  isUint((value as Fields)['index']) &&
  validateConfState((value as Fields)['confState']) === null

const validators: {
  readonly [Type in RpcRequest['type']]: {
    readonly request: (fields: Fields) => boolean
    readonly response: (value: unknown) => boolean
  }
} = {
  hello: { request: ({ hello }) => isHello(hello), response: isHello },
  join: {
    request: ({ name, address, timeoutMs }) =>
      isMemberName(name) && typeof address === 'string' && isTimeout(timeoutMs),
    response: isNull,
  },
  propose: { request: ({ term }) => isUint(term), response: isUint },
  snapshot: {
    // The core validates the MsgSnap that is built from `last`.
    request: ({ transfer, term, offset, last }) =>
      isUint(transfer) && isUint(term) && isUint(offset) && (last === null || isConfAtIndex(last)),
    response: isNull,
  },
  readyToLead: { request: ({ index }) => isUint(index), response: isNull },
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

export interface DecodedRequest {
  readonly request: RpcRequest
  /** The sender's fingerprint, not validated. */
  readonly fingerprint: unknown
  readonly payloads: readonly Uint8Array[]
}

export function encodeRequest({ request, fingerprint, payloads }: DecodedRequest): Uint8Array {
  let size = 128
  for (const payload of payloads) size += payload.length + 4
  const writer = new ByteWriter(size).text(JSON.stringify({ ...request, fingerprint }))
  for (const payload of payloads) writer.bytes(payload)
  return writer.view()
}

/** Throws if the request is malformed or of an unknown type. */
export function decodeRequest(bytes: Uint8Array): DecodedRequest {
  const reader = new ByteReader(bytes, RangeError)
  const fields = (JSON.parse(reader.text()) ?? {}) as Fields
  const { type, fingerprint } = fields
  if (typeof type !== 'string' || !Object.hasOwn(validators, type))
    throw new RangeError('unknown request type')
  if (!validators[type as RpcRequest['type']].request(fields))
    throw new RangeError(`malformed ${type} request`)
  const payloads: Uint8Array[] = []
  while (!reader.isAtEnd) payloads.push(reader.bytes())
  return { request: fields as unknown as RpcRequest, fingerprint, payloads }
}

export function encodeResponse(value: RpcResponses[RpcRequest['type']]): Uint8Array {
  return encodeText(JSON.stringify({ value }))
}

/** Encodes a failure. An error with a `reason` is a refusal, or an incomplete change if it also has a `confState`. */
export function encodeErrorResponse(error: unknown): Uint8Array {
  const message = withoutFix(error)
  let details = {}
  if (error instanceof RefusedError) details = { reason: error.reason, leader: error.leader }
  else if (error instanceof IncompleteChangeError)
    details = { reason: error.reason, confState: error.confState, index: error.confIndex }
  return encodeText(JSON.stringify({ error: { message, ...details } }))
}

function decodeResponse(peer: string, type: RpcRequest['type'], bytes: Uint8Array): unknown {
  let response: Fields = {}
  try {
    response = (JSON.parse(decodeText(bytes)) ?? {}) as Fields
  } catch {
    // Reported below.
  }
  const { value, error } = response
  if (error === undefined && validators[type].response(value)) return value
  const { message, reason, leader, confState, index } = (error ?? {}) as Fields
  if (typeof message !== 'string')
    throw new OutcomeUnknownError(`Node ${peer} sent a malformed ${type} response`)
  if (typeof reason !== 'string') throw new OutcomeUnknownError(`Node ${peer} responded: ${message}`)
  if (!isConfAtIndex(error))
    throw new RefusedError(
      reason as RefusalReason,
      `Node ${peer} refused: ${message}`,
      isNodeId(leader) ? leader : null,
    )
  const progress = { confState: confState as ConfState, confIndex: index as LogIndex }
  throw new IncompleteChangeError(reason as RefusalReason, `Node ${peer} responded: ${message}`, progress)
}

interface Parts {
  readonly tasks: Pick<Tasks, 'timeout'>
  readonly identity: Pick<Identity, 'fingerprint'>
  readonly peers: Pick<Peers, 'nameOf'>
}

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
    const bytes = encodeRequest({ request, fingerprint: identity.fingerprint, payloads })
    const controller = new AbortController()
    const delivery = promiseTry(
      () => this.#options.transport.request?.(peer, bytes, controller.signal) as Promise<Uint8Array>,
    ).catch((error: unknown) => {
      const problem = `The request to node ${peers.nameOf(peer)} failed: ${withoutFix(error)}`
      const { mayHaveArrived } = (error ?? {}) as { readonly mayHaveArrived?: unknown }
      throw mayHaveArrived === false
        ? new RefusedError('no-leader', problem, null, error)
        : new OutcomeUnknownError(problem, error)
    })
    const response = await tasks.timeout(delivery, timeoutMs, (cancellation) => {
      controller.abort()
      return unknownOutcomeError(`The request was sent to node ${peers.nameOf(peer)}`, cancellation)
    })
    return decodeResponse(peers.nameOf(peer), request.type, response) as RpcResponses[Request['type']]
  }
}
