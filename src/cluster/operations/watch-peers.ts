/**
 * Asks the peers of a named node to describe their cluster: at the start, and again while something is wrong.
 * This finds what hellos cannot, because a hello needs the right id at the right address.
 */

import { splitAdvice, wrongAddressAdvice } from '../../common/errors.ts'
import type { InitialMember } from '../api/members.ts'
import { type Description, discover, type Discovery } from '../formation/discovery.ts'
import { type Cluster, formatClusterId, isSameCluster } from '../peers/identity/cluster-record.ts'
import { membersOf } from '../state/membership.ts'
import type { MemberParts } from './clearance.ts'
import { isExpected } from './join.ts'
import { rejoinIfEvicted } from './leave.ts'

/** Runs until the node no longer serves. */
export async function watchPeers(parts: MemberParts): Promise<void> {
  const { config, lifecycle, identity, tasks } = parts
  const { clock, electionTimeoutMs } = config
  const intervalMs = 4 * electionTimeoutMs
  const warnAt = clock.now() + intervalMs
  for (let isFirst = true; lifecycle.isServing; isFirst = false) {
    const discovery = await discover(config, addressesToAsk(parts, isFirst)).catch(() => null)
    if (!(lifecycle.isServing as boolean)) return
    const hasOldCluster = identity.isRenewed && checkSplit(parts, discovery?.responses ?? [])
    if (discovery !== null && lifecycle.state === 'bootstrapping')
      checkBootstrap(parts, discovery, clock.now() >= warnAt)
    else if (discovery !== null && identity.cluster !== null) {
      locateMembers(parts, identity.cluster, discovery)
      await rejoinIfEvicted(parts, discovery)
    }
    // A peer may be invited, or join a running cluster, while this node waits for it.
    const isWaiting = lifecycle.state === 'bootstrapping' || identity.invitees !== null
    await tasks.sleep(isWaiting || hasOldCluster ? electionTimeoutMs / 2 : intervalMs)
  }
}

/**
 * Returns whether any peer belongs to an old cluster. An old cluster causes a split only while the peer
 * reports a leader. Without a leader, the old cluster does no work, and a single old member that returns must
 * not stop this cluster.
 */
function checkSplit({ config, identity, split }: MemberParts, responses: Discovery['responses']): boolean {
  const own = identity.cluster as Cluster
  const others = responses.filter(({ cluster }) => !isSameCluster(own, cluster))
  const old = others.filter(({ cluster, members }) => split.isOldCluster(own, cluster, members))
  for (const other of others) {
    const consequence = old.includes(other)
      ? `so this one is split whenever that has a leader. ${splitAdvice}`
      : 'which has unrelated data and does not stop this one. Check the address if this persists'
    config.log('warn', `${other.address} belongs to another cluster, ${consequence}`)
  }
  split.record(old.some(({ leader }) => leader !== null))
  return old.length > 0
}

/**
 * The leader asks its inactive members, and a leaderless node asks all other members. The seeds are asked
 * along with any member, in the first round, and while the node is alone, is leaderless, or may be split.
 */
function addressesToAsk(
  { config, core, applier, identity, liveness, suspension }: MemberParts,
  isFirst: boolean,
): readonly string[] {
  const isLeaderless = liveness.activeLeader === null
  // The member that bootstrapped a cluster alone has no seeds, and can rejoin only through the members that
  // it knows.
  const watched = core.leader === config.id || isLeaderless ? membersOf(applier.membership) : []
  const missing = watched.filter(({ id }) => id !== config.id && (isLeaderless || !liveness.isActive(id)))
  const isAlone = watched.length === 1
  // An old member that has not joined a restored or recovered cluster may start at any time.
  const addresses = new Set(applier.membership.addresses.values())
  const maySplit =
    identity.isRenewed && (suspension.has('split') || config.seeds.some((seed) => !addresses.has(seed)))
  // A silent member may have moved together with the leader, so that neither has the other's address.
  const seeds = isFirst || maySplit || isAlone || isLeaderless || missing.length > 0 ? config.seeds : []
  return [...seeds, ...missing.flatMap(({ address }) => address ?? [])]
}

