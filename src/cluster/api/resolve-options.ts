/** The defaults and the validation of the options of RaftNode. */

import { OptionsError } from '../../base/errors.ts'
import {
  assertInteger,
  isIntegerAtLeast,
  assertKnownOptions,
  assertMethods,
  assertPositive,
  missingMethods,
  namesOf,
  withDefaults,
} from '../../base/validate.ts'
import { type AnyStateMachine, durableMethods } from '../../common/api/state-machine.ts'
import { assertVersion } from '../../common/api/version-range.ts'
import { createLog, type Log } from '../../common/diagnostics/logger.ts'
import { bytesCodec, jsonCodec, pooledBytesCodec, withOwnInput } from '../../common/encoding/codecs.ts'
import { systemClock, systemRandom, ticksPerHeartbeat } from '../../common/time/clock.ts'
import { type RaftOptions, storageMethods } from '../../core/options.ts'
import type { AsyncStorage } from '../../storage/storage.ts'
import { type Integration, integrationOf } from './integration.ts'
import { defaultLimits, type Internals, internalsOf, type Limits } from './internals.ts'
import { defaultVoterCount, isMemberName, validName } from './members.ts'
import type { AnyOptions, AutopilotOptions, Codecs, SnapshotPolicy } from './options.ts'
import { type Placement, resolvePlacement } from './placement.ts'
import { toAsyncStorage } from './storage-adapter.ts'

type Defined<T> = { readonly [Name in keyof T]-?: NonNullable<T[Name]> }

export type ResolvedNodeOptions = Derived & Defined<Omit<AnyOptions, keyof Derived | ReplacedOption>>

/** The options that are resolved into the fields of `Placement` and into `log`. */
type ReplacedOption = 'members' | 'join' | 'bootstrap' | 'logger'

/** The settings that are computed from the options, or that have another type than their option. */
interface Derived extends Placement {
  readonly zone: string | null
  /**
   * The leader's policy that chooses voters and removes dead learners. `null` if it is turned off, or the
   * node has an `id` instead of a `name`, in which case the application manages the membership.
   */
  readonly autopilot: Defined<AutopilotOptions> | null
  readonly log: Log
  readonly stateMachine: AnyStateMachine
  /** The node's hooks into `machines`. Its `effects` is `null` for any other state machine. */
  readonly integration: Integration
  /** The latest version of the application that this node supports. */
  readonly version: number
  readonly storage: AsyncStorage
  readonly codecs: Codecs<unknown, unknown>
  readonly snapshots: Defined<SnapshotPolicy>
  readonly raft: Omit<RaftOptions, 'id' | 'storage'> & {
    readonly electionTick: number
    readonly heartbeatTick: number
  }
  readonly tickMs: number
  /** The transport's limit, or 1 GiB if it has none. */
  readonly maxMessageBytes: number
  /** The size limit of a batch of proposals, and of the refusals in the response to that batch. */
  readonly maxBatchBytes: number
  /** The size limit of an effect, which is the log's record of what a command of `machines` has done. */
  readonly maxEffectBytes: number
  /** The time limit of a command or a query of a machine. */
  readonly maxCommandMs: number
  readonly limits: Limits
  readonly observe: Internals['observe']
}

const MIB = 1024 * 1024
/** An upper bound for the size of a message besides its command. */
const messageOverhead = 2048

/**
 * Lists every option. `undefined` marks a required option. `null` marks an optional one that has no default,
 * or whose default depends on other options.
 */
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

