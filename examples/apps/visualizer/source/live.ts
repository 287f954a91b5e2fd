/**
 * A source that follows a running cluster of examples/apps/kv over its event feeds, and acts on it over HTTP.
 */

import type { Action } from '../../../../tools/sim/core/index.ts'
import type { Faults, Membership, Overview } from '../../kv/api.ts'
import { type FeedLine, parseFeedLine } from '../../kv/feed/format.ts'
import { clearNodeNames, nodeName, setNodeName } from '../trace/names.ts'
import type { StoreQuery } from '../trace/store.ts'
import { formatCount } from '../trace/text.ts'
import { Trace } from '../trace/trace.ts'
import { leaderOf } from '../trace/view.ts'
import { findKeyProblem, LiveApi } from './live-api.ts'
import { LiveNode, type LiveSink, type Untimed } from './live-node.ts'
import { StoreReader, toStoreView } from './live-store.ts'
import { MessageTracker, type Receiver } from './message-tracker.ts'
import type { Badge, Source } from './source.ts'
import { isValidLine } from './validate-line.ts'

/** Reconnection backoff. */
const [minRetryMs, maxRetryMs] = [400, 2000]
/** The trace is reset at this size, to bound memory. */
const maxRecords = 150_000
/** A healthy node reports heartbeats or vote requests much more often than this. */
const silenceTimeout = 3_000_000
/** Another page or program may change the faults too. */
const faultPollMs = 1000

export const faultsHint = 'To fail, pause or delay nodes, start them with --faults'

const faultsByAction = {
  crash: { failed: true },
  restart: { failed: false },
  pause: { paused: true },
  resume: { paused: false },
} as const

/** The lines after which a node's store or its list of members may be different. */
const changeLines = new Set<FeedLine['type']>([
  'hello',
  'state',
  'applied',
  'snapshotInstalled',
  'membershipChanged',
])

interface Feed {
  readonly host: string
  /** Whether the host is in the page's address. The others are the addresses that members have announced. */
  readonly isListed: boolean
  readonly api: LiveApi
  readonly reader: StoreReader
  /** The cluster that the node has last reported, if any. */
  clusterId: string | null
  /** `null` if the node runs without `--faults`, and `undefined` until it has responded. */
  faults: Faults | null | undefined
  socket: WebSocket | null
  node: LiveNode | null
  /** `null` while connected. */
  disconnectedAt: number | null
  lastLineAt: number
  retryMs: number
  timer: ReturnType<typeof setTimeout> | null
}

/** Also true before the node has responded to `GET /faults`, so that an early click takes effect. */
function mayAcceptFaults({ disconnectedAt, faults }: Feed): boolean {
  return disconnectedAt === null && faults !== null
}

const noMembers = { applied: 0, members: [] }

export class LiveSource implements Source {
  readonly kind = 'live'
  readonly isFinished = false
  trace = new Trace()
  readonly #startMs = performance.now()
  #feeds: readonly Feed[] = []
  #clusterId: string | null = null
  /** The members according to the node that has applied the most entries. */
  #membership: Pick<Overview, 'applied' | 'members'> = noMembers
  #query: StoreQuery = { prefix: '', after: '' }
  readonly #onNotice: (text: string) => void
  readonly #messages: MessageTracker
  #lastRequestId = 0
  #isClosed = false
  #hasWarnedAboutVersion = false

