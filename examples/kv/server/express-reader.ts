/** Reads the requests that the express lane is for, and knows which are not. */

import { readTarget, type Request, tooLarge } from './request.ts'

/** A method, a target without control characters or spaces, and the version that keeps connections. */
const firstLine = /^(?:GET|PUT|DELETE) \/kv\/[!-~]* HTTP\/1\.1\r\n/
const version = ' HTTP/1.1\r\n'
/** One header after the other: a name, and a value of visible ASCII. Nothing in it can match in two ways, or it took minutes to fail. */
const headerLine = /([A-Za-z\d-]+):([ -~\t]*)\r\n/y
/** These mean more than this lane knows. */
const notHere: ReadonlySet<string> = new Set([
  'transfer-encoding',
  'expect',
  'upgrade',
  'trailer',
  'te',
  'http2-settings',
])
const maxHead = 8192

/** Lines of headers, and what they say. */
interface Headers {
  readonly text: string
  readonly header: Request['header']
  readonly bodyLength: number
}

/** Of one connection. */
export class ExpressReader {
  /** A client mostly sends the same ones again. */
  #last: Headers | null = null

  /** The request, if the bytes are exactly one of those that this lane is for; else null. */
  read(bytes: Buffer): Request | null {
    const text = bytes.toString('latin1', 0, maxHead)
    const headEnd = text.indexOf('\r\n\r\n')
    if (headEnd < 0 || !firstLine.test(text)) return null
    const method = text[0] === 'P' ? 'PUT' : text[0] === 'G' ? 'GET' : 'DELETE'
    const targetEnd = text.indexOf(' ', method.length + 1)
    const lines = text.slice(targetEnd + version.length, headEnd + 2)
    if (lines !== this.#last?.text) this.#last = readHeaders(lines)
    if (this.#last === null) return null
    const { header, bodyLength } = this.#last
    if (headEnd + 4 + bodyLength !== bytes.length) return null
    const { path, query } = readTarget(text.slice(method.length + 1, targetEnd))
    const body = (limit: number): Uint8Array => {
      if (bodyLength > limit) throw tooLarge(limit)
      return bytes.subarray(headEnd + 4)
    }
    return { method, path, query, header, body }
  }
}

function readHeaders(text: string): Headers | null {
  const headers = new Map<string, string>()
  for (headerLine.lastIndex = 0; headerLine.lastIndex < text.length;) {
    const match = headerLine.exec(text)
    if (match === null) return null
    const name = (match[1] as string).toLowerCase()
    const value = (match[2] as string).trim()
    // What stands twice is for those who know whether it may.
    if (headers.has(name) || notHere.has(name)) return null
    if (name === 'connection' && value.toLowerCase() !== 'keep-alive') return null
    headers.set(name, value)
  }
  const length = headers.get('content-length') ?? '0'
  if (!headers.has('host') || !/^\d{1,7}$/.test(length)) return null
  return { text, header: (name) => headers.get(name), bodyLength: Number(length) }
}
