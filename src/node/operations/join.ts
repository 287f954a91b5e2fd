/**
 * How a named node gets its id and its place in the membership (docs/internals/adr/0017-named-members.md).
 *
 * The id of an initial member follows from the `members` option. Any other node, and an initial member that has lost its
 * storage, draws a random id and asks the leader to add it. A name may be reused, but an id never is: a node that returned
 * under its old id without its storage could vote twice in one term, and two leaders could be elected (thesis §3.8).
 *
 * A node stores its id before it asks, and resumes an interrupted join under that id, on which a host's groups may already
 * depend. That is safe, because a node neither votes nor acknowledges entries until it has stored its cluster.
 */

import { memberIds } from '../../core/conf-state.ts'
import { OptionsError } from '../../core/errors.ts'
import type { LogReader } from '../../core/log/log-reader.ts'
import { RawNode } from '../../core/raw-node.ts'
import type { ConfState, NodeId } from '../../core/types.ts'
import { assertSupported } from '../api/cluster-version.ts'
import { JoinError, RefusedError, withoutFix } from '../api/errors.ts'
import type { ResolvedNodeOptions } from '../api/options.ts'
import {
  type Cluster,
  formatClusterId,
  haveSameMembers,
  initialMemberOf,
  isSameCluster,
} from '../cluster/cluster-record.ts'
import { readMetadata } from '../cluster/metadata.ts'
import type { Parts } from '../driver/parts.ts'
import { type Description, discover, type Discovery } from '../formation/discovery.ts'
import { minRandomId, randomNodeId } from '../formation/node-id.ts'
import type { NodeConfig } from '../runtime/config.ts'
import { membersOf } from '../state/membership.ts'
import { awaitClearance, type MemberParts } from './clearance.ts'
import { rejoinIfEvicted } from './leave.ts'

/**
 * Returns the id of a node, and no `initialMembers` if the node must join.
 * @throws JoinError if a peer rejects this node
 */
export async function assignId(
  options: ResolvedNodeOptions,
): Promise<Pick<ResolvedNodeOptions, 'id' | 'initialMembers'>> {
  const { name, storage, initialMembers, seeds, random } = options
  if (name === null) return { id: options.id, initialMembers }
  const metadata = readMetadata(storage, { name })
  if (metadata !== null && metadata.cluster !== null) return { initialMembers, id: metadata.node }
  const drawn = metadata !== null && metadata.node >= minRandomId ? metadata.node : null
  const id = initialMembers?.find((initial) => initial.name === name)?.id
  // A node that has begun to join a cluster must not bootstrap another while that one is unreachable.
  const mustJoin = seeds.length > 0 && drawn !== null
  if (id !== undefined && !mustJoin) {
    const { responses } = await discover(options)
    if (responses.every((response) => isExpected({ ...options, id }, response))) return { initialMembers, id }
  }
  return { initialMembers: null, id: drawn ?? randomNodeId(random) }
}

/** Returns whether a running cluster accepts this node as one of its initial members. */
function isExpected(options: ResolvedNodeOptions, { cluster, members }: Description): boolean {
  const { id, name, storage, initialMembers } = options
  const initial = initialMemberOf(cluster, id)
  if (initial === undefined || !members.some((member) => member.id === id && member.name === name))
    return false
  // If an address has changed since the bootstrap, the cluster refuses a late initial member, so that one must join.
  return initial.storageId === null
    ? haveSameMembers(cluster.initialMembers, initialMembers ?? [])
    : initial.storageId === readMetadata(storage, {})?.storageId
}

/**
 * Waits until an initial member has bootstrapped a cluster or found one without it, and joins it in that case.
 * There is no timeout, because `start` has resolved, and the other nodes may take any time to appear.
 */
export async function bootstrapOrJoin(options: NodeConfig, parts: MemberParts): Promise<void> {
  const { lifecycle, tasks, identity } = parts
  try {
    while (identity.cluster === null && options.initialMembers !== null) {
      await tasks.sleep(options.electionTimeoutMs / 4)
      if (!lifecycle.isRunning) return
    }
    if (identity.cluster === null) await joinCluster({ ...options, joinTimeoutMs: Infinity }, parts)
  } catch (error) {
    if (lifecycle.isRunning) lifecycle.fail(error)
  }
}

