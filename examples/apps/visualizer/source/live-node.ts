/** Converts one live node's event feed (examples/apps/kv/feed/README.md) to trace records. */

import type { Entry, PeerMessage, Status, TraceEvent } from 'quorate-raft'
import type { Faults } from '../../kv/api.ts'
import type { FeedJson, FeedLine, FeedState } from '../../kv/feed/format.ts'
import { registerSlot } from '../trace/log.ts'
import { nodeName, setNodeName } from '../trace/names.ts'
import type { TraceRecord } from '../trace/record.ts'
import { formatBytes, formatKey, fromBase64, shorten } from '../trace/text.ts'

const maxLabelLength = 60

export interface LiveSink {
  /** Appends a record with the current time. */
  emit(record: Untimed): void
  sent(message: PeerMessage): void
  received(message: PeerMessage): void
}

export type Untimed = TraceRecord extends infer F ? (F extends TraceRecord ? Omit<F, 'at'> : never) : never

/** A trace event without the fields that all events share. */
type TraceFields<Event = TraceEvent> = Event extends TraceEvent ? Omit<Event, 'node' | 'term'> : never

type NodeLine = Exclude<FeedLine, { readonly type: 'hello' | 'state' | 'summary' }>

export class LiveNode {
  readonly id: number
  readonly #sink: LiveSink
  #status: Status
  #hasState = false
  #durable = 0
  #isFailed = false
  #isPaused = false
  incarnation: string | null = null
  sequence: number | null = null

  constructor(id: number, sink: LiveSink) {
    this.id = id
    this.#sink = sink
    this.#status = unknownStatus(id)
  }

