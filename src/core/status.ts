import { leaderOf, type Raft } from './raft/state.ts'
import type { Progress } from './tracker/progress.ts'
import type { ByteCount, ConfState, LogIndex, NodeId, RoleName, Term } from './types.ts'

/** The leader's replication progress for one member. */
export interface ProgressStatus {
  readonly id: NodeId
  readonly state: 'StateProbe' | 'StateReplicate' | 'StateSnapshot'
  /** The highest index known to be replicated on the member. */
  readonly match: LogIndex
  /** The index of the next entry to send. */
  readonly next: LogIndex
  readonly isLearner: boolean
  /** Whether flow control has paused replication to the member. */
  readonly paused: boolean
  /** Whether the member has responded since the last quorum check. A diagnostic. */
  readonly recentActive: boolean
  /** The index of the snapshot in flight; `null` outside StateSnapshot. */
  readonly pendingSnapshot: LogIndex | null
  /** The number and payload size of unacknowledged MsgApps, and whether a limit is reached. */
  readonly inflight: { readonly count: number; readonly bytes: ByteCount; readonly full: boolean }
  /** The member's replication session in this term. See `MsgApp.session`. */
  readonly session: number | null
}

/** A JSON-serializable copy of a node's state. */
export interface Status {
  readonly id: NodeId
  readonly role: RoleName
  readonly term: Term
  readonly vote: NodeId | null
  readonly leader: NodeId | null
  readonly commit: LogIndex
  /**
   * The last index that `advance`, or a response of the apply queue, has reported as applied. To answer reads
   * before that, track the index yourself, and also update it when you restore a snapshot.
   */
  readonly applied: LogIndex
  readonly firstIndex: LogIndex
  readonly lastIndex: LogIndex
  /**
   * The configuration as of the last applied change. Between Readys, store it in a snapshot at `applied`,
   * provided that `applied >= confIndex`. After a restart, a configuration from `saveConfState` can be ahead
   * of `applied`.
   *
   * A configuration that appears here is durable. After a restart, an earlier one can appear until the node
   * has applied its committed entries again.
   */
  readonly confState: ConfState
  /** The index of the change, snapshot or saved state from which `confState` comes. */
  readonly confIndex: LogIndex
  /**
   * Ticks since the election timer was reset. On a leader, ticks since the last quorum check. A diagnostic.
   */
  readonly electionElapsed: number
  /** The current election timeout, in ticks. A diagnostic. */
  readonly randomizedElectionTimeout: number
  /** The vote responses that a candidate has received; empty in other roles. */
  readonly votes: readonly { readonly id: NodeId; readonly granted: boolean }[]
  /** On a leader, the progress of every member including itself, ordered by ID; empty in other roles. */
  readonly progress: readonly ProgressStatus[]
  /** On a leader, the target of the leadership transfer in progress. */
  readonly transferee: NodeId | null
  /** On a leader, the unapplied payload bytes that count against `maxUncommittedSize`. */
  readonly uncommittedSize: ByteCount
}

/** The part of the status that decides whether a node can take a proposal. It is cheap to build. */
export type Standing = Pick<Status, 'role' | 'term' | 'leader' | 'transferee' | 'uncommittedSize'>

export function standingOf(raft: Raft): Standing {
  const { role } = raft
  const leader = role.name === 'leader' ? role : null
  return {
    role: role.name,
    term: raft.term,
    leader: leaderOf(raft),
    transferee: leader?.transferee ?? null,
    uncommittedSize: leader?.uncommittedSize ?? 0,
  }
}

/** Returns the node's current status. */
export function statusOf(raft: Raft): Status {
  const { role, log } = raft
  const { term, leader, transferee, uncommittedSize } = standingOf(raft)
  return {
    id: raft.id,
    role: role.name,
    term,
    vote: raft.vote,
    leader,
    commit: log.committed,
    applied: log.applied,
    firstIndex: log.firstIndex,
    lastIndex: log.lastIndex,
    confState: raft.appliedConfig,
    confIndex: raft.appliedConfigIndex,
    electionElapsed: raft.electionElapsed,
    randomizedElectionTimeout: raft.randomizedElectionTimeout,
    votes: 'votes' in role ? [...role.votes].map(([id, granted]) => ({ id, granted })) : [],
    progress: role.name === 'leader' ? role.progress.all.map(progressStatus) : [],
    transferee,
    uncommittedSize,
  }
}

function progressStatus(progress: Progress): ProgressStatus {
  const { id, state, match, next, isLearner, paused, recentActive, session } = progress
  const inflights = state.name === 'StateReplicate' ? state.inflights : null
  return {
    id,
    state: state.name,
    match,
    next,
    isLearner,
    paused,
    recentActive,
    pendingSnapshot: state.name === 'StateSnapshot' ? state.pendingSnapshot : null,
    inflight: { count: inflights?.count ?? 0, bytes: inflights?.bytes ?? 0, full: inflights?.full ?? false },
    session,
  }
}
