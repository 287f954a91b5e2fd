/** Actions on a cluster, as plain data that fast-check can generate and shrink. */

import fc from 'fast-check'
import type { ConfChange, ConfChangeTransition, ConfChangeType, NodeId } from 'quorate-raft'
import type { Cluster } from '../../support/cluster.ts'
import type { Server } from '../../support/server.ts'
import type { ModelConfig } from './config.ts'

/**
 * Server and message selectors are taken modulo the number available. A server selector above 9 picks the
 * leader.
 */
export type Command =
  | { readonly type: 'tick'; readonly server: number; readonly times: number }
  | { readonly type: 'tickAll' | 'run'; readonly times: number }
  | { readonly type: 'process'; readonly server: number; readonly queue: number; readonly times: number }
  | { readonly type: 'deliver' | 'drop' | 'duplicate'; readonly message: number }
  | { readonly type: 'settle'; readonly rounds: number }
  | { readonly type: 'propose'; readonly server: number; readonly count: number }
  | {
      readonly type: 'change'
      readonly server: number
      readonly changes: readonly { readonly type: ConfChangeType; readonly node: number }[]
      readonly transition: ConfChangeTransition | 'v1'
    }
  /** Replaces all voters with the servers in the bit mask. */
  | { readonly type: 'replace'; readonly mask: number; readonly transition: 'auto' | 'explicit' }
  /** Partitions the leader, which keeps appending while the other side may elect a new one. */
  | { readonly type: 'diverge'; readonly mask: number; readonly count: number; readonly times: number }
  | { readonly type: 'transfer' | 'unreachable'; readonly server: number; readonly to: number }
  | { readonly type: 'read' | 'campaign' | 'restart' | 'forgetLeader'; readonly server: number }
  | { readonly type: 'crash'; readonly server: number; readonly powerLoss: boolean }
  | { readonly type: 'compact'; readonly server: number; readonly trailing: number }
  | { readonly type: 'partition'; readonly mask: number }
  | { readonly type: 'heal' }

const anyServer = fc.nat(19)
const anyMessage = fc.nat(40)
const changeTypes: readonly ConfChangeType[] = [
  'AddNode',
  'AddNode',
  'RemoveNode',
  'AddLearnerNode',
  'UpdateNode',
]

/** Weighted toward normal operation, so that the cluster makes progress between faults. */
export const anyCommand: fc.Arbitrary<Command> = fc.oneof(
  weighted(14, { type: fc.constant('run' as const), times: fc.integer({ min: 1, max: 6 }) }),
  weighted(10, { type: fc.constant('settle' as const), rounds: fc.integer({ min: 1, max: 6 }) }),
  weighted(4, { type: fc.constant('tickAll' as const), times: fc.integer({ min: 1, max: 4 }) }),
  weighted(4, {
    type: fc.constant('tick' as const),
    server: anyServer,
    times: fc.integer({ min: 1, max: 8 }),
  }),
  weighted(14, {
    type: fc.constant('process' as const),
    server: anyServer,
    queue: fc.nat(2),
    times: fc.integer({ min: 1, max: 8 }),
  }),
  weighted(16, { type: fc.constant('deliver' as const), message: anyMessage }),
  weighted(6, { type: fc.constantFrom('drop' as const, 'duplicate' as const), message: anyMessage }),
  weighted(14, {
    type: fc.constant('propose' as const),
    server: anyServer,
    count: fc.integer({ min: 1, max: 3 }),
  }),
  weighted(5, {
    type: fc.constant('change' as const),
    server: anyServer,
    changes: fc.array(fc.record({ type: fc.constantFrom(...changeTypes), node: fc.nat(6) }), {
      maxLength: 3,
    }),
    transition: fc.constantFrom('v1' as const, 'auto' as const, 'implicit' as const, 'explicit' as const),
  }),
  weighted(3, {
    type: fc.constantFrom('transfer' as const, 'unreachable' as const),
    server: anyServer,
    to: fc.nat(6),
  }),
  weighted(6, { type: fc.constant('read' as const), server: anyServer }),
  weighted(3, {
    type: fc.constantFrom('campaign' as const, 'campaign' as const, 'forgetLeader' as const),
    server: anyServer,
  }),
  weighted(4, { type: fc.constant('crash' as const), server: anyServer, powerLoss: fc.boolean() }),
  weighted(7, { type: fc.constant('restart' as const), server: anyServer }),
  weighted(5, { type: fc.constant('compact' as const), server: anyServer, trailing: fc.nat(3) }),
  weighted(3, {
    type: fc.constant('partition' as const),
    mask: fc.constantFrom(1, 2, 4, 3, 5, 6, 8, 16, 24, 96),
  }),
  weighted(4, { type: fc.constant('heal' as const) }),
  weighted(3, {
    type: fc.constant('replace' as const),
    mask: fc.integer({ min: 1, max: 127 }),
    transition: fc.constantFrom('auto' as const, 'explicit' as const),
  }),
  weighted(3, {
    type: fc.constant('diverge' as const),
    mask: fc.constantFrom(0, 1, 2, 4, 8),
    count: fc.integer({ min: 1, max: 4 }),
    times: fc.integer({ min: 0, max: 9 }),
  }),
)