/** Returns the cluster in the storage if this node is its only member although the options name peers, or else `null`. */
export function soleMemberCluster({ id, name, storage, seeds }: ResolvedNodeOptions): Cluster | null {
  const metadata = name === null || seeds.length === 0 ? null : readMetadata(storage, { name })
  if (metadata?.node !== id || metadata.cluster?.initialMembers.length !== 1) return null
  return memberIds(finalConfState(storage)).every((member) => member === id) ? metadata.cluster : null
}

/**
 * Refuses to run a cluster of one beside the cluster that the options name, as after restoring a backup on every member.
 * @throws JoinError if a peer belongs to another cluster
 */
export async function assertNoOtherCluster(options: ResolvedNodeOptions, cluster: Cluster): Promise<void> {
  const discovery = await discover(options).catch(() => null)
  const other = discovery?.responses.find((response) => !isSameCluster(cluster, response.cluster))
  if (other !== undefined)
    throw new JoinError(
      'other-cluster',
      `this node is the only member of cluster ${formatClusterId(cluster)}, but ${other.address} belongs to cluster ${formatClusterId(other.cluster)}`,
    )
}

/** Returns the configuration after all changes in the log, using a temporary RawNode that treats them as applied. */
export function finalConfState(storage: LogReader): ConfState {
  return new RawNode({ id: 1, storage, applied: storage.lastIndex() }).status().confState
}

/**
 * Asks the leader to add this node as a learner, and waits until the node is admitted.
 * @throws JoinError if that fails
 */
export async function joinCluster(
  options: NodeConfig,
  parts: MemberParts,
  accepts: (description: Description) => boolean = () => true,
): Promise<void> {
  const { tasks, peers, rpc, lifecycle, identity, formation } = parts
  const { name, transport, clock, joinTimeoutMs, electionTimeoutMs } = options
  const address = transport.advertisedAddress ?? null
  if (name === null || address === null)
    throw new OptionsError('transport', 'a transport with an `advertisedAddress`', transport)
  if (options.seeds.length === 0) throw new JoinError('unreachable', 'no other member is known')
  const context = tasks.context(joinTimeoutMs)
  const isAdmitted = (): boolean => identity.cluster !== null
  let hasChangedId = false
  while (!isAdmitted()) {
    let discovery = await discover(options, accepts)
    // A cluster that the options name takes precedence over an invitation.
    if (discovery.responses.length === 0 && formation.inviter !== null)
      discovery = await discover({ ...options, seeds: [formation.inviter] }, accepts)
    const { responses, problems, isReachable } = discovery
    const [response] = responses
    const other = responses.find(({ cluster }) => !isSameCluster(cluster, response?.cluster ?? cluster))
    if (other !== undefined)
      throw new JoinError(
        'rejected',
        `${response?.address} and ${other.address} belong to different clusters`,
      )
    for (const { cluster } of responses) assertSupported(cluster, options.version)
    const { id: self } = parts.config
    if (response?.leader === self) await tasks.spawn(formation.takeNewId(`id ${self} is that of the leader`))
    let problem = response === undefined ? problems : 'the cluster has no leader'
    // If the leader was wiped and is now this node, its followers go on naming it until they have elected another.
    const isFormerSelf = response?.members.some(
      (member) => member.id === response.leader && member.name === name && member.address === address,
    )
    if (response !== undefined && response.leader !== null && isFormerSelf === false) {
      // The leader must be reachable even if it has this node's name, so that it can refuse the request. The learners are
      // not needed for joining, and may be many.
      peers.introduce(
        response.members.filter(
          (member) => member.id === response.leader || (member.role === 'voter' && member.name !== name),
        ),
      )
      const timeoutMs = Math.max(1, Math.min(context.deadline - clock.now(), 10 * electionTimeoutMs))
      try {
        const request = { type: 'join', name, address, timeoutMs } as const
        await rpc.request(response.leader, request, timeoutMs + electionTimeoutMs)
        // The request is repeated if the admission does not follow, because the leader may have evicted this node as silent.
        const retryAt = clock.now() + 5 * electionTimeoutMs
        await tasks.when(() => isAdmitted() || clock.now() >= retryAt)
        problem = `the leader has not reached this node at ${address}. The node remains a learner until it joins again or is removed`
      } catch (error) {
        problem = withoutFix(error)
        const reason = error instanceof RefusedError ? error.reason : ''
        // A stored id may have been removed since, or have been used by a copy of this storage at another address.
        if (reason === 'removed' || (reason === 'invalid-conf-change' && !hasChangedId)) {
          hasChangedId = true
          await tasks.spawn(formation.takeNewId(problem))
        } else if (['name-in-use', 'join-rejected', 'invalid-conf-change'].includes(reason))
          throw new JoinError(reason === 'name-in-use' ? reason : 'rejected', problem, error)
      }
    }
    if (isAdmitted()) break
    if (clock.now() >= context.deadline)
      throw new JoinError(
        isReachable ? 'timeout' : 'unreachable',
        `${problem} (tried for ${joinTimeoutMs} ms)`,
      )
    options.log('warn', `cannot join the cluster yet; retrying: ${problem}`)
    await tasks.sleep(electionTimeoutMs / 2)
    lifecycle.assertServing()
  }
  options.log('info', 'joined the cluster as a learner', { id: parts.config.id })
}