  handleLine(line: FeedLine): void {
    if (line.type === 'hello') {
      if (this.incarnation !== null && this.incarnation !== line.incarnation) this.#hasState = false
      this.incarnation = line.incarnation
      // A resumed feed sends no state, so emit the last status to mark the node as up.
      if (line.resumed && this.#hasState) this.#updateStatus({})
    } else if (line.type === 'state') {
      this.sequence = line.sequence
      this.#handleState(line)
    } else if (line.type === 'summary') {
      this.sequence = line.to
      const text = `${nodeName(this.id)}: events ${line.from} to ${line.to} were skipped because this page fell behind`
      this.#sink.emit({ type: 'raw', node: this.id, text })
    } else {
      this.sequence = line.sequence
      this.#handleEvent(line)
    }
  }

  /** Shows the node as down when its feed disconnects. */
  disconnected(): void {
    if (this.#hasState && !this.#isFailed) this.#sink.emit({ type: 'stopped', node: this.id })
    this.#isFailed = false
    this.#isPaused = false
  }

  /** Shows the injected faults, which the feed does not report. */
  setFaults(faults: Faults | null): void {
    const { failed = false, paused = false } = faults ?? {}
    if (failed === this.#isFailed && paused === this.#isPaused) return
    const [node, wasFailed] = [this.id, this.#isFailed]
    this.#isFailed = failed
    this.#isPaused = paused
    if (failed && !wasFailed) this.#sink.emit({ type: 'stopped', node })
    if (failed) return
    const change = wasFailed ? 'recovers' : paused ? 'is paused' : 'resumes'
    this.#sink.emit({ type: 'raw', node, text: `${nodeName(node)} ${change}` })
    this.#updateStatus({})
  }

  #handleState({ status, entries: recent }: FeedState): void {
    const node = this.id
    const entries = recent.map(decodeEntry)
    if (!this.#hasState) {
      const firstIndex = entries[0]?.index ?? (status?.lastIndex ?? 0) + 1
      // The feed does not report the snapshot's term, which the page does not show.
      const snapshot = status === null ? null : { index: status.firstIndex - 1, term: 0 }
      const applied = status?.applied ?? 0
      this.#sink.emit({
        type: 'started',
        isLive: true,
        node,
        applied,
        recovery: 'intact',
        log: { firstIndex, entries, snapshot },
      })
      this.#hasState = true
      this.#durable = firstIndex - 1 + entries.length
    } else this.#handleAppended(entries, null, entries.at(-1)?.index ?? 0)
    if (status === null) return
    this.#updateStatus({ ...status, leader: status.leaderId })
    this.#sink.emit({
      type: 'traced',
      node,
      event: { node, term: status.term, type: 'committed', from: 0, to: status.commit },
    })
  }

  #handleEvent(event: NodeLine): void {
    const { id: node } = this
    switch (event.type) {
      case 'healthChanged':
      case 'clockChanged':
        return
      case 'messageSent':
        return this.#handleSent(decodeMessage(event.message))
      case 'messageReceived':
        return this.#handleReceived(decodeMessage(event.message))
      case 'fatal':
        this.#sink.emit({
          type: 'raw',
          node: this.id,
          text: `${nodeName(this.id)} stopped after a fatal error: ${event.error.message}`,
        })
        return this.#sink.emit({ type: 'stopped', node: this.id })
      case 'removed':
        return this.#sink.emit({ type: 'raw', node, text: `${nodeName(node)} was removed from the cluster` })
      case 'clusterMismatch':
        return this.#sink.emit({
          type: 'raw',
          node,
          text: `${nodeName(node)} ignores a peer: ${event.message}`,
        })
      case 'stateMismatch':
        return this.#sink.emit({
          type: 'raw',
          node,
          text: `the state of ${nodeName(node)} differs from that of ${event.peer}`,
        })
      case 'termChanged':
        this.#updateStatus({ term: event.term, vote: null })
        return this.#emitTrace({ type: 'termChanged', from: event.from })
      case 'roleChanged':
        this.#updateStatus({
          role: event.to,
          term: event.term,
          // A candidate votes for itself.
          ...(event.to === 'candidate' ? { vote: node } : {}),
          progress: event.to === 'leader' ? this.#initialProgress() : [],
        })
        return this.#emitTrace({ type: 'roleChanged', from: event.from, to: event.to })
      case 'electionStarted':
        this.#emitTrace({ type: 'electionStarted', reason: 'timeout', preVote: event.preVote })
        return this.#emitTrace({ type: 'voteCounted', voter: node, granted: true, preVote: event.preVote })
      case 'voteGranted':
        if (!event.preVote) this.#updateStatus({ vote: event.to, electionElapsed: 0 })
        return this.#emitTrace({
          type: 'voteGranted',
          candidate: event.to,
          preVote: event.preVote,
          voteTerm: event.term,
        })
      case 'leaderElected':
        this.#updateStatus({ leader: event.leaderId, term: event.term })
        return this.#emitTrace(
          event.leaderId === node
            ? { type: 'leaderElected' }
            : { type: 'leaderChanged', leader: event.leaderId },
        )
      case 'logAppended':
        return this.#handleAppended(
          (event as unknown as { entries?: readonly never[] }).entries?.map(decodeEntry) ?? [],
          event.truncatedFrom,
          event.to,
        )
      case 'logCommitted':
        this.#emitTrace({ type: 'committed', from: this.#status.commit, to: event.index })
        return this.#updateStatus({ commit: event.index })
      case 'applied':
        this.#markDurable(event.index)
        return this.#sink.emit({ type: 'applied', node, index: event.index, digest: 0 })
      case 'snapshotTaken':
        return this.#sink.emit({ type: 'snapshotted', node, index: event.index })
      case 'snapshotInstalled':
        this.#emitTrace({ type: 'snapshotRestored', index: event.index })
        return this.#sink.emit({
          type: 'restored',
          node,
          index: event.index,
          confState: this.#status.confState,
        })
      case 'membershipChanged': {
        const confState = event.confState
        this.#updateStatus({ confState, confIndex: event.index })
        return this.#sink.emit({ type: 'configured', node, index: event.index, confState })
      }
    }
  }

  #emitTrace(fields: TraceFields): void {
    const event = { node: this.id, term: this.#status.term, ...fields }
    this.#sink.emit({ type: 'traced', node: this.id, event })
  }

  #handleSent(message: PeerMessage): void {
    // The feed has no fsync events, but an acknowledgment implies that the entries are durable.
    if (message.type === 'MsgAppResp' && !message.reject) this.#markDurable(message.match)
    this.#sink.sent(message)
  }

  /** Ignores a lower index, such as the 0 in a response to a deposed leader. */
  #markDurable(index: number): void {
    if (index <= this.#durable) return
    this.#durable = index
    this.#sink.emit({ type: 'synced', node: this.id, lastIndex: index })
  }

  #handleReceived(message: PeerMessage): void {
    this.#sink.received(message)
    if (message.type === 'MsgHeartbeat' || message.type === 'MsgApp' || message.type === 'MsgSnap')
      return this.#updateStatus({ electionElapsed: 0 })
    if (message.type === 'MsgVoteResp' && this.#status.role === 'candidate') {
      return this.#emitTrace({
        type: 'voteCounted',
        voter: message.from,
        granted: !message.reject,
        preVote: false,
      })
    }
    if (message.type === 'MsgAppResp' && !message.reject) this.#updateMatch(message.from, message.match)
  }

  /** Updates the leader's progress for node `id`. */
  #updateMatch(id: number, match: number): void {
    if (this.#status.role !== 'leader') return
    const progress = this.#status.progress.map((item) =>
      item.id === id
        ? {
            ...item,
            state: 'StateReplicate' as const,
            match: Math.max(item.match, match),
            next: Math.max(item.next, match + 1),
            recentActive: true,
          }
        : item,
    )
    this.#updateStatus({ progress })
  }

  /** @param lastIndex - The end of the batch, of which the feed may have sent only the first entries. */
  #handleAppended(entries: readonly Entry[], truncatedFrom: number | null, lastIndex: number): void {
    if (entries.length === 0) return
    if (truncatedFrom !== null) this.#durable = Math.min(this.#durable, truncatedFrom - 1)
    this.#emitTrace({ type: 'entriesAppended', entries, truncatedFrom })
    this.#updateStatus({ lastIndex })
    this.#updateMatch(this.id, lastIndex)
  }

  #initialProgress(): Status['progress'] {
    const { voters, learners } = this.#status.confState
    return [...voters, ...learners].map((id) => ({
      id,
      state: 'StateProbe' as const,
      match: id === this.id ? this.#status.lastIndex : 0,
      next: this.#status.lastIndex + 1,
      isLearner: learners.includes(id),
      paused: false,
      recentActive: id === this.id,
      pendingSnapshot: null,
      inflight: { count: 0, bytes: 0, full: false },
      session: null,
    }))
  }

  #updateStatus(changes: Partial<Status>): void {
    this.#status = { ...this.#status, ...changes }
    // A status record would show the node as up.
    if (this.#isFailed) return
    this.#sink.emit({ type: 'status', node: this.id, status: this.#status, isPaused: this.#isPaused })
  }
}

