/** The application under test. */

import type { EffectResult } from '../../../src/cluster/api/effects.ts'
import { integrationOf } from '../../../src/cluster/api/integration.ts'
import type { AnyStateMachine, ApplyContext, Codec } from '../../../src/common/api/state-machine.ts'
import { jsonCodec } from '../../../src/common/encoding/codecs.ts'
import { isThenable } from '../../../src/common/time/async.ts'
import { resultOf } from '../../../src/machines/replica/effect.ts'
import type { Rng } from '../common/env/rng.ts'
import type { SimulatedDisk } from './database.ts'
import type { Evaluated } from './machines/evaluations.ts'

/** Encodes the commands and results of the application. */
export const codec: Codec<unknown> = jsonCodec()

/**
 * The argument of a workload. The simulator chooses the node for each call, and whether to use a session and
 * retry. A call may reject with `CommandRejectedError`, `RefusedError` or `OutcomeUnknownError`, which the
 * workload need not catch.
 */
export interface SimulatedClient {
  /** Replicates a command and resolves with its result itself, not with `{ result }`. It takes no options. */
  readonly propose: (command: unknown) => Promise<unknown>
  /** Runs a linearizable query. */
  readonly read: (query: unknown) => Promise<unknown>
  readonly random: Rng
}

export type Machine = AnyStateMachine

export interface Application {
  /**
   * Called at each start of a node. A `DurableStateMachine` opens the database of `disk`, and any other
   * starts empty.
   */
  readonly stateMachine: (disk: SimulatedDisk) => Machine
  /** Like `stateMachine`, for the release with which the nodes start under the fault kind `upgrade`. */
  readonly previous: (disk: SimulatedDisk) => Machine
  /** Returns the data that must be equal on all replicas. Without it, their public fields are compared. */
  readonly state?: (machine: Machine) => unknown
  /** Makes one or a few calls. Each client calls it repeatedly. */
  readonly workload: (client: SimulatedClient) => Promise<void>
  /** In the previous release, throws RefusedError for a command that only the next one would propose. */
  readonly assertKnown?: (command: Uint8Array) => void
  /** Checks the liveness of the application after the faults, on one member of a healed cluster. */
  readonly checkRecovery?: (machine: Machine) => Promise<void>
}

/**
 * Applies a command. A negative id stands for a migration, which the checkers treat like any other change of
 * the state.
 */
export function execute(
  machine: Machine,
  {
    id,
    bytes,
    evaluated,
  }: { readonly id: number; readonly bytes: Uint8Array; readonly evaluated?: Evaluated | undefined },
  context: ApplyContext,
): unknown {
  if (evaluated !== undefined)
    return resultOf(integrationOf(machine).effects?.apply(evaluated.effect, context) as EffectResult)
  if (id >= 0) return machine.apply(codec.decode(bytes), context)
  const pending: unknown = machine.migrate?.(context)
  return isThenable(pending) ? pending.then(() => undefined) : undefined
}
