/** Reading a request: its path as it came, its query, its body within bounds. */

import { type IncomingMessage, maxHeaderSize } from 'node:http'
import type { Consistency } from 'quorate'
import { type Condition, maxKeyBytes } from '../store/command.ts'
import { badRequest, Problem } from './problem.ts'

/** A request with its path and query apart. Nothing is made of `..`: a key may be called so. */
export interface Request {
  readonly method: string
  readonly path: string
  readonly query: Query
  /** By its name in lower case. */
  readonly header: (name: string) => string | undefined
  /**
   * The body. What is beyond the limit is not kept in memory.
   * @throws Problem if there is more than that
   */
  readonly body: (limit: number) => Uint8Array | Promise<Uint8Array>
}

/** The values behind the question mark. */
export type Query = Pick<URLSearchParams, 'get' | 'keys'>

const noQuery: Query = new URLSearchParams()

/** Path and query of what stands in the first line of a request, where some name the host too, as for a proxy (RFC 9112 §3.2.2). */
export function readTarget(target: string): Pick<Request, 'path' | 'query'> {
  const local = target.startsWith('/') ? target : target.replace(/^https?:\/\/[^/?]*\/?/i, '/')
  const at = local.indexOf('?')
  return at < 0
    ? { path: local, query: noQuery }
    : { path: local.slice(0, at), query: new URLSearchParams(local.slice(at + 1)) }
}

/** A request as `node:http` has read it. */
export function readRequest(message: IncomingMessage): Request {
  return {
    method: message.method ?? 'GET',
    ...readTarget(message.url ?? '/'),
    header: (name) => message.headers[name]?.toString(),
    body: (limit) => bodyOf(message, limit),
  }
}

/** The head of a request as it came, but for the offer to speak something else from now on. */
export function headWithoutUpgrade({ method, url, httpVersion, rawHeaders }: IncomingMessage): Buffer {
  let head = `${method} ${url} HTTP/${httpVersion}\r\n`
  for (let i = 0; i < rawHeaders.length; i += 2)
    if (rawHeaders[i]?.toLowerCase() !== 'upgrade') head += `${rawHeaders[i]}: ${rawHeaders[i + 1]}\r\n`
  return Buffer.from(`${head}\r\n`, 'latin1')
}

/** What `node:http` could not read. */
export function unreadable({ code }: NodeJS.ErrnoException): Problem {
  if (code === 'HPE_HEADER_OVERFLOW')
    return new Problem(
      431,
      'ERR_HEADERS_TOO_LARGE',
      `Path and headers have more than ${maxHeaderSize} bytes`,
      'Send less; if it is a long If-Value, use If-Match with the version that has this value',
    )
  if (code === 'ERR_HTTP_REQUEST_TIMEOUT')
    return new Problem(408, 'ERR_REQUEST_TIMEOUT', 'The request did not come to its end', 'Send all of it')
  return badRequest('ERR_HTTP', 'This is no request in HTTP/1.1', 'Use a client that speaks it')
}

const keyFix = `A key is 1 to ${maxKeyBytes} bytes of UTF-8, percent-encoded behind /kv/`

/** The key in a path: all that follows `/kv/`. */
export function keyIn(path: string): string {
  let key = path.slice('/kv/'.length)
  try {
    if (key.includes('%')) key = decodeURIComponent(key)
  } catch (error) {
    throw new Problem(400, 'ERR_KEY', 'The key is no percent-encoded UTF-8', keyFix, { cause: error })
  }
  const length = Buffer.byteLength(key)
  if (length === 0) throw badRequest('ERR_KEY', 'The key has 0 bytes', keyFix)
  if (length > maxKeyBytes) throw badRequest('ERR_KEY', `The key has ${length} bytes`, keyFix)
  return key
}

const consistencies: readonly string[] = ['linearizable', 'lease', 'local'] satisfies Consistency[]

export function consistencyIn(query: Query): Consistency {
  const given = query.get('consistency') ?? 'linearizable'
  if (consistencies.includes(given)) return given as Consistency
  const what = `Unknown consistency '${given.slice(0, 40)}'`
  throw badRequest('ERR_CONSISTENCY', what, `Use one of ${consistencies.join(', ')}`)
}

/** Of what changes something: with a condition that is misspelt, or in the wrong place, it would be done without. */
export function checkQuery({ path, query }: Pick<Request, 'path' | 'query'>): void {
  if (query === noQuery) return
  const parameters = path.startsWith('/members/') ? ['timeout', 'expectedConfIndex'] : ['timeout']
  const unknown = [...query.keys()].find((name) => !parameters.includes(name))
  if (unknown === undefined) return
  const what = `There is no parameter '${unknown.slice(0, 40)}'`
  const conditions = path.startsWith('/kv/') ? 'headers for conditions' : 'the body for the rest'
  throw badRequest('ERR_QUERY', what, `Use ${parameters.join(' or ')}, and ${conditions}`)
}

