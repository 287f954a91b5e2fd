/** Options of RaftNode, with their defaults and validation. */

import {
  assertInteger,
  assertMethods,
  assertNodeId,
  assertPositive,
  validateConfState,
  withDefaults,
} from '../core/validate.ts'
import { OptionsError } from '../core/errors.ts'
import { type RaftOptions, storageMethods } from '../core/options.ts'
import { emptyConfState } from '../core/conf-state.ts'
import type { NodeId } from '../core/types.ts'
import type { SnapshotStore } from '../storage/snapshot-store.ts'
import type { AsyncStorage, Storage } from '../storage/storage.ts'
import type { Transport } from '../transport/transport.ts'
import { jsonCodec } from './codecs.ts'
import type { Codec, StateMachine } from './state-machine.ts'
import type { Clock } from './ticker.ts'

/** The initial configuration of a new cluster. */
export interface BootstrapOptions {
  /** The ids of the initial voters. Must be identical on all of them. */
  readonly voters: readonly NodeId[]
  /** Transport addresses by node id, for transports that implement `setPeer`. */
  readonly addresses?: Readonly<Record<number, string>> | undefined
}

/** Codecs for commands, which are stored in the log, and for results, which are forwarded and cached. */
export interface Codecs<Command, Result> {
  readonly command: Codec<Command>
  readonly result: Codec<Result>
}

/** Controls automatic snapshots and log compaction (§7). */
export interface SnapshotPolicy {
  /**
   * Number of applied entries that triggers a snapshot. At least 1.
   * @defaultValue 10_000
   */
  readonly everyEntries?: number | undefined
  /**
   * Size of applied commands, in bytes, that triggers a snapshot. At least 1.
   * @defaultValue 64 MiB
   */
  readonly everyBytes?: number | undefined
  /**
   * Postpones a snapshot until the entries applied since the last one reach this fraction of its size, which limits
   * write amplification for a large state (thesis §5.1.2). 0 disables the condition.
   * @defaultValue 0.25
   */
  readonly minRatio?: number | undefined
  /**
   * Number of entries retained after compaction, so that a slightly lagging follower needs no snapshot.
   * Their total size is limited to about a quarter of `everyBytes`.
   * @defaultValue 1_000
   */
  readonly trailingEntries?: number | undefined
}

/** A diagnostic message passed to {@link RaftNodeOptions.logger}. */
export interface LogRecord {
  readonly level: 'debug' | 'info' | 'warn' | 'error'
  readonly message: string
  readonly node: NodeId
  readonly error?: unknown
}

