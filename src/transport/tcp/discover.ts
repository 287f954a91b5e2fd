import { formatAddress, type PeerAddress } from './address.ts'
import type { TransportContext } from './context.ts'
import { dial, type DialResult } from './dial.ts'
import { abortError, connectionError, TransportError } from './errors.ts'
import { FrameReader, FrameType, maxDescriptionBytes } from './framing.ts'

/**
 * Asks the node at `address` to describe its cluster, over a new connection. Resolves with the result of that
 * node's `describe` handler. Any of the signals cancels the request.
 * @param stream - An `invitation` also passes this node's address to the handler, so that an empty node can
 * join this one.
 */
export function discover(
  context: TransportContext,
  address: PeerAddress,
  stream: 'discovery' | 'invitation',
  signals: readonly AbortSignal[],
): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    let timer: NodeJS.Timeout | undefined
    const settle = (result: Uint8Array | Error): void => {
      close()
      clearTimeout(timer)
      for (const signal of signals) signal.removeEventListener('abort', checkAborted)
      if (result instanceof Error) reject(result)
      else resolve(result)
    }

    const checkAborted = (): void => {
      const aborted = signals.find((signal) => signal.aborted)
      if (aborted !== undefined) settle(abortError(aborted.reason))
    }
    const fail = (reason: string): void =>
      settle(
        connectionError(
          `Cannot read the description from ${formatAddress(address)}: ${reason}`,
          'Retry later',
        ),
      )

    const read = ({ socket, head }: DialResult): void => {
      const { connectTimeoutMs } = context.options
      timer = setTimeout(() => fail(`timed out after ${connectTimeoutMs} ms`), connectTimeoutMs)
      const reader = new FrameReader({ [FrameType.description]: maxDescriptionBytes }, (_, payload) =>
        settle(payload),
      )
      const push = (chunk: Buffer): void => {
        try {
          reader.push(chunk)
        } catch (error) {
          settle(error as TransportError)
        }
      }
      socket
        .on('data', push)
        .on('close', () => fail('the connection closed'))
        .resume()
      push(head)
    }

    const close = dial(context, address, stream, (result) =>
      result instanceof TransportError ? settle(result) : read(result),
    )
    for (const signal of signals) signal.addEventListener('abort', checkAborted)
    checkAborted()
  })
}
