import type { TransportMessage } from 'quorate-raft'
import type { ClusterTransportHandler, MinimalClusterTransport } from 'quorate-raft/cluster'
import { decodeMessage, encodeMessage } from 'quorate-raft/codec'

type Body =
  | { type: 'message'; data: Uint8Array }
  | { type: 'request'; id: string; data: Uint8Array }
  | { type: 'response'; id: string; data: Uint8Array | Error }

type Packet = Body & { from: number; to: number }

/**
 * Connects the tabs of one origin, which trust each other. A BroadcastChannel does not tell whether anyone
 * has received a message, so each node holds a Web Lock while it runs. The browser releases the lock when the
 * tab closes.
 */
export class BroadcastTransport implements MinimalClusterTransport {
  readonly #channel: BroadcastChannel
  readonly #pending = new Map<string, (response: Uint8Array | Error) => void>()
  readonly #watched = new Set<number>()
  readonly #stopped = new AbortController()
  #self = 0
  #handler: ClusterTransportHandler | null = null
  #releaseLock = (): void => {}

  constructor(cluster: string) {
    this.#channel = new BroadcastChannel(cluster)
    this.#channel.addEventListener('message', ({ data }: MessageEvent<Packet>) => void this.#receive(data))
  }

  start(self: number, handler: ClusterTransportHandler): Promise<void> {
    this.#self = self
    this.#handler = handler
    return new Promise((resolve, reject) => {
      const hold = (): Promise<void> => {
        resolve()
        return new Promise((release) => (this.#releaseLock = release))
      }
      navigator.locks.request(this.#lockOf(self), hold).catch(reject)
    })
  }

  send(messages: readonly TransportMessage[]): void {
    for (const message of messages) {
      const { to, type } = message
      void navigator.locks.request(this.#lockOf(to), { mode: 'shared', ifAvailable: true }, (lock) => {
        const isRunning = lock === null
        // The channel copies the whole buffer behind a view, and small messages are encoded into a shared
        // one.
        if (isRunning) this.#post(to, { type: 'message', data: encodeMessage(message).slice() })
        else this.#handler?.unreachable(to)
        if (type === 'MsgSnap') this.#handler?.snapshotSent(to, isRunning ? 'finish' : 'failure')
      })
    }
  }

  async request(to: number, data: Uint8Array, signal = AbortSignal.timeout(10_000)): Promise<Uint8Array> {
    signal.throwIfAborted()
    if (this.#handler === null) throw new Error('The transport is not running')
    const id = crypto.randomUUID()
    const settled = new AbortController()
    const response = await new Promise<Uint8Array | Error>((resolve) => {
      this.#pending.set(id, resolve)
      this.#post(to, { type: 'request', id, data })
      const options = { mode: 'shared', signal: AbortSignal.any([signal, settled.signal]) } as const
      navigator.locks
        .request(this.#lockOf(to), options, () => resolve(new Error(`Node ${to} is not running`)))
        .catch((cause: unknown) => resolve(new Error(`The request to node ${to} was aborted`, { cause })))
    })
    settled.abort()
    this.#pending.delete(id)
    if (response instanceof Error) throw response
    return response
  }

  stop(): Promise<void> {
    this.#handler = null
    this.#stopped.abort()
    this.#channel.close()
    this.#releaseLock()
    for (const settle of this.#pending.values()) settle(new Error('The transport has stopped'))
    return Promise.resolve()
  }

  #lockOf(node: number): string {
    return `${this.#channel.name}/running/${node}`
  }

  /**
   * Reports when a peer releases its lock, so that the others replace a leader without waiting for an
   * election timeout.
   */
  #watch(peer: number): void {
    if (this.#watched.has(peer)) return
    this.#watched.add(peer)
    navigator.locks
      .request(this.#lockOf(peer), { mode: 'shared', signal: this.#stopped.signal }, () => {
        this.#watched.delete(peer)
        this.#handler?.exited?.(peer)
      })
      .catch(() => {}) // The transport has stopped.
  }

  #post(to: number, body: Body): void {
    if (this.#handler !== null) this.#channel.postMessage({ ...body, from: this.#self, to } satisfies Packet)
  }

  async #receive(packet: Packet): Promise<void> {
    if (this.#handler === null || packet.to !== this.#self) return
    this.#watch(packet.from)
    if (packet.type === 'message') return this.#handler.receive(decodeMessage(packet.data))
    if (packet.type === 'response') return this.#pending.get(packet.id)?.(packet.data)
    const { from, id, data } = packet
    try {
      this.#post(from, { type: 'response', id, data: await this.#handler.handleRequest(from, data) })
    } catch {
      this.#post(from, {
        type: 'response',
        id,
        data: new Error(`Node ${this.#self} failed to handle the request`),
      })
    }
  }
}
