/** The fault kinds of the full-stack simulator, and the settings that a seed chooses. */

import { defaultLimits, type Limits } from '../../../src/cluster/api/internals.ts'
import type { RaftNodeOptions } from '../../../src/cluster/api/options.ts'
import { type FaultSpecs, kindsOf, type Rates, swarmRates, zeroRates } from '../common/env/faults.ts'
import type { NetworkConfig } from '../common/env/network.ts'
import { Rng } from '../common/env/rng.ts'
import { randomLimits } from './limits.ts'

const perEvent = { unit: 'ppm', rates: [1_000, 3_000, 10_000, 30_000, 100_000] } as const
const frequent = { unit: 'interval', rates: [8_000, 4_000, 2_000, 1_000] } as const
const occasional = { unit: 'interval', rates: [20_000, 10_000, 4_000] } as const

const specs = {
  drop: perEvent,
  duplicate: perEvent,
  /** A packet is delayed. */
  straggle: perEvent,
  /** A packet is repeated much later. */
  replay: { unit: 'ppm', rates: [3_000, 30_000, 100_000] },
  lateRequest: { unit: 'ppm', rates: [30_000, 100_000, 200_000] },
  /** A node is disconnected just after its request has arrived. */
  cutAfterRequest: { unit: 'ppm', rates: [10_000, 30_000, 100_000] },
  /** A node neither sends nor receives packets of one type. */
  filter: frequent,
  /** The links to a node stall, then deliver their backlog at once. */
  clog: frequent,
  slowLink: occasional,
  partition: frequent,

  powerLoss: occasional,
  powerLossInIo: { unit: 'ppm', rates: [300, 1_000, 3_000] },
  /** Unlike in a power loss, unsynced writes stay in the page cache. */
  crash: frequent,
  crashInRestore: { unit: 'ppm', rates: [100_000, 400_000] },
  restart: frequent,
  pause: frequent,
  /** The leader is suspended while another is elected, and is read when it resumes. */
  pausedLeader: occasional,
  /** Followers are told that the process of a running leader has ended. */
  falseHint: frequent,
  /** Maximum deviation of clock speed, in percent. */
  skew: { unit: 'degree', rates: [5, 20, 50] },
  clockJump: frequent,
  /** Milliseconds per command. */
  slowApply: { unit: 'degree', rates: [1, 10, 80] },
  stalledApply: occasional,
  /** Mean milliseconds per snapshot chunk and per restore. */
  slowSnapshot: { unit: 'degree', rates: [10, 50, 200] },
  failedSnapshot: { unit: 'ppm', rates: [30_000, 200_000] },

  slowDisk: { unit: 'ppm', rates: [3_000, 10_000, 30_000] },
  stalledDisk: occasional,
  fullDisk: occasional,
  noDescriptors: occasional,
  failedOpen: { unit: 'ppm', rates: [10_000, 30_000, 100_000] },
  failedSync: { unit: 'ppm', rates: [300, 1_000, 3_000] },
  shortWrite: perEvent,
  corruptSnapshot: frequent,
  corruptLog: frequent,
  /** A copy of a disk starts on another computer. */
  clone: frequent,
  /** A member runs on an earlier copy of its disk. */
  oldDisk: frequent,

  powerLossInRepair: { unit: 'ppm', rates: [500_000, 900_000] },
  /** After the fault phase, a member starts once with an empty disk, and then with its own. */
  missingVolume: { unit: 'degree', rates: [1] },

  burst: occasional,
  /** Every node is read just after a write has completed. */
  readProbe: { unit: 'ppm', rates: [100_000, 300_000, 1_000_000] },

  /** The number of rollouts that would fit in the fault phase. A slow one mixes the releases for longer. */
  upgrade: { unit: 'degree', rates: [30, 10, 3] },
  rollback: { unit: 'interval', rates: [4_000, 2_000, 1_000] },

  membership: frequent,
  transfer: frequent,
  snapshot: frequent,
  backup: frequent,
  newAddress: frequent,
  /** A method of the state machine throws, which stops the node. */
  failedMachine: occasional,
  machineDeath: occasional,
  leave: frequent,
  scale: frequent,
  redeploy: occasional,
  deleteAll: occasional,
  zoneOutage: occasional,

  /** Mean milliseconds by which some initial members start late. */
  lateInitialMember: { unit: 'degree', rates: [100, 1_000, 5_000] },
  /** Probability per initial member. */
  wrongBootstrap: { unit: 'ppm', rates: [50_000, 200_000] },
  wipe: { unit: 'interval', rates: [40_000, 20_000, 8_000] },
  /** The operator calls `recoverCluster` while the old members keep running. */
  recovery: { unit: 'interval', rates: [60_000, 30_000, 10_000] },
  /** A removed node, a stranger or another cluster sends forged messages and requests. */
  forgery: { unit: 'interval', rates: [1_000, 300] },
  revocation: occasional,
  /** The leader is isolated while its clock is slow, so that it does not step down. */
  slowLeader: { unit: 'interval', rates: [10_000, 4_000, 2_000] },
  /** Other work and faults coincide with each part of a snapshot transfer. */
  snapshotOverlap: { unit: 'interval', rates: [4_000, 2_000, 1_500] },
  /** The cluster usually starts at format level 1, and the operator calls `activateVersion`. */
  activation: frequent,
} as const