/**
 * Makes an initial member join if a cluster exists already, and otherwise reports why the member cannot
 * bootstrap a cluster.
 */
function checkBootstrap(
  { config, tasks, identity, formation }: MemberParts,
  { responses, nonMembers, problems }: Discovery,
  isOverdue: boolean,
): void {
  const initialMembers = identity.initialMembers as readonly InitialMember[]
  // The remaining initial members would otherwise wait for the member that has been invited.
  const [inviter] = nonMembers.flatMap((nonMember) => nonMember.inviter ?? [])
  if (inviter !== undefined) return formation.acceptInvitation(inviter)
  for (const { advertised, initialMembers: theirs } of nonMembers) {
    const peer = initialMembers.find(({ address }) => address === advertised)?.id
    if (peer !== undefined && theirs !== null) formation.compareMembers(peer, theirs)
  }
  // No hello reports a running cluster if the other initial members have been replaced, or have never been
  // part of that cluster.
  const running = responses.find((response) => !isExpected(config, initialMembers, response))
  const awaited = formation.awaitedMembers()
  if (running !== undefined)
    void tasks.spawn(formation.takeNewId(`the cluster at ${running.address} is running without this storage`))
  else if (isOverdue && responses.length === 0 && awaited.length > 0)
    config.log('warn', `waiting for the initial members ${awaited.join(', ')}: ${problems}`)
}

/** Passes the addresses of members that have moved to the transport, and reports peers of other clusters. */
function locateMembers(
  { config, applier, peers, liveness, formation }: MemberParts,
  cluster: Cluster,
  { responses, nonMembers }: Discovery,
): void {
  const isAtRecordedAddress = ({ id, members }: Description): boolean =>
    members.find((member) => member.id === id)?.address === applier.membership.addresses.get(id)
  const unmoved = responses.filter((one) => isSameCluster(cluster, one.cluster) && isAtRecordedAddress(one))

  for (const response of responses) {
    const { id, address, leader, members, cluster: theirs } = response
    if (!isSameCluster(cluster, theirs)) {
      formation.reportMismatch(
        id,
        `the node at ${address} (cluster ${formatClusterId(theirs)}) and this node (cluster ${formatClusterId(cluster)}) belong to different clusters. ${wrongAddressAdvice}. ${splitAdvice}`,
      )
      continue
    }
    // A member that responds at its recorded address has not moved, so any other process with its id is a
    // copy.
    if (!unmoved.includes(response) && unmoved.some((one) => one.id === id)) continue
    if (liveness.activeLeader === null) {
      // If a quorum has moved at once, the replicated addresses are obsolete and cannot be updated without
      // the new addresses.
      peers.introduce(members.filter((member) => member.id === id))
      // If this node has moved, the leader cannot reach this node until this node makes contact. The leader
      // may also be a member that this node does not know.
      if (leader === null) continue
      if (!responses.some((one) => one.id === leader))
        peers.introduce(members.filter((member) => member.id === leader))
      formation.greet(leader)
      // A new member that a copy of the leader has admitted ignores the original leader. Only the hello of
      // another member corrects that mistake, and the new member knows no other member before
      // its first snapshot.
      if (applier.membership.confState.voters.length === 0) formation.greet(id)
    } else if (liveness.activeLeader === config.id && !liveness.isActive(id))
      peers.introduce(members.filter((member) => member.id === id))
  }

  if (liveness.activeLeader !== config.id) return
  for (const member of membersOf(applier.membership).filter(({ id }) => !liveness.isActive(id))) {
    // A new member that has moved before it received the log knows no other member, and its seeds may be
    // obsolete.
    const address = nonMembers.find(({ joinedAs }) => joinedAs === member.id)?.advertised
    if (typeof address === 'string') peers.introduce([{ ...member, address }])
  }
}
