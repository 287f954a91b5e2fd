/** The settings that are not part of the public API. The simulator and the tests pass them under a symbol. */

import type { Entry } from '../../core/types.ts'

/**
 * The fixed limits that the simulator lowers, so that a short run reaches each. Others stay in their files.
 */
export interface Limits {
  // These limits determine the replicated state, so they must be the same on every node.
  readonly maxSessions: number
  readonly maxResultsPerSession: number
  /** The size of the results of all sessions. */
  readonly maxSessionBytes: number
  readonly sessionIdleMs: number
  /** Beyond this number or the next size, keys are evicted once they are older than `minKeyRetentionMs`. */
  readonly maxKeys: number
  /** The size of the keys with their small results. */
  readonly maxKeyBytes: number
  readonly keyRetentionMs: number
  readonly minKeyRetentionMs: number
  /** A result of at most this size is kept for as long as its key. */
  readonly maxSmallResultBytes: number
  /** This limit and the next apply to the larger results, and to all keys in the logs of 1.0.0-rc.1. */
  readonly maxKeyResults: number
  readonly maxKeyResultBytes: number
  /**
   * The size at which a record of idempotency keys is full. An on-disk state machine rewrites the last record
   * at each commit.
   */
  readonly keyBlockBytes: number

  // The remaining limits are local to a node.
  /**
   * The time within which the commands that a node has submitted should be applied. Further commands wait in
   * the node's queue.
   */
  readonly maxBacklogMs: number
  /** The committed commands that may wait for the state machine, whatever they are expected to cost. */
  readonly maxBacklogCommands: number
  /**
   * The small commands that a node may submit at once without a recent measurement, if they were cheap to
   * apply before.
   */
  readonly minWindow: number
  readonly maxWindow: number
  /** The small commands, or the queries, that may wait during an overload that is longer than a burst. */
  readonly maxStandingQueue: number
  /**
   * The small commands that may wait with high priority. Further commands are queued with normal priority.
   */
  readonly maxPriorityQueue: number
  /** Limits a batch of the applier, and therefore the number of proposals whose promises resolve at once. */
  readonly maxApplyBatchOperations: number
  /**
   * An asynchronous batch may span several time slices, so that the cost of its commit is shared by many
   * commands.
   */
  readonly maxAsyncBatchMs: number
  /** A backlog stays in the storage, from which the core reads this much at a time. */
  readonly maxCommittedBytesPerReady: number
  /**
   * The time for which the leader lets a command of machines run, if half of the election timeout is shorter.
   */
  readonly minCommandTimeoutMs: number
  readonly maxProposalsPerBatch: number
  readonly maxProposalBatchBytes: number
  /**
   * This limit and the next apply to the commands that share an entry. The count must fit in a byte. A larger
   * command has an entry of its own.
   */
  readonly maxCommandsPerEntry: number
  readonly maxSharedEntryBytes: number
  /** Applies to queries and to barriers separately. */
  readonly maxPendingReads: number
  readonly maxReadsPerSlice: number
  /**
   * Creating an error takes microseconds, so a mass timeout is spread over several turns of the event loop.
   */
  readonly maxTimeoutsPerTurn: number
  readonly maxSnapshotChunkBytes: number
  /**
   * The number of election timeouts after which a leader whose log write or state machine has stalled
   * transfers leadership.
   */
  readonly handoverTimeouts: number
  readonly backupFrameBytes: number
  /** Bounds the hellos in flight, because a stranger can prompt a hello with each id that it claims. */
  readonly maxGreetedPeers: number
  /**
   * The number of peer processes whose requests a node records. Half of these processes may have their
   * forwarded calls resent in one term.
   */
  readonly maxCachedSenders: number
  /**
   * The number of responses that a node keeps for each peer process. A process needs many responses only
   * while one of its requests is slow.
   */
  readonly maxCachedResponses: number
  /** Beyond this number, the leader evicts the learners that have been silent for the longest time. */
  readonly maxDeadLearners: number
  /** The size of the writes in flight above which no entries are accepted. */
  readonly maxUnwrittenBytes: number
  /** The highest format level of a new cluster. Tests lower it to imitate an earlier release. */
  readonly maxInitialFormatLevel: number
}

const MIB = 1024 * 1024

export const defaultLimits: Limits = {
  maxSessions: 10_000,
  maxResultsPerSession: 1000,
  maxSessionBytes: 8_388_608,
  sessionIdleMs: 600_000,
  maxKeys: 500_000,
  maxKeyBytes: 32 * MIB,
  keyRetentionMs: 24 * 60 * 60 * 1000,
  minKeyRetentionMs: 120_000,
  maxSmallResultBytes: 64,
  maxKeyResults: 100_000,
  maxKeyResultBytes: 32 * MIB,
  keyBlockBytes: 3500,
  maxBacklogMs: 1000,
  maxBacklogCommands: 65_536,
  minWindow: 128,
  maxWindow: 1024,
  maxStandingQueue: 2048,
  maxPriorityQueue: 4096,
  maxApplyBatchOperations: 1024,
  maxAsyncBatchMs: 50,
  maxCommittedBytesPerReady: 4 * MIB,
  minCommandTimeoutMs: 100,
  maxProposalsPerBatch: 1024,
  maxProposalBatchBytes: 4 * MIB,
  maxCommandsPerEntry: 64,
  maxSharedEntryBytes: 16 * 1024,
  maxPendingReads: 250_000,
  maxReadsPerSlice: 1024,
  maxTimeoutsPerTurn: 250,
  maxSnapshotChunkBytes: MIB,
  handoverTimeouts: 10,
  backupFrameBytes: 256 * 1024,
  maxDeadLearners: 32,
  maxGreetedPeers: 1024,
  maxCachedSenders: 8192,
  maxCachedResponses: 16_384,
  maxUnwrittenBytes: 64 * MIB,
  maxInitialFormatLevel: Infinity,
}

/** Observes the replicated state of one node. `state` is the live `SystemState`, and must not be modified. */
export interface StateObserver<State = unknown, Envelope = unknown> {
  /** Called after each operation of an entry. */
  executed(envelope: Envelope, state: State): void
  applied(entry: Entry, state: State): void
  /** Called when a snapshot or a database has replaced the state. */
  loaded(state: State): void
}

export interface Internals {
  readonly limits?: Partial<Limits>
  /** Called for each node that starts. */
  readonly observe?: (node: { readonly id: number; readonly stateMachine: object }) => StateObserver
}

/** The key of {@link Internals} in the options of a node. */
const internals: unique symbol = Symbol('internals')

/** Returns an object to spread into the options of a node. */
export function withInternals(value: Internals): object {
  return { [internals]: value }
}

export function internalsOf(options: object): Internals {
  return (options as { readonly [internals]?: Internals })[internals] ?? {}
}
