/**
 * How a named node gets its id and its place in the membership (ADR 0016). A
 * name may be reused, but an id never is. See `runtime/states.ts`.
 */

import { OptionsError } from '../../base/errors.ts'
import { JoinError, RefusedError, withoutFix } from '../../common/errors.ts'
import type { NodeId } from '../../core/types.ts'
import { highestOf } from '../api/cluster-version.ts'
import type { InitialMember } from '../api/members.ts'
import type { ResolvedNodeOptions } from '../api/resolve-options.ts'
import { type Description, discover, type Discovery } from '../formation/discovery.ts'
import { minRandomId, randomNodeId } from '../formation/node-id.ts'
import { fingerprintOf, initialMemberOf, isSameCluster } from '../peers/identity/cluster-record.ts'
import { readMetadata } from '../peers/identity/metadata.ts'
import type { Config } from '../runtime/config.ts'
import type { MemberParts } from './clearance.ts'

/**
 * Makes a named node on an empty log join in place of a member whose data is unusable. Such a node never
 * bootstraps a cluster.
 */
export interface Rejoin {
  /** Addresses to ask besides those in the options. */
  readonly seeds: readonly string[]
  readonly isOwnCluster: (description: Description) => boolean
}

/**
 * Returns the id with which a node starts.
 * @throws JoinError if a peer rejects this node
 */
export async function chooseId(options: ResolvedNodeOptions, rejoin: Rejoin | null): Promise<NodeId> {
  const { name, storage, seeds, random } = options
  if (name === null) return options.id as NodeId
  const metadata = readMetadata(storage, { name })
  if (metadata !== null && metadata.cluster !== null) return metadata.node
  const storedRandomId = metadata !== null && metadata.node >= minRandomId ? metadata.node : null
  // A node that has begun to join a cluster must not bootstrap a second cluster while the
  // first is unreachable.
  const mustJoin = rejoin !== null || (storedRandomId !== null && seeds.length > 0)
  const initialMembers = options.initialMembers ?? []
  const initial = initialMembers.find((member) => member.name === name)
  if (initial !== undefined && !mustJoin) {
    const { responses } = await discover(options, seeds)
    if (responses.every((response) => isExpected(options, initialMembers, response))) return initial.id
  }
  return storedRandomId ?? randomNodeId(random)
}

/**
 * Returns whether a running cluster accepts this node as the entry of `initialMembers` that has
 * the node's name.
 */
export function isExpected(
  { name, storage }: Config<'name' | 'storage'>,
  initialMembers: readonly InitialMember[],
  { cluster, members }: Description,
): boolean {
  const { id } = initialMembers.find((member) => member.name === name) as InitialMember
  const initial = initialMemberOf(cluster, id)
  if (initial === undefined || !members.some((member) => member.id === id && member.name === name))
    return false
  return initial.storageId === readMetadata(storage, {})?.storageId
}

/**
 * Waits while an initial member is bootstrapping, and joins the cluster if the member gives up its id. There
 * is no timeout, because `start` has resolved, and the other nodes may take any time to appear.
 */
export async function joinAfterNewId(parts: MemberParts): Promise<void> {
  const { lifecycle, tasks } = parts
  try {
    await tasks.waitUntil(() => lifecycle.state !== 'bootstrapping')
    if (lifecycle.isRunning && lifecycle.state === 'joining') await joinCluster(parts, Infinity, null)
  } catch (error) {
    if (lifecycle.isRunning) lifecycle.fail(error)
  }
}

/**
 * Asks the leader to add this node as a learner, and waits until the node has recorded the cluster.
 * @throws JoinError if the node cannot join
 */
