/**
 * Keeps a cluster of one from running beside another cluster. `operations/start.ts` makes one of two checks,
 * depending on whether the node's options list peers:
 *
 * - The options list no peers. A node with a `name` then creates a cluster alone, and is called standalone.
 *   Its stored cluster must have no other members (`assertNoPeers`).
 * - The options list peers, but the node is the only member of its cluster, as after restoring a backup on
 *   every member. Those peers must not belong to another cluster (`soleMemberCluster`,
 *   `assertNoOtherCluster`).
 *
 * A standalone node cannot tell a lost disk from a first start (ADR 0016), and would create a second cluster
 * beside any peers. As the leader it therefore adds no member, and it does not start on the data of a larger
 * cluster. Nodes with an `id` are exempt, because their application manages the membership. So is a test
 * cluster, which never loses a storage.
 */

import { OptionsError } from '../../base/errors.ts'
import { JoinError } from '../../common/api/errors.ts'
import { memberIds } from '../../core/conf-state.ts'
import type { LogReader } from '../../core/log/log-reader.ts'
import { RawNode } from '../../core/raw-node.ts'
import type { ConfState } from '../../core/types.ts'
import type { ResolvedNodeOptions } from '../api/resolve-options.ts'
import { type Cluster, formatClusterId, isSameCluster } from '../peers/identity/cluster-record.ts'
import type { Identity } from '../peers/identity/identity.ts'
import { type Description, discover } from './discovery.ts'

export const growthGuide = 'quorate-raft/docs/guide/membership.md#growing-a-cluster-of-one'

/**
 * Checks at the start that a standalone node has no peers. `operations/leader-checks.ts` keeps a running node
 * from gaining any.
 * @param recordedPeers - the addresses of the peers that are known from outside the log
 * @throws OptionsError if the node's cluster has other members
 */
export function assertNoPeers(
  storage: LogReader,
  { id, cluster }: Identity,
  recordedPeers: readonly string[],
): void {
  // A node that has just joined has no log yet.
  const initialIds = cluster?.initialMembers.map((member) => member.id) ?? []
  const ids = storage.lastIndex() === 0 ? initialIds : memberIds(finalConfState(storage))
  if (recordedPeers.length === 0 && ids.every((member) => member === id)) return
  throw new OptionsError(
    'join',
    'set, because the cluster has other members and `members` lists none of them',
    undefined,
    'Pass their addresses in `join`, at this and every later start. Without peers in its options, this member would create a second cluster if it lost its data',
  )
}

/**
 * Returns the stored cluster if this node is the cluster's only member although the options name peers, or
 * else `null`.
 */
export function soleMemberCluster(
  { storage, seeds }: ResolvedNodeOptions,
  { id, cluster }: Identity,
): Cluster | null {
  if (seeds.length === 0 || cluster?.initialMembers.length !== 1) return null
  return memberIds(finalConfState(storage)).every((member) => member === id) ? cluster : null
}

/**
 * Any peer of another cluster prevents the start. After a restore or a recovery (`isRenewed`), such a peer
 * does so only if it has a leader, or is the sole member of its cluster and therefore about to lead. A
 * leftover member of the old cluster could otherwise keep the new cluster from restarting.
 * @throws JoinError if a peer belongs to another cluster
 */
export async function assertNoOtherCluster(
  options: ResolvedNodeOptions,
  cluster: Cluster,
  { isRenewed }: Identity,
): Promise<void> {
  const discovery = await discover(options, options.seeds).catch(() => null)
  const mayLead = ({ leader, members }: Description): boolean => leader !== null || members.length === 1
  const others = discovery?.responses.filter((response) => !isSameCluster(cluster, response.cluster))
  const other = isRenewed ? others?.find(mayLead) : others?.[0]
  if (other !== undefined) {
    throw new JoinError(
      'other-cluster',
      `this node is the only member of cluster ${formatClusterId(cluster)}, but ${other.address} belongs to cluster ${formatClusterId(other.cluster)}`,
    )
  }
}

/**
 * Returns the configuration after all changes in the log, using a temporary RawNode that treats them as
 * applied. The result does not depend on the id of that RawNode.
 */
export function finalConfState(storage: LogReader): ConfState {
  return new RawNode({ id: 1, storage, applied: storage.lastIndex() }).status().confState
}
