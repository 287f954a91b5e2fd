import { type Agent, type IncomingMessage, request, type RequestOptions } from 'node:http'
import { buffer } from 'node:stream/consumers'

export interface Destination {
  readonly host: string
  readonly port: number
  readonly agent: Agent
}

/** Socket timeout in milliseconds, for calls without an abort signal. */
const timeout = 2000

/** Sends one POST and reads the response. It never retries, so the body arrives at most once. */
export async function post(
  destination: Destination,
  path: string,
  body: Uint8Array | string,
  signal?: AbortSignal,
): Promise<{ readonly status: number | undefined; readonly body: Uint8Array }> {
  const options: RequestOptions = {
    ...destination,
    method: 'POST',
    path,
    ...(signal ? { signal } : { timeout }),
  }
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const outgoing = request(options, resolve)
    outgoing.on('timeout', () => outgoing.destroy(new Error(`POST ${path} timed out after ${timeout} ms`)))
    outgoing.on('error', reject)
    outgoing.end(body)
  })
  return { status: response.statusCode, body: await buffer(response) }
}
