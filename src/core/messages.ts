/**
 * Messages between nodes, and between a node and its storage threads. The names follow etcd/raft and raft-rs.
 */

import type {
  ConfChangeV1,
  ConfChangeV2,
  Entry,
  EntryId,
  HardState,
  LogIndex,
  NodeId,
  Snapshot,
  Term,
} from './types.ts'

/**
 * A value that the follower echoes in its heartbeat response: the leader's read round, or `null` if no round
 * needs confirming (thesis §6.4). Leaders of other implementations send opaque bytes.
 */
export type HeartbeatContext = number | Uint8Array | null

/** An entry to which the leader has not yet assigned an index and term. */
export type ProposedEntry =
  | { readonly type: 'EntryNormal'; readonly data: Uint8Array | null }
  | { readonly type: 'EntryConfChange'; readonly change: ConfChangeV1 }
  | { readonly type: 'EntryConfChangeV2'; readonly change: ConfChangeV2 | null }

/** A proposal that a follower forwards to its leader (§8). It carries no term. */
export interface MsgProp {
  readonly type: 'MsgProp'
  readonly from: NodeId
  readonly to: NodeId
  readonly entries: readonly ProposedEntry[]
}

/** AppendEntries request (§5.3). */
export interface MsgApp {
  readonly type: 'MsgApp'
  readonly from: NodeId
  readonly to: NodeId
  readonly term: Term
  /**
   * Identifies one generation of the leader's Progress for this follower. The follower echoes it, so that the
   * leader can ignore responses from before the follower was removed and re-added in the same term. Peers
   * that do not support sessions send `null`, which is accepted.
   */
  readonly session: number | null
  readonly prevLogIndex: LogIndex
  readonly prevLogTerm: Term
  readonly entries: readonly Entry[]
  /** The leader's commit index. The follower caps it at the last entry of this message (§5.3). */
  readonly commit: LogIndex
}

/** AppendEntries response (§5.3). Test `reject` to narrow it. */
export type MsgAppResp =
  | {
      readonly type: 'MsgAppResp'
      readonly from: NodeId
      readonly to: NodeId
      readonly term: Term
      /** The {@link MsgApp.session} of the request. */
      readonly session: number | null
      readonly reject: false
      /** The follower's durable log matches the leader's up to this index. */
      readonly match: LogIndex
    }
  | {
      readonly type: 'MsgAppResp'
      readonly from: NodeId
      readonly to: NodeId
      readonly term: Term
      /** The {@link MsgApp.session} of the request. */
      readonly session: number | null
      /** The follower has no entry that matches `prevLogIndex` and `prevLogTerm`. */
      readonly reject: true
      /** The `prevLogIndex` of the rejected request. */
      readonly rejected: LogIndex
      /** The last position at which the logs may match. Its term is 0 if unknown. */
      readonly hint: EntryId
    }

export type MsgAppRespAccept = Extract<MsgAppResp, { reject: false }>
export type MsgAppRespReject = Extract<MsgAppResp, { reject: true }>
export type ReplicationSessionId = MsgApp['session']

/** RequestVote request (§5.2, §5.4.1). */
export interface MsgVote {
  readonly type: 'MsgVote'
  readonly from: NodeId
  readonly to: NodeId
  readonly term: Term
  readonly lastLogIndex: LogIndex
  readonly lastLogTerm: Term
  /**
   * Set for a leadership transfer, so that voters respond despite a live leader (thesis §3.10, thesis
   * §4.2.3).
   */
  readonly transfer: boolean
  /**
   * The candidate's priority. A voter with an equally up-to-date log and a higher priority rejects the
   * request.
   */
  readonly priority: number
  /**
   * The sender's last committed entry, or `null` if omitted. A receiver that has the entry commits up to it.
   */
  readonly committed: EntryId | null
}

/** RequestVote response (§5.2). */
export interface MsgVoteResp {
  readonly type: 'MsgVoteResp'
  readonly from: NodeId
  readonly to: NodeId
  readonly term: Term
  readonly reject: boolean
  /** See {@link MsgVote.committed}. */
  readonly committed: EntryId | null
}

/**
 * Pre-vote request for `term`, the sender's term plus one (thesis §9.6). It changes no node's term or vote.
 */
export interface MsgPreVote {
  readonly type: 'MsgPreVote'
  readonly from: NodeId
  readonly to: NodeId
  readonly term: Term
  readonly lastLogIndex: LogIndex
  readonly lastLogTerm: Term
  readonly transfer: boolean
  readonly priority: number
  readonly committed: EntryId | null
}

/** Pre-vote response. A grant carries the requested term, and a rejection carries the voter's term. */
export interface MsgPreVoteResp {
  readonly type: 'MsgPreVoteResp'
  readonly from: NodeId
  readonly to: NodeId
  readonly term: Term
  readonly reject: boolean
  /** See {@link MsgVote.committed}. */
  readonly committed: EntryId | null
}

/** Leader heartbeat (§5.2). Unlike MsgApp, it is not subject to flow control. */
export interface MsgHeartbeat {
  readonly type: 'MsgHeartbeat'
  readonly from: NodeId
  readonly to: NodeId
  readonly term: Term
  /** The leader's commit index, capped at the follower's match index. */
  readonly commit: LogIndex
  /** Echoed in the response. */
  readonly context: HeartbeatContext
}

