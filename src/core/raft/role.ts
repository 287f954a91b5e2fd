/**
 * The roles and their volatile state (§5.1, figure 2). Every transition creates a new object, so no state
 * leaks from one role into the next.
 */

import type { MsgPreVote, MsgVote, PeerMessage } from '../messages.ts'
import type { ElectionReason } from '../trace.ts'
import type { ProgressMap } from '../tracker/progress-map.ts'
import type { ByteCount, LogIndex, NodeId } from '../types.ts'
import type { ReadOnly } from './read-only.ts'

/** Responds to leaders and candidates until its election timer expires. */
export interface Follower {
  readonly name: 'follower'
  /** The leader of the current term, if known. */
  leader: NodeId | null
}

/** Checks that it could win an election before it increments its term (thesis §9.6). */
export interface PreCandidate {
  readonly name: 'pre-candidate'
  /** Whether each voter that has responded granted its vote. */
  readonly votes: Map<NodeId, boolean>
  readonly reason: ElectionReason
}

/** Has incremented its term and is requesting votes (§5.2). */
export interface Candidate {
  readonly name: 'candidate'
  readonly reason: ElectionReason
  readonly votes: Map<NodeId, boolean>
}

/** Accepts proposals and replicates the log (§5.3). */
export interface Leader {
  readonly name: 'leader'
  readonly progress: ProgressMap
  readonly reads: ReadOnly
  /** The target of a leadership transfer (thesis §3.10). Proposals are dropped while it is set. */
  transferee: NodeId | null
  /** Ticks since the transfer began. */
  transferElapsed: number
  /** Whether MsgTimeoutNow was sent. That invalidates the lease for the rest of the term. */
  timeoutNowSent: boolean
  /**
   * The highest index that may hold a configuration change. The next change waits until it is applied (thesis
   * §4.1).
   */
  pendingConfIndex: LogIndex
  /** Payload bytes appended by this leader and not yet applied. */
  uncommittedSize: ByteCount
  /** Set once the leader has applied its own removal. It steps down when this index commits. */
  stepDownIndex: LogIndex | null
  /** With `coalesceAppends`: there are entries or a commit index to send with the next Ready. */
  appendsDue: boolean
  /** With `coalesceAppends`: the leader has yet to queue the acknowledgment of its own entries. */
  selfAckDue: boolean
}

/** The current role of a node. */
export type Role = Follower | PreCandidate | Candidate | Leader

/** The messages handled per role. Vote requests are handled the same way in every role, in step.ts. */
export type RoleMessage = Exclude<PeerMessage, MsgVote | MsgPreVote>