/** Options of {@link RaftNode.start}. */
export interface RaftNodeOptions<Command, Result, Query, QueryResult> {
  /** The node id, a positive safe integer. Never reuse an id, even after its storage was wiped. */
  readonly id: NodeId
  readonly stateMachine: StateMachine<Command, Result, Query, QueryResult>
  /** Stores the log. It must survive restarts; use `MemStorage` only in tests. */
  readonly storage: AsyncStorage | Storage
  readonly transport: Transport
  /**
   * Stores snapshots outside the log and streams them. Recommended above about 50 MB. The transport must use the same
   * store. You can add a store to all nodes of an existing cluster, but you cannot remove it afterwards.
   */
  readonly snapshotStore?: SnapshotStore | undefined
  /**
   * Creates a new cluster. Ignored if the storage is not empty. Without this option, an empty node waits until the
   * leader of an existing cluster adds it.
   */
  readonly bootstrap?: BootstrapOptions | undefined
  /**
   * Serializes commands and results. Must be the same on every node.
   * @defaultValue JSON
   */
  readonly codecs?: Partial<Codecs<Command, Result>> | undefined
  /**
   * Interval between heartbeats, in milliseconds. A positive integer.
   * @defaultValue 50
   */
  readonly heartbeatIntervalMs?: number | undefined
  /**
   * Minimum election timeout, in milliseconds. Each timeout is random between this value and twice this value (§5.2,
   * thesis §9.3). An integer of at least three times `heartbeatIntervalMs`; choose it well above a round trip plus an fsync.
   * @defaultValue 150
   */
  readonly electionTimeoutMs?: number | undefined
  /**
   * Enables lease reads, which skip the quorum round trip but assume bounded clock drift (thesis §6.4.1). All nodes must
   * use the same value and the same `electionTimeoutMs`.
   * @defaultValue false
   */
  readonly leases?: boolean | undefined
  /**
   * The snapshot policy. With `false`, the node takes a snapshot only on request or when a peer needs one.
   * @defaultValue see {@link SnapshotPolicy}
   */
  readonly snapshots?: SnapshotPolicy | false | undefined
  /**
   * Whether a follower forwards requests to the leader. If `false`, it refuses them with `not-leader`.
   * @defaultValue true
   */
  readonly forward?: boolean | undefined
  /**
   * Default request timeout, in milliseconds. Must be greater than 0.
   * @defaultValue 5_000
   */
  readonly timeoutMs?: number | undefined
  /**
   * Maximum size of an encoded command, in bytes.
   * @defaultValue 1 MiB
   */
  readonly maxCommandBytes?: number | undefined
  /**
   * Maximum total size of uncommitted commands, in bytes. Further proposals are refused with `overloaded`.
   * @defaultValue 64 MiB
   */
  readonly maxPendingBytes?: number | undefined
  /**
   * Write latency, in milliseconds, at which a leader transfers leadership. `Infinity` disables the check.
   * @defaultValue ten times `electionTimeoutMs`
   */
  readonly diskStallTimeoutMs?: number | undefined
  /** Receives diagnostic messages. By default they are discarded. */
  readonly logger?: ((line: LogRecord) => void) | undefined
  /** Advanced options, passed to the underlying `RawNode`. */
  readonly raft?:
    | Pick<
        RaftOptions,
        | 'preVote'
        | 'checkQuorum'
        | 'maxSizePerMsg'
        | 'maxCommittedSizePerReady'
        | 'maxInflightMsgs'
        | 'maxInflightBytes'
        | 'priority'
        | 'random'
        | 'invariants'
      >
    | undefined
  /**
   * The monotonic time source.
   * @defaultValue `performance.now`
   */
  readonly clock?: Clock | undefined
}

/** The same with every default filled in. */
export interface ResolvedNodeOptions<Command, Result, Query, QueryResult> {
  readonly id: NodeId
  readonly stateMachine: StateMachine<Command, Result, Query, QueryResult>
  readonly storage: AsyncStorage | Storage
  readonly transport: Transport
  readonly snapshotStore: SnapshotStore | null
  readonly bootstrap: BootstrapOptions | null
  readonly codecs: Codecs<Command, Result>
  readonly tickMs: number
  readonly heartbeatTick: number
  readonly electionTimeoutMs: number
  readonly electionTick: number
  readonly leases: boolean
  readonly snapshots: Required<{ [K in keyof SnapshotPolicy]: number }> | null
  readonly forward: boolean
  readonly timeoutMs: number
  readonly maxCommandBytes: number
  readonly maxPendingBytes: number
  readonly diskStallTimeoutMs: number
  /** Of the transport; 1 GiB if it names no limit. */
  readonly maxMessageBytes: number
  readonly logger: (line: LogRecord) => void
  readonly raft: NonNullable<RaftNodeOptions<Command, Result, Query, QueryResult>['raft']>
  readonly now: Clock
}

const MIB = 1024 * 1024
/** Of a message beside its command, at most. */
const messageOverhead = 1024
/** A heartbeat is so many ticks: a timer that is late by one of them does not make it late. */
const ticksPerHeartbeat = 5

const defaults = () => ({
  id: undefined,
  stateMachine: undefined,
  storage: undefined,
  transport: undefined,
  snapshotStore: null,
  bootstrap: null,
  codecs: {},
  heartbeatIntervalMs: 50,
  electionTimeoutMs: 150,
  leases: false,
  snapshots: {},
  forward: true,
  timeoutMs: 5000,
  maxCommandBytes: MIB,
  maxPendingBytes: 64 * MIB,
  diskStallTimeoutMs: null,
  logger: () => {},
  raft: {},
  clock: () => performance.now(),
})

