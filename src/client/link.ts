/** Keeps a client connected to a member that can serve it. */

import type { Random } from '../core/random.ts'
import { parseValue } from '../node/api/codecs.ts'
import { RefusedError, withoutFix } from '../node/api/errors.ts'
import type { Log } from '../node/api/logger.ts'
import type { ClusterTime } from '../node/api/state-machine.ts'
import { type Deferred, deferred } from '../node/util/async.ts'
import type { Clock } from '../node/util/clock.ts'
import {
  type Channel,
  type ChannelListener,
  decodeError,
  decodeMessage,
  encodeMessage,
  type MemberStatus,
  type Outcome,
  type Request,
} from './protocol.ts'

export interface ClientTransport {
  /** Returns the addresses that the `endpoints` stand for now: at least one. It must not reject. */
  resolve(): Promise<readonly string[]>
  /** Messages may be sent at once. */
  dial(address: string, listener: ChannelListener): Channel
}

export interface LinkOptions {
  readonly transport: ClientTransport
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}

const statusIntervalMs = 500
/** If all clients left their members at each election, their handshakes could keep the members from completing it. */
const electionGraceMs = 2000
/** With the default timeouts, a member reports `no-quorum` after the same time. */
const staleAfterMs = 5000
const minBackoffMs = 50
const maxBackoffMs = 1000

export class Link {
  /** Resolves with the first connection. Rejects if every endpoint rejects the credentials before that. */
  readonly opened: Deferred<void> = deferred()
  /** The latest status of a member that has served this client. */
  status: MemberStatus | null = null
  /** Why the latest connection or attempt has ended. */
  problem: Error | null = null
  /** Called when the link has opened or closed. The requests of a connection that has closed get no response. */
  onChange: () => void = () => {}
  readonly #options: LinkOptions
  readonly #responders = new Map<number, (outcome: Outcome, value: string) => void>()
  #connection: { readonly channel: Channel; readonly end: (error: Error) => void } | null = null
  #isOpen = false
  #isStopped = false
  #nextId = 1
  /** When `status` arrived. */
  #statusAt = 0
  #elapsed = 0
  #cancelTimer = (): void => {}