  /** @param hosts - The `host:port` of some nodes. The other members are found through them. */
  constructor(hosts: readonly string[], onNotice: (text: string) => void) {
    this.#onNotice = onNotice
    this.#messages = new MessageTracker({
      sent: (id, message, arrival) => {
        this.#emit({ type: 'sent', id, node: message.from, message, arrival })
      },
      arrived: (id, message) => {
        this.#emit({ type: 'arrived', id, node: message.to })
      },
      received: (id, message) => {
        this.#emit({ type: 'received', id, node: message.to, message })
      },
      lost: (id, message) => {
        this.#emit({ type: 'lost', id, node: message.from, message })
      },
    })

    for (const host of hosts) this.#addFeed(host, true)
  }

  /** The faults of the connected nodes that run with `--faults`, or `null` until a node has responded. */
  get faults(): readonly Faults[] | null {
    const known = this.#feeds.filter(({ faults }) => faults !== undefined)
    return known.length === 0 ? null : known.flatMap(({ faults }) => faults ?? [])
  }

  /** Changes the faults of every node that runs with `--faults`. */
  async injectAll(changes: Partial<Faults>): Promise<void> {
    await Promise.all(this.#feeds.filter(mayAcceptFaults).map((feed) => this.#syncFaults(feed, changes)))
  }

  /** The keys that are read from every node. */
  get query(): StoreQuery {
    return this.#query
  }

  search(query: StoreQuery): void {
    this.#query = query
    for (const { reader } of this.#feeds) reader.refresh()
  }

  /**
   * Starts an action on the cluster. Returns the reason if that is impossible, or `null`.
   * @param onFailure - Receives the reason if a write fails later.
   */
  act(action: Action, onFailure: (text: string) => void): string | null {
    const { kind } = action
    if (kind === 'delay') {
      void this.injectAll({ delayMs: action.delay / 1000 })
      return null
    }
    if (kind !== 'submit' && kind !== 'crash' && kind !== 'restart' && kind !== 'pause' && kind !== 'resume')
      return 'this action is available only in a simulation'
    const keyProblem = kind === 'submit' ? findKeyProblem(action.key) : null
    if (keyProblem !== null) return keyProblem
    const id = action.node === 'leader' ? leaderOf(this.trace.view(this.endTime))?.id : action.node
    if (id === undefined) return 'there is no leader'
    const feed = this.#feedOf(id)
    if (feed === undefined) return `this page has no connection to ${nodeName(id)}`
    if (feed.disconnectedAt !== null) return `${nodeName(id)} is not connected; start its process`
    if (kind === 'submit') void this.#submit(feed, id, action.key, action.value, onFailure)
    else if (mayAcceptFaults(feed)) void this.#syncFaults(feed, faultsByAction[kind])
    else return `${nodeName(id)} runs without --faults`
    return null
  }

  get endTime(): number {
    return Math.floor((performance.now() - this.#startMs) * 1000)
  }

  advance(): void {
    this.#messages.settle(this.endTime, (id) => this.#receiverState(id))
    if (this.trace.records.length > maxRecords) this.#resetTrace()
  }

  badge(): Badge {
    const feeds = this.#feeds.filter((feed) => this.#isExpected(feed))
    const silent = feeds.flatMap((feed) => {
      const at = this.#silentSince(feed)
      return at === null ? [] : [{ ...feed, at }]
    })
    if (silent.length === 0) return { text: `live, ${formatCount(feeds.length, 'node')}`, state: 'live' }
    const silentSeconds = Math.round((this.endTime - Math.max(...silent.map(({ at }) => at))) / 1_000_000)
    if (silent.length === feeds.length)
      return { text: `stale for ${silentSeconds} s, reconnecting`, state: 'stale' }
    const names = silent.map(({ node, host }) => (node === null ? host : nodeName(node.id))).join(', ')
    return { text: `live, ${names} silent for ${silentSeconds} s`, state: 'stale' }
  }

  /**
   * Returns when a feed went silent, or `null` if it is healthy. A hung process keeps its connection open,
   * so a connected feed also counts as silent if it is idle while another feed is active.
   */
  #silentSince({ disconnectedAt, lastLineAt, faults }: Feed): number | null {
    if (disconnectedAt !== null) return disconnectedAt
    if (faults?.failed || faults?.paused) return null
    const allIdle = this.#feeds.every((other) => this.endTime - other.lastLineAt > silenceTimeout / 3)
    return !allIdle && this.endTime - lastLineAt > silenceTimeout ? lastLineAt : null
  }

  close(): void {
    this.#isClosed = true
    clearNodeNames()
    for (const feed of this.#feeds) this.#removeFeed(feed)
  }

  #addFeed(host: string, isListed: boolean): void {
    const feed: Feed = {
      host,
      isListed,
      api: new LiveApi(host),
      reader: new StoreReader(() => this.#readStore(feed)),
      clusterId: null,
      faults: undefined,
      socket: null,
      node: null,
      disconnectedAt: this.endTime,
      lastLineAt: 0,
      retryMs: minRetryMs,
      timer: null,
    }
    this.#feeds = [...this.#feeds, feed]
    this.#connect(feed)
    void this.#pollFaults(feed)
  }

  #removeFeed(feed: Feed): void {
    this.#feeds = this.#feeds.filter((other) => other !== feed)
    if (feed.timer !== null) clearTimeout(feed.timer)
    feed.node = null
    feed.socket?.close()
  }

  /** Returns whether the feed leads to a member that has no other feed. All do until the members are known. */
  #isExpected(feed: Feed): boolean {
    const { members } = this.#membership
    const leadsTo = ({ id, http }: Membership['members'][number]): boolean => {
      const known = this.#feedOf(id)
      return known === undefined ? http === feed.host : known === feed
    }
    return members.length === 0 || members.some(leadsTo)
  }

  /** Follows the members, including those that have joined or moved since the page was opened. */
  #followMembers({ applied, members }: Overview): void {
    if (applied < this.#membership.applied) return
    this.#membership = { applied, members }
    for (const feed of this.#feeds) {
      const isAnnounced = members.some(({ http }) => http === feed.host)
      if (!feed.isListed && !isAnnounced && feed.disconnectedAt !== null) this.#removeFeed(feed)
    }
    for (const { id, name, http } of members) {
      setNodeName(id, name)
      const isConnected = this.#feedOf(id)?.disconnectedAt === null
      if (http !== null && !isConnected && !this.#feeds.some(({ host }) => host === http))
        this.#addFeed(http, false)
    }
  }

  /** Returns `false` if the node is connected but has not responded. */
  async #readStore(feed: Feed): Promise<boolean> {
    const [{ node }, query] = [feed, this.#query]
    if (node === null || feed.disconnectedAt !== null) return true
    const overview = await feed.api.overview(query)
    if (feed.node !== node || feed.disconnectedAt !== null) return true
    this.#emit({ type: 'stored', node: node.id, store: overview && toStoreView(overview, query) })
    if (overview !== null) this.#followMembers(overview)
    return overview !== null
  }

  #feedOf(id: number | undefined): Feed | undefined {
    return this.#feeds.find(({ node }) => node !== null && node.id === id)
  }

  #receiverState(id: number): Receiver {
    const feed = this.#feedOf(id)
    if (feed === undefined || this.#silentSince(feed) !== null) return 'unknown'
    if (feed.faults?.failed) return 'failed'
    return feed.faults?.paused ? 'paused' : 'observed'
  }

  async #submit(
    { api }: Feed,
    node: number,
    key: string,
    value: string,
    onFailure: (text: string) => void,
  ): Promise<void> {
    const id = ++this.#lastRequestId
    // The node can append the entry within a millisecond, so the request is drawn at the node at once.
    this.#emit({ type: 'requested', id, node, key, value, arrival: 0 })
    const outcome = await api.put(key, value)
    this.#emit({ type: 'responded', id, node, value: null, ...outcome })
    if (outcome.status !== 'done' && !this.#isClosed)
      onFailure(
        `${outcome.status === 'lost' ? 'Rejected' : 'The write may still take effect'}: ${outcome.reason}`,
      )
  }

  async #pollFaults(feed: Feed): Promise<void> {
    while (this.#feeds.includes(feed)) {
      if (mayAcceptFaults(feed)) await this.#syncFaults(feed)
      await new Promise((resolve) => setTimeout(resolve, faultPollMs))
    }
  }

  /** Applies `changes`, if any, and reads the node's faults. */
  async #syncFaults(feed: Feed, changes?: Partial<Faults>): Promise<void> {
    try {
      const faults = await feed.api.faults(changes)
      if (feed.disconnectedAt !== null || JSON.stringify(faults) === JSON.stringify(feed.faults)) return
      // A failed or paused node is silent.
      if (feed.faults?.failed || feed.faults?.paused) feed.lastLineAt = this.endTime
      feed.faults = faults
      feed.node?.setFaults(faults)
    } catch (error) {
      if (changes !== undefined)
        this.#onNotice(`Cannot change the faults of ${feed.host}: ${(error as Error).message}`)
    }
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
      this.#onNotice(`Invalid node address "${feed.host}": expected host:port, such as 127.0.0.1:8000`)
      return
    }
    feed.socket = socket
    socket.addEventListener('message', ({ data }) => {
      this.#handleLine(feed, typeof data === 'string' ? data : '')
    })
    socket.addEventListener('close', () => {
      this.#handleClose(feed)
    })
  }

  #handleClose(feed: Feed): void {
    if (!this.#feeds.includes(feed)) return
    if (feed.disconnectedAt === null) {
      feed.disconnectedAt = this.endTime
      feed.faults = undefined
      feed.node?.disconnected()
    }
    feed.timer = setTimeout(() => {
      this.#connect(feed)
    }, feed.retryMs)
    feed.retryMs = Math.min(maxRetryMs, 2 * feed.retryMs)
  }

  #handleLine(feed: Feed, text: string): void {
    const parsed = parseFeedLine(text)
    if (parsed.kind === 'line') {
      const { line } = parsed
      // Show a malformed line as raw text.
      if (!isValidLine(line)) return this.#emitRaw(line.node, text)
      if (!this.#admit(feed, line)) return
      feed.disconnectedAt = null
      feed.lastLineAt = this.endTime
      feed.retryMs = minRetryMs
      feed.node ??= new LiveNode(line.node, this.#sink())
      if (line.type === 'state' || (line.type === 'hello' && line.resumed)) void this.#syncFaults(feed)
      if (changeLines.has(line.type)) feed.reader.refresh()
      try {
        feed.node.handleLine(line)
      } catch {
        this.#emitRaw(line.node, text)
      }
      return
    }

    if (parsed.kind === 'newer' && !this.#hasWarnedAboutVersion) {
      this.#hasWarnedAboutVersion = true
      this.#onNotice(
        `${feed.host} uses feed version ${parsed.version}, which this page does not support. Its events are shown as raw text.`,
      )
    }

    this.#emitRaw(
      feed.node?.id ?? null,
      parsed.kind === 'invalid' ? `${feed.host}: ${parsed.reason}: ${text}` : text,
    )
  }

  /** Returns whether the line belongs in the current trace. Otherwise the feed reconnects. */
  #admit(feed: Feed, line: FeedLine): boolean {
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
      if (!feed.isListed || this.#feeds.some(hasCurrent)) return this.#reject(feed)
      this.#clusterId = feed.clusterId
      this.#membership = noMembers
      clearNodeNames()
      for (const other of this.#feeds) if (!other.isListed) this.#removeFeed(other)
    } else if (node === null || node.id === line.node) return true

    // The trace would keep showing the old cluster, or the old ID of a member that has lost its disk.
    this.#resetTrace()
    return false
  }

  #reject(feed: Feed): false {
    feed.node?.disconnected()
    feed.node = null
    feed.socket?.close()
    return false
  }

  #emitRaw(node: number | null, text: string): void {
    this.#emit({ type: 'raw', node, text: text.slice(0, 400) })
  }

  #sink(): LiveSink {
    return {
      emit: (record) => {
        this.#emit(record)
      },
      sent: (message) => {
        const delayMs = this.#feedOf(message.to)?.faults?.delayMs ?? 0
        this.#messages.sent(message, this.endTime, 1000 * delayMs)
      },
      received: (message) => {
        this.#messages.received(message, this.endTime)
      },
    }
  }

  #emit(record: Untimed): void {
    this.trace.push({ ...record, at: Math.max(this.trace.end, this.endTime) })
  }

  /** Discards the trace and reconnects, which makes each node send its full state again. */
  #resetTrace(): void {
    this.trace = new Trace()
    for (const feed of this.#feeds) {
      feed.node = null
      feed.socket?.close()
    }
  }
}
