import type { FastifyPluginCallback, FastifyReply } from 'fastify'
import { CommandRejectedError, type Consistency } from 'quorate-raft/cluster'
import type { MachineCallOptions } from 'quorate-raft/machines'
import { type KeyPage, maxKeyBytes, maxPageKeys } from '../../api.ts'
import { HttpError } from '../errors.ts'
import type { Metrics } from '../metrics.ts'
import { type Condition, type KvNode, maxValueBytes, type Rejection } from '../store.ts'
import {
  consistency,
  digits,
  parseTimeout,
  strictObject,
  type TimeoutQuery,
  timeoutQuery,
} from './schemas.ts'

interface KeyRoute {
  Params: { '*': string }
  Querystring: TimeoutQuery & { consistency?: Consistency }
  Headers: Partial<Record<'if-match' | 'if-none-match' | 'if-value' | 'idempotency-key', string | undefined>>
  Body: Buffer | undefined
}

interface PrefixRoute {
  Querystring: KeyRoute['Querystring'] & {
    prefix: string
    after?: string
    limit?: string
    keysOnly?: '1'
    all?: '1'
  }
  Headers: KeyRoute['Headers']
}

const readSchema = {
  querystring: {
    type: 'object',
    properties: { timeout: digits, consistency },
  },
}

const writeSchema = {
  querystring: timeoutQuery,
  headers: {
    type: 'object',
    properties: {
      'if-match': { type: 'string', pattern: '^([*]|"[0-9]{1,16}")$' },
      'if-none-match': { const: '*' },
      // `byte` is the OpenAPI name for base64.
      'if-value': { type: 'string', format: 'byte' },
      'idempotency-key': { type: 'string', minLength: 1, maxLength: 256 },
    },
  },
}

const prefixQuery = { prefix: { type: 'string', maxLength: maxKeyBytes }, timeout: digits }

const listSchema = {
  querystring: strictObject(
    {
      ...prefixQuery,
      after: { type: 'string' },
      limit: { type: 'string', pattern: '^[1-9][0-9]*$' },
      keysOnly: { const: '1' },
      consistency,
    },
    ['prefix'],
  ),
}

const deletePrefixSchema = {
  ...writeSchema,
  querystring: strictObject({ ...prefixQuery, all: { const: '1' } }, ['prefix']),
}

/** Registers GET, PUT and DELETE for `/kv/<key>`, and GET and DELETE for `/kv?prefix=`. */
export const keyRoutes: FastifyPluginCallback<{ node: KvNode; metrics: Metrics }> = (
  app,
  { node, metrics },
  done,
) => {
  const { store } = node.machines

  // Values are opaque bytes, whatever their Content-Type.
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('*', { parseAs: 'buffer' }, (_request, body, next) => next(null, body))

  app.addHook('onResponse', ({ method }, reply, next) => {
    metrics.recordRequest(method.toLowerCase(), reply.statusCode, reply.elapsedTime)
    next()
  })

  app.get<KeyRoute>('/kv/*', { schema: readSchema }, async ({ params, query, headers }, reply) => {
    const key = validateKey(params['*'])
    const item = await store.with(callOptions(query)).get(key)
    if (item === undefined) throw notFound(key)
    reply.header('etag', etag(item.version))
    if (matchesEtag(headers['if-none-match'] ?? '', item.version)) return reply.code(304).send()
    return reply.type('application/octet-stream').send(Buffer.from(item.base64, 'base64'))
  })

  app.put<KeyRoute>('/kv/*', { schema: writeSchema, bodyLimit: maxValueBytes }, async (request, reply) => {
    const { params, query, headers, body } = request
    const key = validateKey(params['*'])
    const result = await store
      .with(callOptions(query, headers))
      .put(key, body?.toString('base64') ?? '', parseCondition(headers))
      .catch((error: unknown) => throwHttpError(error, key, reply))
    reply.code(result.previous === null ? 201 : 200).header('etag', etag(result.version))
    return result
  })

  app.delete<KeyRoute>('/kv/*', { schema: writeSchema }, async ({ params, query, headers }, reply) => {
    const key = validateKey(params['*'])
    return store
      .with(callOptions(query, headers))
      .delete(key, parseCondition(headers))
      .catch((error: unknown) => throwHttpError(error, key, reply))
  })

  app.get<PrefixRoute>('/kv', { schema: listSchema }, async ({ query }): Promise<KeyPage> => {
    const { prefix, after = '', keysOnly } = query
    const limit = Math.min(Number(query.limit ?? Infinity), maxPageKeys)
    const range = { prefix, after, limit, maxBytes: keysOnly ? Infinity : maxValueBytes }
    const { entries, more } = await store.with(callOptions(query)).list(range)
    return {
      items: entries.map(([key, { base64, version }]) =>
        keysOnly ? { key, version } : { key, version, base64 },
      ),
      more,
    }
  })

  app.delete<PrefixRoute>('/kv', { schema: deletePrefixSchema }, async ({ query, headers }) => {
    if (parseCondition(headers).type !== 'none')
      throw new HttpError(400, 'ERR_INVALID_CONDITION', 'A precondition requires a single key')
    if (query.prefix === '' && query.all === undefined)
      throw new HttpError(400, 'ERR_INVALID_KEY', 'The prefix is empty. To delete every key, add all=1')
    if (!('deletePrefix' in store)) {
      throw new HttpError(503, 'ERR_REFUSED', 'This node runs version 1', {
        reason: 'unknown-command',
        applied: 'no',
      })
    }
    return store.with(callOptions(query, headers)).deletePrefix(query.prefix)
  })

  done()
}

