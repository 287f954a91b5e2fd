import type { ClusterTransport, ClusterTransportHandler } from 'quorate-raft/cluster'
import type { Faults } from '../../api.ts'
import { PausableClock } from './pausable-clock.ts'

export const noFaults: Faults = { failed: false, paused: false, delayMs: 0 }

/** Injects faults into a node through its clock and its transport. */
export class FaultInjector {
  readonly clock = new PausableClock()
  #faults = noFaults
  #isStopped = false

  get faults(): Faults {
    return this.#faults
  }

  update(changes: Partial<Faults>): void {
    this.#faults = { ...this.#faults, ...changes }
    if (this.#faults.failed || this.#faults.paused) this.clock.pause()
    else this.clock.resume()
  }

  /** Returns a transport that applies the faults to everything that `inner` receives. */
  wrap(inner: ClusterTransport): ClusterTransport {
    return {
      ...(inner.maxMessageBytes === undefined ? {} : { maxMessageBytes: inner.maxMessageBytes }),
      get advertisedAddress() {
        return inner.advertisedAddress
      },
      start: (self, handler) => inner.start(self, this.#wrapHandler(handler)),
      send: (messages) => {
        // A disk write that completes after the failure releases messages.
        if (!this.#faults.failed) inner.send(messages)
      },
      request: async (...args) => {
        const response = await inner.request(...args)
        await this.#receive()
        return response
      },
      isInTransit: (...args) => inner.isInTransit?.(...args) ?? false,
      discover: (...args) => inner.discover(...args),
      resolve: (address) => inner.resolve?.(address) ?? Promise.resolve([address]),
      setRevoked: (names) => inner.setRevoked?.(names),
      setPeer: (...args) => inner.setPeer(...args),
      validateAddress: (...args) => inner.validateAddress?.(...args),
      releasePeer: (id) => inner.releasePeer?.(id),
      stop: () => {
        this.#isStopped = true
        return inner.stop()
      },
    }
  }

  #wrapHandler(handler: ClusterTransportHandler): ClusterTransportHandler {
    return {
      ...handler,
      receive: (message) =>
        void this.#receive().then(
          () => handler.receive(message),
          () => {},
        ),
      handleRequest: async (...args) => {
        await this.#receive()
        return handler.handleRequest(...args)
      },
      describe: (inviter) => {
        this.#assertRunning()
        return handler.describe(inviter)
      },
    }
  }

  /** Resolves when data that has just arrived may be delivered, or rejects if it is dropped. */
  async #receive(): Promise<void> {
    this.#assertRunning()
    const { paused, delayMs } = this.#faults
    // The delay runs on the node's clock, so a pause also holds the messages that are already waiting.
    if (paused || delayMs > 0) await new Promise<void>((resolve) => this.clock.setTimer(delayMs, resolve))
    this.#assertRunning()
  }

  #assertRunning(): void {
    if (this.#faults.failed || this.#isStopped) throw new Error('The node has failed or stopped')
  }
}