/** Decodes a message from the feed. */
function decodeMessage(message: { readonly type: string }): PeerMessage {
  // With leases, every heartbeat has a context. Clear it so that the heartbeat is not drawn as a read.
  if (message.type === 'MsgHeartbeat' || message.type === 'MsgHeartbeatResp')
    return { ...message, context: null } as unknown as PeerMessage
  const { entries } = message as { readonly entries?: readonly never[] }
  return (entries === undefined || message.type === 'MsgProp'
    ? message
    : { ...message, entries: entries.map(decodeEntry) }) as unknown as PeerMessage
}

function unknownStatus(id: number): Status {
  return {
    id,
    role: 'follower',
    term: 0,
    vote: null,
    leader: null,
    commit: 0,
    applied: 0,
    firstIndex: 1,
    lastIndex: 0,
    confState: { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
    confIndex: 0,
    electionElapsed: 0,
    randomizedElectionTimeout: 20,
    votes: [],
    progress: [],
    transferee: null,
    uncommittedSize: 0,
  }
}

/** Decodes an entry from the feed and registers its display label. */
function decodeEntry(json: FeedJson<Entry>): Entry {
  if (json.type !== 'EntryNormal') {
    registerNames(json.change?.context?.base64 ?? '')
    return json as unknown as Entry
  }
  const bytes = json.data === null ? null : fromBase64(json.data.base64)
  const entry: Entry = { type: 'EntryNormal', index: json.index, term: json.term, data: bytes }
  if (bytes !== null && bytes.length > 0) {
    const text = labelEntry(bytes, json.data?.length ?? 0)
    registerSlot(entry, { index: json.index, term: json.term, kind: 'command', text })
  }
  return entry
}

/**
 * Registers the names in the context of a configuration change (`ChangeContext`), which may be
 * truncated.
 */
function registerNames(contextBase64: string): void {
  const [, names = ''] = /"names":\{([^}]*)/.exec(atob(contextBase64)) ?? []
  for (const [, id, name = ''] of names.matchAll(/"(\d+)":"([^"]+)"/g)) setNodeName(Number(id), name)
}

/** A row that an entry writes. A deletion has no value, and a value that the feed has cut off has no end. */
const rowPattern = /\["state\.items",("(?:[^"\\]|\\.)*"),(?:null|"\{\\"base64\\":\\"((?:[\w+/=]{4})*)(\\")?)/g

/**
 * Labels an entry of examples/apps/kv with the first row that it writes (machines/replica/effect.ts), or
 * else with its size. The rows are JSON, which is matched as text because the feed may have cut it off.
 */
function labelEntry(bytes: Uint8Array, length: number): string {
  const text = new TextDecoder().decode(bytes)
  const [first, second] = text.matchAll(rowPattern)
  if (first === undefined) return text.includes('["addresses",') ? 'address' : `${length} bytes`
  const [, quotedKey = '', base64, end] = first
  const key = formatKey(JSON.parse(quotedKey) as string)
  const row =
    base64 === undefined ? `del ${key}` : `${key}=${formatBytes(fromBase64(base64), end === undefined)}`
  return shorten(second !== undefined || bytes.length < length ? `${row} …` : row, maxLabelLength)
}
