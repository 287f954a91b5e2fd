import type { PeerMessage } from '../../../../src/core/messages.ts'
import type { ConfState, LogIndex, NodeId } from '../../../../src/core/types.ts'
import { isMember } from './configuration.ts'
import type { LogCopy } from './log-copy.ts'

/** A read that a client has requested. */
export interface Read {
  readonly context: string
  /** The server that the client has asked. */
  readonly reader: NodeId
  /** The number of reads that were requested before this read. */
  readonly serial: number
  /** The highest commit index of any server at the time of the request. */
  readonly minIndex: LogIndex
  /** The client does not accept a lease as proof of leadership. */
  readonly requireQuorum: boolean
}

/** The time at which a leader sent a message. */
export interface SendTime {
  /** The leader's clock. */
  readonly tick: number
  /** The number of reads that had been requested. Unlike the clock, it orders a message against each read. */
  readonly readCount: number
}

/** What the leader of one term has sent and received. */
export class Leadership {
  readonly id: NodeId
  /** The leader's log. Changes after the leader has stepped down do not affect this copy. */
  readonly log: LogCopy
  /** The reads that have reached the leader. */
  readonly reads: Set<Read> = new Set()
  /** The reads for which the leader has no proof of its leadership yet. */
  readonly unconfirmedReads: Set<Read> = new Set()
  /** The leader's tick at the last heartbeat response of each follower. */
  readonly respondedAt: Map<NodeId, number> = new Map()
  hasSentTimeoutNow = false
  /** Whether the leader has decided to step down for a lack of responses. */
  hasLostQuorum = false
  readonly #acknowledgedIndexes = new Map<NodeId, LogIndex>()
  readonly #matchIndexes = new Map<NodeId, LogIndex>()
  /** The replication session of the latest request to each follower. */
  readonly #sessions = new Map<NodeId, number>()
  readonly #endedSessions = new Set<number | null>()
  readonly #acknowledgedRounds = new Map<NodeId, number>()
  /** When each round of heartbeats was first sent. */
  readonly #rounds = new Map<number, SendTime>()

  constructor(id: NodeId, log: LogCopy) {
    this.id = id
    this.log = log
  }

  /** Records a message that the leader has sent with its term. */
  sent(message: PeerMessage, time: SendTime): void {
    if (message.type === 'MsgTimeoutNow') this.hasSentTimeoutNow = true
    if (message.type === 'MsgApp' && message.session !== null) this.#sessions.set(message.to, message.session)
    if (message.type !== 'MsgHeartbeat' || typeof message.context !== 'number') return
    if (!this.#rounds.has(message.context)) this.#rounds.set(message.context, time)
  }

  /** Records a message that the leader has received with its term. */
  received(message: PeerMessage): void {
    if (message.type === 'MsgAppResp' && !message.reject) {
      keepHighest(this.#acknowledgedIndexes, message.from, message.match)
      if (!this.#endedSessions.has(message.session))
        keepHighest(this.#matchIndexes, message.from, message.match)
    }
    if (message.type === 'MsgHeartbeatResp' && typeof message.context === 'number')
      keepHighest(this.#acknowledgedRounds, message.from, message.context)
  }

  /**
   * A removed server may be added again with an empty log. Its responses to earlier requests then say nothing
   * about its log, even if they arrive later (ADR 0005).
   */
  reconfigured(configuration: ConfState): void {
    for (const [id, session] of this.#sessions) {
      if (isMember(configuration, id)) continue
      this.#endedSessions.add(session)
      this.#matchIndexes.delete(id)
    }
  }

  addRead(read: Read): void {
    if (!this.reads.has(read)) this.unconfirmedReads.add(read)
    this.reads.add(read)
  }

  /** Returns the highest index that a follower has acknowledged. */
  acknowledgedIndex(follower: NodeId): LogIndex {
    return this.#acknowledgedIndexes.get(follower) ?? 0
  }

  /** Like {@link acknowledgedIndex}, but only since the follower last became a member. */
  matchIndex(follower: NodeId): LogIndex {
    return this.#matchIndexes.get(follower) ?? 0
  }

  /** Returns when the leader sent the latest heartbeat that a follower has acknowledged. */
  acknowledgedHeartbeat(follower: NodeId): SendTime {
    return this.#rounds.get(this.#acknowledgedRounds.get(follower) ?? 0) ?? { tick: -Infinity, readCount: 0 }
  }
}

function keepHighest(values: Map<NodeId, number>, id: NodeId, value: number): void {
  values.set(id, Math.max(values.get(id) ?? 0, value))
}
