import type { PeerMessage } from '../../../../src/core/messages.ts'
import type { NodeId } from '../../../../src/core/types.ts'
import { Rng, type Ppm } from './rng.ts'
import type { Scheduler, Micros } from './scheduler.ts'

export interface NetworkConfig {
  readonly seed: number
  readonly minDelayMs: number
  readonly meanDelayMs: number
  readonly fifo: boolean
  readonly linkCapacity: number
}

type NetworkFaultKind = 'drop' | 'duplicate' | 'replay' | 'straggle' | 'misroute'

interface NetworkFaults {
  shouldInject(kind: NetworkFaultKind, rng: Rng, from: NodeId, to: NodeId): boolean
}

/** Receives the outcome of each message. */
export interface Delivery<M = PeerMessage> {
  /** Delivers a message. `to` differs from `message.to` if the message was misrouted. */
  arrive(to: NodeId, message: M): void
  lost(message: M): void
}

/** A message in flight. */
export interface Flight<M = PeerMessage> {
  /** Sequence number, starting at 1. */
  readonly id: number
  /** The sending node. Differs from `message.from` for a forwarded message. */
  readonly sender: NodeId
  readonly message: M
  readonly arrival: Micros
  /** The link's epoch when the message was sent. */
  readonly epoch: number
}

/** Observes network traffic. */
export interface Traffic<M = PeerMessage> {
  departed(flight: Flight<M>): void
  arrived(flight: Flight<M>): void
  /** Reports a lost message. `flight` is null if it was dropped before departure. */
  lost(message: M, sender: NodeId, flight: Flight<M> | null): void
}

interface Link {
  readonly rng: Rng
  /** The number of messages in flight. */
  inFlight: number
  /** On a FIFO link, the arrival time of the last message. */
  lastArrival: Micros
  /** No message sent on the link arrives before this time. */
  cloggedUntil: Micros
  /** Additional loss rate and delay, set by `shape`. */
  loss: Ppm
  extraDelay: Micros
  /** Incremented by a connection reset, which drops the messages of earlier epochs. */
  epoch: number
}

/** The simulated network. Each direction between two nodes is a separate link with independent faults. */
export class Network<M extends { readonly type: string; readonly to: NodeId } = PeerMessage> {
  readonly #scheduler: Scheduler
  readonly #config: NetworkConfig
  readonly #faults: NetworkFaults
  readonly #rng: Rng
  readonly #delivery: Delivery<M>
  readonly #links = new Map<number, Link>()
  /** The keys of the links that are cut. */
  #cut: ReadonlySet<number> = new Set()
  /** Nodes that can neither send nor receive. */
  readonly #isolated = new Set<NodeId>()
  /** A message type that is dropped on all links. */
  #filteredType: M['type'] | null = null
  readonly #traffic: Traffic<M> | null
  #lastFlightId = 0

  constructor(
    scheduler: Scheduler,
    config: NetworkConfig,
    faults: NetworkFaults,
    delivery: Delivery<M>,
    traffic: Traffic<M> | null = null,
  ) {
    this.#traffic = traffic
    this.#scheduler = scheduler
    this.#config = config
    this.#faults = faults
    this.#rng = new Rng(config.seed).fork('network')
    this.#delivery = delivery
  }

