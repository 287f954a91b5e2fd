/** Options of RaftHost, with their defaults and validation. */

import { argumentError, describeValue, OptionsError } from '../core/errors.ts'
import { resolveOptions } from '../core/options.ts'
import type { NodeId } from '../core/types.ts'
import { assertInteger, assertMethods, assertPositive, isObject } from '../core/validate.ts'
import { internalsOf } from '../node/api/internals.ts'
import { createLog } from '../node/api/logger.ts'
import {
  assertKnownOptions,
  nodeOptionNames,
  type RaftNodeOptions,
  resolveNodeOptions,
} from '../node/api/options.ts'
import type { DurableStateMachine, StateMachine } from '../node/api/state-machine.ts'
import { defaultVoterCount } from '../node/api/members.ts'
import { emptyMembership, type NodeConfig } from '../node/embedding.ts'
import type { RaftNode } from '../node/raft-node.ts'
import { MemStorage } from '../storage/mem-storage.ts'
import type { SharedStorage } from '../storage/storage.ts'
import { Catalog } from './catalog.ts'
import { catalogConfig, hostConfig, type HostConfig, hostLogFormat } from './config.ts'
import { defaultHostLimits, type HostInternals } from './limits.ts'

/**
 * Options of {@link RaftHost.start}. `members`, `join`, `expectedSize`, `role`, `voterCount` and `joinTimeoutMs` make the host a member of the catalog, as
 * they do for a named node. The remaining options of `RaftNode.start` apply to every replica, except that the `snapshots`
 * policy defaults to every 2,000 entries with 200 trailing ones.
 */
export interface RaftHostOptions<Command, Result, Query = void, QueryResult = never> extends Omit<
  RaftNodeOptions<Command, Result, Query, QueryResult>,
  'id' | 'bootstrap' | 'name' | 'storage' | 'stateMachine'
> {
  /** The name of this host, such as a pod name: 1 to 128 letters, digits, `.`, `_` or `-`. */
  readonly name: string
  /** Stores the logs of the catalog and of all replicas. Use `MemSharedStorage` only in tests. */
  readonly storage: SharedStorage
  /**
   * Creates the state machine of a replica, each time that the replica starts. A new group starts from the initial state of its
   * first leader. If the function returns `undefined` or throws, the replica does not start, and its data is kept.
   *
   * `replicaId` is never reused, so it distinguishes the files of an on-disk state machine from those of an earlier
   * replica of a group with the same name.
   */
  readonly stateMachine: (
    group: string,
    replicaId: NodeId,
  ) =>
    | StateMachine<Command, Result, Query, QueryResult>
    | DurableStateMachine<Command, Result, Query, QueryResult>
    | undefined
    | PromiseLike<
        | StateMachine<Command, Result, Query, QueryResult>
        | DurableStateMachine<Command, Result, Query, QueryResult>
        | undefined
      >
  /**
   * The latest version of the application that this host supports, for all groups. Every group activates a version once all
   * hosts support it. A state machine that declares a `version` must declare this one.
   * @defaultValue 1
   */
  readonly version?: number | undefined
  /** Called each time that a replica has started, for example to add listeners or a `whileLeader` task. */
  readonly onReplicaStarted?:
    | ((group: string, node: RaftNode<Command, Result, Query, QueryResult>) => void)
    | undefined
  /** Called once for each state machine that was created, when it is no longer in use. Close its database here. */
  readonly onReplicaStopped?: ((group: string, replicaId: NodeId) => void | PromiseLike<void>) | undefined
  /**
   * Called before the log of a stopped replica is deleted, because the group was deleted or has moved. Delete its database
   * here. It is called again after a crash, or after `startGroup` if it throws.
   */
  readonly onReplicaDeleted?: ((group: string, replicaId: NodeId) => void | PromiseLike<void>) | undefined
  /**
   * The time without requests after which a group stops its timers, in milliseconds. With `Infinity`, each group keeps them,
   * and sends its own heartbeats instead of relying on the keepalives between hosts.
   * @defaultValue three times `heartbeatIntervalMs`
   */
  readonly quiesceAfterMs?: number | undefined
  /**
   * The time without progress after which a move fails, in milliseconds. Copying a snapshot or the log counts as progress, but
   * taking and restoring a snapshot do not, so allow for the time that those need.
   * `Infinity` lets a move wait forever.
   * @defaultValue 300 times `electionTimeoutMs`
   */
  readonly stalledMoveTimeoutMs?: number | undefined
  /**
   * Maximum number of snapshots that the host takes at once. The same number may be sent, and received. A snapshot that
   * has made no progress for ten seconds no longer counts.
   * @defaultValue 4
   */
  readonly maxConcurrentSnapshots?: number | undefined
  /**
   * Maximum size in bytes of the pending proposals of all groups together. Half of it is reserved for groups that use less
   * than an equal share. Further proposals are refused with `overloaded`.
   * @defaultValue 256 MiB
   */
  readonly maxHostPendingBytes?: number | undefined
}

export type AnyHostOptions = RaftHostOptions<unknown, unknown, unknown, unknown>

