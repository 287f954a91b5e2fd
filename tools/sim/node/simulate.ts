/** Runs seeds from a test, with the built-in application or with one of its own. */

import type { Machines } from '../../../src/machines/definition.ts'
import { jsonCodec } from '../../../src/node/api/codecs.ts'
import type { Codec, StateMachine } from '../../../src/node/api/state-machine.ts'
import { mix } from '../common/env/rng.ts'
import type { Application, SequentialModel, SimulatedClient } from './application.ts'
import { type Config, type FaultKind, faultKinds, type MachineKind, randomConfig } from './config.ts'
import { builtInApplication } from './counters.ts'
import type { SimulatedDisk } from './database.ts'
import { applicationOf, type MachinesOptions } from './machines/application.ts'
import { run, type RunResult, shrink } from './run.ts'
import type { CallCounts, Failure, Invariant } from './world.ts'

/** Selects the runs. The seed chooses whatever is omitted and has no default. */
export interface RunOptions {
  /** The first seed, by default 1. */
  readonly seed?: number
  /** The number of consecutive seeds, by default 1. */
  readonly runs?: number
  /** The length of the fault phase, by default 10 s. */
  readonly durationMs?: number
  readonly voters?: number
  readonly clients?: number
  readonly faults?: readonly FaultKind[]
  /** The variant of the built-in state machine. */
  readonly machine?: MachineKind | undefined
  /** Individual faults to omit, as listed in `SimulationError.replay`. */
  readonly excludedFaults?: readonly string[]
  /** Whether to search for a smaller failing run before reporting a failure. */
  readonly shrink?: boolean
  /** Receives a line for each fault, election, failed call and log message of a node. */
  readonly log?: (line: string) => void
}

/** An application with a hand-written state machine. `Application` describes the members. */
export interface StateMachineOptions<Machine, Command, Result, Query, QueryResult> {
  readonly stateMachine: (disk: SimulatedDisk) => Machine & StateMachine<Command, Result, Query, QueryResult>
  readonly workload: (client: SimulatedClient<Command, Result, Query, QueryResult>) => unknown
  readonly check?: (stateMachine: Machine) => boolean
  readonly model?: () => NoInfer<SequentialModel<Command, Result, Query, QueryResult>>
  readonly state?: (stateMachine: Machine) => unknown
  readonly resultCodec?: NoInfer<Codec<Result>>
  /** Creates the state machine of the previous release, with which the nodes start. */
  readonly upgradeFrom?: (disk: SimulatedDisk) => StateMachine<never, unknown, never, unknown>
}

/** The totals of all runs. */
interface Summary {
  /** A hash of all messages and their timing. */
  readonly hash: number
  readonly simulatedMs: number
  readonly calls: Readonly<CallCounts>
  /** The number of injected faults by kind. */
  readonly faults: Readonly<Partial<Record<FaultKind, number>>>
}

const maxTimelineLines = 25

/** A run violated an invariant. `cause` is the exception behind the failure, if there was one. */
export class SimulationError extends Error {
  override readonly name = 'SimulationError'
  readonly invariant: Invariant
  /** The options that repeat the failing run. */
  readonly replay: RunOptions

  constructor({ config, failure, timeline, excludedFaults }: RunResult) {
    const { invariant, message, atMs, cause } = failure as Failure
    const { seed, faultPhaseMs: durationMs, voters, clients, machine } = config
    const faults = faultKinds.filter((kind) => config.faults[kind] > 0)
    const excluded = excludedFaults.size > 0 && { excludedFaults: [...excludedFaults] }
    const replay = { seed, runs: 1, durationMs, voters, clients, machine, faults, ...excluded }
    const omitted = timeline.length - maxTimelineLines
    const events = [
      ...(omitted > 0 ? [`(${omitted} earlier events)`] : []),
      ...timeline.slice(-maxTimelineLines),
    ]
    const paragraphs = [
      `Seed ${seed} violated ${invariant} after ${(atMs / 1000).toFixed(3)} s of simulated time: ${message}`,
      events.length === 0 ? 'No fault was injected.' : `Timeline:\n  ${events.join('\n  ')}`,
      `To replay it, pass these options to simulate(): ${JSON.stringify(replay)}`,
    ]
    super(paragraphs.join('\n\n'), { cause })
    this.invariant = invariant
    this.replay = replay
  }
}

/**
 * Simulates the built-in application.
 * @throws SimulationError if a run violates an invariant
 */
export function simulate(options: RunOptions): Promise<Summary> {
  return runSeeds(options, null)
}

export function simulateMachines<M extends Machines>(
  options: RunOptions & MachinesOptions<M>,
): Promise<Summary> {
  return runSeeds(options, applicationOf(options))
}

export function simulateStateMachine<Machine, Command, Result, Query, QueryResult>(
  options: RunOptions & StateMachineOptions<Machine, Command, Result, Query, QueryResult>,
): Promise<Summary> {
  const { stateMachine, workload, check = null, model = null, state = null, upgradeFrom } = options
  const codecs = { command: jsonCodec(), result: options.resultCodec ?? jsonCodec() }
  const previous = upgradeFrom === undefined ? null : { stateMachine: upgradeFrom, state, isOptional: false }
  return runSeeds(options, { stateMachine, workload, check, model, state, codecs, previous } as Application)
}

/** @param custom - `null` for the built-in application */
async function runSeeds(options: RunOptions, custom: Application | null): Promise<Summary> {
  const { seed: first = 1, runs = 1 } = options
  const calls = { succeeded: 0, rejected: 0, refused: 0, unknown: 0 }
  const faults: Partial<Record<FaultKind, number>> = {}
  let hash = 0
  let simulatedMs = 0
  for (let seed = first; seed < first + runs; seed++) {
    const config = configFor(seed, options, custom)
    const app = custom ?? builtInApplication(config)
    const result = await run(config, app, new Set(options.excludedFaults), options.log)
    if (result.failure !== null)
      throw new SimulationError(options.shrink ? await shrink(result, app) : result)
    hash = mix(hash, result.hash)
    simulatedMs += result.simulatedMs
    for (const outcome of ['succeeded', 'rejected', 'refused', 'unknown'] as const)
      calls[outcome] += result.calls[outcome]
    for (const [kind, count] of result.faults) faults[kind] = (faults[kind] ?? 0) + count
  }
  return { hash, simulatedMs, calls, faults }
}

function configFor(seed: number, options: RunOptions, custom: Application | null): Config {
  const config = randomConfig(seed, options.faults, custom === null)
  return {
    ...config,
    // A rollout crashes nodes, so the checks that assume a run without crashes must know of it.
    faults: custom?.previous ? { ...config.faults, upgrade: config.faults.upgrade || 3 } : config.faults,
    faultPhaseMs: options.durationMs ?? config.faultPhaseMs,
    voters: options.voters ?? config.voters,
    clients: options.clients ?? config.clients,
    machine: options.machine ?? config.machine,
  }
}