/** A kind of fault, operator action or operator mistake. */
export type FaultKind = keyof typeof specs

export const faultSpecs: FaultSpecs<FaultKind> = specs
export const faultKinds: readonly FaultKind[] = kindsOf(specs)

/** The kinds that keep a cluster from making progress while they last. */
const disruptiveKinds: readonly FaultKind[] = [
  'cutAfterRequest',
  'filter',
  'clog',
  'slowLink',
  'partition',
  'powerLoss',
  'powerLossInIo',
  'crash',
  'restart',
  'pause',
  'pausedLeader',
  'falseHint',
  'slowLeader',
  'slowApply',
  'stalledApply',
  'stalledDisk',
  'fullDisk',
  'noDescriptors',
  'failedOpen',
  'failedSync',
  'newAddress',
]

/** The kinds that affect only the formation of the cluster. */
const formationKinds: readonly FaultKind[] = ['lateInitialMember', 'wrongBootstrap']

/**
 * The actions of the orchestrator that change many replicas. Only the runs that are dedicated to it have
 * them.
 */
const orchestratorKinds: readonly FaultKind[] = ['scale', 'redeploy', 'deleteAll', 'zoneOutage']

/**
 * The kinds despite which the orchestrator must keep the quorum. Any other can outlast a grace period, or
 * fail a second machine.
 */
const harmlessKinds = new Set<FaultKind>([
  ...orchestratorKinds,
  'machineDeath',
  'duplicate',
  'replay',
  'shortWrite',
  'burst',
  'readProbe',
  'transfer',
  'snapshot',
  'backup',
  'forgery',
])

export function hasOnlyHarmlessFaults({ faults, fifo }: Config): boolean {
  // On an ordered link, later messages wait behind a replayed one for up to a second, which is several
  // election timeouts.
  if (fifo && faults.replay > 0) return false
  return faultKinds.every((kind) => faults[kind] === 0 || harmlessKinds.has(kind))
}

/** Kinds that reach a rare situation only together, and only in a cluster that works. */
const combinations: readonly (readonly FaultKind[])[] = [
  ['corruptLog', 'powerLossInRepair'],
  ['revocation', 'forgery', 'membership'],
  ['upgrade', 'backup', 'failedMachine', 'stalledApply'],
  ['upgrade', 'rollback', 'corruptSnapshot', 'snapshot'],
  ['membership', 'clockJump'],
  ['clone', 'oldDisk', 'powerLossInIo', 'fullDisk'],
  ['lateRequest', 'transfer', 'stalledApply', 'snapshot'],
  ['failedSync', 'powerLoss', 'wipe'],
  ['snapshotOverlap', 'slowSnapshot', 'snapshot', 'backup', 'transfer'],
  // `membership` would often leave fewer than three voters, who cannot replace a leader that is disconnected.
  ['slowLeader', 'backup'],
]

/**
 * A variant of the built-in state machine: synchronous, asynchronous, a `DurableStateMachine`, or a map,
 * locks and a scheduler.
 */
export type MachineKind = 'sync' | 'async' | 'disk' | 'machines'

