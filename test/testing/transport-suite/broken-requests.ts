/** Deliberately broken transports that mishandle requests. */

import type { NodeId } from 'quorate-raft'
import { ReassemblyBuffer, swapPieces } from '../pieces.ts'
import { type BrokenTransport, FakeTransport } from './fake-transport.ts'

class TruncatesRequests extends FakeTransport {
  override request(to: NodeId, request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    return super.request(to, request.subarray(0, 2 ** 20), signal)
  }
}

class RetriesRequests extends FakeTransport {
  override request(to: NodeId, request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    return super.request(to, request, signal).catch(() => super.request(to, request, signal))
  }
}

class ClaimsNoArrival extends FakeTransport {
  override request(to: NodeId, request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    return super.request(to, request, signal).catch(() => {
      throw Object.assign(new Error('failed'), { mayHaveArrived: false })
    })
  }
}

class IgnoresSignal extends FakeTransport {
  override request(to: NodeId, request: Uint8Array): Promise<Uint8Array> {
    return super.request(to, request)
  }
}

class KeepsRequestsPending extends FakeTransport {
  override stop(): Promise<void> {
    this.failOnStop.length = 0
    return super.stop()
  }
}

class SerializesRequests extends FakeTransport {
  #last: Promise<unknown> = Promise.resolve()

  override request(to: NodeId, request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    const response = this.#last.then(() => super.request(to, request, signal))
    this.#last = response.catch(() => {})
    return response
  }
}

class LeaksListeners extends FakeTransport {
  override request(to: NodeId, request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    signal?.addEventListener('abort', () => {}, { once: true })
    return super.request(to, request, signal)
  }
}

class ReusesResponseBuffer extends FakeTransport {
  readonly #buffer = new Uint8Array(2 ** 21)

  override async request(to: NodeId, request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    const response = await super.request(to, request, signal)
    this.#buffer.set(response)
    return this.#buffer.subarray(0, response.length)
  }
}

class KeepsFailedRequests extends FakeTransport {
  override request(to: NodeId, request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    const retry = (): void => {
      if (this.network.running.has(to)) super.request(to, request).catch(() => {})
      else if (this.handler !== null) this.schedule(retry)
    }
    const mayHaveArrived = this.network.running.has(to)
    return super.request(to, request, signal).catch(() => {
      this.schedule(retry)
      throw Object.assign(new Error('failed'), { mayHaveArrived })
    })
  }
}

class ReturnsRequest extends FakeTransport {
  override async request(to: NodeId, request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    await super.request(to, request, signal)
    return request
  }
}

class SwapsFrames extends FakeTransport {
  override async request(to: NodeId, request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    return swapPieces(await super.request(to, swapPieces(request), signal))
  }
}

class UsesRequestLength extends FakeTransport {
  override async request(to: NodeId, request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    return (await super.request(to, request, signal)).subarray(0, request.length)
  }
}

class ReusesBufferForLargeRequests extends FakeTransport {
  readonly #buffer = new ReassemblyBuffer()

  override request(to: NodeId, request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    return super.request(to, this.#buffer.join(request), signal)
  }
}

class ReusesBufferForLargeResponses extends FakeTransport {
  readonly #buffer = new ReassemblyBuffer()

  override async request(to: NodeId, request: Uint8Array, signal?: AbortSignal): Promise<Uint8Array> {
    return this.#buffer.join(await super.request(to, request, signal))
  }
}

const concurrent = 'matches concurrent requests of up to 1.1 MiB with their responses'
const responseBuffer = 'does not reuse the buffer of a response'
const handlerThrows = 'fails a request whose handler throws, without retrying it'
const pending = 'fails a pending request when it is aborted or the sender stops'

export const brokenRequests: readonly BrokenTransport[] = [
  ['truncates requests', TruncatesRequests, concurrent],
  ['returns the request as its response', ReturnsRequest, concurrent],
  ['swaps two frames of each request and response', SwapsFrames, concurrent],
  ['reassembles every large request in one buffer', ReusesBufferForLargeRequests, concurrent],
  ['reassembles every large response in one buffer', ReusesBufferForLargeResponses, responseBuffer],
  ['truncates a response to the length of its request', UsesRequestLength, responseBuffer],
  [
    'sends one request at a time',
    SerializesRequests,
    'completes a request while an earlier one is being handled',
  ],
  ['leaks abort listeners', LeaksListeners, 'stops listening to the signal of a settled request'],
  ['reuses its response buffer', ReusesResponseBuffer, responseBuffer],
  [
    'repeats a request after it reconnects',
    KeepsFailedRequests,
    'does not repeat a pending request when its recipient restarts',
  ],
  [
    'leaves a failed request in its queue',
    KeepsFailedRequests,
    'never delivers a request that has failed with `mayHaveArrived: false`',
  ],
  ['retries requests', RetriesRequests, handlerThrows],
  ['claims that a handled request never arrived', ClaimsNoArrival, handlerThrows],
  ['ignores the abort signal', IgnoresSignal, pending],
  ['leaves requests pending on stop', KeepsRequestsPending, pending],
]
