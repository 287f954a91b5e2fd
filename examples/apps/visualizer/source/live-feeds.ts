/** Keeps one connection to each member of a live cluster, as members join, move and leave. */

import type { Faults, Membership, Overview } from '../../kv/api.ts'
import type { FeedLine } from '../../kv/feed/format.ts'
import { clearNodeNames, setNodeName } from '../trace/names.ts'
import { LiveApi } from './live-api.ts'
import type { LiveNode } from './live-node.ts'
import { StoreReader } from './live-store.ts'

/** Reconnection backoff. */
const [minRetryMs, maxRetryMs] = [400, 2000]
/** A node whose feed has had no line for this long is asked whether it still runs. */
const idleMs = 1000

const noMembers = { applied: 0, members: [] }

export interface Feed {
  readonly host: string
  /** Whether the host is in the page's address. The others are the addresses that members have announced. */
  readonly isListed: boolean
  readonly api: LiveApi
  readonly reader: StoreReader
  /** The cluster that the node has last reported, if any. */
  clusterId: string | null
  /** Whether the user has been told that the node belongs to another cluster. */
  wasForeign: boolean
  /** `null` if the node runs without `--faults`, and `undefined` until it has responded. */
  faults: Faults | null | undefined
  socket: WebSocket | null
  node: LiveNode | null
  /** `null` while the node is connected and responds. */
  disconnectedAt: number | null
  lastLineAt: number
  retryMs: number
  timer: ReturnType<typeof setTimeout> | null
}

interface FeedOwner {
  now(): number
  readStore(feed: Feed): Promise<boolean>
  onAdded(feed: Feed): void
  onLine(feed: Feed, text: string): void
  /** The records so far no longer describe the cluster. */
  onReset(): void
  onNotice(text: string): void
}

export class LiveFeeds {
  readonly #owner: FeedOwner
  #feeds: readonly Feed[] = []
  #clusterId: string | null = null
  /** The members according to the node that has applied the most entries. */
  #membership: Pick<Overview, 'applied' | 'members'> = noMembers

  constructor(owner: FeedOwner) {
    this.#owner = owner
  }

  get all(): readonly Feed[] {
    return this.#feeds
  }

  open(hosts: readonly string[]): void {
    for (const host of hosts) this.#add(host, true)
  }

  /** Returns the feed of the node with this ID. */
  of(id: number): Feed | undefined {
    return this.#feeds.find(({ node }) => node?.id === id)
  }

  /**
   * Returns whether the feed leads to a member that has no other feed. All do until the members are known.
   */
  isExpected(feed: Feed): boolean {
    const { members } = this.#membership
    const leadsTo = ({ id, http }: Membership['members'][number]): boolean => {
      const known = this.of(id)
      return known === undefined ? http === feed.host : known === feed
    }
    return members.length === 0 || members.some(leadsTo)
  }

