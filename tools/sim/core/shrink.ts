import { Rng } from '../common/env/rng.ts'
import { type Reduction, Shrinker } from '../common/shrinker.ts'
import { type SimConfig, randomVariation } from './config.ts'
import { type SimResult, simulateRawNode } from './simulate.ts'

/** The smallest failing run that {@link shrink} found. */
interface ShrinkResult {
  readonly config: SimConfig
  /** The faults to suppress. Pass them to `simulateRawNode` with `config` to reproduce the run. */
  readonly excludedFaults: ReadonlySet<string>
  readonly result: SimResult
  /** The number of runs tried. */
  readonly runs: number
}

/** The maximum number of scheduler steps over all runs, which bounds the running time. */
const maxSteps = 4_000_000

/**
 * Searches for a smaller run that violates the same invariant. It reduces time, nodes, clients and fault
 * kinds, tries other seeds and options, then excludes individual faults. A candidate is aborted once its
 * trace is too long to be an improvement.
 */
export function shrink(result: SimResult, maxRuns = 20_000): ShrinkResult {
  const shrinker = new Shrinker(result, maxRuns, maxSteps)
  const candidates = reductions(shrinker)
  for (let next = candidates.next(); next.done !== true;) {
    const { config, excludedFaults, mustBeShorter } = next.value
    const { best } = shrinker
    // Accept a slightly longer trace in exchange for a simpler configuration.
    const maxTraceEvents = mustBeShorter ? best.traceEvents - 1 : Math.floor(1.1 * best.traceEvents)
    next = candidates.next(simulateRawNode(config, { excludedFaults, recordFaults: true, maxTraceEvents }))
  }
  const { best, excludedFaults, runs } = shrinker
  return { config: best.config, excludedFaults, result: best, runs }
}

/** The number of seeds to try between simplification passes. */
const seedsPerRound = 200

function* reductions(shrinker: Shrinker<SimResult>): Reduction<SimResult> {
  // Repeat the original run to record the names of its faults.
  yield* shrinker.try({})
  yield* simplify(shrinker)
  let seed = 0
  // Reserve a quarter of the budget for excluding individual faults.
  for (let failedRounds = 0; failedRounds < 10 && shrinker.budgetUsed < 0.75; failedRounds++) {
    const before = shrinker.accepted
    for (let i = 0; i < seedsPerRound; i++) yield* trySeed(shrinker, ++seed)
    if (shrinker.accepted === before) continue
    yield* simplify(shrinker)
    failedRounds = 0
  }
  yield* shrinker.excludeFaults()
  yield* shrinker.shortenFaultPhase()
}

/** Applies all reductions until none succeeds, since one reduction can enable another. */
function* simplify(shrinker: Shrinker<SimResult>): Reduction<SimResult> {
  if (shrinker.best.config.contactLeaderless) yield* shrinker.try({ contactLeaderless: false })
  for (let before = -1; before !== shrinker.accepted;) {
    before = shrinker.accepted
    yield* shrinker.shortenFaultPhase()
    yield* shortenRecovery(shrinker)
    yield* shrinker.disableFaultKinds()
    yield* shrinker.reduce('learners', 0)
    yield* shrinker.reduce('voters', 1)
    yield* shrinker.reduce('clients', 0)
    yield* shrinker.reduce('keys', 1)
    yield* shrinker.reduce('padding', 0)
    yield* simplifyOptions(shrinker)
    yield* reduceTraffic(shrinker)
  }
}

/** Tries another seed, possibly with a random change. Fault names depend on the seed, so none is excluded. */
function* trySeed(shrinker: Shrinker<SimResult>, seed: number): Reduction<SimResult> {
  const rng = new Rng(seed).fork('variation')
  const change = rng.below(2) === 0 ? {} : randomVariation(shrinker.best.config, rng)
  yield* shrinker.try({ ...change, seed }, true, new Set())
}

/** Disables recovery scenarios that the failure does not need. */
function* shortenRecovery(shrinker: Shrinker<SimResult>): Reduction<SimResult> {
  const none = { bareQuorum: false, partialConfChanges: 0, toOneVoter: false }
  for (const name of ['bareQuorum', 'partialConfChanges', 'toOneVoter'] as const) {
    const { recovery } = shrinker.best.config
    if (recovery[name] !== none[name]) yield* shrinker.try({ recovery: { ...recovery, [name]: none[name] } })
  }
  const { recovery } = shrinker.best.config
  if (recovery.partialConfChanges > 1)
    yield* shrinker.try({ recovery: { ...recovery, partialConfChanges: 1 } })
}

/** Resets options that the failure does not need to their simplest values. */
function* simplifyOptions(shrinker: Shrinker<SimResult>): Reduction<SimResult> {
  const simplest = {
    asyncStorageWrites: false,
    disableProposalForwarding: false,
    disableConfChangeValidation: false,
    readOnly: 'safe',
    maxSizePerMsg: 1 << 20,
    maxCommittedSizePerReady: 1 << 24,
    maxUncommittedSize: Infinity,
    maxInflightMsgs: 256,
    maxInflightBytes: Infinity,
  } as const
  for (const [name, value] of Object.entries(simplest)) {
    const { raft } = shrinker.best.config
    if (raft[name as keyof typeof simplest] !== value)
      yield* shrinker.try({ raft: { ...raft, [name]: value } })
  }
  if (shrinker.best.config.durableMachine) yield* shrinker.try({ durableMachine: false })
  if (shrinker.best.config.priorities.length > 0) yield* shrinker.try({ priorities: [] })
  for (const thinkMs of [1000, 400])
    if (shrinker.best.config.thinkMs < thinkMs) yield* shrinker.try({ thinkMs })
}

/** Reduces heartbeats and delays to shorten the trace. */
function* reduceTraffic(shrinker: Shrinker<SimResult>): Reduction<SimResult> {
  const { raft, minDelayMs, meanDelayMs } = shrinker.best.config
  const heartbeatTick = raft.electionTick - 1
  if (raft.heartbeatTick < heartbeatTick) yield* shrinker.try({ raft: { ...raft, heartbeatTick } }, true)
  if (minDelayMs + meanDelayMs > 2) yield* shrinker.try({ minDelayMs: 1, meanDelayMs: 1 }, true)
}
