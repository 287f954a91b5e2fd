/** Runs the store on a cluster member. */

import { setTimeout as sleep } from 'node:timers/promises'
import { openNode, type OpenNodeOptions } from 'quorate/node'
import { commandCodec, maxCommandBytes } from '../store/command.ts'
import { type KvNode, KvStore } from '../store/store.ts'

export interface Service {
  readonly node: KvNode
  readonly store: KvStore
}

export type ServiceOptions = Omit<OpenNodeOptions<never, never>, 'stateMachine' | 'codecs'>

/** Resumes from `options.directory`. If that is empty, founds or joins a cluster. */
export async function startService(options: ServiceOptions): Promise<Service> {
  const { electionTimeoutMs = 1000 } = options
  const store = new KvStore()
  const node: KvNode = await openNode({
    ...options,
    stateMachine: store,
    codecs: { command: commandCodec },
    maxCommandBytes,
    // Lease reads assume bounded clock drift. Clients opt in per request.
    leases: true,
    // Encoding a large window for a lagging follower delays clients, but high-latency links need one. Those
    // links also have long election timeouts, so the window scales with the timeout, from 512 KiB to 4 MiB.
    raft: {
      maxSizePerMsg: 64 * 1024,
      maxInflightBytes: 4096 * Math.min(Math.max(electionTimeoutMs, 128), 1024),
    },
  })
  return { node, store }
}

/** Publishes this node's HTTP address through the log, retrying until the entry commits. */
export async function announce({ node, store }: Service, http: string): Promise<void> {
  while (!['removed', 'stopped'].includes(node.health())) {
    try {
      await node.barrier()
      if (store.httpAddresses.get(node.name) !== http)
        await node.propose({ type: 'announce', name: node.name, http })
      return
    } catch {
      await sleep(250, null, { ref: false })
    }
  }
}

/** Returns the name of the member with this ID, or `null` if this node knows of none. */
export function memberName(node: KvNode, id: number | null): string | null {
  return node.members().find((member) => member.id === id)?.name ?? null
}
