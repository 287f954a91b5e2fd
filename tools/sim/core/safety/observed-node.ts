import type { LogReader } from '../../../../src/core/log/log-reader.ts'
import type { PeerMessage } from '../../../../src/core/messages.ts'
import type { RaftOptions } from '../../../../src/core/options.ts'
import type { Status } from '../../../../src/core/status.ts'
import type {
  ConfState,
  Entry,
  EntryId,
  HardState,
  LogIndex,
  NodeId,
  RoleName,
  Snapshot,
  Term,
} from '../../../../src/core/types.ts'
import { Violation } from '../world.ts'
import type { History } from './history.ts'
import type { Leadership, Read } from './leadership.ts'
import { LogCopy } from './log-copy.ts'

/** What the checker needs to know about a server of a test cluster or of the simulator. */
export interface Server {
  readonly id: NodeId
  readonly node: { status(): Status }
  /** The term, vote and entries that would survive a power loss. */
  readonly storage: Omit<LogReader, 'snapshot'>
  readonly options: Partial<RaftOptions>
  /** The number of ticks, across restarts. */
  readonly ticks: number
  /** Returns whether a snapshot's data is the result of these entries. If absent, data is not checked. */
  isSnapshotOf?(snapshot: Snapshot, entries: readonly Entry[]): boolean
}

/** A node from its start to its crash, as the checker has rebuilt it from its storage, trace and messages. */
export class ObservedNode {
  readonly id: NodeId
  readonly server: Server
  readonly history: History

  role: RoleName = 'follower'
  term: Term
  vote: NodeId | null
  log: LogCopy
  commit: LogIndex
  /** The commit index that would survive a power loss. */
  syncedCommit: LogIndex
  /** The configuration in which the node counts quorums. */
  configuration: ConfState

  /** The message that the node is handling. */
  message: PeerMessage | null = null
  /** Whether the node was allowed to ignore `message` when the message arrived. */
  mayIgnoreMessage = false
  /** The requests that await a response. */
  unansweredRequests: PeerMessage[] = []
  /** The peers whose votes for the current term have reached the node. */
  readonly receivedVotes: Set<NodeId> = new Set()
  /** The peers that have rejected the node's current election or pre-vote. */
  readonly receivedRejections: Set<NodeId> = new Set()
  /** For each peer, the latest term for which its pre-vote reached the node before that term began. */
  readonly receivedPreVotes: Map<NodeId, Term> = new Map()
  /** The node's last entry when it became a candidate, by term. */
  readonly campaigns: Map<Term, EntryId> = new Map()
  /** For each MsgApp or MsgSnap that awaits its response, the highest index that the node may acknowledge. */
  readonly verifiedIndexes: LogIndex[] = []
  /** The forwarded reads whose response reached the node before it had entered a later term. */
  readonly answeredReads: Set<Read> = new Set()
  /** The tick at which the node last extended a leader's lease. */
  leaseGrantedAt: number = Number.NEGATIVE_INFINITY
  /** The tick at which the node last heard from the leader of its term. */
  leaderHeardAt: number = Number.NEGATIVE_INFINITY
  /** The tick of the node's first rejection for its priority, since it last led or heard from a leader. */
  firstPriorityRejectionAt: number | null = null
  /** The tick at which the node started, if it found the hard state of an earlier node. */
  readonly restartedAt: number

  constructor(server: Server, history: History) {
    this.id = server.id
    this.server = server
    this.history = history
    this.restartedAt = server.storage.hardState() === null ? -Infinity : server.ticks
    this.term = this.stored.term
    this.vote = this.stored.vote
    this.log = LogCopy.fromStorage(server.storage)
    this.commit = this.log.base.index
    this.syncedCommit = server.node.status().commit
    this.configuration = server.node.status().confState
  }

  get stored(): HardState {
    return this.server.storage.hardState() ?? { term: 0, vote: null, commit: 0 }
  }

  get usesLeases(): boolean {
    return this.server.options.readOnly === 'lease-based'
  }

  get electionTick(): number {
    return this.server.options.electionTick ?? 10
  }

  /** Returns the record of `term` if this server has won that term. */
  leadershipOf(term: Term): Leadership | undefined {
    const leadership = this.history.leaderships.get(term)
    return leadership?.id === this.id ? leadership : undefined
  }

  /** The record of the current term, if the node is the leader. */
  get leadership(): Leadership | undefined {
    return this.role === 'leader' ? this.leadershipOf(this.term) : undefined
  }

  /** Returns whether the storage has the entry that `log` has at `index`, or a snapshot that covers it. */
  hasStored(log: LogCopy, index: LogIndex): boolean {
    const term = this.server.storage.term(index)
    return term === 'compacted' || term === log.term(index)
  }

  /** Returns the error for a broken rule. */
  violation(rule: string, action: string): Error {
    return new Violation('RaftRules', `${rule}: server ${this.id} ${action}`)
  }
}
