/** Options of RaftNode, with their defaults and validation. */

import { promiseTry } from '../../common/async.ts'
import { type Clock, systemClock, systemRandom, ticksPerHeartbeat } from '../../common/clock.ts'
import { bytesCodec, jsonCodec, pooledBytesCodec, withOwnInput } from '../../common/codecs.ts'
import { createLog, type Log, type Logger } from '../../common/logger.ts'
import {
  type AnyStateMachine,
  type Codec,
  type DurableStateMachine,
  durableMethods,
  type StateMachine,
} from '../../common/state-machine.ts'
import { assertVersion } from '../../common/version-range.ts'
import { emptyConfState } from '../../core/conf-state.ts'
import { OptionsError } from '../../core/errors.ts'
import { type RaftOptions, storageMethods } from '../../core/options.ts'
import type { Random } from '../../core/random.ts'
import type { NodeId } from '../../core/types.ts'
import {
  assertInteger,
  isIntegerAtLeast,
  assertKnownOptions,
  assertMethods,
  assertNodeId,
  assertPositive,
  missingMethods,
  validateConfState,
  withDefaults,
} from '../../core/validate.ts'
import type { AsyncStorage, Storage } from '../../storage/storage.ts'
import type { ClusterTransport, MinimalClusterTransport } from '../../transport/cluster-transport.ts'
import { readAddressLists } from './address-lists.ts'
import { defaultLimits, type Internals, internalsOf, type Limits } from './internals.ts'
import { defaultVoterCount, type InitialMember, isAddresses, isMemberName, validName } from './members.ts'

/** Limits how long a request waits. */
export interface CallOptions {
  /** Stops waiting when aborted. A proposal that was already submitted may still be applied. */
  readonly signal?: AbortSignal | undefined
  /**
   * Timeout in milliseconds. Must be greater than 0.
   * @defaultValue {@link RaftNodeOptions.timeoutMs}
   */
  readonly timeoutMs?: number | undefined
}

/** Codecs for commands, which are stored in the log, and for results, which are cached for retries. */
export interface Codecs<Command, Result> {
  readonly command: Codec<Command>
  readonly result: Codec<Result>
}

/**
 * Controls automatic snapshots, their transfer and log compaction (§7). A node takes a snapshot when
 * replaying the log after a restart would cost too much: in entries to read, in bytes, or in time spent in
 * `apply`.
 */
export interface SnapshotPolicy {
  /**
   * Number of applied entries that triggers a snapshot. Under load, up to 64 commands share an entry. At
   * least 1.
   * @defaultValue 10_000
   */
  readonly everyEntries?: number | undefined
  /**
   * Size of applied commands, in bytes, that triggers a snapshot. At least 1.
   * @defaultValue 64 MiB
   */
  readonly everyBytes?: number | undefined
  /**
   * Time spent in `apply`, in milliseconds, that triggers a snapshot, unless that time is less than four
   * times the duration of the last snapshot. Must be greater than 0, and may be `Infinity`.
   * @defaultValue 5_000
   */
  readonly everyApplyMs?: number | undefined
  /**
   * Postpones a snapshot for `everyEntries` or `everyBytes` until the entries applied since the last snapshot
   * reach this fraction of that snapshot's size, which limits write amplification for a large state
   * (thesis §5.1.2). 0 disables the condition.
   * @defaultValue 0.25
   */
  readonly minRatio?: number | undefined
  /**
   * Number of entries retained after compaction, so that a slightly lagging follower needs no snapshot.
   * An entry may hold several commands. The total size is limited to about a quarter of `everyBytes`.
   * A leader retains more for a follower that was recently active.
   * @defaultValue 1_000
   */
  readonly trailingEntries?: number | undefined
  /**
   * Maximum size of the log, in bytes, that a leader retains for a follower that is catching up. If twice the
   * size of the snapshot is more, that size is the limit. Beyond the limit, the leader logs a warning and the
   * follower needs another snapshot.
   * @defaultValue 256 MiB
   */
  readonly maxRetainedBytes?: number | undefined
  /**
   * Maximum rate at which a leader sends a snapshot to each follower, in bytes per second. May be `Infinity`.
   * @defaultValue 32 MiB
   */
  readonly maxRate?: number | undefined
}

