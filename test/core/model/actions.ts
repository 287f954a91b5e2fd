/** The steps from which the commands are built. */

import type { ConfChangeTransition, NodeId } from 'quorate-raft'
import type { Cluster } from '../../support/cluster.ts'
import type { Server } from '../../support/server.ts'
import type { ModelCluster } from './config.ts'

/**
 * Restarts a server if it is down. A durable state machine resumes if the stored log covers its applied
 * index.
 */
export function restart(cluster: ModelCluster, { id, isUp, storage, appliedIndex }: Server): void {
  if (isUp) return
  const resumes =
    cluster.config.servers[id - 1]!.durableStateMachine &&
    appliedIndex >= storage.firstIndex() - 1 &&
    appliedIndex <= (storage.hardState()?.commit ?? 0)
  cluster.restart(id, resumes ? { applied: appliedIndex } : {})
}

/** Crashes a server. A durable state machine rules out a power loss. */
export function crash(cluster: ModelCluster, server: Server, powerLoss: boolean): void {
  server.crash()
  if (powerLoss && !cluster.config.servers[server.id - 1]!.durableStateMachine) server.discardUnsynced()
}

/** Ticks all running servers `ticks` times, with at most `rounds` rounds of processing after each tick. */
export function tickAll(cluster: Cluster, ticks: number, rounds: number): void {
  for (let i = 0; i < ticks; i++) {
    for (const { id, isUp } of cluster.servers) if (isUp) cluster.tick(id)
    settle(cluster, rounds)
  }
}

export function settle(cluster: Cluster, rounds: number): void {
  for (let i = 0; i < rounds; i++) if (!cluster.round()) return
}

/** Delivers the oldest messages. Unlike in a round, each message gets a Ready of its own. */
export function deliverSingly(cluster: Cluster, count: number): void {
  for (let i = 0; i < count; i++) {
    for (const server of cluster.servers) server.process()
    const message = cluster.inFlight.shift()
    if (message === undefined) return
    cluster.deliverMessage(message)
  }
}

/**
 * Snapshots the state machine if possible, and compacts all but `trailing` of the entries that the snapshot
 * covers.
 */
export function compact(server: Server, trailing: number): void {
  const { storage, appliedIndex } = server
  if (appliedIndex > (storage.hardState()?.commit ?? 0) || appliedIndex <= storage.confState().index) return
  server.createSnapshot()
  // The node's applied index lags behind the state machine's until the node is notified.
  const compactTo = Math.min(appliedIndex, server.node.status().applied) - trailing
  storage.compact(compactTo)
}

export function isolate(cluster: Cluster, ids: readonly NodeId[]): void {
  const others = cluster.servers.map(({ id }) => id).filter((id) => !ids.includes(id))
  cluster.partition(ids, others)
}

/** Ends the partition, and resumes every stalled queue. */
export function heal(cluster: Cluster): void {
  cluster.heal()
  for (const { stalled } of cluster.servers) stalled.clear()
}

export function idsInMask({ servers }: Cluster, mask: number): NodeId[] {
  return servers.map(({ id }) => id).filter((id) => (mask >> (id - 1)) & 1)
}

export function selectServer(cluster: Cluster, selector: number): Server {
  const leader = selector > 9 ? cluster.leader() : undefined
  return leader ?? cluster.servers[selector % cluster.servers.length]!
}

/** How a server stops being a voter. */
export type Removal = 'RemoveNode' | 'AddLearnerNode'

export function replaceVoters(
  cluster: Cluster,
  voters: readonly NodeId[],
  transition: ConfChangeTransition,
  removal: Removal = 'RemoveNode',
): void {
  const leader = cluster.leader()
  if (leader === undefined) return
  const leaving = leader.node.status().confState.voters.filter((id) => !voters.includes(id))
  const changes = [
    ...voters.map((nodeId) => ({ type: 'AddNode', nodeId }) as const),
    ...leaving.map((nodeId) => ({ type: removal, nodeId })),
  ]
  cluster.proposeChange(leader.id, { version: 2, transition, changes, context: null })
}