/** Applies defaults and validates the options. Throws {@link OptionsError}. */
export function resolveNodeOptions(input: AnyOptions): ResolvedNodeOptions {
  const given = withDefaults(input, defaults)
  const { name, transport, electionTimeoutMs, maxCommandBytes } = given
  // An election timeout lasts at least three heartbeat intervals, each of at least 1 ms.
  assertInteger('electionTimeoutMs', electionTimeoutMs, 3)
  const heartbeatIntervalMs = given.heartbeatIntervalMs ?? Math.min(100, Math.floor(electionTimeoutMs / 3))
  const options = { ...given, heartbeatIntervalMs }

  assertStateMachine(options.stateMachine)
  const integration = integrationOf(options.stateMachine)
  assertMethods('storage', options.storage, [...storageMethods, 'compact', 'metadata'])
  assertMethods('transport', transport, ['start', 'send', 'request', 'stop'])
  assertMethods('clock', options.clock, ['now', 'wallTime', 'setTimer', 'defer'])

  for (const option of ['heartbeatIntervalMs', 'maxCommandBytes', 'maxPendingBytes'] as const)
    assertInteger(option, options[option], 1)
  if (electionTimeoutMs < 3 * heartbeatIntervalMs) {
    const expected = `at least three times heartbeatIntervalMs, ${3 * heartbeatIntervalMs}`
    throw new OptionsError('electionTimeoutMs', expected, electionTimeoutMs)
  }

  for (const option of ['timeoutMs', 'joinTimeoutMs', 'checksumIntervalMs'] as const)
    assertPositive(option, options[option])
  if (options.maxDataBytes !== Infinity) assertInteger('maxDataBytes', options.maxDataBytes, 1)
  if (input.maxDataBytes !== undefined && integration.effects === null)
    throw new OptionsError('maxDataBytes', 'omitted without `machines`', input.maxDataBytes)
  if (input.zone !== undefined && !isMemberName(input.zone))
    throw new OptionsError('zone', validName, input.zone)
  if (options.holdVersion !== Infinity) assertVersion('holdVersion', options.holdVersion)

  const { maxMessageBytes = 2 ** 30 } = transport
  // An entry that the transport cannot carry would block all later entries.
  if (maxCommandBytes + messageOverhead > maxMessageBytes) {
    const expected = `less than maxMessageBytes, ${maxMessageBytes}`
    throw new OptionsError('maxCommandBytes', expected, maxCommandBytes)
  }

  const tickMs = heartbeatIntervalMs / ticksPerHeartbeat
  const raft = resolveRaftOptions(options.raft, maxMessageBytes)
  const placement = resolvePlacement(name, input)
  const log = createLog(name ?? String(placement.id), options.clock, options.logger ?? undefined)
  const { limits: overrides, observe } = internalsOf(input)
  const limits = { ...defaultLimits, ...overrides }
  return {
    ...options,
    ...placement,
    limits,
    observe,
    integration,
    storage: toAsyncStorage(options.storage),
    version: options.stateMachine.version ?? 1,
    voterCount: options.voterCount ?? Math.max(defaultVoterCount, placement.initialMembers?.length ?? 0),
    autopilot: name === null ? null : resolveAutopilot(options.autopilot, electionTimeoutMs),
    log,
    codecs: resolveCodecs(options.codecs),
    snapshots: resolveSnapshotPolicy(options.snapshots),
    maxMessageBytes,
    // A batch must fit in one request with room to spare. A transport that declares no limit is required to
    // carry requests and responses of only 1.1 MiB (see `ClusterTransport.maxMessageBytes`).
    maxBatchBytes: transport.maxMessageBytes === undefined ? MIB : maxMessageBytes / 4,
    // An effect may hold a value of its command twice, as a row and in an event. Escaping can double the size
    // of each copy.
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
  // Reject an incomplete DurableStateMachine, because the node would treat it as in-memory, and apply
  // commands to its database without transactions. An in-memory state machine may have helpers with the same
  // names, so this is a heuristic: it takes `load` and two more of `durableMethods`, or any four.
  const missing = missingMethods(machine, durableMethods)
  const found = durableMethods.length - missing.length
  if (missing.length > 0 && found >= (missing.includes('load') ? 4 : 3)) {
    const expected = `a DurableStateMachine with a method ${missing[0]}()`
    const fix = `Implement ${missing.join('() and ')}(). If the state is in memory, rename its other methods among ${durableMethods.join(', ')}`
    throw new OptionsError('stateMachine', expected, machine, fix)
  }
}

function assertVersions(machine: AnyStateMachine): void {
  const { version = 1 } = machine
  assertVersion('stateMachine.version', version)
  // A state machine with migrations must declare the version of its initial state. The node could find out
  // only by calling `migrate` on that state, and such a trial might write to a database.
  const hasMigrations = version > 1 && machine.migrate !== undefined
  const { initialVersion = hasMigrations ? undefined : 1 } = machine
  if (!isIntegerAtLeast(initialVersion, 1) || initialVersion > version) {
    const expected = `the version of the initial state, from 1 to ${version}`
    const fix = `Set it to ${version} if a new instance has the latest shape and units, or to 1 if a new cluster must call \`migrate\` for every version`
    throw new OptionsError('stateMachine.initialVersion', expected, initialVersion, fix)
  }
}

function resolveCodecs(codecs: Partial<Codecs<unknown, unknown>>): Codecs<unknown, unknown> {
  assertKnownOptions('codecs', codecs, namesOf<typeof codecs>({ command: true, result: true }))
  const { command = jsonCodec(), result = jsonCodec() } = codecs
  assertMethods('codecs.command', command, ['encode', 'decode'])
  assertMethods('codecs.result', result, ['encode', 'decode'])
  // `withOwnInput` gives `decode` a copy of the bytes, so that the application cannot modify the log or a
  // cached result. `pooledBytesCodec` is `bytesCodec` with fewer allocations.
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
  const defaultValues = { voterTimeoutMs: 10 * electionTimeoutMs, removalTimeoutMs: 24 * 3_600_000 }
  assertKnownOptions('autopilot', input, Object.keys(defaultValues))
  const autopilot = withDefaults(input, () => defaultValues)
  for (const [option, value] of Object.entries(autopilot)) assertPositive(`autopilot.${option}`, value)
  return autopilot
}

function resolveSnapshotPolicy(input: SnapshotPolicy | false): Defined<SnapshotPolicy> {
  const defaultValues = {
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
      ...defaultValues,
      everyEntries: Infinity,
      everyBytes: Infinity,
      everyApplyMs: Infinity,
      trailingEntries: 0,
    }
  }

  assertKnownOptions('snapshots', input, Object.keys(defaultValues))
  const policy = withDefaults(input, () => defaultValues)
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

const raftOptionNames = namesOf<NonNullable<AnyOptions['raft']>>({
  preVote: true,
  checkQuorum: true,
  maxSizePerMsg: true,
  maxInflightMsgs: true,
  maxInflightBytes: true,
  priority: true,
  trace: true,
  invariants: true,
})

/** Applies the defaults of the `raft` option. RawNode validates most of the values. */
function resolveRaftOptions(raft: NonNullable<AnyOptions['raft']>, maxMessageBytes: number) {
  assertKnownOptions('raft', raft, raftOptionNames)
  if (raft.trace !== undefined && typeof raft.trace !== 'function')
    throw new OptionsError('raft.trace', 'a function', raft.trace)
  // The entries get at most half of a message, which leaves room for their encoding.
  const maxSizePerMsg = Math.min(raft.maxSizePerMsg ?? MIB, Math.floor(maxMessageBytes / 2))
  // Encoding everything that a follower lacks at once would delay the heartbeats to the other followers.
  const maxInflightBytes = raft.maxInflightBytes ?? Math.max(4 * MIB, maxSizePerMsg)
  return { ...raft, maxSizePerMsg, maxInflightBytes }
}