/** Controls how the leader replaces dead members. Use the same values on all members. */
export interface AutopilotOptions {
  /**
   * The time after which a voter that is silent or cannot serve is exchanged for a learner, in milliseconds.
   * May be `Infinity`.
   * @defaultValue ten times `electionTimeoutMs`
   */
  readonly voterTimeoutMs?: number | undefined
  /**
   * The time after which a silent learner is removed, in milliseconds. A removed learner that returns rejoins
   * by itself. May be `Infinity`.
   * @defaultValue 24 hours
   */
  readonly removalTimeoutMs?: number | undefined
}

/** Options of {@link RaftNode.start}. */
export interface RaftNodeOptions<Command, Result, Query, QueryResult> {
  /**
   * The name of this member, such as a pod name: 1 to 128 letters, digits, `.`, `_` or `-`. A named node
   * chooses its own id, joins by itself, and may return under the same name after losing its storage. Pass
   * either `name` or `id`.
   */
  readonly name?: string | undefined
  /**
   * With `name`: the initial members' addresses by name, the same on all initial members. They bootstrap the
   * cluster once all of them are running. A node that is not listed, or has lost its storage, joins through
   * these addresses. Must not be empty.
   *
   * A node is standalone if it has no `join`, and `members` is omitted or lists only the node itself. It
   * bootstraps a cluster of one, which accepts no other member until the node is restarted with peers.
   */
  readonly members?: Readonly<Record<string, string>> | undefined
  /**
   * With `name`: the addresses of one or more running members, through which a new node joins. A DNS name
   * stands for all its addresses, which may include this node's, and is resolved again at each attempt.
   * Must not be empty.
   */
  readonly join?: readonly string[] | undefined
  /**
   * With `name`: whether the node may become a voter. A `'learner'` is never promoted automatically.
   * @defaultValue 'voter'
   */
  readonly role?: 'voter' | 'learner' | undefined
  /**
   * The availability zone or rack of this member: 1 to 128 letters, digits, `.`, `_` or `-`. The leader
   * spreads the voters over the zones. Members without this option count as one zone.
   */
  readonly zone?: string | undefined
  /**
   * With `name`: the number of voters that a new cluster keeps. Any further members are learners. The
   * option must be the same on all initial members, and is ignored once the cluster exists; change the
   * number with `changeMembership({ voterCount })`.
   * @defaultValue 3, or the number of `members` if that is larger
   */
  readonly voterCount?: number | undefined
  /**
   * With `name`: the leader keeps `voterCount` voters, spreads them over the zones, exchanges a dead voter
   * for a learner, and removes dead learners. With `false`, a new member stays a learner until the
   * application promotes it, unless the new member replaces a voter of the same name.
   * @defaultValue see {@link AutopilotOptions}
   */
  readonly autopilot?: AutopilotOptions | false | undefined
  /**
   * How long a new node keeps trying to join, in milliseconds. May be `Infinity`. An attempt that is in
   * progress at that time runs to its end, so the start can fail later: by up to about 30 election
   * timeouts (this node's or the leader's, whichever is longer) plus a few seconds.
   * @defaultValue 30_000
   */
  readonly joinTimeoutMs?: number | undefined
  /**
   * For an application that manages ids itself: the node id, a positive safe integer. Never reuse an id, even
   * after the node's storage was wiped.
   */
  readonly id?: NodeId | undefined
  /**
   * The replicated state: a {@link StateMachine} in memory, or a {@link DurableStateMachine} in a database.
   */
  readonly stateMachine:
    | StateMachine<Command, Result, Query, QueryResult>
    | DurableStateMachine<Command, Result, Query, QueryResult>
  /** Stores the log. The storage must survive restarts; use `MemStorage` only in tests. */
  readonly storage: AsyncStorage | Storage
  /**
   * Connects the node to its peers. With `id`, `RaftNode.start` also accepts a
   * {@link MinimalClusterTransport}.
   */
  readonly transport: ClusterTransport
  /**
   * With `id`: bootstraps a new cluster, once all initial members have reached each other and agree. Ignored
   * if the storage already belongs to a cluster. Without this option, a new node waits until an existing
   * cluster adds it.
   */
  readonly bootstrap?:
    | {
        /**
         * The ids of the initial members, which are the initial voters. The members verify that their lists
         * are identical.
         */
        readonly voters: readonly NodeId[]
        /** Transport addresses by node id, for transports that implement `setPeer`. */
        readonly addresses?: Readonly<Record<number, string>> | undefined
      }
    | undefined
  /**
   * Serializes commands, which are stored in the log, and results, which are cached for retries. Must be the
   * same on every node.
   * @defaultValue {@link jsonCodec}
   */
  readonly codecs?: { readonly command?: Codec<Command>; readonly result?: Codec<Result> } | undefined
  /**
   * Interval between heartbeats, in milliseconds. A positive integer.
   * @defaultValue 100, or a third of `electionTimeoutMs` if that is less
   */
  readonly heartbeatIntervalMs?: number | undefined
  /**
   * Minimum election timeout, in milliseconds. Each timeout is random between this value and twice this value
   * (§5.2, thesis §9.3). An integer of at least three times `heartbeatIntervalMs`; choose it well above a
   * round trip plus an fsync.
   * @defaultValue 1_000
   */
  readonly electionTimeoutMs?: number | undefined
  /**
   * Enables lease reads, which skip the quorum round trip but assume bounded clock drift (thesis §6.4.1). All
   * nodes must use the same value and the same `electionTimeoutMs`.
   * @defaultValue false
   */
  readonly leases?: boolean | undefined
  /**
   * The snapshot policy. For a {@link DurableStateMachine}, the policy schedules `sync` and compaction
   * instead. With `false`, the node takes a snapshot only on request or when a peer needs a snapshot.
   * @defaultValue see {@link SnapshotPolicy}
   */
  readonly snapshots?: SnapshotPolicy | false | undefined
  /**
   * Default request timeout, in milliseconds. Must be greater than 0.
   * @defaultValue 10_000
   */
  readonly timeoutMs?: number | undefined
  /**
   * Maximum size of an encoded command, in bytes. With `machines`, the changes of a command may have four
   * times this size.
   * @defaultValue 1 MiB
   */
  readonly maxCommandBytes?: number | undefined
  /**
   * With `machines`: the quota for the estimated memory of all rows and timers, in bytes. While this node
   * leads, a command that would grow the rows and timers beyond the quota is refused with `quota-exceeded`.
   * Timer handlers, initial values, locks and jobs are exempt. The node warns from 80% of the quota. May be
   * `Infinity`. A minor release may change the estimate and the formula of the default.
   * @defaultValue with `openNode`, a sixth of the heap that the histories leave, and at least a sixteenth of
   * the heap limit; otherwise 256 MiB
   */
  readonly maxDataBytes?: number | undefined
  /**
   * Maximum memory in bytes for the commands that this node has proposed but not yet applied. Each command
   * counts as its size plus 256 bytes. Further proposals are refused with `overloaded`. A leader also makes
   * all proposals wait while it has this many bytes of entries to apply.
   * @defaultValue 64 MiB
   */
  readonly maxPendingBytes?: number | undefined
  /**
   * Interval at which the replicas compare `checksum`, if the state machine has that method, in milliseconds.
   * `Infinity` disables the comparison.
   * @defaultValue 5 minutes
   */
  readonly checksumIntervalMs?: number | undefined
  /**
   * Keeps the cluster from activating a version of the application later than `holdVersion`, so
   * that an upgrade can still be rolled back when all members run the new version. A cluster that
   * is created with this option starts at format level 1. `activateVersion()` overrides the option.
   * See {@link StateMachine.version}.
   * @defaultValue Infinity
   */
  readonly holdVersion?: number | undefined
  /**
   * A pino-style logger, `console`, or `false` for no output. Elections, membership changes and snapshots are
   * logged at `info`. A repeated message is logged about once a minute.
   * @defaultValue writes warnings and errors to stderr, with the stack traces and causes of exceptions
   */
  readonly logger?: Logger | false | undefined
  /**
   * Releases resources such as the storage. Called once after the node has stopped or failed, but not if
   * `start` rejects. `stop()` waits for this callback, so the callback must not wait for `stop()`.
   */
  readonly onStopped?: (() => void | Promise<void>) | undefined
  /** Advanced options, passed to the underlying `RawNode`. */
  readonly raft?:
    | Pick<
        RaftOptions,
        | 'preVote'
        | 'checkQuorum'
        | 'maxSizePerMsg'
        | 'maxInflightMsgs'
        | 'maxInflightBytes'
        | 'priority'
        | 'trace'
        | 'invariants'
      >
    | undefined
  /**
   * The source of time and timers, for tests and simulations.
   * @defaultValue `performance.now`, `Date.now`, `setTimeout` and `setImmediate`
   */
  readonly clock?: Clock | undefined
  /**
   * The source of numbers in `[0, 1)`, for tests and simulations. Unique ids are drawn from this source, so
   * the sequence must differ between nodes and between restarts.
   * @defaultValue `crypto.getRandomValues`
   */
  readonly random?: Random | undefined
}

