/**
 * A source that follows a running cluster of examples/apps/kv over its event feeds, and acts on it over HTTP.
 */

import type { Action, Target } from '../../../../tools/sim/core/index.ts'
import type { Faults } from '../../kv/api.ts'
import { type FeedLine, parseFeedLine } from '../../kv/feed/format.ts'
import { formatFailure } from '../trace/client.ts'
import { nodeName } from '../trace/names.ts'
import { formatCounts, sidesOf } from '../trace/partition.ts'
import type { StoreQuery } from '../trace/store.ts'
import { formatCount } from '../trace/text.ts'
import { Trace } from '../trace/trace.ts'
import { leaderOf } from '../trace/view.ts'
import { type ExpectedVersion, findKeyProblem, type LiveApi, type VersionedValue } from './live-api.ts'
import { type Feed, LiveFeeds } from './live-feeds.ts'
import { LiveNode, type LiveSink, type Untimed } from './live-node.ts'
import { toStoreView } from './live-store.ts'
import { MessageTracker, type Receiver } from './message-tracker.ts'
import type { Badge, Source } from './source.ts'
import { isValidLine } from './validate-line.ts'

/** The older half of the trace is discarded at this size, to bound memory. */
const maxRecords = 150_000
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

/** Also true before the node has responded to `GET /faults`, so that an early click takes effect. */
function mayAcceptFaults({ disconnectedAt, faults }: Feed): boolean {
  return disconnectedAt === null && faults !== null
}

export interface WriteFailure {
  /** The message for the user. */
  readonly text: string
  /** Whether the key does not have the expected version. */
  readonly isConflict: boolean
  /** Whether the outcome is unknown. */
  readonly mayTakeEffect: boolean
}

export class LiveSource implements Source {
  readonly kind = 'live'
  readonly isFinished = false
  trace = new Trace()
  readonly #startMs = performance.now()
  readonly #feeds: LiveFeeds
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

