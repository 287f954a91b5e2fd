/**
 * Chooses the id with which a node starts (ADR 0016). A node without a name has its id in its options. A
 * named node uses the first of these that applies:
 *
 * 1. The id in its storage, once the storage has recorded a cluster.
 * 2. The id of its entry in the `members` option, unless a cluster is running without this node.
 * 3. A random id, under which it joins. The id of an interrupted join is used again.
 */

import type { NodeId } from '../../core/types.ts'
import type { ResolvedNodeOptions } from '../api/resolve-options.ts'
import { type Description, discover } from '../formation/discovery.ts'
import { minRandomId, randomNodeId } from '../formation/node-id.ts'
import { initialMemberOf } from '../peers/identity/cluster-record.ts'
import { readMetadata } from '../peers/identity/metadata.ts'
import type { Config } from '../runtime/config.ts'
import type { Rejoin } from './join.ts'

/** @throws JoinError if a peer rejects this node */
export async function chooseId(options: ResolvedNodeOptions, rejoin: Rejoin | null): Promise<NodeId> {
  const { name, storage, seeds, random } = options
  if (name === null) return options.id as NodeId
  const metadata = readMetadata(storage, { name })
  if (metadata !== null && metadata.cluster !== null) return metadata.node
  const storedRandomId = metadata !== null && metadata.node >= minRandomId ? metadata.node : null
  // A node that has begun to join a cluster must not bootstrap a second cluster while the
  // first is unreachable.
  const mustJoin = rejoin !== null || (storedRandomId !== null && seeds.length > 0)
  const initial = options.initialMembers?.find((member) => member.name === name)
  if (initial !== undefined && !mustJoin) {
    const { responses } = await discover(options, seeds)
    if (responses.every((response) => expectsInitialMember(response, initial.id, options))) return initial.id
  }
  return storedRandomId ?? randomNodeId(random)
}

/**
 * Returns whether a running cluster has this node as its initial member `id`. The other initial members
 * record a node's storage id from its hello, so they may have created the cluster before this node has
 * recorded it. Another storage id means that this node has lost the storage with which it may have voted.
 */
export function expectsInitialMember(
  { cluster, members }: Description,
  id: NodeId,
  { name, storage }: Config<'name' | 'storage'>,
): boolean {
  const initial = initialMemberOf(cluster, id)
  const isStillMember = members.some((member) => member.id === id && member.name === name)
  return initial !== undefined && isStillMember && initial.storageId === readMetadata(storage, {})?.storageId
}