type AnyOptions = Omit<RaftNodeOptions<unknown, unknown, unknown, unknown>, 'transport'> & {
  readonly transport: MinimalClusterTransport
}
type Defined<T> = { readonly [Name in keyof T]-?: NonNullable<T[Name]> }

/** Validated options with defaults applied. */
export interface ResolvedNodeOptions extends Defined<
  Omit<
    AnyOptions,
    | 'id'
    | 'name'
    | 'members'
    | 'join'
    | 'zone'
    | 'autopilot'
    | 'stateMachine'
    | 'storage'
    | 'bootstrap'
    | 'codecs'
    | 'snapshots'
    | 'raft'
    | 'logger'
  >
> {
  /** Exactly one of `id` and `name` is `null`. */
  readonly id: NodeId | null
  readonly name: string | null
  /** The addresses in `join` and `members`, except this node's. */
  readonly seeds: readonly string[]
  /** The addresses in `join` and `members`, including this node's. */
  readonly listedAddresses: readonly string[]
  /** Whether the node has a name, and would create a cluster of one on an empty storage. */
  readonly isStandalone: boolean
  readonly zone: string | null
  /** `null` if the autopilot is turned off, or the node was started with an `id`. */
  readonly autopilot: Defined<AutopilotOptions> | null
  readonly log: Log
  readonly stateMachine: AnyStateMachine
  /** The latest version of the application that this node supports. */
  readonly version: number
  readonly storage: AsyncStorage
  /** The `bootstrap` or `members` option, sorted by id. */
  readonly initialMembers: readonly InitialMember[] | null
  readonly codecs: Codecs<unknown, unknown>
  readonly snapshots: Defined<SnapshotPolicy>
  readonly raft: Omit<RaftOptions, 'id' | 'storage'> & {
    readonly electionTick: number
    readonly heartbeatTick: number
  }
  readonly tickMs: number
  /** The transport's limit, or 1 GiB if it has none. */
  readonly maxMessageBytes: number
  /** The size up to which commands share a request, and up to which their refusals share a response. */
  readonly maxBatchBytes: number
  readonly maxEffectBytes: number
  /** The time limit of a command or a query of a machine. */
  readonly maxCommandMs: number
  readonly limits: Limits
  readonly observe: Internals['observe']
}