/** Fills in defaults and checks each option, then those that depend on each other. Throws {@link OptionsError}. */
export function resolveNodeOptions<C, R, Q, A>(
  given: RaftNodeOptions<C, R, Q, A>,
): ResolvedNodeOptions<C, R, Q, A> {
  const filled = withDefaults(given, defaults)
  const { heartbeatIntervalMs, electionTimeoutMs, clock, ...options } = filled
  const { id, bootstrap, codecs, snapshots, maxCommandBytes, diskStallTimeoutMs } = options
  assertNodeId(id)
  assertMethods('stateMachine', options.stateMachine, ['apply', 'snapshot', 'restore'])
  assertMethods('storage', options.storage, [...storageMethods, 'compact'])
  assertMethods('transport', options.transport, ['start', 'send', 'stop'])
  for (const name of [
    'heartbeatIntervalMs',
    'electionTimeoutMs',
    'maxCommandBytes',
    'maxPendingBytes',
  ] as const)
    assertInteger(name, filled[name], 1)
  if (electionTimeoutMs < 3 * heartbeatIntervalMs)
    throw new OptionsError(
      'electionTimeoutMs',
      `at least three times heartbeatIntervalMs, ${3 * heartbeatIntervalMs}`,
      electionTimeoutMs,
    )
  if (bootstrap !== null) checkVoters(bootstrap.voters, id)
  assertPositive('timeoutMs', options.timeoutMs)
  const { maxMessageBytes = 2 ** 30, snapshotStore = options.snapshotStore } = options.transport
  // Else a follower took in what only tells where the bytes are, on another machine.
  if (snapshotStore !== options.snapshotStore)
    throw new OptionsError('snapshotStore', 'the same store that the transport uses', options.snapshotStore)
  // A message that is never carried would be sent again and again, and all that is behind it would wait.
  if (maxCommandBytes + messageOverhead > maxMessageBytes)
    throw new OptionsError(
      'maxCommandBytes',
      `less than maxMessageBytes, ${maxMessageBytes}`,
      maxCommandBytes,
    )
  if (diskStallTimeoutMs !== null) assertPositive('diskStallTimeoutMs', diskStallTimeoutMs)
  const tickMs = heartbeatIntervalMs / ticksPerHeartbeat
  return {
    ...options,
    now: clock,
    codecs: { command: codecs.command ?? jsonCodec(), result: codecs.result ?? jsonCodec() },
    tickMs,
    heartbeatTick: ticksPerHeartbeat,
    electionTimeoutMs,
    electionTick: Math.round(electionTimeoutMs / tickMs),
    snapshots: snapshots === false ? null : resolvePolicy(snapshots),
    diskStallTimeoutMs: diskStallTimeoutMs ?? 10 * electionTimeoutMs,
    maxMessageBytes,
  }
}

function resolvePolicy(given: SnapshotPolicy) {
  const policy = withDefaults(given, () => ({
    everyEntries: 10_000,
    everyBytes: 64 * MIB,
    minRatio: 0.25,
    trailingEntries: 1000,
  }))
  const { everyEntries, everyBytes, minRatio, trailingEntries } = policy
  assertInteger('snapshots.everyEntries', everyEntries, 1)
  assertInteger('snapshots.everyBytes', everyBytes, 1)
  assertInteger('snapshots.trailingEntries', trailingEntries, 0)
  if (!(minRatio >= 0 && minRatio < Infinity))
    throw new OptionsError('snapshots.minRatio', 'a number >= 0', minRatio)
  return policy
}

function checkVoters(voters: readonly NodeId[], id: NodeId): void {
  if (validateConfState({ ...emptyConfState, voters }) !== null || !voters.includes(id))
    throw new OptionsError('bootstrap.voters', `distinct node ids that include ${id}`, voters)
}
