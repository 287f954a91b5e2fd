/** Maps errors to HTTP responses. */

import type { FastifyError, FastifyReply, FastifyRequest } from 'fastify'
import {
  IncompleteChangeError,
  OutcomeUnknownError,
  RaftError,
  type RefusalReason,
  RefusedError,
} from 'quorate'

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

/** Refusals that need the operator's attention. All others are transient and map to 503. */
const refusalStatus: Partial<Record<RefusalReason, number>> = {
  'conf-change-in-progress': 409,
  'membership-changed': 412,
  'learner-behind': 409,
  'invalid-conf-change': 409,
  'quorum-at-risk': 409,
  'invalid-transferee': 409,
}

export function toHttpError(error: unknown): HttpError {
  if (error instanceof HttpError) return error
  if (error instanceof RefusedError) {
    const { reason, leader } = error
    return fromRaftError(refusalStatus[reason] ?? 503, error, { reason, leader, applied: 'no' })
  }
  if (error instanceof IncompleteChangeError)
    return fromRaftError(409, error, { reason: error.reason, confState: error.confState, applied: 'partly' })
  if (error instanceof OutcomeUnknownError) {
    const fix = 'The request may still take effect. Check the current state before retrying'
    return fromRaftError(504, error, { fix, applied: 'unknown' })
  }
  if (error instanceof RaftError && error.code === 'ERR_INVALID_ARGUMENT') return fromRaftError(400, error)
  if (error instanceof RaftError && error.code === 'ERR_TRANSPORT_INSECURE')
    return fromRaftError(400, error, { fix: 'Use a loopback address, or run the cluster with TLS' })
  const { statusCode = 500, code, message } = error as FastifyError
  return new HttpError(statusCode, statusCode < 500 ? code : 'ERR_INTERNAL', message)
}

/** Moves the library's advice from the message to a `fix` field, and rewords it for the HTTP API. */
function fromRaftError(status: number, { code, message, fix }: RaftError, details = {}): HttpError {
  return new HttpError(status, code, message.replace(`. ${fix}`, ''), {
    fix: fix.replace('status().confState', 'GET /members'),
    ...details,
  })
}

export function sendError(error: unknown, _request: FastifyRequest, reply: FastifyReply): void {
  const { status, code, message, details } = toHttpError(error)
  if (status === 503) reply.header('retry-after', '1')
  // Fastify would close the connection while the client is still uploading, and the TCP reset could
  // discard this response (RFC 9112 §9.6). Let Node drain the body instead, up to `requestTimeout`.
  if (status === 413) reply.removeHeader('connection')
  reply.code(status).send({ error: message, code, ...details })
}