const MIB = 1024 * 1024
/** An upper bound for the size of a message besides its command. */
const messageOverhead = 2048

const defaults = () => ({
  name: null,
  members: null,
  join: null,
  role: 'voter' as const,
  zone: null,
  voterCount: null,
  autopilot: {},
  joinTimeoutMs: 30_000,
  id: null,
  stateMachine: undefined,
  storage: undefined,
  transport: undefined,
  bootstrap: null,
  codecs: {},
  heartbeatIntervalMs: null,
  electionTimeoutMs: 1000,
  leases: false,
  snapshots: {},
  timeoutMs: 10_000,
  maxCommandBytes: MIB,
  maxDataBytes: 256 * MIB,
  maxPendingBytes: 64 * MIB,
  checksumIntervalMs: 300_000,
  holdVersion: Infinity,
  logger: null,
  onStopped: () => {},
  raft: {},
  clock: systemClock,
  random: systemRandom,
})

export function nodeOptionNames(): readonly string[] {
  return Object.keys(defaults())
}

/** Applies defaults and validates the options. Throws {@link OptionsError}. */
export function resolveNodeOptions(input: AnyOptions): ResolvedNodeOptions {
  const given = withDefaults(input, defaults)
  const { name, transport, electionTimeoutMs, maxCommandBytes } = given
  assertInteger('electionTimeoutMs', electionTimeoutMs, 3)
  const heartbeatIntervalMs = given.heartbeatIntervalMs ?? Math.min(100, Math.floor(electionTimeoutMs / 3))
  const options = { ...given, heartbeatIntervalMs }

  assertStateMachine(options.stateMachine)
  assertMethods('storage', options.storage, [...storageMethods, 'compact', 'metadata'])
  assertMethods('transport', transport, ['start', 'send', 'request', 'stop'])
  assertMethods('clock', options.clock, ['now', 'wallTime', 'setTimer', 'defer'])

  for (const option of ['heartbeatIntervalMs', 'maxCommandBytes', 'maxPendingBytes'] as const)
    assertInteger(option, options[option], 1)
  if (electionTimeoutMs < 3 * heartbeatIntervalMs) {
    throw new OptionsError(
      'electionTimeoutMs',
      `at least three times heartbeatIntervalMs, ${3 * heartbeatIntervalMs}`,
      electionTimeoutMs,
    )
  }

  for (const option of ['timeoutMs', 'joinTimeoutMs', 'checksumIntervalMs'] as const)
    assertPositive(option, options[option])
  if (options.maxDataBytes !== Infinity) assertInteger('maxDataBytes', options.maxDataBytes, 1)
  if (input.maxDataBytes !== undefined && !('quorate:effects' in options.stateMachine))
    throw new OptionsError('maxDataBytes', 'omitted without `machines`', input.maxDataBytes)
  if (input.zone !== undefined && !isMemberName(input.zone))
    throw new OptionsError('zone', validName, input.zone)
  if (options.holdVersion !== Infinity) assertVersion('holdVersion', options.holdVersion)

  const { maxMessageBytes = 2 ** 30 } = transport
  // An entry that the transport cannot carry would block all later entries.
  if (maxCommandBytes + messageOverhead > maxMessageBytes) {
    throw new OptionsError(
      'maxCommandBytes',
      `less than maxMessageBytes, ${maxMessageBytes}`,
      maxCommandBytes,
    )
  }

  const tickMs = heartbeatIntervalMs / ticksPerHeartbeat
  const raft = resolveRaftOptions(options.raft, maxMessageBytes)
  const placement = name === null ? resolveId(input) : resolveName(name, input)
  const log = createLog(name ?? String(placement.id), options.clock, options.logger ?? undefined)
  const { limits: overrides, observe } = internalsOf(input)
  const limits = { ...defaultLimits, ...overrides }
  return {
    ...options,
    ...placement,
    limits,
    observe,
    storage: toAsyncStorage(options.storage),
    version: options.stateMachine.version ?? 1,
    voterCount: options.voterCount ?? Math.max(defaultVoterCount, placement.initialMembers?.length ?? 0),
    autopilot: resolveAutopilot(name !== null && options.autopilot, electionTimeoutMs),
    log,
    codecs: resolveCodecs(options.codecs),
    snapshots: resolveSnapshotPolicy(options.snapshots),
    maxMessageBytes,
    // A transport that declares no limit need only carry requests and responses of 1.1 MiB.
    maxBatchBytes: transport.maxMessageBytes === undefined ? MIB : maxMessageBytes / 4,
    // An effect may hold a value of its command twice, as a row and in an event, and escapes each copy once
    // more.
    maxEffectBytes: Math.min(4 * maxCommandBytes + messageOverhead, maxMessageBytes - messageOverhead),
    // A command that blocks the leader for an election timeout would depose one leader after another, and
    // never commit.
    maxCommandMs: Math.max(limits.minCommandTimeoutMs, electionTimeoutMs / 2),
    tickMs,
    raft: {
      ...raft,
      electionTick: Math.round(electionTimeoutMs / tickMs),
      heartbeatTick: ticksPerHeartbeat,
      readOnly: options.leases ? 'lease-based' : 'safe',
      maxCommittedSizePerReady: limits.maxCommittedBytesPerReady,
      asyncStorageWrites: true,
      // MsgProp has no response and no term, so a lost MsgProp could not be retried safely.
      disableProposalForwarding: true,
      random: options.random,
    },
  }
}

