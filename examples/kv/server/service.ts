/** Runs the store on a cluster member. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Transport } from 'quorate'
import { openNode, type OpenNodeOptions } from 'quorate/node'
import { commandCodec, maxCommandBytes } from '../store/command.ts'
import { type KvNode, KvStore } from '../store/store.ts'
import { FaultInjector } from './faults/injector.ts'

export interface Service {
  readonly node: KvNode
  readonly store: KvStore
  /** Present if the node was started with `faults`. */
  readonly injector: FaultInjector | undefined
}

export interface ServiceOptions extends Omit<OpenNodeOptions<never, never>, 'stateMachine' | 'codecs'> {
  /** Replaces the TCP transport. */
  readonly transport?: Transport | undefined
  /** The version of the store. The default is the latest. */
  readonly appVersion?: number | undefined
  /** Enables fault injection. */
  readonly faults?: boolean | undefined
}

/** Resumes from `options.directory`. If that is empty, creates or joins a cluster. */
export async function startService({
  faults = false,
  appVersion,
  ...options
}: ServiceOptions): Promise<Service> {
  const { electionTimeoutMs = 1000, transport } = options
  const injector = faults ? new FaultInjector() : undefined
  const store = new KvStore(appVersion)
  const node: KvNode = await openNode({
    ...options,
    ...(injector && {
      clock: injector.clock,
      transport: transport ? injector.wrap(transport) : (tcp: Transport) => injector.wrap(tcp),
    }),
    stateMachine: store,
    codecs: { command: commandCodec },
    maxCommandBytes,
    // Lease reads assume bounded clock drift, which an injected pause violates. Clients opt in per request.
    leases: !faults,
    // Encoding a large window for a lagging follower delays clients, but high-latency links need one. Those
    // links also have long election timeouts, so the window scales with the timeout, from 512 KiB to 4 MiB.
    raft: {
      maxSizePerMsg: 64 * 1024,
      maxInflightBytes: 4096 * Math.min(Math.max(electionTimeoutMs, 128), 1024),
    },
  })
  return { node, store, injector }
}

/** Publishes this node's HTTP address through the log, retrying until the entry commits. */
export async function announce({ node, store }: Service, http: string): Promise<void> {
  while (!['removed', 'stopped'].includes(node.health())) {
    try {
      await node.barrier()
      const member = qualifiedName(node, node.name)
      if (store.httpAddresses.get(member) !== http) await node.propose({ type: 'announce', member, http })
      return
    } catch {
      await sleep(250, null, { ref: false })
    }
  }
}

/** Returns the HTTP address of a member, or `null` until the member has announced it. */
export function announcedAddress({ node, store }: Service, name: string): string | null {
  return store.httpAddresses.get(qualifiedName(node, name)) ?? null
}

/** Includes the cluster ID, because a restored backup holds the addresses of the old cluster, whose names may be reused. */
function qualifiedName(node: KvNode, name: string): string {
  return `${node.status().clusterId}/${name}`
}

/** Returns the name of the member with this ID, or `null` if this node knows of none. */
export function memberName(node: KvNode, id: number | null): string | null {
  return node.members().find((member) => member.id === id)?.name ?? null
}