/** Heartbeat response. */
export interface MsgHeartbeatResp {
  readonly type: 'MsgHeartbeatResp'
  readonly from: NodeId
  readonly to: NodeId
  readonly term: Term
  /** Copied from the heartbeat. */
  readonly context: HeartbeatContext
}

/** InstallSnapshot request (§7). The follower responds with a MsgAppResp once the snapshot is durable. */
export interface MsgSnap {
  readonly type: 'MsgSnap'
  readonly from: NodeId
  readonly to: NodeId
  readonly term: Term
  /** See {@link MsgApp.session}. */
  readonly session: number | null
  readonly snapshot: Snapshot
}

/**
 * A leadership transfer request forwarded by a follower (thesis §3.10). As in etcd, `from` is the transferee.
 */
export interface MsgTransferLeader {
  readonly type: 'MsgTransferLeader'
  readonly from: NodeId
  readonly to: NodeId
  readonly term: Term
}

/** TimeoutNow request, which makes the transferee start an election immediately (thesis §3.10). */
export interface MsgTimeoutNow {
  readonly type: 'MsgTimeoutNow'
  readonly from: NodeId
  readonly to: NodeId
  readonly term: Term
}

/** A read index request that a follower forwards to its leader (thesis §6.4). It carries no term. */
export interface MsgReadIndex {
  readonly type: 'MsgReadIndex'
  readonly from: NodeId
  readonly to: NodeId
  readonly context: Uint8Array
  /** Requires confirmation by a quorum even if the leader holds a lease. */
  readonly requireQuorum?: boolean
}

/** Read index response: the read may be served once `index` is applied (thesis §6.4). */
export interface MsgReadIndexResp {
  readonly type: 'MsgReadIndexResp'
  readonly from: NodeId
  readonly to: NodeId
  readonly term: Term
  readonly index: LogIndex
  readonly context: Uint8Array
}

/** Any message that a transport carries between nodes. */
export type PeerMessage =
  | MsgProp
  | MsgApp
  | MsgAppResp
  | MsgVote
  | MsgVoteResp
  | MsgPreVote
  | MsgPreVoteResp
  | MsgHeartbeat
  | MsgHeartbeatResp
  | MsgSnap
  | MsgTransferLeader
  | MsgTimeoutNow
  | MsgReadIndex
  | MsgReadIndexResp

/** A Raft message in transit. Transports and codecs must deliver every field unchanged. */
export type TransportMessage = PeerMessage & {
  /**
   * Identifies the sender's cluster: an integer from 0 to 2^52 - 1. `RaftNode` sets it, and drops messages
   * that lack the right one. `RawNode` does not use it.
   */
  readonly fingerprint?: number
  /** Identifies the sender's process, in the same range. `RaftNode` uses it to ignore clones. */
  readonly incarnation?: number | undefined
}

/** The two work queues used with `asyncStorageWrites`. Each must be processed in order and without loss. */
export type StorageThread = 'AppendThread' | 'ApplyThread'

/** Request to persist state and then deliver `responses` (thesis §10.2.1). */
export interface MsgStorageAppend {
  readonly type: 'MsgStorageAppend'
  readonly from: NodeId
  readonly to: 'AppendThread'
  /** State to persist atomically with `entries`, or `null` if there is none. */
  readonly hardState: HardState | null
  readonly entries: readonly Entry[]
  readonly snapshot: Snapshot | null
  /**
   * Whether the write must be synced. If false, at most the commit index changed, but `responses` still wait
   * for all earlier writes.
   */
  readonly mustSync: boolean
  /**
   * Messages to deliver in order after the write: to peers through the transport, and to this node through
   * `step`.
   */
  readonly responses: readonly (PeerMessage | MsgStorageAppendResp)[]
}

/** Acknowledges that a MsgStorageAppend is durable. Pass it to `RawNode.step`. */
export interface MsgStorageAppendResp {
  readonly type: 'MsgStorageAppendResp'
  readonly from: 'AppendThread'
  readonly to: NodeId
  /** The node's term when it requested the write. `lastEntry` is ignored if the term has since changed. */
  readonly term: Term
  /** The last unstable entry when the write was requested, if any. */
  readonly lastEntry: EntryId | null
  readonly snapshot: Snapshot | null
  /** The commit index when the write was requested. */
  readonly commit: LogIndex
}

/** Request to apply entries to the state machine and then deliver `responses`. */
export interface MsgStorageApply {
  readonly type: 'MsgStorageApply'
  readonly from: NodeId
  readonly to: 'ApplyThread'
  readonly entries: readonly Entry[]
  readonly responses: readonly MsgStorageApplyResp[]
}

/** Acknowledges that entries have been applied. Pass it to `RawNode.step`. It is valid in any term. */
export interface MsgStorageApplyResp {
  readonly type: 'MsgStorageApplyResp'
  readonly from: 'ApplyThread'
  readonly to: NodeId
  readonly entries: readonly Entry[]
}

/** A response from one of the node's storage threads. */
export type StorageResponse = MsgStorageAppendResp | MsgStorageApplyResp

/** Any message that `RawNode.step` accepts. */
export type Message = PeerMessage | StorageResponse