function assertStateMachine(machine: AnyStateMachine): void {
  if (typeof machine === 'function')
    throw new OptionsError('stateMachine', 'an object', machine, 'Pass an instance, not a class or a factory')
  assertMethods('stateMachine', machine, ['apply', 'snapshot'])
  assertVersions(machine)
  for (const method of ['commandVersion', 'migrate', 'query', 'restoreFrom', 'checksum'] as const)
    if (machine[method] !== undefined) assertMethods('stateMachine', machine, [method])
  if (machine.restoreFrom === undefined) assertMethods('stateMachine', machine, ['restore'])
  // An in-memory state machine may have helpers with some of these names. A state machine with `load` and two
  // more of these methods, or with any four, is probably an incomplete DurableStateMachine, and the node
  // would apply commands to its database without transactions.
  const missing = missingMethods(machine, durableMethods)
  if (missing.length > 0 && missing.length <= (missing.includes('load') ? 1 : 2)) {
    throw new OptionsError(
      'stateMachine',
      `a DurableStateMachine with a method ${missing[0]}()`,
      machine,
      `Implement ${missing.join('() and ')}(). If the state is in memory, rename its other methods among ${durableMethods.join(', ')}`,
    )
  }
}

function assertVersions(machine: AnyStateMachine): void {
  const { version = 1 } = machine
  assertVersion('stateMachine.version', version)
  // Only a trial could show that `migrate` leaves the initial state unchanged, and it may write to a database.
  const { initialVersion = version > 1 && machine.migrate !== undefined ? undefined : 1 } = machine
  if (!isIntegerAtLeast(initialVersion, 1) || initialVersion > version) {
    throw new OptionsError(
      'stateMachine.initialVersion',
      `the version of the initial state, from 1 to ${version}`,
      initialVersion,
      `Set it to ${version} if a new instance has the latest shape and units, or to 1 if a new cluster must call \`migrate\` for every version`,
    )
  }
}

