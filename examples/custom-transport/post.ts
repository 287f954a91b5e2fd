import { type IncomingMessage, request, type RequestOptions } from 'node:http'
import { buffer } from 'node:stream/consumers'

export interface HttpResponse {
  readonly status: number
  readonly body: Buffer
}

/** Socket timeout in milliseconds, for calls without an abort signal. */
const timeout = 2000

/** Sends one POST and reads the response. It never retries, so the body arrives at most once. */
export async function post(
  url: string,
  body: Uint8Array | string,
  options: Pick<RequestOptions, 'agent' | 'headers' | 'signal'>,
): Promise<HttpResponse> {
  const { signal } = options
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const outgoing = request(url, { ...options, method: 'POST', ...(signal ? {} : { timeout }) }, resolve)
    outgoing.on('timeout', () => outgoing.destroy(new Error(`POST ${url} timed out after ${timeout} ms`)))
    outgoing.on('error', reject)
    outgoing.end(body)
  })
  return { status: response.statusCode ?? 0, body: await buffer(response) }
}
