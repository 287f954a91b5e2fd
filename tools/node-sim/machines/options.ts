/** The options of `simulate` for machines. */

import { OptionsError } from '../../../src/core/errors.ts'
import type { Machines } from '../../../src/machines/definition.ts'
import { assertKnownOptions } from '../../../src/node/api/options.ts'
import type { Application } from '../application.ts'
import {
  type MachineWorkload,
  type OnNodeStarted,
  type ServingProcess,
  SimulatedMachines,
  type SimulatedMember,
  toWorkload,
} from './simulated-machines.ts'

/** The options of {@link simulate} that describe an application of machines. */
export interface SimulateMachinesOptions<M extends Machines> {
  /** The `machines` option of the nodes. A command or a timer handler that throws fails the run, unless it rejects. */
  readonly machines: M
  /** Makes one or a few calls. See {@link SimulateOptions.workload}. */
  readonly workload: (client: NoInfer<MachineWorkload<M>>) => unknown
  /** Checks an invariant of the states after each command. To fail the run, throw or return `false`. */
  readonly check?:
    | ((states: NoInfer<{ readonly [Name in keyof M]: NonNullable<M[Name]['types']>['state'] }>) => unknown)
    | undefined
  /**
   * Runs the code of one member, such as watchers, locks and jobs, at each start of a node or a replica. An exception fails
   * the run, unless it is that of a failed call.
   */
  readonly onNodeStarted?: ((member: NoInfer<SimulatedMember<M>>) => unknown) | undefined
  /** The machines of the previous release, which runs neither `check` nor `onNodeStarted`. See {@link SimulateOptions.upgradeFrom}. */
  readonly upgradeFrom?: { readonly machines: Machines } | undefined
}

type Release = Pick<Application, 'stateMachine' | 'state'>

/** Returns the equivalent options for a state machine. Other options are passed on. */
export function toStateMachineOptions<M extends Machines>(
  options: Omit<SimulateMachinesOptions<M>, 'onNodeStarted'> & {
    readonly onNodeStarted?: ((member: SimulatedMember<M>, process: ServingProcess) => unknown) | undefined
  },
): Release & Pick<Application, 'workload' | 'check'> & { readonly upgradeFrom: Release | undefined } {
  const { machines, workload, check, onNodeStarted, upgradeFrom, ...rest } = options
  for (const name of ['stateMachine', 'state', 'codecs'])
    if (name in rest) throw new OptionsError(name, 'omitted with `machines`', undefined)
  for (const [name, value] of Object.entries<unknown>({ workload, check, onNodeStarted }))
    if (typeof value !== 'function' && (value !== undefined || name === 'workload'))
      throw new OptionsError(name, 'a function', value)
  if (upgradeFrom !== undefined) assertKnownOptions('upgradeFrom', upgradeFrom, ['machines'])
  return {
    ...rest,
    ...toRelease(machines, onNodeStarted as OnNodeStarted | undefined),
    workload: (client) => workload(toWorkload(machines, client)),
    check: (stateMachine) => check?.((stateMachine as SimulatedMachines).states() as never),
    upgradeFrom: upgradeFrom && toRelease(upgradeFrom.machines),
  }
}

function toRelease(machines: Machines, onNodeStarted?: OnNodeStarted): Release {
  // Invalid machines are reported before the first run.
  void new SimulatedMachines(machines)
  return {
    stateMachine: () => new SimulatedMachines(machines, onNodeStarted),
    state: (stateMachine) => (stateMachine as SimulatedMachines).replicatedData(),
  }
}