type Placement = Pick<
  ResolvedNodeOptions,
  'id' | 'initialMembers' | 'seeds' | 'listedAddresses' | 'isStandalone'
>

function resolveId(input: AnyOptions): Placement {
  const { id, bootstrap, transport } = input
  if (id === undefined) throw new OptionsError('name', 'a string', undefined, 'Pass `name` or `id`')
  assertNodeId(id)
  for (const option of ['members', 'join', 'role', 'voterCount'] as const)
    if (input[option] !== undefined) throw new OptionsError(option, 'omitted without `name`', input[option])
  if (input.autopilot !== undefined && input.autopilot !== false)
    throw new OptionsError('autopilot', 'omitted without `name`', input.autopilot)
  return {
    id,
    seeds: [],
    listedAddresses: [],
    isStandalone: false,
    initialMembers: bootstrap === undefined ? null : resolveInitialMembers(bootstrap, id, transport),
  }
}

function resolveName(name: string, input: AnyOptions): Placement {
  const { role = 'voter', transport } = input
  if (!isMemberName(name)) throw new OptionsError('name', validName, name)
  for (const option of ['id', 'bootstrap'] as const)
    if (input[option] !== undefined) throw new OptionsError(option, 'omitted with `name`', input[option])
  if (!['voter', 'learner'].includes(role)) throw new OptionsError('role', '"voter" or "learner"', role)

  const { members, join } = readAddressLists(input)
  // An empty list may come from a missing environment variable or DNS record.
  for (const option of ['members', 'join'] as const) {
    if (input[option] !== undefined && Object.keys(input[option]).length === 0)
      throw new OptionsError(
        option,
        'omitted or not empty',
        input[option],
        'List the addresses of the members',
      )
  }
  if (input.voterCount !== undefined) {
    assertInteger('voterCount', input.voterCount, 1)
    if (input.autopilot === false)
      throw new OptionsError('voterCount', 'omitted with `autopilot: false`', input.voterCount)
  }

  const listsOnlySelf = Object.keys(members).every((member) => member === name)
  // `join` shows that a cluster exists, so the node must not create one alone while that cluster is down.
  const initialNames = listsOnlySelf && join.length > 0 ? [] : Object.keys(members)
  const initialMembers: InitialMember[] = initialNames
    .sort()
    .map((member, i) => ({ id: i + 1, name: member, address: members[member] as string }))
  const addresses = new Set([...join, ...Object.values(members)])
  // The id 1 is a placeholder, because the id of the node at a `join` address is not known yet.
  for (const address of addresses) transport.validateAddress?.(1, address)
  if (addresses.size === 0) initialMembers.push({ id: 1, name, address: null })
  const seeds = [...addresses].filter((address) => address !== members[name])
  if (seeds.length > 0) assertMethods('transport', transport, ['discover', 'setPeer'])

  if (role === 'learner' && initialMembers.some((initial) => initial.name === name)) {
    throw new OptionsError(
      'role',
      '"voter" for an initial member',
      role,
      'Omit the node from `members`, and pass `join`',
    )
  }

  return {
    id: null,
    initialMembers: initialMembers.length > 0 ? initialMembers : null,
    seeds,
    listedAddresses: [...addresses],
    isStandalone: listsOnlySelf && join.length === 0,
  }
}

