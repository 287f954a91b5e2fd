/** Runs the store on a cluster member. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { ClusterTransport, Member } from 'quorate-raft/cluster'
import { openNode, type OpenNodeOptions } from 'quorate-raft/node'
import type { Membership } from '../api.ts'
import { FaultInjector } from './faults/injector.ts'
import { createMachines, type KvNode, maxCommandBytes } from './store.ts'

export interface Service {
  readonly node: KvNode
  /** Present if the node was started with `faults`. */
  readonly injector: FaultInjector | undefined
}

export interface ServiceOptions extends Omit<OpenNodeOptions<never, never>, 'stateMachine' | 'codecs'> {
  /** Replaces the TCP transport. */
  readonly transport?: ClusterTransport | undefined
  /** The version of the store. The default is the latest. */
  readonly appVersion?: number | undefined
  /** Enables fault injection. */
  readonly faults?: boolean | undefined
}

/** For descriptions of this node, which must not wait for the cluster. */
export const localRead = { consistency: 'local', timeoutMs: 100 } as const

/** Resumes from `options.directory`. If that is empty, creates or joins a cluster. */
export async function startService({
  faults = false,
  appVersion,
  ...options
}: ServiceOptions): Promise<Service> {
  const { electionTimeoutMs = 1000, transport } = options
  const injector = faults ? new FaultInjector() : undefined
  const node: KvNode = await openNode({
    ...options,
    ...(injector && {
      clock: injector.clock,
      transport: transport ? injector.wrap(transport) : (tcp: ClusterTransport) => injector.wrap(tcp),
    }),
    machines: createMachines(appVersion),
    maxCommandBytes,
    // Encoding a large window for a lagging follower delays clients, but high-latency links need one. Those
    // links also have long election timeouts, so the window scales with the timeout, from 512 KiB to 4 MiB.
    raft: {
      maxSizePerMsg: 64 * 1024,
      maxInflightBytes: 4096 * Math.min(Math.max(electionTimeoutMs, 128), 1024),
    },
  })
  return { node, injector }
}

/** Publishes this node's HTTP address through the log, retrying until the entry commits. */
export async function announce({ node }: Service, http: string): Promise<void> {
  while (!['removed', 'stopped'].includes(node.health())) {
    try {
      await node.barrier()
      const member = qualifiedName(node, node.name)
      const { addresses } = node.machines
      if ((await addresses.get(member)) !== http) await addresses.set(member, http)
      return
    } catch {
      await sleep(250, null, { ref: false })
    }
  }
}

/** Returns the members that this node knows, with the HTTP addresses that they have announced. */
export function listMembers({ node }: Service): Promise<Membership['members']> {
  const addresses = node.machines.addresses.with(localRead)
  const describe = async (member: Member): Promise<Membership['members'][number]> => ({
    ...member,
    leader: member.name === node.leader,
    http: (await addresses.get(qualifiedName(node, member.name)).catch(() => null)) ?? null,
  })
  return Promise.all(node.members().map(describe))
}

/** Returns the size of this node's store, or zeros while the node cannot read it, as during a restore. */
export function storeSize({ node }: Service): Promise<{ keys: number; bytes: number }> {
  return node.machines.store
    .with(localRead)
    .size()
    .catch(() => ({ keys: 0, bytes: 0 }))
}

/**
 * Includes the cluster ID, because a restored backup holds the addresses of the old cluster, whose names may
 * be reused.
 */
function qualifiedName(node: KvNode, name: string): string {
  return `${node.status().clusterId}/${name}`
}

/** Returns the name of the member with this ID, or `null` if this node knows of none. */
export function memberName(node: KvNode, id: number | null): string | null {
  return node.members().find((member) => member.id === id)?.name ?? null
}
