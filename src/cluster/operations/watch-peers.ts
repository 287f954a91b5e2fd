/**
 * Runs discovery (`formation/discovery.ts`) on a named node: at the start, and again while something is
 * wrong. Discovery asks an address who is there. It finds what a hello, the request in which two nodes
 * compare their identities, cannot find, because a hello needs the right id at the right address:
 *
 * - An old cluster beside this restored or recovered one (`peers/health/split.ts`).
 * - A running cluster for which this node, an initial member, would wait in vain.
 * - Members that have moved to another address.
 * - This node's own eviction: its removal after `leave()` or a long silence, after which it may rejoin.
 *
 * A seed is an address from the `members` or `join` option. A node is renewed if its cluster comes from a
 * restore or a recovery. Such a cluster is split, and refuses calls, while the old cluster has a leader. A
 * renewed node also invites empty nodes to join it (`invite.ts`).
 */

import { splitAdvice, wrongAddressAdvice } from '../../common/api/errors.ts'
import type { NodeId } from '../../core/types.ts'
import type { InitialMember } from '../api/members.ts'
import { type Description, discover, type Discovery } from '../formation/discovery.ts'
import { compareOrigins } from '../formation/handshake.ts'
import { type Cluster, formatClusterId, isSameCluster } from '../peers/identity/cluster-record.ts'
import { membersOf } from '../state/membership.ts'
import { expectsInitialMember } from './choose-id.ts'
import { rejoinIfEvicted } from './join.ts'
import type { NodeParts } from './node-parts.ts'

/** Runs rounds of discovery until the node no longer serves. A round with no address to ask sends nothing. */
export async function watchPeers(parts: NodeParts): Promise<void> {
  const { config, lifecycle, identity, tasks, liveness } = parts
  const { clock, electionTimeoutMs } = config
  const intervalMs = 4 * electionTimeoutMs
  const warnAt = clock.now() + intervalMs
  for (let isFirst = true; lifecycle.isServing; isFirst = false) {
    const discovery = await discover(config, addressesToAsk(parts, isFirst)).catch(() => null)
    // The cast undoes the compiler's narrowing, which ignores the `await`.
    if (!(lifecycle.isServing as boolean)) return
    const hasOldCluster = identity.isRenewed && recordSplit(parts, discovery?.responses ?? [])

    if (discovery !== null && lifecycle.state === 'bootstrapping')
      checkBootstrap(parts, discovery, clock.now() >= warnAt)
    else if (discovery !== null && identity.cluster !== null) {
      locateMembers(parts, identity.cluster, discovery)
      if (liveness.activeLeader === config.id) locateNewMembers(parts, discovery)
      await rejoinIfEvicted(parts, discovery)
    }

    // Rounds are more frequent while this node waits for peers, which may be invited or join a running
    // cluster meanwhile.
    const isWaiting = lifecycle.state === 'bootstrapping' || identity.invitees !== null
    await tasks.sleep(isWaiting || hasOldCluster ? electionTimeoutMs / 2 : intervalMs)
  }
}

/**
 * Records whether this member is split, and returns whether any peer belongs to an old cluster.
 *
 * An old cluster causes a split only while the peer reports a leader. Without a leader, the old cluster does
 * no work, and a single old member that returns must not stop this cluster.
 */
