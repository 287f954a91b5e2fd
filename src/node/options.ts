/** The options of a running node: what each means, its unit, range and default. Checked once, at the start. */

import {
  assertPositive,
  checkMethods,
  checkOwnId,
  assertInteger,
  withDefaults,
} from '../core/check-option.ts'
import { OptionsError } from '../core/errors.ts'
import { type RaftOptions, storageMethods } from '../core/options.ts'
import { emptyConfState } from '../core/conf-state.ts'
import type { NodeId } from '../core/types.ts'
import { validateConfState } from '../core/validity.ts'
import type { SnapshotStore } from '../storage/snapshot-store.ts'
import type { AsyncStorage, Storage } from '../storage/storage.ts'
import type { Transport } from '../transport/transport.ts'
import { jsonCodec } from './codecs.ts'
import type { Codec, StateMachine } from './state-machine.ts'
import type { Clock } from './ticker.ts'

/** The first members of a group. */
export interface BootstrapOptions {
  /** The ids of all of them, the same on each. */
  readonly voters: readonly NodeId[]
  /** Where they can be reached, for transports that ask for addresses. */
  readonly addresses?: Readonly<Record<number, string>> | undefined
}

/** How commands, results, queries and answers travel. */
export interface Codecs<Command, Result> {
  readonly command: Codec<Command>
  readonly result: Codec<Result>
}

/** When this node makes snapshots of its own. */
export interface SnapshotPolicy {
  /**
   * After so many applied entries. >= 1.
   * @defaultValue 10_000
   */
  readonly everyEntries?: number | undefined
  /**
   * Or after so many bytes of applied commands, whichever comes first. >= 1.
   * @defaultValue 64 MiB
   */
  readonly everyBytes?: number | undefined
  /**
   * But not before what was applied takes this part of the bytes of the last snapshot, however many entries that are: to write a large
   * state again and again for little would cost more than all the rest (thesis §5.1.2). >= 0; 0 for whatever its size.
   * @defaultValue 0.25
   */
  readonly minRatio?: number | undefined
  /**
   * Entries that are left in the log behind a snapshot, so that who is only a little late needs no snapshot. >= 0. Of large ones it is
   * fewer: no more than a quarter of `everyBytes`, by their size on average.
   * @defaultValue 1_000
   */
  readonly trailingEntries?: number | undefined
}

/** One line of a log. */
export interface LogRecord {
  readonly level: 'debug' | 'info' | 'warn' | 'error'
  readonly message: string
  readonly node: NodeId
  readonly error?: unknown
}

/** What a running node is made of. */
export interface RaftNodeOptions<Command, Result, Query, Answer> {
  /** This node's identity: a safe integer >= 1, never reused, not even when its disk was wiped. */
  readonly id: NodeId
  readonly stateMachine: StateMachine<Command, Result, Query, Answer>
  /** Where the log is kept. It must outlive the process: a `MemStorage` is for tests. */
  readonly storage: AsyncStorage | Storage
  readonly transport: Transport
  /**
   * For snapshots that are too large for memory and messages, from some 50 MB on. The transport must have the same. It can come later, on
   * all nodes, and has to stay then.
   */
  readonly snapshotStore?: SnapshotStore | undefined
  /**
   * The first start of a new group: the same on each of its first members. Where the storage holds something already it is left
   * aside. Without it an empty node waits until a leader adds it to a group that runs.
   */
  readonly bootstrap?: BootstrapOptions | undefined
  /**
   * How commands and results become bytes. The same on every node.
   * @defaultValue JSON
   */
  readonly codecs?: Partial<Codecs<Command, Result>> | undefined
  /**
   * Milliseconds between heartbeats. A whole number >= 1.
   * @defaultValue 50
   */
  readonly heartbeatIntervalMs?: number | undefined
  /**
   * Milliseconds without a leader after which a node stands for election: each time a number from this to twice this is drawn
   * (§5.2, thesis §9.3). A whole number, at least three times `heartbeatIntervalMs`, and well beyond what a message and a write take.
   * @defaultValue 150
   */
  readonly electionTimeoutMs?: number | undefined
  /**
   * Allow reads by the leader's lease, without asking anybody: right as long as clocks run equally fast (thesis §6.4.1). The same on
   * every node, with the same `electionTimeoutMs`.
   * @defaultValue false
   */
  readonly leases?: boolean | undefined
  /**
   * When to make snapshots; `false` for never by itself, except one that a new member on another implementation cannot do without.
   * @defaultValue see {@link SnapshotPolicy}
   */
  readonly snapshots?: SnapshotPolicy | false | undefined
  /**
   * Pass on to the leader what is asked of another node.
   * @defaultValue true
   */
  readonly forward?: boolean | undefined
  /**
   * Milliseconds that a request waits by default. > 0.
   * @defaultValue 5_000
   */
  readonly timeoutMs?: number | undefined
  /**
   * Largest command, in bytes. >= 1.
   * @defaultValue 1 MiB
   */
  readonly maxCommandBytes?: number | undefined
  /**
   * Bytes of commands that a leader lets wait to be committed before it refuses more. >= 1.
   * @defaultValue 64 MiB
   */
  readonly maxPendingBytes?: number | undefined
  /**
   * Milliseconds that one write may take before a leader hands leadership to somebody with a quicker disk. > 0; `Infinity` for never.
   * @defaultValue ten times `electionTimeoutMs`
   */
  readonly diskStallTimeoutMs?: number | undefined
  /** Is handed lines about what an operator may want to know. */
  readonly log?: ((line: LogRecord) => void) | undefined
  /** The options of the protocol itself, for who knows what they do. */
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
  /** Milliseconds of a clock that never goes back, for tests. */
  readonly now?: Clock | undefined
}

/** The same with every default filled in. */
export interface ResolvedNodeOptions<Command, Result, Query, Answer> {
  readonly id: NodeId
  readonly stateMachine: StateMachine<Command, Result, Query, Answer>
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
  readonly log: (line: LogRecord) => void
  readonly raft: NonNullable<RaftNodeOptions<Command, Result, Query, Answer>['raft']>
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
  log: () => {},
  raft: {},
  now: () => performance.now(),
})

/** Fills in defaults and checks each option, then those that depend on each other. Throws {@link OptionsError}. */
export function resolveNodeOptions<C, R, Q, A>(
  given: RaftNodeOptions<C, R, Q, A>,
): ResolvedNodeOptions<C, R, Q, A> {
  const filled = withDefaults(given, defaults)
  const { heartbeatIntervalMs, electionTimeoutMs, ...options } = filled
  const { id, bootstrap, codecs, snapshots, maxCommandBytes, diskStallTimeoutMs } = options
  checkOwnId(id)
  checkMethods('stateMachine', options.stateMachine, ['apply', 'snapshot', 'restore'])
  checkMethods('storage', options.storage, [...storageMethods, 'compact'])
  checkMethods('transport', options.transport, ['start', 'send', 'stop'])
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
    throw new OptionsError('snapshotStore', 'that of the transport', options.snapshotStore)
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
    throw new OptionsError('bootstrap.voters', `node ids, each once, and ${id} among them`, voters)
}
