import type { EntryId, HardState, LogIndex, NodeId, Term } from '../../../../src/core/types.ts'

/** A property of Raft that both simulators check. docs/CONTRIBUTING.md defines each one. */
export type RaftInvariant =
  | 'ElectionSafety'
  | 'LeaderAppendOnly'
  | 'LogMatching'
  | 'LeaderCompleteness'
  | 'StateMachineSafety'
  | 'MonotonicCommit'
  | 'MonotonicTermAndVote'
  | 'PersistBeforeSend'
  | 'CommitDurability'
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
