/** Clients of a cluster on virtual time. */

import { seededRandom } from 'quorate-raft'
import type { MachineNode, Machines } from 'quorate-raft/machines'
import { startClient } from '../../src/client/client.ts'
import { defaultLimits } from '../../src/cluster/api/internals.ts'
import { ClientNetwork, type Server } from '../../tools/sim/node/machines/client-network.ts'
import { accessOf } from '../machines/cluster.ts'
import type { NodeCluster } from '../support/node-cluster.ts'

const clientsOf = new WeakMap<object, Set<object>>()

export function serverOf(cluster: NodeCluster, id: number, version = 1): Server {
  const node = cluster.node(id) as unknown as MachineNode<Machines>
  const { clock, logs } = cluster.host(id)
  const log = (level: 'info' | 'warn' | 'error', message: string, fields = {}): boolean =>
    logs.push({ level, message, fields }) > 0
  const config = { clock, log, version, maxCommandBytes: 2 ** 20, limits: defaultLimits }
  const clients = clientsOf.get(node) ?? new Set()
  clientsOf.set(node, clients)
  return { clock, member: { machines: accessOf(cluster, id), node, config, clients } }
}

/** Connects a client to the first of `ids`. It can reach the others afterwards. */
export async function connectTo<M extends Machines>(
  cluster: NodeCluster,
  machines: M,
  ids = [2, 1, 3],
  name = 'script',
  timeoutMs = 10_000,
) {
  const clock = cluster.time.createClock()
  const reach = { ids: ids.slice(0, 1) }
  const servers = () => new Map(reach.ids.map((id) => [`host-${id}`, serverOf(cluster, id)]))
  const network = new ClientNetwork(cluster.time, clock, servers)
  const warnings: string[] = []
  const log = (level: string, message: string): boolean => level === 'info' || warnings.push(message) > 0
  const options = {
    name,
    machines,
    transport: network,
    clock,
    random: seededRandom(Math.round(cluster.time.now)),
    log,
    timeoutMs,
  }
  const client = await startClient(options)
  reach.ids = ids
  return { client, machines: client.machines, network, clock, reach, warnings }
}

/** Breaks the connection in place of the response to the next command, and calls `then`. */
export function loseNextResult(network: ClientNetwork, then = (): void => {}): void {
  let id: string | undefined
  network.route = (message, direction) => {
    if (message.includes('"type":"command"')) id ??= /"id":\d+/.exec(message)?.[0]
    if (direction === 'request' || !message.includes(`${id},`)) return 1
    network.route = () => 1
    then()
    return 'cut'
  }
}
