/** Cluster events as plain data. `--json` prints these objects, one per line. */

import { EventEmitter } from 'eventemitter3'
import type { ElectionReason, LogIndex, NodeId, PeerMessage, RoleName, Term, TraceEvent } from 'quorate-raft'
import type { Activity } from './activity.ts'
import type { LossReason } from './network.ts'

/** Fields common to all events. `term` is the node's term at that tick. */
export interface EventBase {
  readonly tick: number
  readonly node: NodeId
  readonly term: Term
}

/** The node changed role (§5.1). */
interface StateChange extends EventBase {
  readonly type: 'stateChange'
  readonly from: RoleName
  readonly to: RoleName
}

/** The node sent a message. If it arrives, a `messageReceived` with the same `id` follows. */
interface MessageSent extends EventBase {
  readonly type: 'messageSent'
  readonly id: number
  readonly to: NodeId
  readonly message: PeerMessage['type']
  /** A human-readable summary of the message. */
  readonly detail: string
}

/** The node received a message. `term` is the node's term before processing it. */
interface MessageReceived extends EventBase {
  readonly type: 'messageReceived'
  readonly id: number
  readonly from: NodeId
  readonly message: PeerMessage['type']
  readonly detail: string
}

/** The network dropped a message that the node sent. */
interface MessageLost extends EventBase {
  readonly type: 'messageLost'
  readonly id: number
  readonly to: NodeId
  readonly message: PeerMessage['type']
  readonly reason: LossReason
}

/** The node voted for `candidate` (§5.2). Not emitted for a candidate's own vote. */
interface VoteGranted extends EventBase {
  readonly type: 'voteGranted'
  readonly candidate: NodeId
  /** The term of the election. For a pre-vote, that term has not started yet (thesis §9.6). */
  readonly voteTerm: Term
  readonly preVote: boolean
}

/** The node appended an entry to its log (§5.3). */
interface LogAppended extends EventBase {
  readonly type: 'logAppended'
  readonly index: LogIndex
  /** May be lower than `term` while a follower catches up. */
  readonly entryTerm: Term
  /** The formatted command, or `null` for a new leader's empty entry. */
  readonly command: string | null
  /** Whether the append that contained this entry truncated the log. */
  readonly replaces: boolean
}

/** The node's commit index reached `index` (§5.3). Emitted once per entry. */
interface LogCommitted extends EventBase {
  readonly type: 'logCommitted'
  readonly index: LogIndex
  /** With `snapshot`, this single event covers all entries up to `index` (§7). */
  readonly by: 'entries' | 'snapshot'
}

/** The node started an election or a pre-vote (thesis §9.6). */
interface ElectionStarted extends EventBase {
  readonly type: 'electionStarted'
  readonly reason: ElectionReason
  readonly preVote: boolean
}

/** The node won the election for `term` (§5.2). */
interface LeaderElected extends EventBase {
  readonly type: 'leaderElected'
}

export type ClusterEvent =
  | StateChange
  | MessageSent
  | MessageReceived
  | MessageLost
  | VoteGranted
  | LogAppended
  | LogCommitted
  | ElectionStarted
  | LeaderElected

/** The event types that `--json` prints. Excludes `messageLost`, which a real network cannot report. */
export const eventTypes = [
  'stateChange',
  'messageSent',
  'messageReceived',
  'voteGranted',
  'logAppended',
  'logCommitted',
  'electionStarted',
  'leaderElected',
] as const satisfies readonly ClusterEvent['type'][]

/** The tuples are mutable because eventemitter3 widens readonly tuples to `any[]`. */
type EventMap = {
  [Kind in ClusterEvent['type']]: [event: Extract<ClusterEvent, { readonly type: Kind }>]
} & {
  /** Every raw event from `RaftOptions.trace`. */
  trace: [event: TraceEvent, tick: number]
  /** Every input of a node, and every step of its Ready loop. */
  activity: [activity: Activity, node: NodeId, tick: number]
}

/** The subscriber's interface. Listeners run in the middle of a Raft step and must not call into a node. */
export type Events = Pick<EventFeed, 'on'>

/** A typed emitter of cluster events. */
export class EventFeed {
  readonly #emitter = new EventEmitter<EventMap>()

  on<Name extends keyof EventMap>(name: Name, listener: EventEmitter.EventListener<EventMap, Name>): void {
    this.#emitter.on(name, listener)
  }

  publish(event: ClusterEvent): void {
    // TypeScript cannot correlate `event.type` with `event` across two arguments.
    const args: [event: never] = [event as never]
    this.#emitter.emit(event.type, ...args)
  }

  publishTrace(event: TraceEvent, tick: number): void {
    this.#emitter.emit('trace', event, tick)
  }

  publishActivity(activity: Activity, node: NodeId, tick: number): void {
    this.#emitter.emit('activity', activity, node, tick)
  }
}
