/** An `RpcClient` on virtual time, and a peer whose behavior a test defines. */

import { decodeRequest, encodeResponse } from '../../../src/cluster/peers/rpc/request-envelope.ts'
import { RpcClient } from '../../../src/cluster/peers/rpc/rpc-client.ts'
import type { RpcRequest } from '../../../src/cluster/peers/rpc/rpc.ts'
import type { Tasks } from '../../../src/cluster/runtime/tasks.ts'
import { VirtualTime } from '../../../tools/sim/common/env/virtual-clock.ts'

/** A request or a poll that the client has passed to the transport. */
export interface Sent {
  readonly request: RpcRequest
  readonly sentAt: number
  readonly signal: AbortSignal
}

/** The heartbeat interval is 100 ms, and the election timeout is 1,000 ms. */
export class ScriptedPeer {
  readonly requests: Sent[] = []
  readonly polls: Sent[] = []
  /** The term of the latest leader that the sender knows. */
  readonly core = { leaderTerm: 1 }
  /** These two receive the number of earlier calls. By default, the peer never responds. */
  onRequest: (earlier: number) => Promise<Uint8Array> = () => this.staySilent()
  onPoll: (earlier: number) => Promise<Uint8Array> = () => this.staySilent()
  isInTransit: (signal: AbortSignal) => boolean = () => false
  readonly client: RpcClient
  readonly #time = new VirtualTime()
  readonly #clock = this.#time.createClock()

  constructor() {
    const transport = {
      request: (_to: number, bytes: Uint8Array, signal: AbortSignal) => {
        const { request } = decodeRequest(bytes)
        const [list, handle] =
          request.type === 'poll' ? [this.polls, this.onPoll] : [this.requests, this.onRequest]
        list.push({ request, sentAt: this.now, signal })
        return handle(list.length - 1)
      },
      isInTransit: (_to: number, signal: AbortSignal) => this.isInTransit(signal),
    }
    let waitCount = 0
    const raceInBackground: Tasks['raceInBackground'] = (promise, ms, toError) =>
      new Promise((resolve, reject) => {
        // A loop of microtasks would never reach the timeout of the test.
        if (++waitCount > 1000) throw new Error('The client is in a busy loop')
        promise.then(resolve, reject)
        this.#clock.setTimer(Math.max(0, ms), () => reject(toError({ reason: 'timeout', message: '' })))
      })
    this.client = new RpcClient(
      { transport, clock: this.#clock, heartbeatIntervalMs: 100, electionTimeoutMs: 1000 } as never,
      1,
      {
        tasks: { raceInBackground },
        core: this.core,
        identity: { fingerprint: 1, incarnation: null },
        peers: { nameOf: String },
      },
    )
  }

  /** In whole milliseconds. */
  get now(): number {
    return Math.round(this.#time.now)
  }

  get requestTimes(): number[] {
    return this.requests.map(({ sentAt }) => sentAt)
  }

  get pollTimes(): number[] {
    return this.polls.map(({ sentAt }) => sentAt)
  }

  /** Sends a request to node 2, and runs until the client returns a value or an error. */
  async call(
    request: RpcRequest,
    timeoutMs: number,
    payloads: readonly Uint8Array[] = [],
  ): Promise<{ outcome: unknown; endedAt: number }> {
    const response = this.client.request(2, request, timeoutMs, payloads)
    const outcome = await this.#time.settle(response.catch((error: unknown) => error))
    return { outcome, endedAt: this.now }
  }

  async respond(value: unknown, afterMs = 0): Promise<Uint8Array> {
    await this.#sleep(afterMs)
    return encodeResponse(value)
  }

  /** Fails as a transport does if the request may have arrived. */
  async fail(afterMs = 0): Promise<never> {
    await this.#sleep(afterMs)
    throw new Error('connection reset')
  }

  /** Fails as a transport does if the request has certainly not arrived. */
  refuse(): Promise<never> {
    return Promise.reject(Object.assign(new Error('connection refused'), { mayHaveArrived: false }))
  }

  staySilent(): Promise<never> {
    return new Promise(() => {})
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#clock.setTimer(ms, resolve))
  }
}
