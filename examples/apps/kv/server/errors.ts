/** Maps errors to HTTP responses. */

import type { FastifyError, FastifyReply, FastifyRequest } from 'fastify'
import type { RaftError } from 'quorate-raft'
import { HandlerError, OutcomeUnknownError, type RefusalReason, RefusedError } from 'quorate-raft/cluster'
import type { KvNode } from './store.ts'

export class HttpError extends Error {
  readonly status: number
  readonly code: string
  /** Additional fields for the response body. */
  readonly details: Readonly<Record<string, unknown>>

  constructor(status: number, code: string, message: string, details: Record<string, unknown> = {}) {
    super(message)
    this.status = status
    this.code = code
    this.details = details
  }
}

/** Refusals that a retry cannot resolve. All others are transient and map to 503. */
const refusalStatus: Partial<Record<RefusalReason, number>> = {
  'idempotency-key-reused': 422,
  'undecodable-command': 422,
}

export const unknownOutcomeFix = 'The request may still take effect. Check the current state before retrying'
const noQuorumFix = 'Restart or reconnect the other voters, or send the request to another node'

/** Returns a 503 error, so that clients try another node. */
export function notReadyError(node: KvNode): HttpError {
  const health = node.health()
  return new HttpError(503, 'ERR_NOT_READY', `Node ${node.name} is not ready: ${health}`, {
    health,
    applied: 'no',
    ...(health === 'no-quorum' && { fix: noQuorumFix }),
  })
}

/** Names a lost quorum as the cause of a request that timed out. The code and the outcome stay the same. */
export function explainQuorumLoss(error: unknown, node: KvNode): HttpError {
  const original = toHttpError(error)
  const { status, code, details } = original
  const health = node.health()
  if (health !== 'no-quorum' || status < 503 || error instanceof HttpError) return original
  return new HttpError(status, code, notReadyError(node).message, {
    ...details,
    health,
    ...(status === 503 && { fix: noQuorumFix }),
  })
}

function toHttpError(error: unknown): HttpError {
  if (error instanceof HttpError) return error
  if (error instanceof RefusedError) {
    const { reason, retryAfterMs } = error
    const details = { reason, applied: 'no', ...(retryAfterMs !== null && { retryAfterMs }) }
    return fromRaftError(refusalStatus[reason] ?? 503, error, details)
  }
  if (error instanceof OutcomeUnknownError) {
    return fromRaftError(504, error, { fix: unknownOutcomeFix, applied: 'unknown' })
  }
  // The range of a prefix may have more keys than one command can delete.
  if (error instanceof HandlerError && error.reason !== 'exception') {
    const details = {
      reason: error.reason,
      applied: 'no',
      fix: 'Delete the range in parts, with longer prefixes',
    }
    return new HttpError(422, error.code, 'The request changes too many keys', details)
  }
  const { statusCode = 500, code, message } = error as FastifyError
  return new HttpError(statusCode, statusCode < 500 ? code : 'ERR_INTERNAL', message)
}

/** Moves the library's advice from the message to a `fix` field. */
function fromRaftError(status: number, { code, message, fix }: RaftError, details: object): HttpError {
  return new HttpError(status, code, message.replace(`. ${fix}`, ''), { fix, ...details })
}

export function sendError(error: unknown, _request: FastifyRequest, reply: FastifyReply): void {
  const { status, code, message, details } = toHttpError(error)
  const { retryAfterMs = 1000 } = details as { readonly retryAfterMs?: number }
  if (status === 503) reply.header('retry-after', Math.ceil(retryAfterMs / 1000))
  // Fastify would close the connection while the client is still uploading, and the TCP reset could
  // discard this response (RFC 9112 §9.6). Let Node drain the body instead, up to `requestTimeout`.
  if (status === 413) reply.removeHeader('connection')
  // A route may already have set the type of a stream that then failed.
  reply
    .code(status)
    .type('application/json')
    .send({ error: message, code, ...details })
}