const callbackNames = [
  'stateMachine',
  'onReplicaStarted',
  'onReplicaStopped',
  'onReplicaDeleted',
  'onStopped',
] as const

export function hostOptionNames(): readonly string[] {
  const inherited = nodeOptionNames().filter((name) => !['id', 'bootstrap'].includes(name))
  return [
    ...new Set([
      ...inherited,
      ...callbackNames,
      'version',
      'quiesceAfterMs',
      'stalledMoveTimeoutMs',
      'maxConcurrentSnapshots',
      'maxHostPendingBytes',
    ]),
  ]
}

export interface ResolvedHostOptions {
  /** For the catalog's node, except its storage and its state machine. */
  readonly catalog: NodeConfig
  /** For each replica, except its identity, its storage, its transport and its state machine. */
  readonly replica: HostConfig
}

/** Applies defaults and validates the options. Throws {@link OptionsError}. */
export function resolveHostOptions(input: AnyHostOptions): ResolvedHostOptions {
  if (!isObject(input))
    throw new OptionsError(
      'options',
      'an object',
      input,
      'Pass at least { name, storage, transport, stateMachine }',
    )
  assertKnownOptions('options', input, hostOptionNames())
  const {
    storage,
    stateMachine: _stateMachine,
    onReplicaStarted: _onReplicaStarted,
    onReplicaStopped: _onReplicaStopped,
    onReplicaDeleted: _onReplicaDeleted,
    onStopped: _onStopped,
    version = 1,
    quiesceAfterMs,
    stalledMoveTimeoutMs,
    maxConcurrentSnapshots = 4,
    maxHostPendingBytes = 256 * 2 ** 20,
    snapshots = {},
    raft = {},
    ...shared
  } = input
  if (typeof input.name !== 'string') throw new OptionsError('name', 'a string', input.name)
  assertMethods('storage', storage, ['logs', 'log', 'deleteLog'])
  if (typeof input.stateMachine !== 'function')
    throw new OptionsError(
      'stateMachine',
      'a function that creates the state machine of a group',
      input.stateMachine,
    )
  for (const option of callbackNames)
    if (input[option] !== undefined && typeof input[option] !== 'function')
      throw new OptionsError(option, 'a function', input[option])
  if (quiesceAfterMs !== undefined) assertPositive('quiesceAfterMs', quiesceAfterMs)
  if (stalledMoveTimeoutMs !== undefined) assertPositive('stalledMoveTimeoutMs', stalledMoveTimeoutMs)
  assertInteger('version', version, 1)
  assertInteger('maxConcurrentSnapshots', maxConcurrentSnapshots, 1)
  assertInteger('maxHostPendingBytes', maxHostPendingBytes, 1)

  // Validation requires these two options. The host replaces both when it starts each node.
  const placeholders = { storage: new MemStorage(), stateMachine: new Catalog(() => emptyMembership) }
  const replica = resolveNodeOptions({
    ...shared,
    ...placeholders,
    // The retained entries of thousands of groups add up, on disk and in the time to restart.
    snapshots: isObject(snapshots) ? { everyEntries: 2000, trailingEntries: 200, ...snapshots } : snapshots,
    // Smaller messages let the groups take turns more often.
    raft: isObject(raft) ? { maxSizePerMsg: 256 * 1024, ...raft } : raft,
  })
  // Otherwise an invalid `raft` option would fail each replica instead of the host.
  resolveOptions({ ...replica.raft, id: 1, storage: placeholders.storage })
  const internals: HostInternals = internalsOf(input)
  const limits = { ...defaultHostLimits, ...internals.limits }
  // These options are meant for the application's commands and state.
  const catalog = resolveNodeOptions({
    ...shared,
    ...placeholders,
    snapshots: { ...limits.catalogSnapshots, maxRate: replica.snapshots.maxRate },
    raft: internals.catalogRaft,
    codecs: undefined,
    leases: undefined,
    maxPendingBytes: undefined,
  })
  const host = hostConfig(
    {
      ...replica,
      // These options are meant for the catalog, which decides which replicas vote.
      autopilot: null,
      voterCount: defaultVoterCount,
      version,
      limits,
      log: createLog(input.name, replica.clock, input.logger ?? undefined, hostLogFormat),
    },
    {
      quiesceAfterMs: quiesceAfterMs ?? 3 * replica.heartbeatIntervalMs,
      stalledMoveTimeoutMs: stalledMoveTimeoutMs ?? 300 * replica.electionTimeoutMs,
      maxSnapshots: maxConcurrentSnapshots,
      maxPendingBytes: maxHostPendingBytes,
    },
  )
  return { catalog: catalogConfig(catalog, host), replica: host }
}

/** @throws UsageError unless `name` is a group name. Applications use it in file names, so it must not be a path. */
export function checkGroupName(name: unknown): void {
  if (typeof name !== 'string' || !/^\w[\w.-]{0,127}$/.test(name))
    throw argumentError(
      `Invalid group name ${describeValue(name)}`,
      'Use 1 to 128 letters, digits, "_", "." or "-", not starting with "." or "-"',
      name,
    )
}
