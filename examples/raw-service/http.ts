import { isUtf8 } from 'node:buffer'
import { createServer, type IncomingMessage, type Server } from 'node:http'
import { addLearner, promote, remove } from './membership.ts'
import type { Replica } from './replica.ts'
import { RequestError } from './requests.ts'

/**
 * An entry that the transport cannot send would block all later ones. Node.js limits the URL, and so the key.
 */
const maxBodyBytes = 64 * 1024

export function createHttpServer(replica: Replica): Server {
  return createServer((request, response) => {
    response.setHeader('content-type', 'text/plain; charset=utf-8')
    route(replica, request).then(
      (body) => response.writeHead(body === undefined ? 204 : 200).end(body),
      (error: unknown) => response.writeHead(statusOf(error)).end(`${(error as Error).message}\n`),
    )
  })
}

async function route(replica: Replica, request: IncomingMessage): Promise<string | void> {
  const body = await readBody(request)
  refuseWebPages(request)
  const [, path, encodedName = ''] = /^(\/\w+\/?)([^?]*)/.exec(request.url ?? '') ?? []
  const name = decodeURIComponent(encodedName)

  switch (`${request.method} ${path}`) {
    case 'GET /keys/': {
      const value = await replica.get(name)
      if (value === undefined) throw new RequestError(404, 'No such key')
      return value
    }
    case 'PUT /keys/':
      await replica.set(name, body)
      return undefined
    case 'POST /keys/':
      return replica.set(name, body)
    case 'DELETE /keys/':
      await replica.set(name, null)
      return undefined
    case 'PUT /members/':
      return addLearner(replica, parseId(name), body)
    case 'PUT /voters/':
      return promote(replica, parseId(name))
    case 'DELETE /members/':
      return remove(replica, parseId(name))
    case 'GET /status':
      return JSON.stringify(replica.raw.status())
    default:
      throw new RequestError(404, 'No such route')
  }
}

/**
 * The service has no authentication, and any web page can make a browser send requests to a loopback address.
 * A request that writes then has an Origin header. After DNS rebinding, a read has the page's domain as its Host.
 */
function refuseWebPages({ headers: { origin, host = 'localhost' } }: IncomingMessage): void {
  if (origin !== undefined) throw new RequestError(403, 'Requests from web pages are not allowed')
  if (!/^(localhost|[\d.]+|\[[\da-f:.]+\])(:\d+)?$/i.test(host))
    throw new RequestError(403, 'The Host header must be localhost or an IP address')
}

async function readBody(request: AsyncIterable<Buffer>): Promise<string> {
  const chunks: Buffer[] = []
  let size = 0
  // Leaving the loop early would close the connection before the response.
  for await (const chunk of request) {
    size += chunk.length
    if (size <= maxBodyBytes) chunks.push(chunk)
  }
  if (size > maxBodyBytes) throw new RequestError(413, `The body exceeds ${maxBodyBytes} bytes`)
  const body = Buffer.concat(chunks)
  if (!isUtf8(body)) throw new RequestError(400, 'The body is not UTF-8')
  return body.toString()
}

function parseId(text: string): number {
  if (!/^[1-9]\d{0,14}$/.test(text)) throw new RequestError(400, 'A node ID is a positive integer')
  return Number(text)
}

function statusOf(error: unknown): number {
  if (error instanceof RequestError) return error.status
  return error instanceof URIError ? 400 : 500
}
