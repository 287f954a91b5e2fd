/** The state of the reference model: each server's state (figure 2) and the history of the cluster. */

import type { Message, PeerMessage } from '../../../../src/core/messages.ts'
import type { TraceEvent } from '../../../../src/core/trace.ts'
import type { ConfState, EntryId, LogIndex, NodeId, RoleName, Term } from '../../../../src/core/types.ts'
import type { Disk } from '../env/disk.ts'
import { Violation } from '../world.ts'
import type { AbstractLog } from './abstract-log.ts'

export type TraceEventOf<Type extends TraceEvent['type']> = Extract<TraceEvent, { type: Type }>

/** Fails the run because the model does not allow a transition. */
export function fail(transition: string, node: NodeId, description: string): never {
  throw new Violation('ModelConformance', `${transition}: node ${node} ${description}`)
}

/** The step that a server must take next after changing its term. */
type RequiredStep =
  /** The server incremented its own term. */
  | 'campaign'
  /** The server saw a later term in a message. */
  | 'follow'

/** One incarnation of a server. A restart replaces this object. */
export interface Server {
  readonly id: NodeId
  readonly disk: Disk
  isUp: boolean
  role: RoleName
  term: Term
  vote: NodeId | null
  log: AbstractLog
  commit: LogIndex
  applied: LogIndex
  /** The active configuration, and the index at which it was established. */
  config: ConfState
  configIndex: LogIndex
  /** The configuration at the applied index. Differs from `config` while a snapshot is pending. */
  appliedConfig: ConfState
  /** The last result of `applyConfChange`, checked when its entry is reported as applied. */
  configured: { readonly index: LogIndex; readonly config: ConfState } | null
  /** The index of a snapshot that was accepted but is not installed yet. */
  pendingSnapshot: LogIndex | null

  requiredStep: RequiredStep | null
  /** The role in which the server incremented its term. */
  campaignedAs: RoleName
  /** Set by `electionLost` and `steppedDown`, which allow becoming a follower in the same term. */
  mayBecomeFollower: boolean
  /** The responses to the current election or pre-vote. */
  readonly granted: Set<NodeId>
  readonly rejected: Set<NodeId>
  /** The last entry at the start of each campaign, by term. */
  readonly campaignLogs: Map<Term, EntryId>
  leadership: Leadership | null
  /** True until a new leader has appended its no-op entry. */
  needsNoOp: boolean

  /** The votes by term that could still appear on disk. */
  readonly votes: Map<Term, NodeId>
  /** The term and vote at the last sync. */
  durable: { readonly term: Term; readonly vote: NodeId | null }
  /** Each last entry that the log has had since the last sync. It identifies the log (§5.3, Log Matching). */
  tails: EntryId[]
}

/** A leader's state for one term. It outlives the term, because messages may still be in flight. */
export interface Leadership {
  readonly term: Term
  readonly id: NodeId
  /** Each follower's acknowledged index in its current replication session, and over all sessions. */
  readonly match: Map<NodeId, LogIndex>
  readonly highestMatch: Map<NodeId, LogIndex>
  /** Each follower's latest replication session, and its latest ended one (docs/internals/adr/0005). */
  readonly session: Map<NodeId, number>
  readonly endedSession: Map<NodeId, number>
  commit: LogIndex
  hasCommittedInTerm: boolean
  readonly reads: Reads
}

/** A leader's heartbeat rounds and forwarded reads (thesis §6.4). */
interface Reads {
  /** The last round sent, and the last round acknowledged by each follower. */
  sent: number
  readonly acknowledged: Map<NodeId, number>
  /** The last round acknowledged by a quorum. */
  confirmed: number
  /** The configurations under which the leader has handled reads, oldest first. */
  readonly configs: ConfState[]
  /**
   * The last round sent, the commit index and the position in `configs` when each read arrived, by context.
   */
  readonly requests: WeakMap<
    Uint8Array,
    { readonly sent: number; readonly commit: LogIndex; readonly config: number }
  >
}

/** The Raft options that affect which steps are allowed. */
export interface ModelOptions {
  readonly preVote: boolean
  /** Whether leaders validate membership changes before proposing them. */
  readonly validates: boolean
  /** Whether reads use leases. The model has no clocks, so it does not check lease expiry. */
  readonly leases: boolean
  /** The position of the bootstrap snapshot. */
  readonly start: EntryId
  readonly config: ConfState
}

export class ModelState {
  readonly preVote: boolean
  readonly validates: boolean
  readonly leases: boolean
  readonly leaderships: Map<Term, Leadership> = new Map()
  /** The votes sent in each term, from voter to candidate. */
  readonly grants: Map<Term, Map<NodeId, NodeId>> = new Map()
  /** The server that is currently handling `message`. */
  currentNode: NodeId | null = null
  message: Message | null = null
  readonly #servers: (Server | undefined)[] = []
  readonly #sent = new WeakSet<PeerMessage>()
  /** The terms of the committed entries, starting with the bootstrap snapshot. */
  readonly #committedTerms: Term[]
  readonly #start: LogIndex
  /** Every configuration, with the index at which it was established. */
  readonly #configs: { readonly index: LogIndex; readonly config: ConfState }[] = []

  constructor({ preVote, validates, leases, start, config }: ModelOptions) {
    this.preVote = preVote
    this.validates = validates
    this.leases = leases
    this.#start = start.index
    this.#committedTerms = [start.term]
    this.#configs.push({ index: start.index, config })
  }

  server(id: NodeId): Server | undefined {
    return this.#servers[id]
  }

  setServer(server: Server): void {
    this.#servers[server.id] = server
  }

  /** Returns the message that a server is currently handling, or null. */
  currentMessage(id: NodeId): Message | null {
    return this.currentNode === id ? this.message : null
  }

  recordSent(message: PeerMessage): void {
    this.#sent.add(message)
  }

  wasSent(message: PeerMessage): boolean {
    return this.#sent.has(message)
  }

  /** Returns the term of the entry committed at `index`, or null if there is none. */
  committedTerm(index: LogIndex): Term | null {
    return this.#committedTerms[index - this.#start] ?? null
  }

  /** Records a leader's entries up to `to` as committed. */
  recordCommit(log: AbstractLog, to: LogIndex): void {
    for (let index = this.#start + this.#committedTerms.length; index <= to; index++)
      this.#committedTerms.push(log.term(index) ?? 0)
  }

  /** Returns the configuration at `index`, or null before the bootstrap snapshot. */
  configAt(index: LogIndex): ConfState | null {
    return this.#configs.findLast((change) => change.index <= index)?.config ?? null
  }

  recordConfig(index: LogIndex, config: ConfState): void {
    const last = this.#configs[this.#configs.length - 1]
    if (last !== undefined && index > last.index) this.#configs.push({ index, config })
  }

  /** Records a sent vote, which can never change (§5.2). */
  recordGrant(term: Term, voter: NodeId, candidate: NodeId): void {
    let termGrants = this.grants.get(term)
    if (termGrants === undefined) this.grants.set(term, (termGrants = new Map<NodeId, NodeId>()))
    const before = termGrants.get(voter)
    if (before !== undefined && before !== candidate)
      fail(
        'Vote',
        voter,
        `votes for ${candidate} in term ${term}, in which it has voted for ${before} (§5.2)`,
      )
    termGrants.set(voter, candidate)
  }
}
