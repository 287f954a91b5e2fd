import { OptionsError } from '../../../src/base/errors.ts'
import { Rng } from '../common/env/rng.ts'
import type { Micros } from '../common/env/scheduler.ts'
import type { Rule } from './env/rules.ts'
import { randomFaultRates, faultKinds, type FaultRates, noFaults } from './faults/faults.ts'

/** The `RawNode` options shared by all nodes of a run. */
interface SimRaftOptions {
  readonly electionTick: number
  readonly heartbeatTick: number
  readonly preVote: boolean
  readonly checkQuorum: boolean
  readonly readOnly: 'safe' | 'lease-based'
  readonly asyncStorageWrites: boolean
  readonly disableProposalForwarding: boolean
  readonly disableConfChangeValidation: boolean
  readonly maxSizePerMsg: number
  readonly maxCommittedSizePerReady: number
  readonly maxUncommittedSize: number
  readonly maxInflightMsgs: number
  readonly maxInflightBytes: number
}

/** The scenarios to run after the cluster has recovered from the fault phase. */
interface RecoveryConfig {
  /** Require progress from a bare quorum while the other voters are isolated or flapping. */
  readonly bareQuorum: boolean
  /** How many times to disrupt a membership change that only some nodes have applied. */
  readonly partialConfChanges: number
  /** Remove voters until one is left. */
  readonly toOneVoter: boolean
}

/** Plain data that fully determines a run. Start from {@link randomConfig} or {@link faultFreeConfig}. */
export interface SimConfig {
  readonly seed: number
  /** The initial number of voters, 1 to 7. */
  readonly voters: number
  /** The initial number of learners. */
  readonly learners: number
  /** The length of the fault phase in simulated milliseconds. */
  readonly faultPhaseMs: number
  /** The tick interval in milliseconds. */
  readonly tickMs: number
  readonly raft: SimRaftOptions
  /**
   * The safety rules that the nodes ignore. If there are any, the run is `unchecked`: the stricter checkers
   * would end it as soon as a rule is broken, before a safety property of figure 3 fails.
   */
  readonly disabledRules: readonly Rule[]
  /** Election priorities, starting with node 1. Missing values are 0. */
  readonly priorities: readonly number[]
  /** The number of applied entries between snapshots. */
  readonly snapshotEvery: number
  /** The number of entries retained before the snapshot index after compaction. */
  readonly trailingEntries: number
  /** Whether the state machine survives a crash, so that a node restarts from its applied index. */
  readonly durableMachine: boolean
  readonly clients: number
  readonly keys: number
  /** A client's mean pause between operations, in milliseconds. */
  readonly thinkMs: number
  /** Milliseconds after which a client retries or abandons a request. */
  readonly timeoutMs: number
  /**
   * Whether clients contact nodes that know no leader. Disable it to keep those rejections out of a trace.
   */
  readonly contactLeaderless: boolean
  /** Bytes of padding per command. */
  readonly padding: number
  /** The minimum message delay in milliseconds. */
  readonly minDelayMs: number
  /** The mean random delay added to `minDelayMs`. */
  readonly meanDelayMs: number
  /** Whether links preserve message order, like TCP. */
  readonly fifo: boolean
  /** The maximum number of messages in flight per link. Further messages are dropped. */
  readonly linkCapacity: number
  /** The mean duration of a sync in milliseconds. */
  readonly syncMs: number
  /** With asynchronous writes, the queue length at which a node stops taking Readys. */
  readonly maxPendingWrites: number
  readonly faults: FaultRates
  readonly recovery: RecoveryConfig
}

/**
 * Derives a cluster size, Raft options, workload and fault rates from a seed.
 * @throws OptionsError if `seed` is not a safe integer
 */
export function randomConfig(seed: number): SimConfig {
  if (!Number.isSafeInteger(seed)) throw new OptionsError('seed', 'an integer', seed)
  const rng = new Rng(seed).fork('setup')
  const faults = randomFaultRates(rng.fork('faults'))
  const electionTick = rng.pick([6, 10, 10, 15, 20])
  const raft = randomRaftOptions(rng.fork('raft'), electionTick)
  const fifo = rng.below(3) > 0
  return {
    seed,
    voters: rng.pick([1, 2, 3, 3, 3, 3, 4, 5, 5, 5, 7]),
    learners: rng.pick([0, 0, 0, 1, 2]),
    faultPhaseMs: 20_000,
    tickMs: 50,
    // Each reordered append is rejected and the whole window is resent, so a large window only adds traffic.
    raft: fifo ? raft : { ...raft, maxInflightMsgs: Math.min(raft.maxInflightMsgs, 16) },
    disabledRules: [],
    priorities: randomPriorities(rng.fork('priorities')),
    snapshotEvery: rng.pick([5, 10, 30, 100, 300, 1000]),
    trailingEntries: rng.pick([0, 0, 1, 5, 20, 100]),
    durableMachine: rng.below(4) === 0,
    clients: rng.pick([2, 4, 6, 8, 12, 16]),
    keys: rng.pick([1, 2, 4, 8, 16, 32]),
    thinkMs: rng.pick([20, 50, 100, 200, 400]),
    timeoutMs: rng.pick([200, 500, 1_000, 2_000]),
    contactLeaderless: true,
    padding: rng.pick([0, 0, 0, 10, 100, 1_000]),
    minDelayMs: rng.pick([0, 1, 5, 20]),
    meanDelayMs: rng.pick([1, 2, 5, 20]),
    fifo,
    linkCapacity: rng.pick([4, 20, 100, 1_000, 1_000]),
    syncMs: rng.pick([1, 1, 3, 10, 30]),
    maxPendingWrites: rng.pick([1, 2, 64, 64]),
    // Leases assume that clocks run at the same speed (thesis §6.4.1).
    faults: raft.readOnly === 'lease-based' ? { ...faults, skew: 0 } : faults,
    recovery: { bareQuorum: true, partialConfChanges: rng.below(4), toOneVoter: rng.below(2) === 0 },
  }
}

