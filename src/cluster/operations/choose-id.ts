/**
 * Chooses the id with which a node starts (ADR 0016). A node without a name has its id in its options. A
 * named node uses the first of these that applies:
 *
 * 1. The id in its storage, once the storage has recorded a cluster.
 * 2. The id of its entry in the `members` option, unless the node has been in a cluster or has begun to join
 *    one, or a cluster is running without this node.
 * 3. A random id, under which it joins. The id of an interrupted join is used again.
 *
 * The choice is provisional until the node has stored a cluster. The node takes a new random id
 * (`Formation.takeNewId`) if its id has been removed, or if a peer knows that a member has run under that id.
 * A member runs only after it has stored its cluster, so this storage is then an old copy that may lack a
 * vote.
 */

import type { NodeId } from '../../core/types.ts'
import type { ResolvedNodeOptions } from '../api/resolve-options.ts'
import { type Description, discover } from '../formation/discovery.ts'
import { minRandomId, randomNodeId } from '../formation/node-id.ts'
import { initialMemberOf } from '../peers/identity/cluster-record.ts'
import { readMetadata } from '../peers/identity/metadata.ts'
import type { Config } from '../runtime/config.ts'
import type { Rejoin } from './join.ts'

/**
 * @param rejoin - present if the node was a member, and its data was unusable and has been set aside
 * @throws JoinError if a peer rejects this node
 */
export async function chooseId(options: ResolvedNodeOptions, rejoin: Rejoin | null): Promise<NodeId> {
  const { name, storage, seeds, random } = options
  if (name === null) return options.id as NodeId
  const metadata = readMetadata(storage, { name })
  if (metadata !== null && metadata.cluster !== null) return metadata.node
  // Only a join uses a random id, so a stored one means that a join was interrupted.
  const storedRandomId = metadata !== null && metadata.node >= minRandomId ? metadata.node : null
  // A former member, or a node that has begun to join, must not bootstrap a second cluster while the first is
  // unreachable. If the options no longer list any peer (`seeds`), the interrupted join has been given up.
  const mustJoin = rejoin !== null || (storedRandomId !== null && seeds.length > 0)
  const initial = options.initialMembers?.find((member) => member.name === name)
  if (initial !== undefined && !mustJoin) {
    const { responses } = await discover(options, seeds)
    // Only members of a running cluster respond, so there is no response at the first start of a cluster.
    if (responses.every((response) => expectsInitialMember(response, initial.id, options))) return initial.id
  }
  return storedRandomId ?? randomNodeId(random)
}

/**
 * Returns whether a running cluster has this node as its initial member `id`, although this node has not
 * recorded the cluster. That happens if the node stops during the bootstrap, after it has told the others the
 * random id of its storage. If the cluster knows another storage id, this node has lost the storage with
 * which it may have voted, and must not use `id` again.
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
