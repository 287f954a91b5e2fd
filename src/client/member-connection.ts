/**
 * One connection of a client to a member. It matches responses to requests, and passes on what the member
 * pushes: its status, and the events and progress of watchers.
 *
 * The connection starts with an `open` request, which the member answers once it is ready. The connection has
 * then *opened*. The `health` in each status of the member determines what happens:
 *
 * ```text
 * Health      Before the connection has opened   Afterward
 * ----------  ---------------------------------  ------------------------------------------
 * `ready`     nothing                            `onReady`
 * `split`     `onWaiting`                        `onSplit`, if the member was not split yet
 * `electing`  `onWaiting`                        the connection ends after `electionGraceMs`
 * any other   `onWaiting`                        the connection ends
 * ```
 *
 * A member is `split` if its cluster was restored or recovered, but the old cluster still has a leader.
 *
 * `member-search.ts` sets `onWaiting`. Once the search has chosen this connection, `link.ts` and
 * `subscription.ts` set the other callbacks.
 */

import { InvariantError } from '../base/errors.ts'
import { RefusedError } from '../common/api/errors.ts'
import { parseValue } from '../common/encoding/codecs.ts'
import type { Encoded } from '../common/encoding/encoded.ts'
import { type Deferred, deferred } from '../common/time/async.ts'
import type { Clock } from '../common/time/clock.ts'
import {
  type Channel,
  type ChannelError,
  type ChannelListener,
  decodeError,
  decodeMessage,
  encodeMessage,
  type MemberSource,
  type MemberStatus,
  type Outcome,
  type Request,
} from './protocol.ts'

export interface ClientTransport {
  /** Returns the addresses that the `endpoints` stand for now: at least one. It must not reject. */
  resolve(): Promise<readonly string[]>
  /** Returns a channel that accepts messages even before it has connected. */
  dial(address: string, listener: ChannelListener, expected?: MemberSource['expected']): Channel
}

/** The header of a member's message. */
interface Header {
  /** The kind of a pushed message. A response has `id` and `outcome` instead. */
  readonly type?: string
  readonly id: number
  readonly outcome: Outcome
  /** The revision of the latest event that the member has applied. */
  readonly revision?: number
}

type Responder = (outcome: Outcome, value: Encoded) => void

/**
 * How long a client stays with a member that is `electing`. If all clients left their members at each
 * election, their handshakes could keep the members from completing the election.
 */
export const electionGraceMs = 2000

export class MemberConnection {
  readonly address: string
  /** Set if `address` is a guess, and not the address that the cluster has recorded for the member. */
  readonly source: MemberSource | undefined
  /** Resolves once the member has confirmed a quorum. Rejects if the connection ends before that. */
  readonly opened: Deferred<void> = deferred()
  /** The member's latest status, and when it arrived. */
  status: MemberStatus | null = null
  statusAt = 0
  /** The highest revision that the member has reported, with a response or a status. */
  revision = 0
  /** When the latest response or event arrived. */
  deliveredAt = 0
  /**
   * Whether the client has switched to this member, which may not have applied all that the client has seen.
   * Until the first result, local queries are sent as linearizable ones, so that they see no older state.
   */
  mayLag = false
  /** Why the connection has ended. Its requests then get no response. */
  error: ChannelError | null = null
  onEnd: (error: Error) => void = () => {}
  /** Called if an assertion has failed while a message was being handled. */
  onInvariantError: (error: InvariantError) => void = () => {}
  onWaiting: ((problem: Error) => void) | null = null
  onSplit: () => void = () => {}
  onReady: () => void = () => {}
  onEvents: (batch: Encoded) => void = () => {}
  onProgress: (text: string) => void = () => {}
  readonly #clock: Clock
  readonly #channel: Channel
  readonly #responders = new Map<number, Responder>()
  #nextId = 1
  #hasOpened = false
  /** When the member last reported `ready` or `split`, from which `electionGraceMs` counts. */
  #usableAt = 0

  constructor(transport: ClientTransport, clock: Clock, address: string, source?: MemberSource) {
    this.address = address
    this.source = source
    this.#clock = clock
    const listener: ChannelListener = {
      onMessage: (message) => this.#receive(message),
      onClose: (error) => this.end(error),
    }
    this.#channel = transport.dial(address, listener, source?.expected)
    this.send({ type: 'open' }, '', (outcome, value) => {
      // `#receive` catches the error, and ends the connection with it.
      if (outcome === 'error') throw decodeError(value)
      this.#hasOpened = true
      this.#usableAt = clock.now()
      this.#setStatus(value)
      this.opened.resolve()
    })
  }

  /** Returns the id of the request. */
  send(request: Request, value: Encoded, onResponse: Responder): number {
    const id = this.#nextId++
    this.#responders.set(id, onResponse)
    const header = { id, ...request }
    if (this.mayLag && header.consistency === 'local') header.consistency = 'linearizable'
    this.#channel.send(encodeMessage(header, value))
    return id
  }

  /** Asks the member to stop waiting for a request. */
  cancel(id: number): void {
    if (this.#responders.has(id)) this.#channel.send(encodeMessage({ type: 'cancel', id }, ''))
  }

  /** Ignores a request's response. */
  forget(id: number): void {
    this.#responders.delete(id)
  }

  /** Lets the member send more events. `length` is the total of the batches since the last call. */
  acknowledge(length: number): void {
    this.#channel.send(encodeMessage({ type: 'acknowledge', id: 0 }, String(length)))
  }

  end(error: ChannelError): void {
    if (this.error !== null) return
    this.error = error
    this.#channel.close()
    this.#responders.clear()
    this.opened.reject(error)
    this.onEnd(error)
  }

  #receive(message: Encoded): void {
    try {
      const { header, value } = decodeMessage(message)
      const { type, id, outcome, revision = 0 } = header as Header
      this.revision = Math.max(this.revision, revision)
      if (type === 'status') return this.#setStatus(value)
      if (type === 'progress') return this.onProgress(value as string)
      this.deliveredAt = this.#clock.now()
      if (type === 'events') return this.onEvents(value)
      if (outcome === 'result') this.mayLag = false
      const respond = this.#responders.get(id)
      this.#responders.delete(id)
      respond?.(outcome, value)
    } catch (error) {
      // A failed assertion means that the client's own state is broken, so a failover would not help. It is
      // reported by a callback, because the transport would take a thrown error for a connection fault.
      if (error instanceof InvariantError) this.onInvariantError(error)
      this.end(error as Error)
    }
  }

  #setStatus(text: Encoded): void {
    const wasSplit = this.status?.health === 'split'
    this.status = parseValue(text) as MemberStatus
    this.statusAt = this.#clock.now()
    const { name, health } = this.status
    const problem = (): Error => new RefusedError('unreachable', `The health of ${name} is ${health}`)

    if (!this.#hasOpened) {
      if (health !== 'ready') this.onWaiting?.(problem())
    } else if (health === 'ready') {
      this.#usableAt = this.statusAt
      if (this.error === null) this.onReady()
    } else if (health === 'split') {
      // The client stays with a split member and passes on its refusals, because the others are split too.
      this.#usableAt = this.statusAt
      if (!wasSplit) this.onSplit()
    } else if (health !== 'electing' || this.statusAt - this.#usableAt >= electionGraceMs) {
      this.end(problem())
    }
  }
}
