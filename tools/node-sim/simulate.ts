/** The public entry point of the full-stack simulator. */

import { OptionsError, RaftError } from '../../src/core/errors.ts'
import { assertInteger, isObject, withDefaults } from '../../src/core/validate.ts'
import type { Machines } from '../../src/machines/definition.ts'
import { assertKnownOptions, resolveCodecs } from '../../src/node/api/options.ts'
import type { Codec, StateMachine } from '../../src/node/api/state-machine.ts'
import { mix } from '../sim-common/env/rng.ts'
import type { Application, SequentialModel, SimulatedClient } from './application.ts'
import {
  type Config,
  type FaultKind,
  faultKinds,
  type MachineKind,
  machineKinds,
  randomConfig,
} from './config.ts'
import { builtInApplication } from './counters.ts'
import type { SimulatedDisk } from './database.ts'
import { type SimulateMachinesOptions, toStateMachineOptions } from './machines/options.ts'
import { run, type RunResult, shrink } from './run.ts'
import type { CallCounts, Failure, Invariant } from './world.ts'

/** The options of {@link simulate} that select the runs. */
export interface RunOptions {
  /**
   * An integer from 0 to 2^32 - 1. It determines the size of the cluster, the node options, the faults and all timing.
   * @defaultValue 1
   */
  readonly seed?: number | undefined
  /**
   * The number of runs, with consecutive seeds.
   * @defaultValue 1
   */
  readonly runs?: number | undefined
  /**
   * Simulated milliseconds during which faults are injected.
   * @defaultValue 10_000
   */
  readonly durationMs?: number | undefined
  /**
   * The number of initial members, from 1 to 7.
   * @defaultValue 1 to 5, chosen by the seed
   */
  readonly voters?: number | undefined
  /**
   * The number of concurrent clients, at least 1.
   * @defaultValue 2 to 8, chosen by the seed
   */
  readonly clients?: number | undefined
  /**
   * The kinds of faults to inject.
   * @defaultValue about half of {@link faultKinds}, chosen by the seed
   */
  readonly faults?: readonly FaultKind[] | undefined
  /**
   * The variant of the built-in state machine. It has no effect with `stateMachine`.
   * @defaultValue chosen by the seed
   */
  readonly machine?: MachineKind | undefined
  /** Individual faults to omit, as listed in {@link SimulationError.replay}. */
  readonly excludedFaults?: readonly string[] | undefined
}

/** Options of {@link simulate}. */
export interface SimulateOptions<
  Machine,
  Command,
  Result,
  Query,
  QueryResult,
  Previous = unknown,
> extends RunOptions {
  /**
   * Returns a new state machine. It is called at each start of a node. A `DurableStateMachine` opens the database of
   * `disk`; any other starts empty. Methods may be async, but must not wait for real timers or I/O.
   * @defaultValue a set of counters
   */
  readonly stateMachine?:
    | ((disk: SimulatedDisk) => Machine & StateMachine<Command, Result, Query, QueryResult>)
    | undefined
  /**
   * Makes one or a few calls. Each client calls it repeatedly. Required with `stateMachine`. Any exception other than
   * `CommandRejectedError`, `RefusedError` and `OutcomeUnknownError` fails the run.
   */
  readonly workload?: ((client: SimulatedClient<Command, Result, Query, QueryResult>) => unknown) | undefined
  /** Checks an invariant of the state after each command. To fail the run, throw or return `false`. */
  readonly check?: ((stateMachine: Machine) => unknown) | undefined
  /**
   * Returns a new model, whose results must equal those of the cluster. Without `query`, only commands are compared.
   * @defaultValue `stateMachine`
   */
  readonly model?: (() => NoInfer<SequentialModel<Command, Result, Query, QueryResult>>) | undefined
  /**
   * Returns the data that must be equal on all replicas. Use it to exclude caches, or to include data in closures.
   * @defaultValue the public fields of the state machine, and also its snapshot if it has private fields or no public ones
   */
  readonly state?: ((stateMachine: Machine) => unknown) | undefined
  /** The `codecs` option of the nodes. */
  readonly codecs?:
    | NoInfer<{ readonly command?: Codec<Command>; readonly result?: Codec<Result> }>
    | undefined
  /**
   * The previous release of the application. The nodes start with it, are upgraded to `stateMachine` one by one, and are rolled
   * back by the fault kind `rollback`. A node that runs it refuses the workload's commands that need a later version.
   * `check` does not run on it, and its `codecs` default to those above.
   */
  readonly upgradeFrom?:
    | {
        /** Creates the state machine of the earlier version. */
        readonly stateMachine: (
          disk: SimulatedDisk,
        ) => Previous & StateMachine<never, unknown, never, unknown>
        /** Like {@link SimulateOptions.state}, for the earlier version. */
        readonly state?: ((stateMachine: Previous) => unknown) | undefined
        readonly codecs?: { readonly command?: Codec<unknown>; readonly result?: Codec<unknown> } | undefined
      }
    | undefined
  /**
   * Whether to search for a shorter run with fewer faults before reporting a failure.
   * @defaultValue true
   */
  readonly shrink?: boolean | undefined
  /** Receives a line for each fault, election, failed call and log message of a node. */
  readonly log?: ((line: string) => void) | undefined
}

