import {
  combineMachines,
  type MachineNode,
  type Machines,
  type MapClient,
  type MapUpdate,
} from 'quorate-raft/machines'
import type { MachineAccess } from '../../src/machines/access.ts'
import { accessMachines } from '../../src/machines/machine-set.ts'
import type { NodeOptions, NodeCluster } from '../support/node-cluster.ts'

const defaultTiming = { electionTimeoutMs: undefined, heartbeatIntervalMs: undefined }

/** Returns the options of nodes that run `machines`. */
export function running(machines: Machines, options: NodeOptions = {}): NodeOptions {
  return { ...options, machine: () => combineMachines(machines) as never }
}

/** For tests in which a delay of a few hundred milliseconds must cause an election. */
export const shortTimeouts = { electionTimeoutMs: 150, heartbeatIntervalMs: 50 }

/**
 * Starts three nodes, of which node 1 leads, and returns a function that gives the machines of a node.
 *
 * The nodes have the default timing of `openNode`. With it, an idle second costs a fraction of the CPU time.
 */
export async function start<M extends Machines>(cluster: NodeCluster, machines: M, options?: NodeOptions) {
  await cluster.bootstrap(3, running(machines, { ...defaultTiming, ...options }))
  return (id: number) => (cluster.node(id) as unknown as MachineNode<M>).machines
}

export function accessOf(cluster: NodeCluster, id: number): MachineAccess {
  return accessMachines(cluster.node(id), cluster.host(id).machine)
}

/** Makes any number of changes, in batches of the largest size that `update` accepts. */
export async function updateAll<Value>(values: MapClient<Value>, updates: MapUpdate<Value>[]): Promise<void> {
  for (let i = 0; i < updates.length; i += 1000) await values.update(updates.slice(i, i + 1000))
}

export async function take<T>(stream: AsyncIterator<T>, count: number): Promise<T[]> {
  const items: T[] = []
  while (items.length < count) items.push((await stream.next()).value as T)
  return items
}

export function aborted({ signal }: { signal: AbortSignal }): Promise<unknown> {
  return new Promise((resolve) => signal.addEventListener('abort', resolve))
}

/** Like `AbortSignal.timeout`, in virtual time. */
export function timeout(cluster: NodeCluster, ms: number): AbortSignal {
  const controller = new AbortController()
  void cluster.sleep(ms).then(() => controller.abort('gave up'))
  return controller.signal
}
