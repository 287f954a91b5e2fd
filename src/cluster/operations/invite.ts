/**
 * Lets members with an empty storage find a recovered node: one that has become the only member of a new
 * cluster, after a lost quorum or from a backup (ADR 0016).
 *
 * The `members` or `join` option of the empty members may not list that node, for example because the node
 * has replaced an initial member. The empty members would then assume that no cluster exists, and bootstrap
 * an empty cluster beside the real cluster. The recovered node therefore contacts the addresses in its own
 * options and the addresses of the old cluster's initial members. An empty node at such an address then joins
 * the recovered node.
 *
 * The recovered node's address must still be put in `join`: a backup has no addresses, and an invitation may
 * arrive late.
 */

import { type Description, discover } from '../formation/discovery.ts'
import { isSameCluster } from '../peers/identity/cluster-record.ts'
import type { NodeParts } from './node-parts.ts'

/**
 * New initial members wait half an election timeout before they bootstrap. This rate fits two invitations
 * into that wait.
 */
const invitationsPerElectionTimeout = 5

/**
 * Sends invitations until another member runs at one of the addresses. The remaining nodes find the cluster
 * through that member.
 */
export function inviteEmptyNodes({ config, lifecycle, tasks, identity }: NodeParts): void {
  // `invitees` holds the addresses of the old initial members, until `endInvitations` clears it.
  const { cluster, invitees } = identity
  if (cluster === null || invitees === null) return
  const isOtherMember = (peer: Description): boolean =>
    peer.id !== config.id && isSameCluster(cluster, peer.cluster)
  const options = { accepts: isOtherMember, isInvitation: true }
  const invite = async (seed: string): Promise<void> => {
    while (lifecycle.isServing && identity.invitees !== null) {
      const discovery = await discover(config, [seed], options).catch(() => null)
      const hasFoundMember = discovery !== null && discovery.responses.length > 0
      if (hasFoundMember && (lifecycle.isServing as boolean)) await tasks.spawn(identity.endInvitations())
      await tasks.sleep(config.electionTimeoutMs / invitationsPerElectionTimeout)
    }
  }
  // An address that does not respond must not delay the others.
  for (const seed of new Set([...config.seeds, ...invitees])) void invite(seed)
}
