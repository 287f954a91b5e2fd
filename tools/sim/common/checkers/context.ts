import type { EntryId, HardState, LogIndex, NodeId, Term } from '../../../../src/core/types.ts'

/** A property of Raft that both simulators check. The first five are those of figure 3. */
export type RaftInvariant =
  // A term has at most one leader, and no node follows another one in that term.
  | 'ElectionSafety'
  // A leader never truncates its log.
  | 'LeaderAppendOnly'
  // Entries with the same index and term have the same payload and predecessors.
  | 'LogMatching'
  // A new leader has all committed entries, and no node without one could be elected.
  | 'LeaderCompleteness'
  // All nodes apply the same entries and reach the same state.
  | 'StateMachineSafety'
  // A running node's commit and applied indexes never decrease; committed entries are never truncated.
  | 'MonotonicCommit'
  // The term never decreases, and a durable vote never changes within a term.
  | 'MonotonicTermAndVote'
  // The state that a message reports is durable, and so is the commit of an applied configuration.
  // `assertPersisted` accepts every message.
  | 'PersistBeforeSend'
  // An entry is durable on a quorum when the leader commits it.
  | 'CommitDurability'
  // Every quorum includes a node with the last committed entry.
  | 'CommittedEntriesSurvive'

/** The contents of a node's storage. */
export interface LogImage {
  readonly hardState: HardState | null
  readonly snapshot: { readonly index: LogIndex } | null
  readonly firstIndex: LogIndex
  readonly last: EntryId
  term(index: LogIndex): Term | 'compacted' | 'unavailable'
  /** Returns whether the given entry is in the log or has been compacted. */
  holds(index: LogIndex, term: Term): boolean
}

/** The parts of a simulation that the checkers of one cluster use. */
export interface ClusterContext {
  /** Returns the durable contents of a node's storage, even if the node is down. */
  durable(id: NodeId): LogImage | undefined
  /** Reports that a node has won an election. */
  elected(id: NodeId): void
  cover(
    point:
      | 'conflict truncated'
      | 'conflict of three or more entries truncated'
      | 'entries of an earlier term committed with a later one',
  ): void
  violated(invariant: RaftInvariant, message: string): never
}