/**
 * Waits until this node has caught up with the cluster, then updates a named node's address and waits for any vote that is due to it.
 * Retries until that is done or the node stops.
 */
export async function completeStartup(options: ResolvedNodeOptions, parts: MemberParts): Promise<void> {
  const { tasks, lifecycle, reads, applier, peers, admin } = parts
  const { name, role, transport, electionTimeoutMs } = options
  const context = () => tasks.backgroundContext(5 * electionTimeoutMs)
  while (lifecycle.isServing) {
    try {
      await reads.barrier('linearizable', context())
      const { id } = options
      const self = membersOf(applier.membership).find((member) => member.id === id)
      if (name === null || self === undefined) return lifecycle.markCaughtUp()
      const address = transport.advertisedAddress ?? self.address
      if (address !== null && address !== self.address)
        await admin.changeMembership({ update: id, address }, null, context())
      if (role === 'voter' && self.role === 'learner') {
        lifecycle.isAwaitingVote = true
        await awaitClearance(parts, 'start', tasks.backgroundContext(Infinity))
        // The node's own view then shows whether it has become a voter.
        await reads.barrier('linearizable', context())
      }
      return lifecycle.markCaughtUp()
    } catch (error) {
      if (!(lifecycle.isServing as boolean)) break
      if (peers.activeLeader !== null) {
        const isPersistent =
          error instanceof RefusedError && ['invalid-conf-change', 'quorum-at-risk'].includes(error.reason)
        options.log(isPersistent ? 'warn' : 'info', `startup is not complete; retrying: ${withoutFix(error)}`)
      }
      await tasks.sleep(electionTimeoutMs / 2)
    }
  }
}

/**
 * Asks the configured peers to describe their cluster: at startup, and again while something is wrong. This finds what the
 * exchange of identities cannot, because that needs the right id at the right address.
 */
export async function watchPeers(options: ResolvedNodeOptions, parts: MemberParts): Promise<void> {
  const { lifecycle, core, applier, identity, peers, tasks } = parts
  const { seeds, clock, electionTimeoutMs } = options
  const intervalMs = 4 * electionTimeoutMs
  const warnAt = clock.now() + intervalMs
  for (let isFirst = true; lifecycle.isServing; isFirst = false) {
    const { id: self } = options
    const isLeaderless = peers.activeLeader === null
    // The member that bootstrapped a cluster alone has no seeds, and can rejoin only through the members that it knows.
    const watched = core.leader === self || isLeaderless ? membersOf(applier.membership) : []
    const isAlone = watched.length === 1
    // A silent member may have moved together with the leader, so that neither has the other's address.
    const missesMember = watched.some(({ id }) => id !== self && !peers.isActive(id))
    const addresses = new Set([
      ...(isFirst || isAlone || isLeaderless || missesMember ? seeds : []),
      ...watched.flatMap(({ id, address }) =>
        id === self || (!isLeaderless && peers.isActive(id)) ? [] : (address ?? []),
      ),
    ])
    const discovery = await discover({ ...options, seeds: [...addresses] }).catch(() => null)
    if (!(lifecycle.isServing as boolean)) return
    if (discovery !== null) {
      handleDiscovery(options, parts, discovery, clock.now() >= warnAt)
      await rejoinIfEvicted(parts, discovery)
    }
    // A peer may be invited, or join a running cluster, while this node waits to bootstrap without that peer.
    const mayBootstrap = identity.cluster === null && options.initialMembers !== null
    await tasks.sleep(mayBootstrap ? electionTimeoutMs / 2 : intervalMs)
  }
}