function resolveInitialMembers(
  bootstrap: NonNullable<RaftNodeOptions<never, never, never, never>['bootstrap']>,
  id: NodeId,
  transport: MinimalClusterTransport,
): readonly InitialMember[] {
  assertKnownOptions('bootstrap', bootstrap, ['voters', 'addresses'])
  const { voters, addresses = {} } = bootstrap
  if (validateConfState({ ...emptyConfState, voters }) !== null || !voters.includes(id))
    throw new OptionsError('bootstrap.voters', `distinct node ids that include ${id}`, voters)
  if (!isAddresses(addresses))
    throw new OptionsError('bootstrap.addresses', 'an object that maps node ids to strings', addresses)
  for (const [voter, address] of Object.entries(addresses))
    transport.validateAddress?.(Number(voter), address)
  return voters.toSorted((a, b) => a - b).map((voter) => ({ id: voter, address: addresses[voter] ?? null }))
}

function resolveCodecs(codecs: Partial<Codecs<unknown, unknown>>): Codecs<unknown, unknown> {
  assertKnownOptions('codecs', codecs, ['command', 'result'])
  const { command = jsonCodec(), result = jsonCodec() } = codecs
  assertMethods('codecs.command', command, ['encode', 'decode'])
  assertMethods('codecs.result', result, ['encode', 'decode'])
  return {
    command: command === bytesCodec ? pooledBytesCodec : withOwnInput(command),
    result: withOwnInput(result),
  }
}

function resolveAutopilot(
  input: AutopilotOptions | false,
  electionTimeoutMs: number,
): Defined<AutopilotOptions> | null {
  if (input === false) return null
  const initial = { voterTimeoutMs: 10 * electionTimeoutMs, removalTimeoutMs: 24 * 3_600_000 }
  assertKnownOptions('autopilot', input, Object.keys(initial))
  const autopilot = withDefaults(input, () => initial)
  for (const [option, value] of Object.entries(autopilot)) assertPositive(`autopilot.${option}`, value)
  return autopilot
}

