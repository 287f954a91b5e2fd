/** Runs one test of a machine's behavior through the leader, through a follower and through a client. */

import type { MachineClients, MachineNode, Machines } from 'quorate-raft/machines'
import { test } from 'vitest'
import type { VirtualClock } from '../../tools/sim/common/env/virtual-clock.ts'
import { connectTo } from '../client/cluster.ts'
import { NodeCluster, type NodeOptions } from '../support/node-cluster.ts'
import { start } from './cluster.ts'

export type CallerKind = 'leader' | 'follower' | 'client'

/** A process that calls machines: a member or a client. */
export interface Caller<M extends Machines> {
  readonly name: string
  readonly machines: MachineClients<M>
  readonly clock: VirtualClock
  readonly warnings: readonly string[]
  /** The host of the member, or the host to which the client connects first. */
  readonly host: number
  /** Cuts the process off from all other processes. */
  isolate(): void
  heal(): void
  crash(): void
  /** Calls `node.stop` or `client.close`. */
  stop(options?: { readonly timeoutMs?: number }): Promise<void>
}

/**
 * Starts three members, of which node 1 leads, and returns three callers. The first caller has the test's
 * kind. The other two are also clients if the first is a client, and are the remaining members otherwise.
 */
export type StartCallers = <M extends Machines>(
  machines: M,
  options?: NodeOptions,
) => Promise<[Caller<M>, Caller<M>, Caller<M>]>

/** The one-way delay between a client and the members, which are 1 ms apart. */
export const clientLatencyMs = 10

/** The default `ttlMs`, and a `ttlMs` that a user has raised. */
export const leaseTimes = [10_000, 600_000]

/** Several long leases. */
const limitMs = 3_600_000

/** Like `clusterTest`, but defines a test for each kind of caller. */
export function callerTest(
  title: string,
  body: (cluster: NodeCluster, start: StartCallers, kind: CallerKind) => Promise<void>,
): void {
  for (const kind of ['leader', 'follower', 'client'] as const) {
    test(`${title} (${kind})`, () => {
      const cluster = new NodeCluster()
      return cluster.run(() => body(cluster, startCallers(cluster, kind), kind), limitMs)
    })
  }
}

export function startCallers(cluster: NodeCluster, kind: CallerKind): StartCallers {
  return async (machines, options) => {
    await start(cluster, machines, options)
    const [first, third] = kind === 'leader' ? [1, 2] : [2, 1]
    const create = (host: number) =>
      kind === 'client'
        ? clientCaller(cluster, machines, host, options?.timeoutMs)
        : memberCaller<typeof machines>(cluster, host)
    return [await create(first), await create(3), await create(third)]
  }
}

/** The result also represents the member after a restart. */
export function memberCaller<M extends Machines>(cluster: NodeCluster, host: number): Caller<M> {
  return {
    name: `n${host}`,
    host,
    get machines() {
      return (cluster.node(host) as unknown as MachineNode<M>).machines
    },
    get clock() {
      return cluster.host(host).clock
    },
    get warnings() {
      return cluster.host(host).warnings
    },
    isolate: () => cluster.partition([host], otherHosts(host)),
    heal: () => cluster.network.heal(),
    crash: () => cluster.crash(host),
    stop: (options) => cluster.node(host).stop(options),
  }
}

async function clientCaller<M extends Machines>(
  cluster: NodeCluster,
  machines: M,
  host: number,
  timeoutMs: number | undefined,
): Promise<Caller<M>> {
  const name = `client-${host}`
  const { client, network, clock, warnings } = await connectTo(
    cluster,
    machines,
    [host, ...otherHosts(host)],
    name,
    timeoutMs,
  )
  let isIsolated = false
  network.route = () => (isIsolated ? 'cut' : clientLatencyMs)
  return {
    name,
    host,
    machines: client.machines,
    clock,
    warnings,
    isolate: () => void (isIsolated = true),
    heal: () => void (isIsolated = false),
    crash: () => clock.crash(),
    stop: (options) => client.close(options),
  }
}

function otherHosts(host: number): number[] {
  return [1, 2, 3].filter((other) => other !== host)
}