function handleDiscovery(
  options: ResolvedNodeOptions,
  parts: Parts,
  discovery: Discovery,
  isOverdue: boolean,
): void {
  const { responses, nonMembers, problems } = discovery
  const { identity, formation, peers } = parts
  const { cluster } = identity
  if (cluster === null) {
    // The node has given up its id, and is joining.
    if (options.initialMembers === null) return
    // The remaining initial members would otherwise bootstrap without the one that has been invited.
    const [inviter] = nonMembers.flatMap((nonMember) => nonMember.inviter ?? [])
    if (inviter !== undefined) return formation.acceptInvitation(inviter)
    for (const { advertised, initialMembers } of nonMembers) {
      const peer = options.initialMembers.find(({ address }) => address === advertised)?.id
      if (peer === undefined || initialMembers === null) continue
      void parts.tasks.spawn(formation.compareMembers(peer, initialMembers))
    }
    // No hello reports this if the other initial members have been replaced, or have never been part of that cluster.
    const running = responses.find((response) => !isExpected(options, response))
    if (running !== undefined)
      void parts.tasks.spawn(
        formation.takeNewId(`the cluster at ${running.address} is running without this storage`),
      )
    else if (isOverdue && responses.length === 0)
      options.log('warn', `waiting for a majority of the initial members: ${problems}`)
    return
  }
  const isAtRecordedAddress = ({ id, members }: Description): boolean =>
    members.find((member) => member.id === id)?.address === parts.applier.membership.addresses.get(id)
  // A member that responds at its recorded address has not moved, so any other process with its id is a copy.
  const unmoved = responses.filter((one) => isSameCluster(cluster, one.cluster) && isAtRecordedAddress(one))
  for (const response of responses) {
    const { id, address, leader, members, cluster: theirs } = response
    if (isSameCluster(cluster, theirs) && !unmoved.includes(response) && unmoved.some((one) => one.id === id))
      continue
    if (!isSameCluster(cluster, theirs))
      formation.reportMismatch(
        id,
        `the node at ${address} (cluster ${formatClusterId(theirs)}) and this node (cluster ${formatClusterId(cluster)}) belong to different clusters; ` +
          'correct the address, or delete the data of the node that has created a cluster by mistake and let it join',
      )
    else if (peers.activeLeader === null) {
      // If a quorum has moved at once, the replicated addresses are obsolete and cannot be updated without the new ones.
      peers.introduce(members.filter((member) => member.id === id))
      // If this node has moved, the leader cannot reach it until it makes contact, and may be a member that it does not know.
      if (leader === null) continue
      if (!responses.some((one) => one.id === leader))
        peers.introduce(members.filter((member) => member.id === leader))
      formation.greet(leader)
    } else if (peers.activeLeader === options.id && !peers.isActive(id))
      peers.introduce(members.filter((member) => member.id === id))
  }
  if (peers.activeLeader !== options.id) return
  for (const member of membersOf(parts.applier.membership).filter(({ id }) => !peers.isActive(id))) {
    // A new member that has moved before it received the log knows no other member, and its seeds may be obsolete.
    const address = nonMembers.find(({ joinedAs }) => joinedAs === member.id)?.advertised
    if (typeof address === 'string') peers.introduce([{ ...member, address }])
  }
}