export const machineKinds: readonly MachineKind[] = ['sync', 'async', 'disk', 'machines']

/** The resource that a run without faults exhausts. See `load.ts`. */
export type LoadKind = 'slowApply' | 'slowLink' | 'stalledDisk'

type NodeSettings = Omit<
  RaftNodeOptions<never, never, never, never>,
  'id' | 'stateMachine' | 'storage' | 'transport' | 'codecs'
> & { readonly electionTimeoutMs: number }

export interface OrchestratorSettings {
  /** Whether a replica keeps its disk and calls `stop()` on SIGTERM. Otherwise it calls `leave()`. */
  readonly isPersistent: boolean
  readonly zones: readonly string[]
  /** The number of times that the orchestrator acts after the healing. */
  readonly rounds: number
}

/** Plain data that, together with the application, determines a run. */
export interface Config extends NetworkConfig {
  readonly voters: number
  readonly clients: number
  readonly machine: MachineKind
  /**
   * Whether the nodes have names and addresses and join by themselves, or have ids that the operator assigns.
   */
  readonly isNamed: boolean
  /** Whether all options and limits of the nodes and their storage have their defaults, except `leases`. */
  readonly hasDefaults: boolean
  /** Whether the faults begin with the first process. Otherwise they begin once the cluster has formed. */
  readonly disturbsFormation: boolean
  readonly faultPhaseMs: number
  readonly faults: Rates<FaultKind>
  readonly load: LoadKind | null
  /** The time that each command takes to apply. It blocks the process, except with the `async` machine. */
  readonly applyMs: number
  /** A client's mean pause between two calls of the workload. */
  readonly thinkMs: number
  /** The mean duration of a write or a sync. */
  readonly syncMs: number
  /** The mean duration of an asynchronous call of the state machine. */
  readonly machineMs: number
  readonly segmentSize: number
  readonly cacheSize: number
  /** The limit of the transport. */
  readonly maxMessageBytes: number
  /**
   * The quota of the nodes if they run machines, or `null` for the default. Each process has up to a fifth
   * more.
   */
  readonly maxDataBytes: number | null
  readonly limits: Limits
  readonly orchestrator: OrchestratorSettings
  readonly node: NodeSettings
}

/**
 * Derives all settings from a seed.
 * @param kinds - the fault kinds to enable; by default the seed chooses them too
 */
