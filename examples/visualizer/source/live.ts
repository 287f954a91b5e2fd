/** A read-only source that follows a running cluster over WebSocket event feeds. */

import { parseFeedLine } from 'quorate/events'
import { Trace } from '../trace/trace.ts'
import { MessageTracker } from './message-tracker.ts'
import { isValidLine } from './validate-line.ts'
import { LiveNode, type LiveSink, type Untimed } from './live-node.ts'
import type { Badge, Source } from './source.ts'

/** Reconnection backoff. */
const [minRetryMs, maxRetryMs] = [400, 5000]
/** The trace is reset at this size, to bound memory. */
const maxRecords = 150_000
/** A healthy node reports heartbeats or vote requests much more often than this. */
const silenceTimeout = 3_000_000

interface Feed {
  readonly host: string
  socket: WebSocket | null
  node: LiveNode | null
  /** `null` while connected. */
  disconnectedAt: number | null
  lastLineAt: number
  retryMs: number
  timer: ReturnType<typeof setTimeout> | null
}

export class LiveSource implements Source {
  readonly kind = 'live'
  readonly isFinished = false
  trace = new Trace()
  readonly #startMs = performance.now()
  readonly #feeds: readonly Feed[]
  readonly #onNotice: (text: string) => void
  readonly #messages: MessageTracker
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
        this.#emit({ type: 'received', id, node: message.to, message })
      },
      lost: (id, message) => {
        this.#emit({ type: 'lost', id, node: message.from, message })
      },
    })
    this.#feeds = hosts.map((host) => ({
      host,
      socket: null,
      node: null,
      disconnectedAt: 0,
      lastLineAt: 0,
      retryMs: minRetryMs,
      timer: null,
    }))
    for (const feed of this.#feeds) this.#connect(feed)
  }

  get endTime(): number {
    return Math.floor((performance.now() - this.#startMs) * 1000)
  }

  advance(): void {
    const isOnline = (id: number): boolean =>
      this.#feeds.some((feed) => feed.node?.id === id && this.#silentSince(feed) === null)
    this.#messages.settle(this.endTime, isOnline)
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
    const names = silent.map(({ node, host }) => (node === null ? host : `n${node.id}`)).join(', ')
    return { text: `live, ${names} silent for ${silentSeconds} s`, state: 'stale' }
  }

  /**
   * Returns when a feed went silent, or `null` if it is healthy. A hung process keeps its connection open,
   * so a connected feed also counts as silent if it is idle while another feed is active.
   */
  #silentSince({ disconnectedAt, lastLineAt }: Feed): number | null {
    if (disconnectedAt !== null) return disconnectedAt
    const allIdle = this.#feeds.every((other) => this.endTime - other.lastLineAt > silenceTimeout / 3)
    return !allIdle && this.endTime - lastLineAt > silenceTimeout ? lastLineAt : null
  }

  close(): void {
    this.#isClosed = true
    for (const { socket, timer } of this.#feeds) {
      if (timer !== null) clearTimeout(timer)
      socket?.close()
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
    if (this.#isClosed) return
    if (feed.disconnectedAt === null) {
      feed.disconnectedAt = this.endTime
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
      if (feed.node?.id !== line.node) feed.node = new LiveNode(line.node, this.#sink())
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
        this.#messages.sent(message, this.endTime)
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
