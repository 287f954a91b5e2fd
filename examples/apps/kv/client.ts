/** HTTP clients for one node and for a cluster. */

import { Agent, request as httpRequest, type IncomingHttpHeaders } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Address, formatAddress } from './address.ts'
import type { NodeStatus } from './api.ts'
import { tokenHeaders } from './token.ts'

export interface KvRequest {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  readonly path: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string | Uint8Array
}

export interface KvResponse {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
  readonly node: NodeClient
}

/** The connection failed or timed out before a complete response arrived. */
export class NoResponseError extends Error {
  /** Whether a connection was established. If so, the request may have been applied. */
  readonly sent: boolean

  constructor(message: string, sent: boolean, cause?: unknown) {
    super(message, { cause })
    this.sent = sent
  }
}

/** None of the known nodes responded. */
export class UnreachableError extends Error {}

/**
 * Sends requests to one node. Uses `node:http` because `fetch` does not report whether a failed request was
 * sent.
 */
export class NodeClient {
  readonly address: Address
  readonly #agent = new Agent({ keepAlive: true })
  readonly #tokenHeaders = tokenHeaders()
  #isClosed = false

  constructor(address: Address) {
    this.address = address
  }

  /** @throws NoResponseError */
  request({ method, path, body, ...options }: KvRequest, timeoutMs: number): Promise<KvResponse> {
    return new Promise((resolve, reject) => {
      if (this.#isClosed) throw new NoResponseError('The client is closed', false)

      let sent = false
      const headers = { ...this.#tokenHeaders, ...options.headers }
      const request = httpRequest({ ...this.address, method, path, headers, agent: this.#agent })
      const timer = setTimeout(() => {
        request.destroy(new Error(`timed out after ${Math.round(timeoutMs)} ms`))
      }, timeoutMs)

      const fail = (error: NodeJS.ErrnoException): void => {
        clearTimeout(timer)
        reject(
          new NoResponseError(`${formatAddress(this.address)}: ${error.code ?? error.message}`, sent, error),
        )
      }
      request.on('error', fail)

      request.on('socket', (socket) => {
        if (socket.connecting) socket.once('connect', () => (sent = true))
        else sent = true
      })
      request.on('response', (response) => {
        const { statusCode: status = 0 } = response
        const chunks: Buffer[] = []
        response.on('error', fail)
        response.on('data', (chunk: Buffer) => chunks.push(chunk))
        response.on('end', () => {
          clearTimeout(timer)
          resolve({ status, headers: response.headers, body: Buffer.concat(chunks), node: this })
        })
      })

      request.end(body)
    })
  }

  /** Fails all pending and later requests. */
  close(): void {
    this.#isClosed = true
    this.#agent.destroy()
  }
}

/** Time to wait for a node's response before also sending a read to the next node. */
const hedgeDelayMs = 300
const retryDelayMs = 100

/** Sends requests to whichever node of a cluster is available. */
export class ClusterClient {
  readonly nodes: readonly NodeClient[]
  /** Whether the latest write may have been applied, because a node received it and has not refused it. */
  mayHaveWritten = false

  constructor(addresses: readonly Address[]) {
    this.nodes = addresses.map((address) => new NodeClient(address))
  }

  /**
   * Sends a request, retrying on 503 until the timeout, or until every node has reported that it has no
   * quorum. Never retries a write that may have been applied.
   * @throws UnreachableError if no node responds
   * @throws NoResponseError if a write gets no response
   */
  async request(request: KvRequest, timeoutMs: number): Promise<KvResponse> {
    const deadline = performance.now() + timeoutMs
    if (request.method === 'GET') return this.#hedgedRead(request, deadline)
    for (;;) {
      // A stalled node still accepts connections and could apply the write much later, so probe first.
      const probe = await this.#hedgedRead({ method: 'GET', path: '/ready' }, deadline)
      if (probe.status === 503) return probe
      try {
        this.mayHaveWritten = true
        const response = await probe.node.request(request, attemptTimeout(deadline))
        if (response.status === 503) this.mayHaveWritten = false
        if (response.status !== 503 || performance.now() >= deadline) return response
      } catch (error) {
        if (!(error instanceof NoResponseError) || error.sent) throw error
        this.mayHaveWritten = false
        if (performance.now() >= deadline) throw error
      }
      await sleep(retryDelayMs)
    }
  }

  close(): void {
    for (const node of this.nodes) node.close()
  }

  /** Tries the nodes in order, starting the next attempt as soon as the previous one fails or is slow. */
  async #hedgedRead(request: KvRequest, deadline: number): Promise<KvResponse> {
    const errors: string[] = []
    const unavailable: KvResponse[] = []
    let done = false

    const tryNode = async (node: NodeClient): Promise<KvResponse> => {
      while (!done) {
        const response = await node.request(request, attemptTimeout(deadline))
        if (response.status !== 503) {
          done = true
          return response
        }
        unavailable.push(response)
        if (performance.now() >= deadline || parseObject(response.body)['health'] === 'no-quorum') break
        await sleep(retryDelayMs)
      }
      throw new Error('Node unavailable')
    }

    let nextStart: Promise<unknown> = Promise.resolve()
    const attempts = this.nodes.map((node) => {
      const attempt = nextStart.then(() => tryNode(node))
      const settled = attempt.catch((error: unknown) => errors.push((error as Error).message))
      nextStart = Promise.race([settled, nextStart.then(() => sleep(hedgeDelayMs, null, { ref: false }))])
      return attempt
    })

    try {
      return await Promise.any(attempts)
    } catch {
      const lastResponse = unavailable.at(-1)
      if (lastResponse !== undefined) return lastResponse
      throw new UnreachableError(`No node is reachable:\n  ${errors.join('\n  ')}`)
    }
  }
}

function attemptTimeout(deadline: number): number {
  return Math.max(deadline - performance.now(), 100)
}

export function keyPath(key: string): string {
  return `/kv/${encodeURIComponent(key)}`
}

/**
 * Returns the JSON body of a successful response. Throws on an error status, or if `requiredField` is
 * missing.
 */
export function parseResponse<T>(response: KvResponse, requiredField: keyof T & string): T {
  const body = parseObject(response.body)
  if (response.status < 300 && requiredField in body) return body as T
  throw responseError(response)
}

export function responseError(response: KvResponse): Error {
  return new Error(`${formatAddress(response.node.address)}: ${errorMessage(response)}`)
}

/** Returns the server's error message, followed by its advice if there is any. */
export function errorMessage({ status, body }: KvResponse): string {
  const { error, fix } = parseObject(body)
  if (typeof error !== 'string') return `Unexpected response with status ${status}: not a KV node`
  return typeof fix === 'string' ? `${error}. ${fix}` : error
}

function parseObject(body: Buffer): Record<string, unknown> {
  try {
    return { ...(JSON.parse(body.toString()) as object) }
  } catch {
    return {}
  }
}

/** Returns a node's status, or `null` if the request fails. */
export async function fetchStatus(
  address: Address,
  timeoutMs: number,
  { digest = false }: { digest?: boolean } = {},
): Promise<NodeStatus | null> {
  const client = new NodeClient(address)
  try {
    const path = digest ? '/status?digest=1' : '/status'
    return parseResponse<NodeStatus>(await client.request({ method: 'GET', path }, timeoutMs), 'role')
  } catch {
    return null
  } finally {
    client.close()
  }
}
