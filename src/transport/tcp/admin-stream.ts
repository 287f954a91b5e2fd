/**
 * Both ends of an `admin` connection, which carries one request of the `quorate-raft` command.
 *
 * The dialer sends a `request` frame. The listener sends any number of `data` frames, then a `response`
 * frame, and a `pong` at each ping interval in between. The dialer cancels the request by closing the
 * connection.
 */

import { once } from 'node:events'
import type { Socket } from 'node:net'
import { formatAddress, type PeerAddress } from './address.ts'
import type { AdminHandler } from './admin-call.ts'
import type { TransportContext } from './context.ts'
import { dial, type DialResult } from './dial.ts'
import { connectionError, stallHint, TransportError } from './errors.ts'
import { encodeHeader, FrameReader, FrameType } from './framing.ts'

/** The limit is low because each connection may keep a backup in the snapshot store for its download. */
export const maxAdminConnections = 16

const maxResponseBytes = 64 * 2 ** 20
const pongBytes = 4

/**
 * A dialer that reads nothing for this long is disconnected. Otherwise the member would have to keep the data
 * of the download, such as a backup, forever.
 */
export const readTimeoutMs = 60_000

/**
 * Serves an accepted connection.
 * @param names - The names in the dialer's certificate. The connection is closed if any of these names
 * is revoked.
 */
export function serveAdminStream(
  context: TransportContext,
  { socket, head }: Pick<DialResult, 'socket' | 'head'>,
  caller: string,
  names: readonly string[],
  handler: AdminHandler,
): void {
  const { options, registry } = context
  const isRevoked = (): boolean => names.some((name) => registry.isRevoked(name))
  const closed = new AbortController()
  const { signal } = closed

  const write = (type: FrameType, payload: Uint8Array): boolean => {
    // The response is exempt, so that an operator who revokes their own name still learns the outcome.
    if (isRevoked() && type !== FrameType.response) socket.destroy()
    return socket.write(Buffer.concat([encodeHeader(type, [payload]), payload]))
  }
  const closeStalled = (): void => {
    socket.destroy()
    const problem = `Closed the admin connection of ${caller}, which has not read the response for ${readTimeoutMs / 1000} s`
    context.report(connectionError(problem, 'The reader of its output may be slow or paused'), null)
  }
  const send = async (data: Uint8Array): Promise<void> => {
    signal.throwIfAborted()
    const canWriteMore = write(FrameType.data, data)
    if (canWriteMore) return
    const stalled = setTimeout(closeStalled, readTimeoutMs)
    await once(socket, 'drain', { signal }).finally(() => clearTimeout(stalled))
  }

  // `timer` is reused for three phases: it limits the wait for the request, sends pongs while the handler
  // runs, and limits the wait for the dialer to close.
  let timer = setTimeout(() => socket.destroy(), options.connectTimeoutMs)
  const respond = async (request: Uint8Array): Promise<void> => {
    clearTimeout(timer)
    if (isRevoked()) return void socket.destroy()
    timer = setInterval(() => write(FrameType.pong, Buffer.alloc(pongBytes)), options.pingIntervalMs)
    const response = await handler.serve({ request, caller, names, signal, send })
    clearInterval(timer)
    write(FrameType.response, response)
    // Only half-close the socket, and wait for the dialer to close. After a full close, the kernel would
    // discard the unread rest of a download within a few minutes.
    socket.end()
    if (!socket.destroyed) timer = setTimeout(closeStalled, readTimeoutMs)
  }

  let hasRequest = false
  const reader = new FrameReader({ [FrameType.request]: handler.maxRequestBytes() }, (_, request) => {
    // A connection carries one request. Further requests are dropped.
    if (hasRequest) return
    hasRequest = true
    void respond(request)
  })
  const read = (chunk: Buffer): void => {
    try {
      reader.push(chunk)
    } catch (error) {
      reader.close()
      socket.destroy()
      const { problem } = error as TransportError
      context.report(
        connectionError(`Closed the admin connection of ${caller}: ${problem}`, 'Check what runs there'),
        null,
      )
    }
  }

  socket.once('close', () => {
    clearTimeout(timer)
    closed.abort()
  })
  socket.on('data', read).resume()
  read(head)
}

/**
 * Sends a request over a new connection. Yields the parts of a download, and returns the response.
 * @param silenceMs - The time for which the listener may send nothing.
 * @throws TransportError. `mayHaveArrived` tells whether the listener may have received the request
 * @throws the abort reason of `signal`
 */
export async function* requestAdmin(
  context: TransportContext,
  address: PeerAddress,
  request: Uint8Array,
  silenceMs: number,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, Uint8Array> {
  signal.throwIfAborted()
  let disconnect = (): void => {}
  const onAbort = (): void => disconnect()
  signal.addEventListener('abort', onAbort)

  try {
    const { socket, head } = await new Promise<DialResult>((resolve, reject) => {
      const close = dial(context, address, 'admin', (result) =>
        result instanceof TransportError ? reject(result) : resolve(result),
      )
      disconnect = () => {
        close()
        reject(signal.reason as Error)
      }
    })
    socket.write(Buffer.concat([encodeHeader(FrameType.request, [request]), request]))
    try {
      return yield* readResponse(socket, head, silenceMs)
    } catch (cause) {
      signal.throwIfAborted()
      const problem = `The connection to ${formatAddress(address)} failed: ${cause instanceof TransportError ? cause.problem : (cause as Error).message}`
      throw new TransportError('ERR_TRANSPORT_REQUEST_FAILED', problem, 'Check the log of that member', {
        cause,
        mayHaveArrived: true,
      })
    }
  } finally {
    signal.removeEventListener('abort', onAbort)
    disconnect()
  }
}

async function* readResponse(
  socket: Socket,
  head: Buffer,
  silenceMs: number,
): AsyncGenerator<Uint8Array, Uint8Array> {
  const frames: { readonly type: number; readonly payload: Buffer }[] = []
  const limits = {
    [FrameType.data]: maxResponseBytes,
    [FrameType.response]: maxResponseBytes,
    [FrameType.pong]: pongBytes,
  }
  const reader = new FrameReader(limits, (type, payload) => void frames.push({ type, payload }))
  const chunks = socket[Symbol.asyncIterator]() as AsyncIterator<Buffer, undefined>
  for (let chunk: Buffer | undefined = head; chunk !== undefined;) {
    reader.push(chunk)
    for (const { type, payload } of frames.splice(0)) {
      if (type === FrameType.response) return payload
      if (type === FrameType.data) yield payload
    }
    const timer = setTimeout(
      () => socket.destroy(new Error(`no response for ${silenceMs} ms, ${stallHint}`)),
      silenceMs,
    )
    chunk = (await chunks.next().finally(() => clearTimeout(timer))).value
  }
  throw new Error('the member closed it')
}