/** The totals of the runs of {@link simulate}. */
export interface SimulationSummary {
  /** A hash of all messages and their timing. It is the same whenever the options and the code are. */
  readonly hash: string
  readonly simulatedMs: number
  /** The calls of `propose` and `read` by outcome. */
  readonly calls: Readonly<CallCounts>
  /** The number of injected faults by kind. */
  readonly faults: Readonly<Partial<Record<FaultKind, number>>>
}

const maxTimelineLines = 25

/** A run violated an invariant (`ERR_SIMULATION`). `cause` is the exception behind the failure, if there was one. */
export class SimulationError extends RaftError {
  static override readonly name = 'SimulationError'
  readonly invariant: Invariant
  /** The options that repeat the failing run, in its shrunk form. */
  readonly replay: RunOptions

  /** @internal */
  constructor({ config, failure, timeline, excludedFaults }: RunResult, isBuiltIn: boolean) {
    const { invariant, message, atMs, cause } = failure as Failure
    const { seed, faultPhaseMs: durationMs, voters, clients, machine } = config
    const faults = faultKinds.filter((kind) => config.faults[kind] > 0)
    const excluded = excludedFaults.size > 0 && { excludedFaults: [...excludedFaults] }
    const replay = {
      seed,
      runs: 1,
      durationMs,
      voters,
      clients,
      ...(isBuiltIn && { machine }),
      faults,
      ...excluded,
    }
    const omitted = timeline.length - maxTimelineLines
    const events = [
      ...(omitted > 0 ? [`(${omitted} earlier events)`] : []),
      ...timeline.slice(-maxTimelineLines),
    ]
    // These two name no property of the cluster, and the message says what failed.
    const isGeneric = invariant === 'UnexpectedError' || invariant === 'ApplicationCheck'
    const summary = `Seed ${seed} ${isGeneric ? 'failed' : `violated ${invariant}`} after ${(atMs / 1000).toFixed(3)} s of simulated time`
    const fix = `To replay it, add these options (\`log: console.log\` shows details): ${JSON.stringify(replay)}`
    super('ERR_SIMULATION', summary, fix, replay, cause)
    const timelineReport =
      events.length === 0 ? 'No fault was injected.' : `Timeline:\n  ${events.join('\n  ')}`
    const report = `${summary}: ${message}\n\n${timelineReport}\n\n${fix}`
    // The stack trace begins with a copy of the message.
    if (this.stack !== undefined) this.stack = this.stack.replace(this.message, () => report)
    this.message = report
    this.invariant = invariant
    this.replay = replay
  }
}

