/** The application under test. */

import type { Codecs } from '../../../src/node/api/options.ts'
import type { AnyStateMachine, ApplyContext, StateMachine } from '../../../src/node/api/state-machine.ts'
import { resultOf } from '../../../src/machines/effect.ts'
import { type EffectResult, effectsOf } from '../../../src/node/state/effects.ts'
import { isThenable } from '../../../src/node/util/async.ts'
import type { SimulatedDisk } from './database.ts'
import type { Evaluated } from './machines/evaluations.ts'

/** Seeded random choices for a workload. */
export interface WorkloadRandom {
  /** Returns an integer from `low` to `high`, inclusive. */
  between(low: number, high: number): number
  /** Returns an element of a non-empty array. */
  pick<T>(items: readonly T[]): T
}

/**
 * The argument of a workload. The simulator chooses the node for each call, and whether to use a session and retry. A
 * call may reject with `CommandRejectedError`, `RefusedError` or `OutcomeUnknownError`, which the workload need not catch.
 */
export interface SimulatedClient<Command, Result, Query, QueryResult> {
  /** Replicates a command and resolves with its result itself, not with `{ result }`. It takes no options. */
  readonly propose: (command: Command) => Promise<Result>
  /** Runs a linearizable query. */
  readonly read: (query: Query) => Promise<QueryResult>
  /** Waits for `ms` milliseconds of simulated time. */
  readonly sleep: (ms: number) => Promise<void>
  readonly random: WorkloadRandom
}

/** A specification of a state machine: a simple implementation that is never replicated or snapshotted. */
export type SequentialModel<Command, Result, Query, QueryResult> = Pick<
  StateMachine<Command, Result, Query, QueryResult>,
  'apply' | 'query' | 'migrate'
>

export type Machine = AnyStateMachine

/** The parts of an application that differ between its releases. */
export interface Release {
  /** Called at each start of a node. A `DurableStateMachine` opens the database of `disk`, and any other starts empty. */
  readonly stateMachine: (disk: SimulatedDisk) => Machine
  /** Returns the data that must be equal on all replicas. Without it, their public fields are compared. */
  readonly state: ((machine: Machine) => unknown) | null
}

export interface Application extends Release {
  /** Makes one or a few calls. Each client calls it repeatedly. */
  readonly workload: (client: SimulatedClient<unknown, unknown, unknown, unknown>) => unknown
  /** Checks an invariant of the state after each command. */
  readonly check: ((machine: Machine) => boolean) | null
  /** Returns a new model, whose results must equal those of the cluster. Without it, a new state machine is the model. */
  readonly model: (() => SequentialModel<unknown, unknown, unknown, unknown>) | null
  readonly codecs: Codecs<unknown, unknown>
  /** The release to upgrade from. An optional upgrade happens only with the fault kind `upgrade`. */
  readonly previous: (Release & { readonly isOptional: boolean }) | null
  /** In the previous release, throws RefusedError for a command that only the next one would propose. */
  readonly assertKnown?: (command: Uint8Array) => void
  /**
   * Whether the serial model may run the commands and queries of machines again. Those of a test may use any source of
   * randomness, and then give other results.
   */
  readonly isRepeatable?: boolean
  /** Checks the liveness of the application after the faults, on one member of a healed cluster. */
  readonly checkRecovery?: (machine: Machine) => Promise<void>
}

/** Applies a command. A negative id stands for a migration, which the checkers treat like any other change of the state. */
export function execute(
  machine: Pick<Machine, 'apply' | 'migrate'>,
  { codecs }: Application,
  {
    id,
    bytes,
    evaluated,
  }: { readonly id: number; readonly bytes: Uint8Array; readonly evaluated?: Evaluated | undefined },
  context: ApplyContext,
): unknown {
  if (evaluated !== undefined)
    return resultOf(effectsOf(machine)?.apply(evaluated.effect, context) as EffectResult)
  if (id >= 0) return machine.apply(codecs.command.decode(bytes), context)
  const pending: unknown = machine.migrate?.(context)
  return isThenable(pending) ? pending.then(() => undefined) : undefined
}