function recordSplit({ config, identity, split }: NodeParts, responses: Discovery['responses']): boolean {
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
 * Returns the addresses for one round:
 *
 * ```text
 * This node            Asks these members     Also asks the seeds
 * has no leader        all others             always
 * is the leader        the inactive ones      if it asks a member, or is the only member
 * follows a leader     none                   no
 * ```
 *
 * Any node also asks the seeds in the first round, and while its cluster may be split.
 */
function addressesToAsk(
  { config, core, applier, identity, liveness, suspension }: NodeParts,
  isFirst: boolean,
): readonly string[] {
  const isLeaderless = liveness.activeLeader === null
  // The seeds alone are not enough, because the member that bootstrapped a cluster alone may have none.
  const watched = core.leader === config.id || isLeaderless ? membersOf(applier.membership) : []
  const missing = watched.filter(({ id }) => id !== config.id && (isLeaderless || !liveness.isActive(id)))
  const isAlone = watched.length === 1
  // A seed that is not a member may be an old member, which can start at any time.
  const addresses = new Set(applier.membership.addresses.values())
  const hasOtherSeed = config.seeds.some((seed) => !addresses.has(seed))
  const maySplit = identity.isRenewed && (suspension.has('split') || hasOtherSeed)
  // A silent member may have moved together with the leader, so that neither has the other's address.
  const lacksPeers = isAlone || isLeaderless || missing.length > 0
  const seeds = isFirst || maySplit || lacksPeers ? config.seeds : []
  return [...seeds, ...missing.flatMap(({ address }) => address ?? [])]
}

/**
 * Makes an initial member join if a cluster exists already, and otherwise reports why the member cannot
 * bootstrap a cluster.
 * @param isOverdue - whether the member has waited long enough to warn about absent peers
 */
function checkBootstrap(
  { config, tasks, identity, formation }: NodeParts,
  { responses, nonMembers, problems }: Discovery,
  isOverdue: boolean,
): void {
  const initialMembers = identity.initialMembers as readonly InitialMember[]
  // A peer that has been invited joins the inviter. This node must do so too, or it would wait for that peer.
  const [inviter] = nonMembers.flatMap((nonMember) => nonMember.inviter ?? [])
  if (inviter !== undefined) return formation.acceptInvitation(inviter)

  // A hello cannot reveal that two `members` options differ, if they give the peer different ids.
  // `compareOrigins` is given the same initial state for both sides, so it compares only the members.
  const ours = { initialMembers, initialState: null }
  for (const { advertised, initialMembers: theirs } of nonMembers) {
    const peer = initialMembers.find(({ address }) => address === advertised)?.id
    if (peer === undefined || theirs === null) continue
    const verdict = compareOrigins(peer, ours, { ...ours, initialMembers: theirs })
    if (verdict.type === 'mismatch') formation.reportMismatch(peer, verdict.message)
  }

  // No hello reports a running cluster if the other initial members have been replaced, or have never been
  // part of that cluster.
  const running = responses.find((response) => !expectsInitialMember(response, identity.id, config))
  const awaited = formation.awaitedMembers()
  if (running !== undefined)
    void tasks.spawn(formation.takeNewId(`the cluster at ${running.address} is running without this storage`))
  else if (isOverdue && responses.length === 0 && awaited.length > 0)
    config.log('warn', `waiting for the initial members ${awaited.join(', ')}: ${problems}`)
}

/** Passes the addresses of members that have moved to the transport, and reports peers of other clusters. */
function locateMembers(parts: NodeParts, cluster: Cluster, { responses }: Discovery): void {
  const { applier, formation } = parts
  // A responder lists itself under the address that it has now.
  const isAtRecordedAddress = ({ id, members }: Description): boolean =>
    members.find((member) => member.id === id)?.address === applier.membership.addresses.get(id)
  const unmoved = responses.filter((one) => isSameCluster(cluster, one.cluster) && isAtRecordedAddress(one))

  for (const response of responses) {
    const { id, address, cluster: theirs } = response
    // A member that responds at its recorded address has not moved, so any other process with its id is a
    // copy.
    const isCopy = !unmoved.includes(response) && unmoved.some((one) => one.id === id)
    if (!isSameCluster(cluster, theirs)) {
      formation.reportMismatch(
        id,
        `the node at ${address} (cluster ${formatClusterId(theirs)}) and this node (cluster ${formatClusterId(cluster)}) belong to different clusters. ${wrongAddressAdvice}. ${splitAdvice}`,
      )
    } else if (!isCopy) contactMember(parts, response, responses)
  }
}

/**
 * On the leader, finds the new members that have moved before they received the log. Such a member cannot
 * make contact itself: it knows no other member, and its seeds may be obsolete.
 */
function locateNewMembers({ applier, peers, liveness }: NodeParts, { nonMembers }: Discovery): void {
  for (const member of membersOf(applier.membership).filter(({ id }) => !liveness.isActive(id))) {
    const address = nonMembers.find(({ joinedAs }) => joinedAs === member.id)?.advertised
    if (typeof address === 'string') peers.introduce([{ ...member, address }])
  }
}

/**
 * Uses the addresses in one member's response. The leader takes the responder's address if the responder is
 * inactive. A node without a leader takes it too, and sends a hello to the responder's leader. A follower
 * does nothing.
 */
function contactMember(
  { config, applier, peers, liveness, formation }: NodeParts,
  { id: responder, leader, members }: Description,
  responses: readonly Description[],
): void {
  const useAddressOf = (id: NodeId): void => peers.introduce(members.filter((member) => member.id === id))
  if (liveness.activeLeader === config.id && !liveness.isActive(responder)) useAddressOf(responder)
  if (liveness.activeLeader !== null) return

  // If a quorum has moved at once, the replicated addresses are obsolete and cannot be updated without the
  // new addresses.
  useAddressOf(responder)
  if (leader === null) return
  // If this node has moved, the leader cannot reach this node until this node makes contact. The leader may
  // also be a member that this node does not know.
  if (!responses.some(({ id }) => id === leader)) useAddressOf(leader)
  formation.hellos.greet(leader)
  // If this node has joined through a process with a copy of the leader's data, it ignores the real leader
  // until a hello from another member corrects it. Before its first snapshot, it knows no members, so it
  // greets the responder.
  if (applier.membership.confState.voters.length === 0) formation.hellos.greet(responder)
}