  /** @param sentAt - later than now if the sender is in the middle of synchronous work */
  send(message: M, sender: NodeId, sentAt: Micros = 0): void {
    const link = this.#link(sender, message.to)
    const { rng } = link
    if (!this.isOpen(sender, message.to) || message.type === this.#filteredType)
      return this.#drop(message, sender)
    if (link.inFlight >= this.#config.linkCapacity || this.#shouldInject('drop', link, sender, message.to))
      return this.#drop(message, sender)
    if (rng.chance(link.loss)) return this.#drop(message, sender)
    this.#transmit(link, sender, message, sentAt, this.#delay(link, sender, message.to))
    if (this.#shouldInject('duplicate', link, sender, message.to))
      this.#transmit(link, sender, message, sentAt, this.#delay(link, sender, message.to))
    if (this.#shouldInject('replay', link, sender, message.to))
      this.#transmit(
        link,
        sender,
        message,
        sentAt,
        rng.exponential(100 * 1000 * (1 + this.#config.meanDelayMs)),
      )
  }

  /** Returns whether messages from `from` can reach `to`. */
  isOpen(from: NodeId, to: NodeId): boolean {
    return !this.#cut.has(linkKey(from, to)) && !this.#isolated.has(from) && !this.#isolated.has(to)
  }

  /** Replaces the set of cut links. */
  cut(directions: Iterable<readonly [from: NodeId, to: NodeId]>): void {
    const cut = new Set<number>()
    for (const [from, to] of directions) cut.add(linkKey(from, to))
    this.#cut = cut
  }

  /** Disconnects a node from all others, or reconnects it. */
  isolate(id: NodeId, isolated: boolean): void {
    if (isolated) this.#isolated.add(id)
    else this.#isolated.delete(id)
  }

  /** Drops all messages of a type. `null` removes the filter. */
  filter(type: M['type'] | null): void {
    this.#filteredType = type
  }

  /** Holds new messages on a link for `micros`, then delivers them at once. */
  clog(from: NodeId, to: NodeId, micros: Micros): void {
    this.#link(from, to).cloggedUntil = this.#scheduler.now + micros
  }

  /** Sets an additional loss rate and delay for a link. */
  shape(from: NodeId, to: NodeId, loss: Ppm, extraDelay: Micros): void {
    const link = this.#link(from, to)
    link.loss = loss
    link.extraDelay = extraDelay
  }

  /** Drops all messages in flight between two nodes. */
  reset(a: NodeId, b: NodeId): void {
    for (const link of [this.#link(a, b), this.#link(b, a)]) {
      link.epoch++
      // New messages must not queue behind the dropped ones.
      link.lastArrival = 0
    }
  }

  /** Removes all cuts, isolations, filters, clogs and traffic shaping. */
  heal(): void {
    this.#cut = new Set()
    this.#isolated.clear()
    this.#filteredType = null
    for (const link of this.#links.values()) {
      link.cloggedUntil = 0
      link.loss = 0
      link.extraDelay = 0
    }
  }

  #transmit(link: Link, sender: NodeId, message: M, sentAt: Micros, delay: Micros): void {
    const { now } = this.#scheduler
    let arrival = Math.max(Math.max(now, sentAt) + delay, link.cloggedUntil)
    if (this.#config.fifo && delay < 1_000_000) {
      arrival = Math.max(arrival, link.lastArrival)
      link.lastArrival = arrival
    }
    const id = ++this.#lastFlightId
    const flight: Flight<M> = { id, sender, message, arrival, epoch: link.epoch }
    link.inFlight++
    this.#traffic?.departed(flight)
    this.#scheduler.after(arrival - now, () => {
      this.#deliver(link, flight)
    })
  }

  #deliver(link: Link, flight: Flight<M>): void {
    const { sender, message } = flight
    link.inFlight--
    // Cutting a link also drops the messages in flight on it.
    if (link.epoch !== flight.epoch || !this.isOpen(sender, message.to))
      return this.#drop(message, sender, flight)
    this.#traffic?.arrived(flight)
    const to = this.#shouldInject('misroute', link, sender, message.to)
      ? this.#wrongRecipient(link, message.to)
      : message.to
    this.#delivery.arrive(to, message)
  }

  #drop(message: M, sender: NodeId, flight: Flight<M> | null = null): void {
    this.#traffic?.lost(message, sender, flight)
    this.#delivery.lost(message)
  }

  #delay(link: Link, from: NodeId, to: NodeId): Micros {
    const { minDelayMs, meanDelayMs } = this.#config
    const base = minDelayMs * 1000 + link.rng.exponential(meanDelayMs * 1000) + link.extraDelay
    return this.#shouldInject('straggle', link, from, to) ? 50 * base : base
  }

  #wrongRecipient(link: Link, id: NodeId): NodeId {
    return 1 + ((id - 1 + link.rng.between(1, 6)) % 7)
  }

  #shouldInject(kind: NetworkFaultKind, link: Link, from: NodeId, to: NodeId): boolean {
    return this.#faults.shouldInject(kind, link.rng, from, to)
  }

  #link(from: NodeId, to: NodeId): Link {
    const key = linkKey(from, to)
    let link = this.#links.get(key)
    if (link === undefined) {
      link = {
        rng: this.#rng.fork('link', from, to),
        inFlight: 0,
        lastArrival: 0,
        cloggedUntil: 0,
        loss: 0,
        extraDelay: 0,
        epoch: 0,
      }
      this.#links.set(key, link)
    }
    return link
  }
}

function linkKey(from: NodeId, to: NodeId): number {
  return from * 4096 + to
}