export function randomConfig(seed: number, kinds: readonly FaultKind[] | null = null): Config {
  const rng = new Rng(seed).fork('full stack')
  const swarm = swarmRates(faultSpecs, rng.fork('faults'))
  const faults = { ...swarm }
  const isLoadRun = (kinds?.length ?? 0) === 0 && Object.values(faults).every((rate) => rate === 0)
  // With half of all faults enabled, a cluster is unavailable most of the time and reaches few situations
  // that need progress.
  const sizes = rng.fork('sizes')
  // A busy run commits thousands of entries. Its settings avoid what multiplies the cost of each one.
  const isBusy = sizes.below(40) === 0
  // Most runs have no combination.
  const combination = combinations[sizes.fork('combination').below(24)]
  const service = rng.fork('orchestrator')
  const isOrchestrated = service.below(3) === 0 && !isBusy && !isLoadRun && combination === undefined
  const isCalm = isBusy || isOrchestrated || combination !== undefined
  const disturbsFormation =
    rng.fork('formation').below(7) === 0 || formationKinds.some((kind) => kinds?.includes(kind))
  // The formation needs all initial members at once, so under many disruptions it would rarely get beyond its
  // first step.
  const hasFewDisruptions = sizes.below(2) === 0 || disturbsFormation
  for (const kind of isCalm ? faultKinds : hasFewDisruptions ? disruptiveKinds : [])
    if (sizes.fork(kind).below(isCalm && disruptiveKinds.includes(kind) ? 6 : 3) > 0) faults[kind] = 0
  for (const kind of formationKinds) faults[kind] = disturbsFormation ? swarm[kind] : 0
  if (isBusy) faults.readProbe = 0
  if (isOrchestrated && service.below(2) === 0)
    for (const kind of faultKinds) if (!harmlessKinds.has(kind)) faults[kind] = 0
  for (const kind of orchestratorKinds)
    faults[kind] = isOrchestrated && service.below(3) > 0 ? service.pick(faultSpecs[kind].rates) : 0
  for (const kind of combination ?? []) faults[kind] = faultSpecs[kind].rates.at(-1) ?? 0
  for (const kind of kinds === null ? [] : faultKinds)
    faults[kind] = kinds?.includes(kind) ? faults[kind] || rng.fork(kind).pick(faultSpecs[kind].rates) : 0
  // Leases assume that clocks run at the same speed (thesis §6.4.1).
  const leases = (rng.below(2) === 0 || combination?.includes('slowLeader') === true) && faults.skew === 0
  // The replicas are in different regions.
  const isDistant = isOrchestrated && service.below(2) === 0
  const heartbeatIntervalMs = rng.pick(isDistant ? [100] : [50, 100, 100, 100, 100])
  const electionTimeoutMs = heartbeatIntervalMs * rng.pick(isDistant ? [5] : [3, 3, 5])
  const fifo = rng.below(3) > 0 || isBusy
  const policy = rng.fork('autopilot')
  const isNamed = policy.below(3) > 0 || isOrchestrated || combination === combinations[0]
  const autopilot = (policy.below(4) > 0 || isOrchestrated) && {
    voterTimeoutMs: electionTimeoutMs * policy.pick(isOrchestrated ? [3, 10, 40] : [1, 3, 10]),
    removalTimeoutMs: electionTimeoutMs * policy.pick([1, 4, 15, Infinity]),
  }
  const maxSizePerMsg = sizes.pick([isBusy ? 2_000 : 200, 2 ** 20])
  const hasSmallMessages = sizes.below(2) === 0
  const maxPendingBytes = sizes.pick([isBusy ? 10_000 : 1_000, 10_000, 2 ** 26, 2 ** 26])
  const everyBytes = sizes.pick([isBusy ? 30_000 : 3_000, 2 ** 26, 2 ** 26])
  const maxInflightBytes = maxSizePerMsg * sizes.pick([1, 4, 2 ** 10])
  // A follower that is briefly disconnected needs a snapshot only if the log is short.
  const maxLogEntries = faults.snapshotOverlap > 0 ? 5 : Infinity
  const config: Config = {
    seed,
    voters: Math.max(combination === undefined ? 1 : 3, rng.pick([1, 2, 3, 3, 3, 3, 3, 4, 5, 5])),
    clients: rng.pick(isBusy ? [32] : [2, 4, 8]),
    machine: isInShare(seed, Math.SQRT2) ? 'machines' : rng.pick(['sync', 'sync', 'async', 'disk', 'disk']),
    isNamed,
    hasDefaults: false,
    disturbsFormation,
    faultPhaseMs: 10_000,
    faults,
    load: null,
    applyMs: 0,
    thinkMs: rng.pick(isBusy ? [30] : [50, 150, 300, 500]),
    syncMs: rng.pick([1, 1, 3, 8]),
    machineMs: rng.pick([0.1, 1, 4]),
    segmentSize: (isBusy ? 8 : 1) * rng.pick([4096, 4096, 8192, 32_768]),
    cacheSize: rng.pick([0, 3_000, 2 ** 25]),
    minDelayMs: rng.pick(isDistant ? [15, 33] : [0, 1, 5]),
    meanDelayMs: rng.pick(isDistant ? [2] : [1, 2, 5, 10]),
    fifo,
    linkCapacity: 1_000,
    maxMessageBytes: hasSmallMessages ? 8192 : 2 ** 30,
    maxDataBytes: rng.fork('quota').pick([null, null, null, null, 4_000, 5_000]),
    limits: {
      ...randomLimits(rng.fork('limits')),
      ...(isBusy && { maxWindow: 64, maxBacklogCommands: 64 }),
    },
    orchestrator: {
      isPersistent: service.below(5) < 2,
      zones: ['a', 'b', 'c'].slice(0, service.pick([0, 2, 3, 3, 3])),
      rounds: isOrchestrated ? 3 : service.pick([0, 0, 2]),
    },
    node: {
      heartbeatIntervalMs,
      electionTimeoutMs,
      leases,
      autopilot: isNamed && autopilot,
      ...(isOrchestrated && service.below(3) === 0 && { voterCount: service.pick([3, 5]) }),
      timeoutMs: rng.pick([300, 1_000, 3_000]),
      joinTimeoutMs: rng.pick([3_000, 30_000]),
      maxPendingBytes,
      maxCommandBytes: hasSmallMessages ? 2048 : 2 ** 20,
      checksumIntervalMs: rng.pick([300, 1_000, 3_000, 300_000]),
      snapshots: {
        everyEntries: (isBusy ? 10 : 1) * Math.min(3 * maxLogEntries, rng.pick([5, 15, 40, 150])),
        everyBytes,
        minRatio: rng.pick([0, 0.25]),
        trailingEntries: Math.min(maxLogEntries, rng.pick([0, 0, 5, 50])),
        maxRetainedBytes: rng.pick([0, 2_000, 2 ** 28]),
        // The rate also sets the size of a snapshot request, so a low one splits a small snapshot.
        maxRate: rng.pick([10_000, 50_000, Infinity]),
      },
      raft: {
        preVote: rng.below(5) > 0,
        maxSizePerMsg,
        maxInflightBytes,
        // Each reordered append is rejected and the whole window is resent, so a large window only adds
        // traffic.
        maxInflightMsgs: rng.pick(fifo ? [2, 16, 256] : [2, 16]),
      },
    },
  }
  if (isLoadRun) return withLoad(config, rng.fork('load'))
  return isInShare(seed, Math.sqrt(3)) ? withDefaults(config) : config
}

