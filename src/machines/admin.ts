/** Gives the `quorate` command and clients access to the machines of a member, by their names and without their types. */

import { argumentError, describeValue } from '../core/errors.ts'
import { RefusedError } from '../common/errors.ts'
import type { JobMetrics } from '../node/api/metrics.ts'
import type { VersionRange } from '../common/version-range.ts'
import type { MachineHandle } from './api/call.ts'
import { callMethod, type MachineCallOptions } from './api/client.ts'
import { assertCaller, dataRefusal } from './releases/compatibility.ts'
import type { Instance } from './replica/instance.ts'
import type { MachineStatus } from './replica/status.ts'
import type { TimeSlice } from '../common/time-slice.ts'

export interface MachineInfo {
  readonly name: string
  /** The `kind` of its definition. */
  readonly kind: string | null
}

/** It is a string and not a symbol, because the node and the machines may come from two copies of the package. */
const instancesKey = 'quorate:instances'
const sliceKey = 'quorate:slice'
const statusesKey = 'quorate:statuses'

type Instances = ReadonlyMap<string, Instance>

export function exposeInstances(
  node: MachineHandle,
  instances: Instances,
  slice: TimeSlice,
  statuses: () => MachineStatus[],
): void {
  Object.defineProperty(node, statusesKey, { value: statuses, configurable: true })
  Object.defineProperty(node, instancesKey, { value: instances, configurable: true })
  Object.defineProperty(node, sliceKey, { value: slice, configurable: true })
}

/** Returns no machines for a node that has its own `stateMachine`. */
export function listMachines(node: object): MachineInfo[] {
  return Array.from(instancesOf(node).values(), ({ name, machine }) => ({ name, kind: machine.kind ?? null }))
}

/** Returns the jobs of all schedulers, by this member's state. */
export function listJobs(instances: Iterable<Instance>, now: number, version: number): JobMetrics[] {
  return [...instances].flatMap((instance) => {
    const { name, machine } = instance
    if (machine.kind !== 'scheduler' || !machine.queries.has('metrics')) return []
    const jobs = instance.query('metrics', [now], version) as JobMetrics[]
    return jobs.map((job) => Object.assign(job, { machine: name }))
  })
}

/** Returns the name of the machine whose migration is in progress, as of the applied state. */
export function findMigration(instances: Instances): string | null {
  return [...instances.values()].find(({ rows }) => rows.staged !== null)?.name ?? null
}

/** Includes the machines that have data, but that the member's release lacks. */
export function machineStatuses(node: object): MachineStatus[] {
  return (node as { readonly [statusesKey]?: () => MachineStatus[] })[statusesKey]?.() ?? []
}

/**
 * Runs a command or a query as the application would, so the schemas validate its arguments. It bypasses the machine's `client`.
 * @throws UsageError if there is no such machine, or if it has no such method of the given type
 */
export function callMachine(
  node: object,
  type: 'commands' | 'queries',
  [name, method, ...args]: readonly unknown[],
  options: MachineCallOptions,
): Promise<unknown> {
  const instance = findInstance(node, name)
  const { machine } = instance
  if (!machine[type].has(method as string)) {
    const known = [...machine[type].keys()].join(', ') || 'none'
    const summary = `Cannot call ${describeValue(method)}; the ${type} of ${name as string} are ${known}`
    throw argumentError(summary, '', method)
  }
  return callMethod(instance, node as MachineHandle, method as string, args, options)
}

/**
 * A client may run a later release than its member, so a call that the member does not know can succeed after the rollout.
 * @throws RefusedError unless the member has the machine, and the command or query if one is given
 */
export function assertDefined(node: object, member: string, name: unknown, method: unknown): void {
  const machine = instancesOf(node).get(name as string)?.machine
  const has = (type: 'commands' | 'queries'): boolean => machine?.[type].has(method as string) === true
  if (method === undefined ? machine !== undefined : has('commands') || has('queries')) return
  const what =
    machine === undefined
      ? `machine ${describeValue(name)}`
      : `method ${describeValue(method)} in ${name as string}`
  throw new RefusedError('unknown-command', `The release of node ${member} has no ${what}`)
}

/**
 * Compares a client's definition of a machine with this member's, whose schemas, queries and events the client would use.
 * @throws RefusedError if this release no longer handles the client, or if the data is too old for the client
 */
export function assertServes(node: object, name: unknown, client: VersionRange): void {
  const instance = findInstance(node, name)
  assertCaller(instance, client)
  if (client.minVersion <= instance.machine.minVersion) return
  const refusal = dataRefusal(instance, instance.rows, instance.activeVersion, client.minVersion)
  if (refusal !== null) throw refusal
}

/** Returns the time slice that all watchers of the member share. */
export function timeSliceOf(node: object): TimeSlice {
  return (node as { readonly [sliceKey]: TimeSlice })[sliceKey]
}

/** @throws UsageError if there is no such machine */
export function findInstance(node: object, name: unknown): Instance {
  const instances = instancesOf(node)
  const instance = instances.get(name as string)
  if (instance !== undefined) return instance
  const known = [...instances.keys()].join(', ') || 'none'
  throw argumentError(`No machine is named ${JSON.stringify(name)}; the machines are ${known}`, '', name)
}

export function instancesOf(node: object): Instances {
  return (node as { readonly [instancesKey]?: Instances })[instancesKey] ?? new Map()
}