  /** Follows the members, including those that have joined or moved since the page was opened. */
  followMembers({ applied, members }: Overview): void {
    if (applied < this.#membership.applied) return
    this.#membership = { applied, members }
    for (const feed of this.#feeds) {
      const isAnnounced = members.some(({ http }) => http === feed.host)
      if (!feed.isListed && !isAnnounced && feed.disconnectedAt !== null) this.#remove(feed)
    }
    for (const { id, name, http } of members) {
      setNodeName(id, name)
      const isConnected = this.of(id)?.disconnectedAt === null
      if (http !== null && !isConnected && !this.#feeds.some(({ host }) => host === http))
        this.#add(http, false)
    }
  }

  /** Returns whether the line belongs in the current trace. Otherwise the feed reconnects. */
  admit(feed: Feed, line: FeedLine): boolean {
    const { node } = feed
    const twin = this.#feeds.find((other) => other !== feed && other.node?.id === line.node)
    // One node can have two addresses, such as `localhost` and `127.0.0.1`, or can move to another.
    if (twin?.disconnectedAt === null) return this.#reject(feed)
    if (twin !== undefined) twin.node = null

    if (line.type === 'state') feed.clusterId = line.status?.clusterId ?? null
    else if (line.type === 'hello' && !line.resumed) feed.clusterId = null
    this.#clusterId ??= feed.clusterId
    if (feed.clusterId !== null && feed.clusterId !== this.#clusterId) {
      // A new cluster replaces the current one once that has left the addresses that the user has listed.
      const hasCurrent = ({ isListed, disconnectedAt, clusterId }: Feed): boolean =>
        isListed && disconnectedAt === null && clusterId === this.#clusterId
      if (!feed.isListed) return this.#reject(feed)
      if (this.#feeds.some(hasCurrent)) {
        if (!feed.wasForeign)
          this.#owner.onNotice(`${feed.host} is not shown, because it belongs to another cluster`)
        feed.wasForeign = true
        return this.#reject(feed)
      }
      this.#clusterId = feed.clusterId
      this.#membership = noMembers
      clearNodeNames()
      for (const other of this.#feeds) if (!other.isListed) this.#remove(other)
    } else if (node === null || node.id === line.node) {
      feed.disconnectedAt = null
      feed.lastLineAt = this.#owner.now()
      feed.retryMs = minRetryMs
      return true
    }

    // The trace would keep showing the old cluster, or the old ID of a member that has lost its disk.
    this.#reset()
    return false
  }

  /** Discards the trace and reconnects, which makes each node send its full state again. */
  #reset(): void {
    this.#owner.onReset()
    for (const feed of this.#feeds) {
      feed.node = null
      feed.socket?.close()
    }
  }

  close(): void {
    clearNodeNames()
    for (const feed of this.#feeds) this.#remove(feed)
  }

  #add(host: string, isListed: boolean): void {
    const feed: Feed = {
      host,
      isListed,
      api: new LiveApi(host),
      reader: new StoreReader(() => this.#owner.readStore(feed)),
      clusterId: null,
      wasForeign: false,
      faults: undefined,
      socket: null,
      node: null,
      disconnectedAt: this.#owner.now(),
      lastLineAt: 0,
      retryMs: minRetryMs,
      timer: null,
    }
    this.#feeds = [...this.#feeds, feed]
    this.#connect(feed)
    void this.#watch(feed)
    this.#owner.onAdded(feed)
  }

  #remove(feed: Feed): void {
    this.#feeds = this.#feeds.filter((other) => other !== feed)
    if (feed.timer !== null) clearTimeout(feed.timer)
    feed.node = null
    feed.socket?.close()
  }

  #reject(feed: Feed): false {
    feed.node?.disconnected()
    feed.node = null
    feed.socket?.close()
    return false
  }

  #connect(feed: Feed): void {
    const { node } = feed
    const resumeQuery =
      node?.incarnation === null || node?.sequence === null || node === null
        ? ''
        : `?incarnation=${encodeURIComponent(node.incarnation)}&after=${node.sequence}`
    let socket: WebSocket
    try {
      socket = new WebSocket(`ws://${feed.host}/events${resumeQuery}`)
    } catch {
      this.#owner.onNotice(`Invalid node address "${feed.host}": expected host:port, such as 127.0.0.1:8000`)
      return
    }
    feed.socket = socket
    socket.addEventListener('message', ({ data }) => {
      if (feed.socket === socket) this.#owner.onLine(feed, typeof data === 'string' ? data : '')
    })
    socket.addEventListener('close', () => {
      if (feed.socket === socket) this.#disconnect(feed)
    })
  }

  /**
   * Disconnects from the node whenever it stops responding. A process that hangs keeps its connection open.
   * Silence alone proves nothing, because a sole or paused node has no events.
   */
  async #watch(feed: Feed): Promise<void> {
    while (this.#feeds.includes(feed)) {
      const { lastLineAt } = feed
      const isIdle = (): boolean =>
        this.#feeds.includes(feed) && feed.disconnectedAt === null && feed.lastLineAt === lastLineAt
      await new Promise((resolve) => setTimeout(resolve, idleMs))
      if (!isIdle() || (await feed.api.responds())) continue
      // A line may have arrived during the request.
      if (isIdle()) this.#disconnect(feed)
    }
  }

  /** Shows the node as down, and reconnects later. The socket's `close` event would wait for the node. */
  #disconnect(feed: Feed): void {
    feed.socket?.close()
    feed.socket = null
    if (!this.#feeds.includes(feed)) return
    if (feed.disconnectedAt === null) {
      feed.disconnectedAt = this.#owner.now()
      feed.faults = undefined
      feed.node?.disconnected()
    }
    feed.timer = setTimeout(() => {
      this.#connect(feed)
    }, feed.retryMs)
    feed.retryMs = Math.min(maxRetryMs, 2 * feed.retryMs)
  }
}