    this.#feeds = new LiveFeeds({
      now: () => this.endTime,
      readStore: (feed) => this.#readStore(feed),
      onAdded: (feed) => void this.#pollFaults(feed),
      onLine: (feed, text) => this.#handleLine(feed, text),
      onReset: () => (this.trace = new Trace()),
      onNotice,
    })
    this.#feeds.open(hosts)
  }

  /** The faults of the connected nodes that run with `--faults`, or `null` until a node has responded. */
  get faults(): readonly Faults[] | null {
    const known = this.#feeds.all.filter(({ faults }) => faults !== undefined)
    return known.length === 0 ? null : known.flatMap(({ faults }) => faults ?? [])
  }

  /** Changes the faults of every node that runs with `--faults`. */
  async injectAll(changes: Partial<Faults>): Promise<void> {
    await Promise.all(this.#feeds.all.filter(mayAcceptFaults).map((feed) => this.#syncFaults(feed, changes)))
  }

  /** The keys that are read from every node. */
  get query(): StoreQuery {
    return this.#query
  }

  search(query: StoreQuery): void {
    this.#query = query
    for (const { reader } of this.#feeds.all) reader.refresh()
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
    if (kind === 'submit') {
      const result = this.write(action.key, action.value)
      if (typeof result === 'string') return result
      void result.then((failure) => failure !== null && !this.#isClosed && onFailure(failure.text))
      return null
    }
    if (kind !== 'crash' && kind !== 'restart' && kind !== 'pause' && kind !== 'resume')
      return 'this action is available only in a simulation'

    const target = this.#resolve(action.node)
    if (typeof target === 'string') return target
    if (!mayAcceptFaults(target.feed)) return `${nodeName(target.id)} runs without --faults`
    void this.#syncFaults(target.feed, faultsByAction[kind])
    return null
  }

  /**
   * Writes a key through the leader, or deletes it if `value` is `null`. Returns the reason if that is
   * impossible. Otherwise, resolves with the failure, or with `null`.
   * @param version - If set, the write fails unless the key still has this version.
   */
  write(key: string, value: string | null, version?: ExpectedVersion): string | Promise<WriteFailure | null> {
    const leader = findKeyProblem(key, value === null) ?? this.#resolve('leader')
    return typeof leader === 'string' ? leader : this.#send(leader.feed, leader.id, key, value, version)
  }

  /**
   * Resolves with whether the leader has one of `keys`, or with the reason why that is not known. Each key
   * must be a prefix of the next.
   */
  hasAny(keys: readonly string[]): Promise<boolean | string> {
    return this.#ask('leader', (api) => api.hasAny(keys))
  }

  /**
   * Resolves with a node's whole value of a key, `null` if it has none, or the reason why that is not known.
   */
  read(node: Target, key: string): Promise<VersionedValue | null | string> {
    return this.#ask(node, (api) => api.read(key))
  }

  /** Resolves with the result of a read from a node's store, or with the reason why there is none. */
  async #ask<Result>(node: Target, read: (api: LiveApi) => Promise<Result>): Promise<Result | string> {
    const target = this.#resolve(node)
    if (typeof target === 'string') return target
    const name = nodeName(target.id)
    if (target.feed.faults?.paused) return `${name} is paused`
    return read(target.feed.api).catch(() => `${name} has not responded`)
  }

  /** Returns a connected node, or else the reason why there is none. */
  #resolve(target: Target): { readonly id: number; readonly feed: Feed } | string {
    const id = target === 'leader' ? leaderOf(this.trace.view(this.endTime))?.id : target
    if (id === undefined) return 'there is no leader'
    const feed = this.#feeds.of(id)
    if (feed === undefined) return `this page has no connection to ${nodeName(id)}`
    return feed.disconnectedAt === null
      ? { id, feed }
      : `${nodeName(id)} is not connected; start or resume its process`
  }

  get endTime(): number {
    return Math.floor((performance.now() - this.#startMs) * 1000)
  }

  advance(): void {
    this.#messages.settle(this.endTime, (id) => this.#receiverState(id))
  }

  badge(): Badge {
    const feeds = this.#feeds.all.filter((feed) => this.#feeds.isExpected(feed))
    const silent = feeds.flatMap(({ node, host, disconnectedAt: at }) =>
      at === null ? [] : { node, host, at },
    )
    const silentSeconds = Math.round((this.endTime - Math.max(...silent.map(({ at }) => at))) / 1_000_000)
    if (silent.length > 0 && silent.length === feeds.length)
      return { text: `stale for ${silentSeconds} s, reconnecting`, state: 'warning' }

    const view = this.trace.view(this.endTime)
    const [side] = sidesOf(view)
    // A node that this page cannot reach may still be running. In that case the cluster keeps its leader.
    if (side?.hasMajority === false && (silent.length === 0 || leaderOf(view) === null))
      return { text: `no quorum, ${formatCounts(side)}`, state: 'warning' }

    const nodes = formatCount(feeds.length, 'node')
    const responsive = feeds.filter(({ disconnectedAt }) => disconnectedAt === null)
    const reachable = responsive.filter(({ faults }) => !faults?.failed && !faults?.paused).length
    const problems: string[] = []
    if (reachable < responsive.length) problems.push(`${reachable} of ${nodes} reachable`)
    if (silent.length > 0) {
      const names = silent.map(({ node, host }) => (node === null ? host : nodeName(node.id))).join(', ')
      problems.push(`${names} silent for ${silentSeconds} s`)
    }

    const hasLeader = leaderOf(view) !== null
    const summary = hasLeader ? 'live' : 'no leader'
    if (problems.length > 0) return { text: [summary, ...problems].join(', '), state: 'warning' }
    return { text: `${summary}, ${nodes}`, state: hasLeader ? 'live' : 'warning' }
  }

  close(): void {
    this.#isClosed = true
    this.#feeds.close()
  }

  /** Returns `false` if the node is connected but has not responded. */
  async #readStore(feed: Feed): Promise<boolean> {
    const [{ node }, query] = [feed, this.#query]
    if (node === null || feed.disconnectedAt !== null) return true
    const overview = await feed.api.overview(query)
    if (feed.node !== node) return true
    this.#emit({ type: 'stored', node: node.id, store: overview && toStoreView(overview, query) })
    if (overview !== null) this.#feeds.followMembers(overview)
    return overview !== null
  }

  #receiverState(id: number): Receiver {
    const feed = this.#feeds.of(id)
    if (feed === undefined || feed.disconnectedAt !== null) return 'unknown'
    if (feed.faults?.failed) return 'failed'
    return feed.faults?.paused ? 'paused' : 'observed'
  }

  async #send(
    { api }: Feed,
    node: number,
    key: string,
    value: string | null,
    version?: ExpectedVersion,
  ): Promise<WriteFailure | null> {
    const id = ++this.#lastRequestId
    const request = { key, value, isDeletion: value === null }
    // The node can append the entry within a millisecond, so the request is drawn at the node at once.
    this.#emit({ type: 'requested', id, node, ...request, arrival: 0 })
    const outcome = await api.write(key, value, version)
    this.#emit({ type: 'responded', id, node, request, value: null, ...outcome })
    if (outcome.status === 'done') return null
    return {
      text: formatFailure({ request, ...outcome }),
      isConflict: outcome.isConflict === true,
      mayTakeEffect: outcome.status === 'unknown',
    }
  }

  async #pollFaults(feed: Feed): Promise<void> {
    while (this.#feeds.all.includes(feed)) {
      if (mayAcceptFaults(feed)) await this.#syncFaults(feed)
      await new Promise((resolve) => setTimeout(resolve, faultPollMs))
    }
  }

  /** Applies `changes`, if any, and reads the node's faults. */
  async #syncFaults(feed: Feed, changes?: Partial<Faults>): Promise<void> {
    try {
      const faults = await feed.api.faults(changes)
      if (feed.disconnectedAt !== null || JSON.stringify(faults) === JSON.stringify(feed.faults)) return
      feed.faults = faults
      feed.node?.setFaults(faults)
    } catch (error) {
      if (changes !== undefined)
        this.#onNotice(`Cannot change the faults of ${feed.host}: ${(error as Error).message}`)
    }
  }

  #handleLine(feed: Feed, text: string): void {
    const parsed = parseFeedLine(text)
    if (parsed.kind === 'line') {
      const { line } = parsed
      // Show a malformed line as raw text.
      if (!isValidLine(line)) return this.#emitRaw(line.node, text)
      if (!this.#feeds.admit(feed, line)) return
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

  #emitRaw(node: number | null, text: string): void {
    this.#emit({ type: 'raw', node, text: text.slice(0, 400) })
  }

  #sink(): LiveSink {
    return {
      emit: (record) => {
        this.#emit(record)
      },
      sent: (message) => {
        const delayMs = this.#feeds.of(message.to)?.faults?.delayMs ?? 0
        this.#messages.sent(message, this.endTime, 1000 * delayMs)
      },
      received: (message) => {
        this.#messages.received(message, this.endTime)
      },
    }
  }

  #emit(record: Untimed): void {
    if (this.trace.records.length >= maxRecords) this.trace = this.trace.newerHalf()
    this.trace.push({ ...record, at: Math.max(this.trace.end, this.endTime) })
  }
}