function callOptions(query: KeyRoute['Querystring'], headers: KeyRoute['Headers'] = {}): MachineCallOptions {
  return {
    consistency: query.consistency,
    timeoutMs: parseTimeout(query),
    idempotencyKey: headers['idempotency-key'],
  }
}

function throwHttpError(error: unknown, key: string, reply: FastifyReply): never {
  if (!(error instanceof CommandRejectedError)) throw error
  const { reason, details: version } = error as Rejection
  if (reason === 'not-found') throw notFound(key)
  throw error.reason === 'precondition-failed' ? preconditionFailed(reply, version) : error
}

function validateKey(key: string): string {
  const length = Buffer.byteLength(key)
  if (length >= 1 && length <= maxKeyBytes) return key
  throw new HttpError(400, 'ERR_INVALID_KEY', `Key must be 1 to ${maxKeyBytes} bytes, got ${length}`)
}

function parseCondition(headers: KeyRoute['Headers']): Condition {
  const { 'if-match': match, 'if-none-match': noneMatch, 'if-value': value } = headers
  if ([match, noneMatch, value].filter((header) => header !== undefined).length > 1) {
    throw new HttpError(
      400,
      'ERR_INVALID_CONDITION',
      'If-Match, If-None-Match and If-Value are mutually exclusive',
    )
  }
  if (match === '*') return { type: 'exists' }
  if (match !== undefined) return { type: 'version', version: Number(match.slice(1, -1)) }
  if (noneMatch !== undefined) return { type: 'absent' }
  if (value !== undefined) return { type: 'value', base64: Buffer.from(value, 'base64').toString('base64') }
  return { type: 'none' }
}

function etag(version: number): string {
  return `"${version}"`
}

/** Evaluates an If-None-Match list with weak comparison (RFC 9110 §13.1.2). */
function matchesEtag(header: string, version: number): boolean {
  return header === '*' || header.split(',').some((tag) => tag.trim().replace(/^W\//, '') === etag(version))
}

function notFound(key: string): HttpError {
  return new HttpError(404, 'ERR_NOT_FOUND', `Key '${key}' not found`)
}

/** Sets the key's current ETag on the reply and returns the 412 error. */
function preconditionFailed(reply: FastifyReply, version: number | null): HttpError {
  if (version !== null) reply.header('etag', etag(version))
  const state = version === null ? 'does not exist' : `is at version ${version}`
  return new HttpError(412, 'ERR_PRECONDITION', `Precondition failed: the key ${state}`, { version })
}
