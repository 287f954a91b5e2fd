/**
 * A source that follows a running cluster of examples/apps/kv over its event feeds, and acts on it over HTTP.
 */

import type { Action } from '../../../../tools/sim/core/index.ts'
import type { Faults } from '../../kv/api.ts'
import { parseFeedLine } from '../../kv/feed/format.ts'
import { clearNodeNames, nodeName, setNodeName } from '../trace/names.ts'
import { Trace } from '../trace/trace.ts'
import { leaderOf } from '../trace/view.ts'
import { LiveApi } from './live-api.ts'
import { LiveNode, type LiveSink, type Untimed } from './live-node.ts'
import { MessageTracker, type Receiver } from './message-tracker.ts'
import type { Badge, Source } from './source.ts'
import { isValidLine } from './validate-line.ts'

/** Reconnection backoff. */
const [minRetryMs, maxRetryMs] = [400, 5000]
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

interface Feed {
  readonly host: string
  readonly api: LiveApi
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

export class LiveSource implements Source {
  readonly kind = 'live'
  readonly isFinished = false
  trace = new Trace()
  readonly #startMs = performance.now()
  readonly #feeds: readonly Feed[]
  readonly #onNotice: (text: string) => void
  readonly #messages: MessageTracker
  #lastRequestId = 0
  #isClosed = false
  #hasWarnedAboutVersion = false

  /** @param hosts - One `host:port` per node. */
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

    this.#feeds = hosts.map((host) => ({
      host,
      api: new LiveApi(host),
      faults: undefined,
      socket: null,
      node: null,
      disconnectedAt: 0,
      lastLineAt: 0,
      retryMs: minRetryMs,
      timer: null,
    }))

    for (const feed of this.#feeds) {
      this.#connect(feed)
      void this.#pollFaults(feed)
    }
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

  /** Starts an action on the cluster. Returns the reason if that is impossible, or `null`. */
  act(action: Action): string | null {
    const { kind } = action
    if (kind === 'delay') {
      void this.injectAll({ delayMs: action.delay / 1000 })
      return null
    }
    if (kind !== 'submit' && kind !== 'crash' && kind !== 'restart' && kind !== 'pause' && kind !== 'resume')
      return 'this action is available only in a simulation'
    const id = action.node === 'leader' ? leaderOf(this.trace.view(this.endTime))?.id : action.node
    if (id === undefined) return 'there is no leader'
    const feed = this.#feedOf(id)
    if (feed === undefined) return `this page has no connection to ${nodeName(id)}`
    if (feed.disconnectedAt !== null) return `${nodeName(id)} is not connected; start its process`
    if (kind === 'submit') void this.#submit(feed, id, action.key, action.value)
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
    const silent = this.#feeds.flatMap((feed) => {
      const at = this.#silentSince(feed)
      return at === null ? [] : [{ ...feed, at }]
    })
    const feedCount = this.#feeds.length
    if (silent.length === 0)
      return { text: `live, ${feedCount} ${feedCount === 1 ? 'node' : 'nodes'}`, state: 'live' }
    const silentSeconds = Math.round((this.endTime - Math.max(...silent.map(({ at }) => at))) / 1_000_000)
    if (silent.length === feedCount)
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
    for (const { socket, timer } of this.#feeds) {
      if (timer !== null) clearTimeout(timer)
      socket?.close()
    }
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

  async #submit({ api }: Feed, node: number, key: string, value: string): Promise<void> {
    const id = ++this.#lastRequestId
    // The node can append the entry within a millisecond, so the request is drawn at the node at once.
    this.#emit({ type: 'requested', id, node, key, value, arrival: 0 })
    this.#emit({ type: 'responded', id, node, status: await api.put(key, value), value: null })
  }

  async #pollFaults(feed: Feed): Promise<void> {
    while (!this.#isClosed) {
      if (mayAcceptFaults(feed)) await this.#syncFaults(feed)
      await new Promise((resolve) => setTimeout(resolve, faultPollMs))
    }
  }

  /** Applies `changes`, if any, and reads the node's faults. */
  async #syncFaults(feed: Feed, changes?: Partial<Faults>): Promise<void> {
    try {
      const faults = await feed.api.faults(changes)
      if (feed.disconnectedAt !== null || JSON.stringify(faults) === JSON.stringify(feed.faults)) return
      // A failed or paused node is silent, and does not list the members.
      if (feed.faults?.failed || feed.faults?.paused) {
        feed.lastLineAt = this.endTime
        void this.#loadNames(feed)
      }
      feed.faults = faults
      feed.node?.setFaults(faults)
    } catch (error) {
      if (changes !== undefined)
        this.#onNotice(`Cannot change the faults of ${feed.host}: ${(error as Error).message}`)
    }
  }

  async #loadNames({ api }: Feed): Promise<void> {
    const members = await api.members()
    if (!this.#isClosed) for (const { id, name } of members) setNodeName(id, name)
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
    if (this.#isClosed) return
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
      feed.disconnectedAt = null
      feed.lastLineAt = this.endTime
      feed.retryMs = minRetryMs
      const { line } = parsed
      // Show a malformed line as raw text.
      if (!isValidLine(line)) return this.#emitRaw(line.node, text)
      // A member that has lost its disk returns with a new ID, and the trace would keep showing the old one.
      if (feed.node !== null && feed.node.id !== line.node) return this.#resetTrace()
      feed.node ??= new LiveNode(line.node, this.#sink())
      if (line.type === 'state' || (line.type === 'hello' && line.resumed)) void this.#syncFaults(feed)
      if (line.type === 'state') void this.#loadNames(feed)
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
