import { RaftError, type RaftErrorCode } from '../../../src/base/errors.ts'
import { checkLinearizability } from '../../chaos/linearizability/check.ts'
import type { SimConfig } from './config.ts'
import type { Operation } from './env/clients.ts'
import { type FaultKind, faultKinds } from './faults/faults.ts'
import { toHistory } from './history.ts'
import { RecoveryPhase } from './recovery-phase.ts'
import { Simulation, type SimulationOptions } from './simulation.ts'
import { type Invariant, Violation } from './world.ts'

/** The reason that a run failed. */
interface Failure {
  /** The violated invariant. For an exception, its Raft error code or `UnexpectedError`. */
  readonly invariant: Invariant | RaftErrorCode | 'UnexpectedError'
  readonly message: string
  /** Simulated milliseconds since the start. */
  readonly atMs: number
  /** The stack trace of the failed check. */
  readonly stack: string
}

/** The result of {@link simulateRawNode}. */
export interface SimResult {
  readonly config: SimConfig
  /** Null if every invariant held. */
  readonly failure: Failure | null
  /** A hash of the trace. Identical runs have identical hashes. */
  readonly hash: string
  readonly simulatedMs: number
  /** The number of scheduler steps, such as ticks, message deliveries and I/O completions. */
  readonly steps: number
  /** The number of trace events that went into `hash`. */
  readonly traceEvents: number
  /** The number of steps that produced at least one trace event. */
  readonly tracedSteps: number
  /** The highest committed index. */
  readonly commits: number
  readonly elections: number
  readonly operations: number
  /** The number of injected faults by kind. */
  readonly faults: Readonly<Record<FaultKind, number>>
  /** How often each coverage point was reached. */
  readonly coverage: ReadonlyMap<string, number>
  readonly exemptions: ReadonlySet<string>
  readonly history: readonly Operation[]
  /** The names of the injected faults. Empty unless `recordFaults` is set. */
  readonly faultNames: readonly string[]
}

/**
 * Runs a simulation: a fault phase, a recovery phase and a linearizability check of the client history.
 * A violation is returned in `failure`, not thrown.
 */
export function simulateRawNode(config: SimConfig, options: SimulationOptions = {}): SimResult {
  const sim = new Simulation(config, options)
  const failure = catchFailure(sim, () => {
    sim.start()
    sim.run(config.faultPhaseMs)
    new RecoveryPhase(sim).run()
    if (sim.isChecked) checkHistory(sim)
  })
  const { recorder, oracle, scheduler, faults } = sim
  return {
    config,
    failure,
    hash: recorder.hash,
    simulatedMs: Math.floor(scheduler.now / 1000),
    steps: scheduler.steps,
    traceEvents: recorder.count,
    tracedSteps: recorder.tracedSteps,
    commits: oracle.ledger.committed,
    elections: sim.coverage.get('leader elected') ?? 0,
    operations: sim.history.length,
    faults: Object.fromEntries(faultKinds.map((kind) => [kind, faults.counts.get(kind) ?? 0])) as Record<
      FaultKind,
      number
    >,
    coverage: sim.coverage,
    exemptions: sim.exemptions,
    history: sim.history,
    faultNames: sim.faults.injected,
  }
}

function catchFailure(sim: Simulation, run: () => void): Failure | null {
  try {
    run()
    return null
  } catch (error) {
    const atMs = Math.floor(sim.scheduler.now / 1000)
    if (error instanceof Violation)
      return { invariant: error.invariant, message: error.message, atMs, stack: error.stack ?? '' }
    const message = error instanceof Error ? error.message : String(error)
    const invariant = error instanceof RaftError ? error.code : 'UnexpectedError'
    return { invariant, message, atMs, stack: error instanceof Error ? (error.stack ?? '') : '' }
  }
}

/** Search steps per key after which the linearizability check is inconclusive. */
const budget = 100_000

/** Fails the run if the client history is not linearizable. */
export function checkHistory(sim: Simulation): void {
  const { violations, unknownKeys } = checkLinearizability(toHistory(sim.history), { budget })
  if (violations[0] !== undefined) sim.violated('Linearizability', violations[0].text)
  if (unknownKeys.length > 0) sim.exempt('linearizability check inconclusive')
}
