/** Turns a set of machines into an application. */

import type { Machines } from '../../../../src/machines/definition.ts'
import { jsonCodec } from '../../../../src/node/api/codecs.ts'
import type { Application, Release } from '../application.ts'
import {
  type MachineWorkload,
  type OnNodeStarted,
  type ServingProcess,
  SimulatedMachines,
  type SimulatedMember,
  toWorkload,
} from './simulated-machines.ts'

export interface MachinesOptions<M extends Machines> {
  /** A command or a timer handler that throws fails the run, unless it rejects. */
  readonly machines: M
  readonly workload: (client: NoInfer<MachineWorkload<M>>) => unknown
  /** Checks an invariant of the states after each command. */
  readonly check?: (
    states: NoInfer<{ readonly [Name in keyof M]: NonNullable<M[Name]['types']>['state'] }>,
  ) => boolean
  /**
   * Runs the code of one member, such as watchers, locks and jobs, at each start of a node. An exception fails the run,
   * unless it is that of a failed call.
   */
  readonly onNodeStarted?: (member: NoInfer<SimulatedMember<M>>, process: ServingProcess) => unknown
  /** The machines of the previous release, which runs neither `check` nor `onNodeStarted`. */
  readonly upgradeFrom?: Machines
}

export function applicationOf<M extends Machines>(options: MachinesOptions<M>): Application {
  const { machines, workload, check, onNodeStarted, upgradeFrom } = options
  return {
    ...releaseOf(machines, onNodeStarted as OnNodeStarted | undefined),
    workload: (client) => workload(toWorkload(machines, client)),
    check: check === undefined ? null : (machine) => check((machine as SimulatedMachines).states() as never),
    model: null,
    codecs: { command: jsonCodec(), result: jsonCodec() },
    previous: upgradeFrom === undefined ? null : { ...releaseOf(upgradeFrom), isOptional: false },
  }
}

export function releaseOf(machines: Machines, onNodeStarted?: OnNodeStarted): Release {
  return {
    stateMachine: () => new SimulatedMachines(machines, onNodeStarted),
    state: (stateMachine) => (stateMachine as SimulatedMachines).replicatedData(),
  }
}