/**
 * Simulates a cluster whose nodes have `machines`, with the faults and checks that the next signature describes.
 * @experimental
 */
export function simulate<M extends Machines>(
  options: SimulateMachinesOptions<M> &
    RunOptions &
    Pick<SimulateOptions<never, never, never, never, never>, 'shrink' | 'log'>,
): Promise<SimulationSummary>
/**
 * Runs a cluster of real `RaftNode`s, each with a real `WalStorage`, on a simulated network, disks and clocks. It injects
 * faults and operator mistakes while clients run the workload. It then heals the cluster, which must recover.
 *
 * It checks that replicas stay equal, that snapshots are complete, that the calls are linearizable, and the invariants of
 * Raft. A run takes a fraction of a second, and the same options always produce the same run.
 *
 * @throws SimulationError if a run violates an invariant
 * @throws OptionsError if an option is unknown or invalid, or the workload makes no calls
 * @example
 * ```ts
 * import { simulate } from 'quorate/sim'
 *
 * class Accounts {
 *   balances = { ann: 100, bob: 100 }
 *   apply(amount: number) {
 *     this.balances.ann -= amount
 *     this.balances.bob += amount
 *   }
 *   snapshot() {
 *     return Buffer.from(JSON.stringify(this.balances))
 *   }
 *   restore(bytes: Uint8Array) {
 *     this.balances = JSON.parse(Buffer.from(bytes).toString())
 *   }
 * }
 *
 * await simulate({
 *   runs: 20,
 *   stateMachine: () => new Accounts(),
 *   workload: ({ propose, random }) => propose(random.between(-50, 50)),
 *   check: ({ balances }) => balances.ann + balances.bob === 200,
 * })
 * ```
 * @experimental
 */
export function simulate<Machine, Command, Result, Query = void, QueryResult = never, Previous = unknown>(
  options?: SimulateOptions<Machine, Command, Result, Query, QueryResult, Previous>,
): Promise<SimulationSummary>
export async function simulate(input: unknown = {}): Promise<SimulationSummary> {
  const hasMachines = isObject(input) && 'machines' in input
  const options = (
    hasMachines ? toStateMachineOptions(input as SimulateMachinesOptions<Machines>) : input
  ) as AnyOptions
  const resolved = resolveOptions(options)
  const isBuiltIn = resolved.stateMachine === null
  const calls = { succeeded: 0, rejected: 0, refused: 0, unknown: 0 }
  const faults: Partial<Record<FaultKind, number>> = {}
  let hash = 0
  let simulatedMs = 0
  for (let seed = resolved.seed; seed < resolved.seed + resolved.runs; seed++) {
    const config = configFor(seed, resolved)
    const app = applicationFor(config, resolved)
    const result = await run(config, app, new Set(resolved.excludedFaults), resolved.log)
    if (result.failure !== null)
      throw new SimulationError(resolved.shrink ? await shrink(result, app) : result, isBuiltIn)
    hash = mix(hash, result.hash)
    simulatedMs += result.simulatedMs
    for (const outcome of ['succeeded', 'rejected', 'refused', 'unknown'] as const)
      calls[outcome] += result.calls[outcome]
    for (const [kind, count] of result.faults) faults[kind] = (faults[kind] ?? 0) + count
  }
  if (Object.values(calls).every((count) => count === 0))
    throw new OptionsError(
      'workload',
      'a function that calls `propose` or `read`',
      options.workload,
      'It made no calls in any run',
    )
  return { hash: (hash >>> 0).toString(16).padStart(8, '0'), simulatedMs, calls, faults }
}

type AnyOptions = SimulateOptions<unknown, unknown, unknown, unknown, unknown>
type Resolved = ReturnType<typeof resolveOptions>