/** The oldest messages beyond this limit are lost. */
const maxInFlight = 300

/** Runs one command. `serial` makes its proposals and reads unique. Throws on a safety violation. */
export function perform(cluster: Cluster, config: ModelConfig, command: Command, serial: number): void {
  if ('server' in command) performOnServer(cluster, config, command, serial)
  else performOnCluster(cluster, command, serial)
  while (cluster.inFlight.length > maxInFlight) cluster.lose(cluster.inFlight.shift()!)
}

/**
 * Restarts a server if it is down. A durable state machine resumes if the stored log covers its applied
 * index.
 */
export function restart(
  cluster: Cluster,
  config: ModelConfig,
  { id, isUp, storage, appliedIndex }: Server,
): void {
  if (isUp) return
  const resumes =
    config.servers[id - 1]!.durableStateMachine &&
    appliedIndex >= storage.firstIndex() - 1 &&
    appliedIndex <= (storage.hardState()?.commit ?? 0)
  cluster.restart(id, resumes ? { applied: appliedIndex } : {})
}

/** Ticks all running servers `ticks` times, with at most `rounds` rounds of processing after each tick. */
export function tickAll(cluster: Cluster, ticks: number, rounds: number): void {
  for (let i = 0; i < ticks; i++) {
    for (const { id, isUp } of cluster.servers) if (isUp) cluster.tick(id)
    settle(cluster, rounds)
  }
}

function settle(cluster: Cluster, rounds: number): void {
  for (let i = 0; i < rounds; i++) if (!cluster.round()) return
}

function performOnCluster(
  cluster: Cluster,
  command: Exclude<Command, { server: number }>,
  serial: number,
): void {
  switch (command.type) {
    case 'tickAll':
      tickAll(cluster, command.times, 0)
      break
    case 'run':
      tickAll(cluster, command.times, 4)
      break
    case 'settle':
      settle(cluster, command.rounds)
      break
    case 'deliver':
    case 'drop':
    case 'duplicate':
      handleMessage(cluster, command.type, command.message)
      break
    case 'partition':
      isolate(cluster, idsInMask(cluster, command.mask))
      break
    case 'replace':
      replaceVoters(cluster, idsInMask(cluster, command.mask), command.transition)
      break
    case 'diverge':
      diverge(cluster, command, serial)
      break
    case 'heal':
      cluster.heal()
      break
  }
}

function performOnServer(
  cluster: Cluster,
  config: ModelConfig,
  command: Extract<Command, { server: number }>,
  serial: number,
): void {
  if (command.type === 'restart') {
    const down = cluster.servers.filter(({ isUp }) => !isUp)
    if (down.length > 0) restart(cluster, config, down[command.server % down.length]!)
    return
  }
  const server = selectServer(cluster, command.server)
  if (!server.isUp) return
  switch (command.type) {
    case 'tick':
      if (!config.leaseReads) cluster.tick(server.id, command.times)
      return
    case 'process':
      for (let i = 0; i < command.times; i++) server.processStep(command.queue)
      return
    case 'propose':
      for (let i = 0; i < command.count; i++) cluster.propose(server.id, `${serial}.${i}`)
      return
    case 'change':
      cluster.proposeChange(server.id, toConfChange(cluster, command))
      return
    case 'transfer':
      server.call((node) => node.transferLeadership(selectServer(cluster, command.to).id))
      return
    case 'unreachable':
      server.call((node) => node.reportUnreachable(selectServer(cluster, command.to).id))
      return
    case 'read':
      cluster.read(server.id, `read ${serial}`)
      return
    case 'campaign':
      if (!config.leaseReads) server.call((node) => node.campaign())
      return
    case 'forgetLeader':
      server.call((node) => node.forgetLeader())
      return
    case 'crash':
      server.crash()
      if (command.powerLoss && !config.servers[server.id - 1]!.durableStateMachine) server.discardUnsynced()
      return
    case 'compact':
      compact(server, command.trailing)
  }
}

