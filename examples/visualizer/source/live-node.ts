/** One node of a live cluster: lines of its feed (docs/reference/events.md) into facts. */

import type { Entry, PeerMessage, Status } from 'quorate'
import type { FeedLine, FeedState } from 'quorate/events'
import type { Fact } from '../trace/fact.ts'
import { entryOf } from './live-entry.ts'

/** Where facts go. */
export interface LiveSink {
  /** Of now. */
  tell(fact: Untimed): void
  /** A message has left, or has come in. */
  sent(message: PeerMessage): void
  received(message: PeerMessage): void
}

export type Untimed = Fact extends infer F ? (F extends Fact ? Omit<F, 'at'> : never) : never

type NodeLine = Exclude<FeedLine, { readonly type: 'hello' | 'state' | 'summary' }>
type LineOf<Type> = Extract<NodeLine, { readonly type: Type }>

const nothing = { writes: [], held: [], toApply: [] }
const calm = { paused: false, stalled: false }

export class LiveNode {
  readonly id: number
  readonly #sink: LiveSink
  #status: Status
  #isKnown = false
  life: string | null = null
  sequence: number | null = null

  constructor(id: number, sink: LiveSink) {
    this.id = id
    this.#sink = sink
    this.#status = unknownStatus(id)
  }

  /** Takes one line in. */
  take(line: FeedLine): void {
    if (line.type === 'hello') {
      if (this.life !== null && this.life !== line.life) this.#isKnown = false
      this.life = line.life
      // It is heard again, and goes on where it was.
      if (line.resumed && this.#isKnown) this.#tellStatus({})
    } else if (line.type === 'state') {
      this.sequence = line.sequence
      this.#state(line)
    } else if (line.type === 'summary') {
      this.sequence = line.to
      const text = `n${this.id}: events ${line.from} to ${line.to} are left out, this page was too slow`
      this.#sink.tell({ what: 'raw', node: this.id, text })
    } else {
      this.sequence = line.sequence
      this.#event(line)
    }
  }

  /** It is not heard any more. */
  gone(): void {
    if (this.#isKnown) this.#sink.tell({ what: 'stopped', node: this.id })
  }

  #state({ status, log }: FeedState): void {
    const node = this.id
    const entries = (log?.entries ?? []).map(entryOf)
    if (!this.#isKnown) {
      const firstIndex = entries[0]?.index ?? (log?.lastIndex ?? 0) + 1
      const snapshot = log === null ? null : log.compacted
      const applied = status?.applied ?? 0
      this.#sink.tell({
        what: 'started',
        node,
        applied,
        recovery: 'intact',
        log: { firstIndex, entries, snapshot },
      })
      this.#isKnown = true
    } else this.#appended(entries, null)
    if (status === null) return
    this.#tellStatus(status)
    this.#sink.tell({
      what: 'traced',
      node,
      event: { node, term: status.term, type: 'committed', from: 0, to: status.commit },
    })
  }

  #event(event: NodeLine): void {
    switch (event.type) {
      case 'termChanged':
      case 'roleChanged':
      case 'electionStarted':
      case 'voteGranted':
      case 'leaderElected':
        return this.#election(event)
      case 'messageSent':
        return this.#sent(messageOf(event.message))
      case 'messageReceived':
        return this.#received(messageOf(event.message))
      case 'fatal':
        this.#sink.tell({
          what: 'raw',
          node: this.id,
          text: `n${this.id} has stopped itself: ${event.error.message}`,
        })
        return this.#sink.tell({ what: 'stopped', node: this.id })
      case 'logAppended':
      case 'logCommitted':
      case 'applied':
      case 'snapshotTaken':
      case 'snapshotInstalled':
      case 'membershipChanged':
        return this.#log(event)
    }
  }

  #election(
    event: LineOf<'termChanged' | 'roleChanged' | 'electionStarted' | 'voteGranted' | 'leaderElected'>,
  ): void {
    const { id: node } = this
    switch (event.type) {
      case 'termChanged':
        this.#tellStatus({ term: event.term, vote: null })
        return this.#trace({ type: 'termChanged', from: event.from })
      case 'roleChanged':
        this.#tellStatus({
          role: event.to,
          term: event.term,
          // Who stands for election votes for himself.
          ...(event.to === 'candidate' ? { vote: node } : {}),
          votes: [],
          progress: event.to === 'leader' ? this.#freshProgress() : [],
        })
        return this.#trace({ type: 'roleChanged', from: event.from, to: event.to })
      case 'electionStarted':
        return this.#trace({ type: 'electionStarted', reason: 'timeout', preVote: event.preVote })
      case 'voteGranted':
        if (!event.preVote) this.#tellStatus({ vote: event.to, electionElapsed: 0 })
        return this.#trace({
          type: 'voteGranted',
          candidate: event.to,
          preVote: event.preVote,
          voteTerm: event.term,
        })
      case 'leaderElected':
        this.#tellStatus({ leader: event.leader, term: event.term })
        return this.#trace(
          event.leader === node ? { type: 'leaderElected' } : { type: 'leaderChanged', leader: event.leader },
        )
    }
  }

  #log(
    event: LineOf<
      'logAppended' | 'logCommitted' | 'applied' | 'snapshotTaken' | 'snapshotInstalled' | 'membershipChanged'
    >,
  ): void {
    const { id: node } = this
    const { term } = this.#status
    switch (event.type) {
      case 'logAppended':
        return this.#appended(
          (event as unknown as { entries?: readonly never[] }).entries?.map(entryOf) ?? [],
          event.truncatedFrom,
        )
      case 'logCommitted':
        this.#trace({ type: 'committed', from: this.#status.commit, to: event.index })
        return this.#tellStatus({ commit: event.index })
      case 'applied':
        this.#sink.tell({ what: 'synced', node, lastIndex: event.index })
        return this.#sink.tell({ what: 'applied', node, index: event.index, digest: 0 })
      case 'snapshotTaken':
        return this.#sink.tell({ what: 'snapshotted', node, index: event.index })
      case 'snapshotInstalled':
        this.#sink.tell({
          what: 'traced',
          node,
          event: { node, term, type: 'snapshotRestored', index: event.index },
        })
        return this.#sink.tell({
          what: 'restored',
          node,
          index: event.index,
          confState: this.#status.confState,
        })
      case 'membershipChanged': {
        const confState = event.confState
        this.#tellStatus({ confState })
        return this.#sink.tell({ what: 'configured', node, index: event.index, confState })
      }
    }
  }

  #trace(told: object): void {
    const event = { node: this.id, term: this.#status.term, ...told }
    this.#sink.tell({ what: 'traced', node: this.id, event: event as never })
  }

  #sent(message: PeerMessage): void {
    // Its answer says what is on its disk.
    if (message.type === 'MsgAppResp' && !message.reject)
      this.#sink.tell({ what: 'synced', node: this.id, lastIndex: message.match })
    this.#sink.sent(message)
  }

  #received(message: PeerMessage): void {
    this.#sink.received(message)
    if (message.type === 'MsgHeartbeat' || message.type === 'MsgApp' || message.type === 'MsgSnap')
      return this.#tellStatus({ electionElapsed: 0 })
    if (message.type === 'MsgVoteResp' && this.#status.role === 'candidate')
      return this.#tellStatus({
        votes: [
          ...this.#status.votes.filter(({ id }) => id !== message.from),
          { id: message.from, granted: !message.reject },
        ],
      })
    if (message.type === 'MsgAppResp' && !message.reject) this.#holds(message.from, message.match)
  }

  /** A leader hears how far a log equals its own, or has written so far itself. */
  #holds(id: number, match: number): void {
    if (this.#status.role !== 'leader') return
    const progress = this.#status.progress.map((one) =>
      one.id === id
        ? {
            ...one,
            state: 'StateReplicate' as const,
            match: Math.max(one.match, match),
            next: Math.max(one.next, match + 1),
            recentActive: true,
          }
        : one,
    )
    this.#tellStatus({ progress })
  }

  #appended(entries: readonly Entry[], truncatedFrom: number | null): void {
    const last = entries.at(-1)
    if (last === undefined) return
    const { term } = this.#status
    this.#sink.tell({
      what: 'traced',
      node: this.id,
      event: { node: this.id, term, type: 'entriesAppended', entries, truncatedFrom },
    })
    this.#tellStatus({ lastIndex: last.index })
    this.#holds(this.id, last.index)
  }

  #freshProgress(): Status['progress'] {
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

  #tellStatus(part: Partial<Status>): void {
    this.#status = { ...this.#status, ...part }
    this.#sink.tell({ what: 'status', node: this.id, status: this.#status, inHand: nothing, condition: calm })
  }
}

/** A message of the feed with its entries put right. */
function messageOf(message: { readonly type: string }): PeerMessage {
  // With leases every heartbeat has a number: that is no sign of a read.
  if (message.type === 'MsgHeartbeat' || message.type === 'MsgHeartbeatResp')
    return { ...message, context: null } as unknown as PeerMessage
  const { entries } = message as { readonly entries?: readonly never[] }
  return (entries === undefined || message.type === 'MsgProp'
    ? message
    : { ...message, entries: entries.map(entryOf) }) as unknown as PeerMessage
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