export async function joinCluster(
  parts: MemberParts,
  timeoutMs: number,
  rejoin: Rejoin | null,
): Promise<void> {
  const { config, lifecycle, tasks, identity, formation } = parts
  const { name, transport, clock, log, electionTimeoutMs } = config
  const address = transport.advertisedAddress ?? null
  if (name === null || address === null)
    throw new OptionsError('transport', 'a transport with an `advertisedAddress`', transport)
  const seeds = [...config.seeds, ...(rejoin?.seeds ?? [])]
  if (seeds.length === 0) throw new JoinError('unreachable', 'no other member is known')

  const deadline = clock.now() + timeoutMs
  const isAdmitted = (): boolean => identity.cluster !== null
  let hasChangedId = false
  while (!isAdmitted()) {
    const { responses, problems, isReachable } = await findCluster(parts, seeds, rejoin)
    const [response] = responses

    let problem = problems
    try {
      if (response !== undefined) problem = await askLeader(parts, response, { name, address })
    } catch (error) {
      problem = withoutFix(error)
      const reason = error instanceof RefusedError ? error.reason : ''
      // A stored id may have been removed since, or have been used by a copy of this storage at another
      // address.
      if (reason === 'removed' || (reason === 'invalid-conf-change' && !hasChangedId)) {
        hasChangedId = true
        await tasks.spawn(formation.takeNewId(problem))
      } else if (['name-in-use', 'join-rejected', 'invalid-conf-change'].includes(reason))
        throw new JoinError(reason === 'name-in-use' ? reason : 'rejected', problem, error)
    }
    if (isAdmitted()) break

    if (clock.now() >= deadline)
      throw new JoinError(isReachable ? 'timeout' : 'unreachable', `${problem} (tried for ${timeoutMs} ms)`)
    log('warn', `cannot join the cluster yet; retrying: ${problem}`)
    await tasks.sleep(electionTimeoutMs / 2)
    lifecycle.assertServing()
  }

  log('info', 'joined the cluster as a learner', { id: identity.id })
}

/**
 * Returns the responses of the cluster to join.
 * @throws JoinError if the responses come from different clusters
 * @throws VersionError if this node's release cannot run on the cluster's version
 */
async function findCluster(
  { config, applier, formation }: MemberParts,
  seeds: readonly string[],
  rejoin: Rejoin | null,
): Promise<Discovery> {
  let discovery = await discover(config, seeds, rejoin?.isOwnCluster)
  // A cluster that the options name takes precedence over an invitation.
  if (discovery.responses.length === 0 && formation.inviter !== null)
    discovery = await discover(config, [formation.inviter], rejoin?.isOwnCluster)
  const [first, ...rest] = discovery.responses
  if (first === undefined) return discovery
  const other = rest.find(({ cluster }) => !isSameCluster(cluster, first.cluster))
  if (other !== undefined)
    throw new JoinError('rejected', `${first.address} and ${other.address} belong to different clusters`)
  // A member that lags reports an earlier version, whose migrations this release need not have.
  const versions = discovery.responses.map(({ cluster: { version = 1, formatLevel = 1 } }) => ({
    version,
    formatLevel,
  }))
  applier.versions.checkRelease(highestOf(...versions))
  return discovery
}

/**
 * Sends one request to join, and waits a while for the admission. Returns the likely cause of the failure,
 * for use if the node has not been admitted.
 * @throws RefusedError if the leader refuses the request
 */
async function askLeader(
  { config, tasks, identity, peers, rpc, formation }: MemberParts,
  { leader, cluster, members }: Description,
  { name, address }: { readonly name: string; readonly address: string },
): Promise<string> {
  const { clock, electionTimeoutMs } = config
  if (leader === identity.id) await tasks.spawn(formation.takeNewId(`id ${leader} is that of the leader`))
  // If the leader was wiped and is now this node, its followers go on naming its old id as the leader until
  // they have elected another leader.
  const isFormerSelf = members.some(
    (one) => one.id === leader && one.name === name && one.address === address,
  )
  if (leader === null || isFormerSelf) return 'the cluster has no leader'
  // The leader must be reachable even if it has this node's name, so that it can refuse the request. The
  // learners are not needed for joining, and may be many.
  peers.introduce(members.filter((one) => one.id === leader || (one.role === 'voter' && one.name !== name)))
  // The id must be durable before the leader adds it, so that the node resumes an interrupted join under that
  // id.
  await identity.written

  // `joinTimeoutMs` does not shorten the request. The leader needs two election timeouts to replace a member,
  // and a discovery that waits for a silent address could leave less than that at every start of this node.
  const timeoutMs = 10 * electionTimeoutMs
  const request = { type: 'join', cluster: fingerprintOf(cluster), name, address, timeoutMs } as const
  await rpc.request(leader, request, timeoutMs + electionTimeoutMs)

  // The request is repeated if the admission does not follow, because the leader may have evicted this node
  // as silent.
  const retryAt = clock.now() + 5 * electionTimeoutMs
  await tasks.waitUntil(() => identity.cluster !== null || clock.now() >= retryAt)
  return `the leader has not reached this node at ${address}. The node remains a learner until it joins again or is removed`
}