function randomPriorities(rng: Rng): readonly number[] {
  if (rng.below(4) > 0) return []
  return Array.from({ length: 9 }, () => rng.below(3))
}

function randomRaftOptions(rng: Rng, electionTick: number): SimRaftOptions {
  const checkQuorum = rng.below(4) > 0
  const maxSizePerMsg = rng.pick([0, 1, 100, 4_096, 1 << 20, 1 << 20])
  return {
    electionTick,
    heartbeatTick: rng.pick([1, 1, 1, 2, 3]),
    preVote: rng.below(3) > 0,
    checkQuorum,
    readOnly: checkQuorum && rng.below(2) === 0 ? 'lease-based' : 'safe',
    asyncStorageWrites: rng.below(2) === 0,
    disableProposalForwarding: rng.below(4) === 0,
    disableConfChangeValidation: rng.below(6) === 0,
    maxSizePerMsg,
    maxCommittedSizePerReady: rng.pick([1, 100, 4_096, 1 << 24]),
    maxUncommittedSize: rng.pick([100, 10_000, Infinity, Infinity]),
    maxInflightMsgs: rng.pick([1, 2, 4, 16, 256]),
    maxInflightBytes: Math.max(maxSizePerMsg, rng.pick([1, 1_000, 1 << 20, Infinity])),
  }
}

/**
 * Returns a configuration with five voters, no clients and no faults. Messages are slow enough to follow
 * in an animation.
 */
export function faultFreeConfig(seed: number): SimConfig {
  return {
    ...randomConfig(seed),
    voters: 5,
    learners: 0,
    faultPhaseMs: 60_000,
    tickMs: 50,
    raft: {
      electionTick: 12,
      heartbeatTick: 3,
      preVote: false,
      checkQuorum: true,
      readOnly: 'safe',
      asyncStorageWrites: false,
      disableProposalForwarding: false,
      disableConfChangeValidation: false,
      maxSizePerMsg: 4_096,
      maxCommittedSizePerReady: 1 << 24,
      maxUncommittedSize: Infinity,
      maxInflightMsgs: 16,
      maxInflightBytes: Infinity,
    },
    priorities: [],
    snapshotEvery: 20,
    trailingEntries: 6,
    durableMachine: false,
    clients: 0,
    keys: 4,
    thinkMs: 400,
    timeoutMs: 2_000,
    contactLeaderless: true,
    padding: 0,
    minDelayMs: 25,
    meanDelayMs: 12,
    fifo: true,
    linkCapacity: 1_000,
    syncMs: 8,
    maxPendingWrites: 2,
    faults: noFaults,
    recovery: { bareQuorum: false, partialConfChanges: 0, toOneVoter: false },
  }
}

/**
 * Returns a random change for the shrinker to try. It need not be smaller: any shorter failing run is
 * kept.
 */
export function randomVariation(config: SimConfig, rng: Rng): Partial<SimConfig> {
  const { voters, clients, faultPhaseMs } = config
  switch (rng.below(8)) {
    case 0:
      return { voters: rng.between(1, voters) }
    case 1:
      return {
        clients: rng.between(1, Math.max(1, clients)),
        thinkMs: rng.pick([20, 100, 400, 1_000]),
      }
    case 2:
      return { faultPhaseMs: Math.floor((faultPhaseMs * rng.between(1, 9)) / 10) }
    case 3:
    case 4:
      return withoutKind(config, rng)
    case 5:
      return { snapshotEvery: rng.pick([5, 10, 1_000]), trailingEntries: rng.pick([0, 100]) }
    case 6:
      return { syncMs: rng.pick([1, 10, 30]), timeoutMs: rng.pick([200, 2_000]) }
    default:
      return { raft: { ...config.raft, ...raftVariation(config.raft, rng) } }
  }
}

/**
 * Returns a change that reduces traffic. Heartbeats make up most of a trace and rarely explain a
 * failure.
 */
function raftVariation({ electionTick }: SimRaftOptions, rng: Rng): Partial<SimRaftOptions> {
  switch (rng.below(4)) {
    case 0:
      return { preVote: false }
    case 1:
      return { checkQuorum: false, readOnly: 'safe' }
    case 2:
      return { heartbeatTick: electionTick - 1 }
    default: {
      const ticks = rng.pick([6, 10])
      return { electionTick: ticks, heartbeatTick: ticks - 1 }
    }
  }
}

function withoutKind({ faults }: SimConfig, rng: Rng): Partial<SimConfig> {
  const enabled = faultKinds.filter((kind) => faults[kind] > 0)
  return enabled.length === 0 ? {} : { faults: { ...faults, [rng.pick(enabled)]: 0 } }
}

/** Returns the minimum election timeout. The maximum is twice as long. */
export function electionTimeout({ raft, tickMs }: SimConfig): Micros {
  return raft.electionTick * tickMs * 1000
}

/** Returns the mean time to deliver a message and complete one sync. */
export function oneWayTime({ minDelayMs, meanDelayMs, syncMs }: SimConfig): Micros {
  return (minDelayMs + meanDelayMs + syncMs) * 1000
}

export function roundTripTime(config: SimConfig): Micros {
  return 2 * oneWayTime(config)
}