/**
 * Snapshots the state machine if possible, and compacts all but `trailing` of the entries that the snapshot
 * covers.
 */
function compact(server: Server, trailing: number): void {
  const { storage, appliedIndex } = server
  if (appliedIndex > (storage.hardState()?.commit ?? 0) || appliedIndex <= storage.confState().index) return
  server.createSnapshot()
  // The node's applied index lags behind the state machine's until the node is notified.
  const compactTo = Math.min(appliedIndex, server.node.status().applied) - trailing
  storage.compact(compactTo)
}

function isolate(cluster: Cluster, ids: readonly NodeId[]): void {
  const others = cluster.servers.map(({ id }) => id).filter((id) => !ids.includes(id))
  cluster.partition(ids, others)
}

function idsInMask({ servers }: Cluster, mask: number): NodeId[] {
  return servers.map(({ id }) => id).filter((id) => (mask >> (id - 1)) & 1)
}

function replaceVoters(cluster: Cluster, voters: readonly NodeId[], transition: 'auto' | 'explicit'): void {
  const leader = cluster.leader()
  if (leader === undefined) return
  const leaving = leader.node.status().confState.voters.filter((id) => !voters.includes(id))
  const changes = [
    ...voters.map((nodeId) => ({ type: 'AddNode', nodeId }) as const),
    ...leaving.map((nodeId) => ({ type: 'RemoveNode', nodeId }) as const),
  ]
  cluster.proposeChange(leader.id, { version: 2, transition, changes, context: null })
}

function diverge(cluster: Cluster, command: Extract<Command, { type: 'diverge' }>, serial: number): void {
  const leader = cluster.leader()
  if (leader === undefined) return
  isolate(cluster, [leader.id, ...idsInMask(cluster, command.mask)])
  for (let i = 0; i < command.count; i++) cluster.propose(leader.id, `${serial}.${i}`)
  tickAll(cluster, command.times, 4)
  const newLeader = cluster.leader()
  if (newLeader !== undefined && newLeader !== leader) cluster.propose(newLeader.id, `${serial}.other`)
  settle(cluster, 4)
  // A read on the old leader must not miss entries that the other side has committed.
  if (leader.isUp) cluster.read(leader.id, `read ${serial}`)
  settle(cluster, 1)
  cluster.heal()
}

function selectServer(cluster: Cluster, selector: number): Server {
  const leader = selector > 9 ? cluster.leader() : undefined
  return leader ?? cluster.servers[selector % cluster.servers.length]!
}

function handleMessage(cluster: Cluster, action: 'deliver' | 'drop' | 'duplicate', selector: number): void {
  const { inFlight } = cluster
  if (inFlight.length === 0) return
  const position = selector % inFlight.length
  const message = inFlight[position]!
  if (action === 'duplicate') {
    inFlight.push(message)
    return
  }
  inFlight.splice(position, 1)
  if (action === 'drop') cluster.lose(message)
  else cluster.deliverMessage(message)
}

function toConfChange(
  cluster: Cluster,
  { changes, transition }: Extract<Command, { type: 'change' }>,
): ConfChange {
  const steps = changes.map(({ type, node }) => ({ type, nodeId: selectServer(cluster, node).id }))
  const first = steps[0]
  if (transition === 'v1' && first !== undefined) return { version: 1, ...first, context: null }
  return { version: 2, transition: transition === 'v1' ? 'auto' : transition, changes: steps, context: null }
}

function weighted<T>(weight: number, model: { [K in keyof T]: fc.Arbitrary<T[K]> }) {
  return { weight, arbitrary: fc.record<T>(model) as fc.Arbitrary<T> }
}