/** Returns the settings of a seed under the options `--seconds` and `--machine`. */
export function configOf(seed: number, seconds: number, machine?: MachineKind): Config {
  const config = randomConfig(seed)
  const faultPhaseMs = seconds * 1000 * (config.hasDefaults ? defaultsTimeScale : 1)
  return { ...config, faultPhaseMs, machine: machine ?? config.machine }
}

/**
 * Selects two seeds in five. The multiples of an irrational number are a low-discrepancy sequence, so even a
 * short range of seeds has nearly that share, which random choices would not ensure.
 */
function isInShare(seed: number, irrational: number): boolean {
  return Math.abs(seed * irrational) % 1 < 0.4
}

/**
 * The default timeouts are longer than those of other runs. The fault phase and its intervals grow by this
 * factor.
 */
const defaultsTimeScale = 2

/**
 * Keeps the fault kinds, and replaces the settings with those of a named member on TCP that is given no
 * options other than `leases`.
 */
function withDefaults(config: Config): Config {
  const faults = { ...config.faults }
  for (const kind of faultKinds) if (faultSpecs[kind].unit === 'interval') faults[kind] *= defaultsTimeScale
  return {
    ...config,
    isNamed: true,
    hasDefaults: true,
    faultPhaseMs: config.faultPhaseMs * defaultsTimeScale,
    faults,
    thinkMs: config.thinkMs * defaultsTimeScale,
    segmentSize: 64 * 2 ** 20,
    cacheSize: 32 * 2 ** 20,
    fifo: true,
    maxMessageBytes: 16 * 2 ** 20,
    maxDataBytes: null,
    limits: defaultLimits,
    // The two timeouts are the defaults. They are given because the checks read them.
    node: { electionTimeoutMs: 1_000, timeoutMs: 10_000, leases: config.node.leases },
  }
}

/** Replaces the faults with a load, and the settings with ones that are close to the defaults. */
function withLoad(config: Config, rng: Rng): Config {
  const load = rng.pick<LoadKind>(['slowApply', 'slowApply', 'slowLink', 'stalledDisk'])
  const { leases } = config.node
  return {
    ...config,
    voters: rng.pick([3, 3, 5]),
    isNamed: true,
    faults: zeroRates(faultSpecs),
    load,
    applyMs: load === 'slowApply' ? rng.pick([20, 40]) : 0,
    machineMs: 0.1,
    segmentSize: 2 ** 18,
    fifo: true,
    maxMessageBytes: 2 ** 30,
    maxDataBytes: null,
    limits: { ...defaultLimits, maxUnwrittenBytes: 50_000 },
    node: { heartbeatIntervalMs: 100, electionTimeoutMs: 1_000, timeoutMs: 3_000, leases, autopilot: false },
  }
}