/** How long the client wants to wait, in milliseconds. */
export function timeoutIn(query: Query): number | undefined {
  const given = query.get('timeout')
  if (given === null) return undefined
  const number = Number(given)
  if (/^\d+$/.test(given) && number >= 1 && number <= 60_000) return number
  throw badRequest(
    'ERR_TIMEOUT',
    `The timeout is '${given.slice(0, 40)}'`,
    'Use milliseconds, from 1 to 60000',
  )
}

/** What If-Match, If-None-Match and If-Value ask for: at most one of them. */
export function conditionIn({ header }: Request): Condition {
  const [match, noneMatch, value] = [header('if-match'), header('if-none-match'), header('if-value')]
  if ([match, noneMatch, value].filter((given) => given !== undefined).length > 1)
    throw precondition('More than one condition', 'Use one of If-Match, If-None-Match and If-Value')
  if (match !== undefined)
    return match === '*' ? { type: 'exists' } : { type: 'version', version: etagIn(match) }
  if (noneMatch === '*') return { type: 'absent' }
  if (noneMatch !== undefined)
    throw precondition(`If-None-Match is '${noneMatch.slice(0, 40)}'`, 'For a write it can only be *')
  if (value === undefined) return { type: 'none' }
  if (!/^[A-Za-z\d+/]*={0,2}$/.test(value) || value.length % 4 === 1)
    throw precondition('If-Value is no base64', 'Encode the bytes of the expected value in base64')
  return { type: 'value', value: Uint8Array.from(Buffer.from(value, 'base64')) }
}

/** The version in an ETag: `"12"`. */
function etagIn(text: string): number {
  const version = /^"(\d{1,16})"$/.exec(text.trim())?.[1]
  if (version !== undefined && Number.isSafeInteger(Number(version))) return Number(version)
  throw precondition(
    `'${text.slice(0, 40)}' is no ETag of this service`,
    'Use the ETag of an earlier answer as it came, with its quotes, like "12"; or *',
  )
}

function precondition(what: string, fix: string): Problem {
  return badRequest('ERR_PRECONDITION_HEADER', what, fix)
}

/** Pieces as they come: to iterate over a stream costs more than all the rest of a small request. */
function bodyOf(message: IncomingMessage, limit: number): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = []
    let length = 0
    if (Number(message.headers['content-length'] ?? 0) > limit) {
      reject(tooLarge(limit))
      return
    }
    const take = (chunk: Buffer): void => {
      length += chunk.length
      if (length <= limit) {
        chunks.push(chunk)
        return
      }
      // What follows is not for here.
      message.off('data', take).pause()
      reject(tooLarge(limit))
    }
    message.on('data', take)
    message.on('end', () => {
      resolve(chunks.length === 1 ? (chunks[0] as Buffer) : Buffer.concat(chunks))
    })
    message.on('error', reject)
    message.on('close', () => {
      reject(badRequest('ERR_BODY', 'The connection ended within the body', 'Send all of it'))
    })
  })
}

/** The body has more bytes than are taken. */
export function tooLarge(limit: number): Problem {
  return new Problem(413, 'ERR_TOO_LARGE', `The body has more than ${limit} bytes`, 'Send less', {
    // The rest of it is not read.
    headers: { connection: 'close' },
  })
}

const utf8 = new TextDecoder('utf-8', { fatal: true })

/** A body that must be a JSON object with no other fields than these; an empty one counts as `{}`. */
export async function jsonOf({ body }: Request, fields: readonly string[]): Promise<Record<string, unknown>> {
  const bytes = await body(64 * 1024)
  const fix = `Send a JSON object in UTF-8 with ${fields.join(', ')}`
  let value: unknown
  try {
    const text = utf8.decode(bytes)
    value = text.trim() === '' ? {} : JSON.parse(text)
  } catch (error) {
    throw new Problem(400, 'ERR_JSON', `The body is no JSON: ${(error as Error).message}`, fix, {
      cause: error,
    })
  }
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw badRequest('ERR_JSON', 'The body is no JSON object', fix)
  const unknown = Object.keys(value).find((name) => !fields.includes(name))
  if (unknown !== undefined) throw badRequest('ERR_JSON', `Unknown field '${unknown.slice(0, 40)}'`, fix)
  return value as Record<string, unknown>
}