function resolveSnapshotPolicy(input: SnapshotPolicy | false): Defined<SnapshotPolicy> {
  const initial = {
    everyEntries: 10_000,
    everyBytes: 64 * MIB,
    everyApplyMs: 5000,
    minRatio: 0.25,
    trailingEntries: 1000,
    maxRetainedBytes: 256 * MIB,
    maxRate: 32 * MIB,
  }
  if (input === false) {
    return {
      ...initial,
      everyEntries: Infinity,
      everyBytes: Infinity,
      everyApplyMs: Infinity,
      trailingEntries: 0,
    }
  }

  assertKnownOptions('snapshots', input, Object.keys(initial))
  const policy = withDefaults(input, () => initial)
  assertInteger('snapshots.everyEntries', policy.everyEntries, 1)
  assertInteger('snapshots.everyBytes', policy.everyBytes, 1)
  assertInteger('snapshots.trailingEntries', policy.trailingEntries, 0)
  assertInteger('snapshots.maxRetainedBytes', policy.maxRetainedBytes, 0)
  assertPositive('snapshots.everyApplyMs', policy.everyApplyMs)
  assertPositive('snapshots.maxRate', policy.maxRate)
  if (!Number.isFinite(policy.minRatio) || policy.minRatio < 0)
    throw new OptionsError('snapshots.minRatio', 'a number >= 0', policy.minRatio)
  return policy
}

/** RawNode validates the values. */
function resolveRaftOptions(raft: NonNullable<AnyOptions['raft']>, maxMessageBytes: number) {
  assertKnownOptions('raft', raft, [
    'preVote',
    'checkQuorum',
    'maxSizePerMsg',
    'maxInflightMsgs',
    'maxInflightBytes',
    'priority',
    'trace',
    'invariants',
  ])
  if (raft.trace !== undefined && typeof raft.trace !== 'function')
    throw new OptionsError('raft.trace', 'a function', raft.trace)
  const maxSizePerMsg = Math.min(raft.maxSizePerMsg ?? MIB, Math.floor(maxMessageBytes / 2))
  // Encoding everything that a follower lacks at once would delay the heartbeats to the other followers.
  const maxInflightBytes = raft.maxInflightBytes ?? Math.max(4 * MIB, maxSizePerMsg)
  return { ...raft, maxSizePerMsg, maxInflightBytes }
}

const syncWrites = ['append', 'createSnapshot', 'saveConfState', 'saveMetadata']
const asyncWrites = ['write', 'writeSnapshot', 'writeConfState', 'writeMetadata']

/**
 * One method does not identify the interface, because a synchronous storage may have a helper such as
 * `write`.
 */
function isAsyncStorage(storage: AsyncStorage | Storage): storage is AsyncStorage {
  return missingMethods(storage, asyncWrites).length === 0
}

/**
 * Adapts a synchronous storage to the asynchronous interface.
 * @throws OptionsError if the storage implements neither interface completely
 */
export function toAsyncStorage(storage: AsyncStorage | Storage): AsyncStorage {
  if (isAsyncStorage(storage)) return storage

  const missing = missingMethods(storage, syncWrites)
  if (missing.length > 0) {
    throw new OptionsError(
      'storage',
      'a Storage or an AsyncStorage',
      storage,
      `Implement ${missing.join(', ')} for a Storage, or ${missingMethods(storage, asyncWrites).join(', ')} for an AsyncStorage`,
    )
  }

  const { snapshotStore } = storage
  return {
    ...(snapshotStore !== undefined && { snapshotStore }),
    hardState: () => storage.hardState(),
    confState: () => storage.confState(),
    firstIndex: () => storage.firstIndex(),
    lastIndex: () => storage.lastIndex(),
    term: (index) => storage.term(index),
    entries: (lo, hi, maxSize) => storage.entries(lo, hi, maxSize),
    snapshot: () => storage.snapshot(),
    metadata: () => storage.metadata(),
    compact: (index) => storage.compact(index),
    write: (batch) => promiseTry(() => storage.append(batch)),
    writeSnapshot: (index, confState, data) =>
      promiseTry(() => storage.createSnapshot(index, confState, data)),
    writeConfState: (confState, index) => promiseTry(() => storage.saveConfState(confState, index)),
    writeMetadata: (data) => promiseTry(() => storage.saveMetadata(data)),
  }
}
