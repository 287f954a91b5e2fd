import type { NodeId } from '../../core/types.ts'
import { abortError, requestError, type TransportError } from './errors.ts'
import { type Payload, ResponseStatus } from './framing.ts'

/** A request starts with its id. A response starts with the same id, followed by a status byte. */
const idSize = 4
const responseHeaderSize = idSize + 1

interface PendingRequest {
  readonly signal: AbortSignal | undefined
  readonly lastPing: number
  readonly resolve: (response: Uint8Array) => void
  readonly reject: (error: Error) => void
}

/** Tracks the requests in flight to one peer and matches responses to them. */
export class PendingRequests {
  readonly #peer: NodeId
  readonly #timeoutMs: number
  readonly #pending = new Map<number, PendingRequest>()
  #lastId = 0

  constructor(peer: NodeId, timeoutMs: number) {
    this.#peer = peer
    this.#timeoutMs = timeoutMs
  }

  get size(): number {
    return this.#pending.size
  }

  /**
   * Sends a request and resolves with the response.
   * @param signal - Cancels the request, and replaces the default timeout.
   * @param lastPing - The sequence number of the last ping before the request. The answer to any later ping
   * proves that the request has arrived.
   * @param send - Queues the frame payload; returns `false` if the frame was dropped.
   */
  request(
    request: Payload,
    signal: AbortSignal | undefined,
    lastPing: number,
    send: (payload: Payload) => boolean,
  ): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      if (signal?.aborted === true) return reject(abortError(signal.reason))

      const id = this.#nextId()
      const prefix = Buffer.allocUnsafe(idSize)
      prefix.writeUInt32LE(id, 0)
      const isQueued = send([prefix, ...request])
      if (!isQueued) {
        return reject(
          requestError(
            `Cannot send a request to node ${this.#peer}: it is unreachable or its queue is full`,
            false,
          ),
        )
      }

      const cleanUp = (): void => {
        this.#pending.delete(id)
        clearTimeout(timer)
        signal?.removeEventListener('abort', abort)
      }
      const fail = (error: Error): void => {
        cleanUp()
        reject(error)
      }
      const abort = (): void => fail(abortError(signal?.reason))
      const onTimeout = (): void =>
        fail(requestError(`Request to node ${this.#peer} timed out after ${this.#timeoutMs} ms`, true))

      const timer = signal === undefined ? setTimeout(onTimeout, this.#timeoutMs) : undefined
      signal?.addEventListener('abort', abort, { once: true })
      const succeed = (response: Uint8Array): void => {
        cleanUp()
        resolve(response)
      }
      this.#pending.set(id, { signal, lastPing, resolve: succeed, reject: fail })
    })
  }

  /** Given the last answered ping, returns whether a request with this signal may still be in transit. */
  hasRequestAfterPing(signal: AbortSignal, ping: number): boolean {
    for (const request of this.#pending.values())
      if (request.signal === signal && request.lastPing >= ping) return true
    return false
  }

  /** Settles the matching request. Ignores a response that arrives after a timeout or an abort. */
  handleResponse(payload: Buffer): void {
    if (payload.length < responseHeaderSize) return
    const request = this.#pending.get(payload.readUInt32LE(0))
    if (request === undefined) return
    const status = payload[idSize]
    if (status === ResponseStatus.ok) request.resolve(payload.subarray(responseHeaderSize))
    else if (status === ResponseStatus.rejected)
      request.reject(requestError(`Node ${this.#peer} is overloaded or does not handle requests`, false))
    else request.reject(requestError(`Node ${this.#peer} failed to handle the request`, true))
  }

  failAll(cause: TransportError, mayHaveArrived: boolean): void {
    // `reject` removes the request from the map.
    for (const request of this.#pending.values())
      request.reject(requestError(`Request to node ${this.#peer} failed: ${cause.message}`, mayHaveArrived))
  }

  #nextId(): number {
    do this.#lastId = (this.#lastId + 1) % 2 ** 32
    while (this.#pending.has(this.#lastId))
    return this.#lastId
  }
}