  constructor(options: LinkOptions) {
    this.#options = options
    this.#run().catch(this.opened.reject)
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  /** Continues the time of the latest status by the monotonic clock, so the wall clock of the client does not matter. */
  time(): ClusterTime {
    const { timestamp, elapsed } = (this.status as MemberStatus).time
    const passedMs = Math.floor(this.#options.clock.now() - this.#statusAt)
    this.#elapsed = Math.max(this.#elapsed, elapsed + passedMs)
    return { timestamp: timestamp + passedMs, elapsed: this.#elapsed }
  }

  /** Returns the error for `failIfStale`, or `null` if a member has recently served this client. */
  staleness(): Error | null {
    if (this.#isOpen || this.#options.clock.now() - this.#statusAt < staleAfterMs) return null
    const problem = `Cannot continue to watch, because no member serves this client: ${withoutFix(this.problem)}`
    return new RefusedError('stale', problem, null, this.problem)
  }

  /** Returns the id of the request. */
  send(request: Request, value: string, onResponse: (outcome: Outcome, value: string) => void): number {
    const id = this.#nextId++
    this.#responders.set(id, onResponse)
    this.#connection?.channel.send(encodeMessage({ ...request, id }, value))
    return id
  }

  /** Asks the member to stop waiting for a request, and to respond. */
  cancel(id: number): void {
    if (this.#responders.has(id)) this.#connection?.channel.send(encodeMessage({ type: 'cancel', id }, ''))
  }

  /** Closes the connection, and continues with another member. */
  leave(error: Error): void {
    this.#connection?.end(error)
  }

  stop(): void {
    this.#isStopped = true
    this.#cancelTimer()
    this.leave(new RefusedError('stopped', 'The client is closed'))
  }

  async #run(): Promise<void> {
    const { transport, clock, random, log } = this.#options
    const shuffle = (addresses: readonly string[]): string[] =>
      addresses
        .map((address) => ({ address, rank: address === previous ? 1 : random() }))
        .sort((a, b) => a.rank - b.rank)
        .map(({ address }) => address)
    let previous: string | undefined
    for (let backoffMs = minBackoffMs; ; backoffMs = Math.min(2 * backoffMs, maxBackoffMs)) {
      // The endpoints come first, because the addresses that the members use among themselves may not work from here.
      const addresses = new Set([
        ...shuffle(await transport.resolve()),
        ...shuffle(this.status?.addresses ?? []),
      ])
      let rejections = 0
      for (const address of addresses) {
        if (this.#isStopped) return
        const { error, wasOpen } = await this.#use(address)
        if (this.#isStopped as boolean) return
        // A member that has rejected the credentials, or belongs to another cluster, says more than one that is down.
        if (rejections === 0 || wasOpen) this.problem = error
        if (error.isPermanent === true) rejections++
        if (!wasOpen) continue
        log('info', `left the member at ${address}: ${withoutFix(error)}`)
        previous = address
        backoffMs = minBackoffMs
        break
      }
      const problem = this.problem as Error
      if (this.status === null && rejections === addresses.size) throw problem
      if (backoffMs === maxBackoffMs)
        log('warn', `this client is waiting for a member: ${withoutFix(problem)}`)
      await new Promise<void>((resolve) => {
        this.#cancelTimer = clock.setTimer(backoffMs * (0.5 + random() / 2), resolve)
      })
    }
  }

  /** Uses a member for as long as it is ready. */
  #use(address: string): Promise<{ error: Parameters<ChannelListener['onClose']>[0]; wasOpen: boolean }> {
    const { transport, clock } = this.#options
    return new Promise((resolve) => {
      const end = (error: Error): void => {
        const wasOpen = this.#isOpen
        channel.close()
        this.#cancelTimer()
        this.#responders.clear()
        this.#connection = null
        this.#isOpen = false
        if (wasOpen) this.onChange()
        resolve({ error, wasOpen })
      }
      const onMessage = (message: string): void => {
        try {
          const { header, value } = decodeMessage(message)
          const { id, outcome } = header as { readonly id: number; readonly outcome: Outcome }
          const respond = this.#responders.get(id)
          this.#responders.delete(id)
          respond?.(outcome, value)
        } catch (error) {
          end(error as Error)
        }
      }
      const ask = (type: 'status' | 'open', then: (status: MemberStatus | null) => void): void =>
        void this.send({ type }, '', (outcome, value) => {
          if (outcome === 'error') throw decodeError(value)
          then(outcome === 'busy' ? null : (parseValue(value) as MemberStatus))
        })
      let readyAt = clock.now()
      let isOpening = false
      const onStatus = (status: MemberStatus | null): void => {
        this.#cancelTimer = clock.setTimer(statusIntervalMs, () => ask('status', onStatus))
        if (status === null) return
        const { name, health } = status
        if (health === 'ready') readyAt = clock.now()
        else if (health !== 'electing' || clock.now() - readyAt >= electionGraceMs)
          throw new RefusedError('unreachable', `The health of ${name} is ${health}`)
        if (this.#isOpen) this.#adopt(status)
        else if (!isOpening) ask('open', (opened) => this.#open(opened as MemberStatus))
        isOpening = true
      }
      const channel = transport.dial(address, { onMessage, onClose: end })
      this.#connection = { channel, end }
      ask('status', onStatus)
    })
  }

  #open(status: MemberStatus): void {
    const { name, clusterId } = status
    // Another cluster may have taken over an address. Its locks and its data are unrelated to those that this client has seen.
    if (this.status !== null && clusterId !== this.status.clusterId) {
      const problem = `${name} belongs to the cluster ${clusterId}, but this client has used ${this.status.clusterId} (restart the client if the cluster was restored)`
      throw Object.assign(new RefusedError('unreachable', problem), { isPermanent: true })
    }
    this.#adopt(status)
    this.#isOpen = true
    this.opened.resolve()
    this.onChange()
  }

  #adopt(status: MemberStatus): void {
    this.status = status
    this.#statusAt = this.#options.clock.now()
  }
}