function resolveOptions(input: AnyOptions) {
  const options = withDefaults(input, () => ({
    seed: 1,
    runs: 1,
    durationMs: 10_000,
    voters: null,
    clients: null,
    machine: null,
    faults: null,
    excludedFaults: [] as readonly string[],
    stateMachine: null,
    workload: null,
    check: null,
    model: null,
    state: null,
    codecs: {},
    upgradeFrom: null,
    shrink: true,
    log: null,
  }))
  const { seed, voters, faults, excludedFaults, stateMachine } = options
  assertInteger('seed', seed, 0)
  assertInteger('runs', options.runs, 1)
  assertInteger('durationMs', options.durationMs, 0)
  assertInteger('voters', voters ?? 1, 1)
  assertInteger('clients', options.clients ?? 1, 1)
  if (seed >= 2 ** 32) throw new OptionsError('seed', 'less than 2^32', seed)
  if ((voters ?? 1) > 7) throw new OptionsError('voters', 'at most 7', voters)
  if (options.machine !== null && !machineKinds.includes(options.machine))
    throw new OptionsError('machine', `one of ${machineKinds.join(', ')}`, options.machine)
  for (const kind of Array.isArray(faults) ? faults : faults === null ? [] : [undefined])
    if (!faultKinds.includes(kind as FaultKind))
      throw new OptionsError('faults', `an array of ${faultKinds.join(', ')}`, kind ?? faults)
  if (!Array.isArray(excludedFaults)) throw new OptionsError('excludedFaults', 'an array', excludedFaults)
  for (const name of ['stateMachine', 'workload', 'check', 'model', 'state', 'log'] as const)
    if (options[name] !== null && typeof options[name] !== 'function')
      throw new OptionsError(name, 'a function', options[name])
  if (stateMachine !== null && options.workload === null)
    throw new OptionsError('workload', 'a function', undefined, 'Pass a workload for your state machine')
  for (const name of ['workload', 'check', 'model', 'state', 'codecs', 'upgradeFrom'] as const)
    if (stateMachine === null && input[name] !== undefined)
      throw new OptionsError('stateMachine', 'a function', undefined, `Pass it together with \`${name}\``)
  const codecs = resolveCodecs(options.codecs)
  return {
    ...options,
    codecs,
    previous: options.upgradeFrom === null ? null : resolvePrevious(options.upgradeFrom, codecs),
  }
}

function resolvePrevious(
  input: NonNullable<AnyOptions['upgradeFrom']>,
  codecs: Application['codecs'],
): Application['previous'] {
  assertKnownOptions('upgradeFrom', input, ['stateMachine', 'state', 'codecs'])
  const { stateMachine, state = null } = input
  if (typeof stateMachine !== 'function')
    throw new OptionsError('upgradeFrom.stateMachine', 'a function', stateMachine)
  if (state !== null && typeof state !== 'function')
    throw new OptionsError('upgradeFrom.state', 'a function', state)
  return { stateMachine, state, codecs: resolveCodecs({ ...codecs, ...input.codecs }), isOptional: false }
}

function configFor(
  seed: number,
  { faults, voters, clients, machine, durationMs, stateMachine, previous }: Resolved,
): Config {
  const config = randomConfig(seed, faults, stateMachine === null)
  return {
    ...config,
    // A rollout crashes nodes, so the checks that assume a run without crashes must know of it.
    faults: previous === null ? config.faults : { ...config.faults, upgrade: config.faults.upgrade || 3 },
    faultPhaseMs: durationMs,
    voters: voters ?? config.voters,
    clients: clients ?? config.clients,
    machine: machine ?? config.machine,
  }
}

function applicationFor(
  config: Config,
  { stateMachine, workload, check, model, state, codecs, previous }: Resolved,
): Application {
  if (stateMachine === null || workload === null) return builtInApplication(config)
  // Replicas that share an object would be reported as not deterministic.
  let last: unknown
  const create: Application['stateMachine'] = (disk) => {
    const machine = stateMachine(disk)
    if (machine === last)
      throw new OptionsError('stateMachine', 'a function that returns a new object at each call', machine)
    last = machine
    return machine
  }
  return { stateMachine: create, workload, check, model, state, codecs, previous }
}
