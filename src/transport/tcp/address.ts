/** Where peers are: as the group or the user says, else as they have said themselves. */

import { isIP } from 'node:net'
import { describeValue, OptionsError } from '../../core/errors.ts'
import type { NodeId } from '../../core/types.ts'
import { TransportError } from './transport-error.ts'

/** Where a node listens. */
export interface PeerAddress {
  /** A name or an IP address. */
  readonly host: string
  /** From 1 to 65535. */
  readonly port: number
}

/** Where the nodes are: a table, or a function that is asked whenever a connection is to be made. */
export type Peers = ReadonlyMap<NodeId, PeerAddress> | ((id: NodeId) => PeerAddress | undefined)

/** How many nodes are remembered that nobody has named: without TLS anybody may make up ids. */
export const maxStrangers = 4096

/** Makes room for one more, at the cost of the oldest. */
export function forget<Key>(known: Map<Key, unknown>, most: number): void {
  const [oldest] = known.keys()
  if (known.size >= most && oldest !== undefined) known.delete(oldest)
}

/** The address of each peer that one is known of. */
export class AddressBook {
  readonly #table: Map<NodeId, PeerAddress>
  readonly #ask: (id: NodeId) => PeerAddress | undefined
  /** By `setPeer`: what the group has agreed on, as far as this node has read its log. */
  readonly #told = new Map<NodeId, PeerAddress>()
  /** What nodes have said of themselves. It counts where nobody else says anything: a node that has just been added. */
  readonly #learnt = new Map<NodeId, PeerAddress>()
  /** How often each was not found since it was told where it is. It may have moved, which this node cannot read before it has reached it. */
  readonly #misses = new Map<NodeId, number>()

  constructor(peers: Peers) {
    this.#table = new Map(typeof peers === 'function' ? [] : peers)
    this.#ask = typeof peers === 'function' ? peers : () => undefined
  }

  /** Those that somebody has named. */
  ids(): readonly NodeId[] {
    return [...new Set([...this.#table.keys(), ...this.#told.keys()])]
  }

  /** @throws whatever the user's function throws, or OptionsError if it answers with what is no address, where the group says nothing */
  find(id: NodeId): PeerAddress | undefined {
    const learnt = this.#learnt.get(id)
    const told = this.#told.get(id)
    if (told === undefined) return this.#given(id) ?? learnt
    const misses = this.#misses.get(id) ?? 0
    if (misses === 0) return told
    // A log may be older than what the user says, and a node than both. So all of them have their turn.
    const places = [told, this.#givenIfAny(id), learnt].filter((place) => place !== undefined)
    return places[misses % places.length]
  }

  #given(id: NodeId): PeerAddress | undefined {
    const given = this.#table.get(id) ?? this.#ask(id)
    if (given !== undefined) checkAddress(`peers(${id})`, given)
    return given
  }

  #givenIfAny(id: NodeId): PeerAddress | undefined {
    try {
      return this.#given(id)
    } catch {
      return undefined
    }
  }

  /** Whoever was found elsewhere since the same was told last is left there. */
  set(id: NodeId, address: PeerAddress): void {
    const before = this.#told.get(id)
    if (before?.host === address.host && before.port === address.port) return
    this.#told.set(id, address)
    this.#misses.delete(id)
  }

  /** It was not there: the next attempt goes to the next address, if there is another. Several may have looked there at once. */
  missed(id: NodeId, at: PeerAddress): void {
    if (!this.#told.has(id)) return
    const next = this.find(id)
    if (next?.host === at.host && next.port === at.port) this.#misses.set(id, (this.#misses.get(id) ?? 0) + 1)
  }

  learn(id: NodeId, address: PeerAddress): void {
    forget(this.#learnt, maxStrangers)
    this.#learnt.set(id, address)
  }

  remove(id: NodeId): void {
    for (const known of [this.#table, this.#told, this.#learnt, this.#misses]) known.delete(id)
  }
}

/** @throws OptionsError if it is none */
export function checkAddress(name: string, value: unknown, allowAnyPort = false): void {
  const { host, port } = (value ?? {}) as { readonly host?: unknown; readonly port?: unknown }
  const isHost = typeof host === 'string' && /^[!-~]{1,255}$/.test(host)
  const isPort = typeof port === 'number' && Number.isInteger(port) && port >= (allowAnyPort ? 0 : 1)
  if (isHost && isPort && port <= 65_535) return
  throw new OptionsError(
    name,
    'an address like { host: "10.0.0.1", port: 7000 }',
    value,
    `Pass a host and a port, got ${describeValue(host)} and ${describeValue(port)}`,
  )
}

/** An address as text: `name:7000`, `10.0.0.1:7000`, `[::1]:7000`. What is none comes out as no proper address. */
export function parseAddress(text: string): PeerAddress {
  const at = text.lastIndexOf(':')
  const host = text.slice(0, Math.max(at, 0)).replace(/^\[(.*)\]$/, '$1')
  return { host, port: /^\d{1,5}$/.test(text.slice(at + 1)) ? Number(text.slice(at + 1)) : NaN }
}

/** Does it stay inside this machine? Of names only localhost does, and where that leads is looked at again when it is dialled. */
export function isLoopback(host: string): boolean {
  const bare = host.replace(/^::ffff:/i, '')
  if (isIP(bare) === 4) return bare.startsWith('127.')
  return bare === '::1' || bare.toLowerCase() === 'localhost'
}

/** The refusal of plain TCP beyond this machine. */
export function insecure(what: string, value: unknown): TransportError {
  return new TransportError(
    'ERR_TRANSPORT_INSECURE',
    `${what} would be without TLS beyond this machine: whoever reaches it could read and write the log`,
    'Pass `tls: { ca, cert, key }` (docs/reference/transport.md says how to make them), or `insecure: true` on a network that nobody else is in',
    { value },
  )
}
