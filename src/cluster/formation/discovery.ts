/**
 * Finds out which cluster runs at the configured addresses. Unlike the handshake (`handshake.ts`), discovery
 * needs no node ids. A seed is an address from the `members` or `join` option, and may resolve to several
 * nodes.
 *
 * `discover` asks each of those nodes, and `describeCluster` answers: with a `Description` on a running
 * member, and with a `NonMember` on any other node.
 */

import { describeCause } from '../../base/errors.ts'
import { isNodeId } from '../../base/validate.ts'
import { encodeText } from '../../codec/bytes.ts'
import { JoinError, timeoutHint, withoutFix } from '../../common/api/errors.ts'
import { promiseTry, settlesWithin } from '../../common/time/async.ts'
import type { NodeId } from '../../core/types.ts'
import { type InitialMember, isMemberList, type Member } from '../api/members.ts'
import type { Liveness } from '../peers/health/liveness.ts'
import {
  type Cluster,
  initialMemberOf,
  isCluster,
  isInitialMembers,
} from '../peers/identity/cluster-record.ts'
import type { Fields } from '../peers/identity/fields.ts'
import type { Identity } from '../peers/identity/identity.ts'
import { decodeResponse, encodeResponse } from '../peers/rpc/request-envelope.ts'
import type { Config } from '../runtime/config.ts'
import type { Lifecycle } from '../runtime/lifecycle.ts'
import type { Applier } from '../state/applier.ts'
import { membersOf } from '../state/membership.ts'

interface Parts {
  readonly lifecycle: Lifecycle
  readonly applier: Pick<Applier, 'membership'>
  readonly identity: Pick<Identity, 'id' | 'cluster' | 'initialMembers'>
  readonly liveness: Pick<Liveness, 'activeLeader'>
  readonly formation: { readonly inviter: string | null }
}

/** The response to `ClusterTransport.discover`, if the node is a running member. */
export interface Description {
  readonly id: NodeId
  readonly leader: NodeId | null
  readonly cluster: Cluster
  /** The responder, the leader, and as many other members as fit. See {@link listMembers}. */
  readonly members: readonly Member[]
}

/** The response of a node that is not a running member. */
interface NonMember {
  /** The node's own address. The presence of this field tells the response from a `Description`. */
  readonly advertised: string | null
  /** The node's id, if the node has joined a cluster but has not received the membership yet. */
  readonly joinedAs?: NodeId | undefined
  /** The node's `members` option, if the node is waiting for the other initial members. */
  readonly initialMembers: readonly InitialMember[] | null
  /** The address of a restored or recovered node that has asked the responder to join it, if any. */
  readonly inviter: string | null
}

export interface Discovery {
  /** The responses of running members. Members that know a leader come first. */
  readonly responses: readonly (Description & { readonly address: string })[]
  readonly nonMembers: readonly NonMember[]
  /** Describes the addresses without a running member. */
  readonly problems: string
  /** Whether any node responded, even a node that is not a member yet. */
  readonly isReachable: boolean
}

/** The result of asking one address. This node may itself be among the addresses, under any name. */
type Outcome = { readonly address: string } & (
  | ({ readonly kind: 'member' } & Description)
  | { readonly kind: 'other-cluster' }
  | ({ readonly kind: 'non-member' } & NonMember)
  | ({ readonly kind: 'self' } & NonMember)
  | { readonly kind: 'failure'; readonly error: unknown }
)

type Options = Config<'transport' | 'clock' | 'electionTimeoutMs'>

interface DiscoveryOptions {
  /** Selects the responses that count. Any other response is reported as that of another cluster. */
  readonly accepts?: ((description: Description) => boolean) | undefined
  /** Whether the request asks an empty node to join this one, instead of bootstrapping a second cluster. */
  readonly isInvitation?: boolean
}

/**
 * Keeps a description below the transport's limit of 64 KiB, beyond which no node could join. The other large
 * fields come from the node's stored metadata, which has at most 32 KiB.
 */
const maxMemberListBytes = 24 * 1024

/**
 * Each request needs a TLS handshake. If many nodes that start together all asked each other at once, they
 * would be too busy to respond in time, and each retry would fail in the same way.
 */
const maxRequestsPerSeed = 4

/** Returns this node's response to `ClusterTransport.discover`. */
export function describeCluster({ transport }: Config<'transport'>, parts: Parts): Uint8Array {
  const { lifecycle, liveness } = parts
  const { membership } = parts.applier
  const { id, cluster, initialMembers } = parts.identity
  const addresses = new Map(membership.addresses)
  // The node records its address only after it has started.
  if (typeof transport.advertisedAddress === 'string') addresses.set(id, transport.advertisedAddress)
  const members = membersOf({ ...membership, addresses })
  // A node is shut out if its data was cloned or rolled back.
  const isExcluded = lifecycle.isRemoved || lifecycle.shutOut !== null
  const takesPart = cluster !== null && lifecycle.hasCore && !isExcluded && !lifecycle.hasStopped()
  // A node that has just joined knows no members until it receives the log.
  if (takesPart && members.length > 0) {
    const leader = liveness.activeLeader
    const listed = listMembers(id, members, cluster, leader)
    return encodeResponse({ id, leader, cluster, members: listed } satisfies Description)
  }

  return encodeResponse({
    advertised: transport.advertisedAddress ?? null,
    joinedAs: takesPart ? id : undefined,
    initialMembers: cluster === null ? initialMembers : null,
    inviter: parts.formation.inviter,
  } satisfies NonMember)
}

/**
 * Returns the members that fit in a description, the most important first. It is safe for a member to be
 * missing from the list. If it is an initial member with an empty storage, it joins under a new id. If it is
 * running without a leader, it assumes that it was evicted, and asks the leader to add it again, which has no
 * effect.
 */
function listMembers(
  self: NodeId,
  members: readonly Member[],
  cluster: Cluster,
  leader: NodeId | null,
): readonly Member[] {
  const rank = ({ id, role }: Member): number => {
    if (id === self || id === leader) return 0
    if (initialMemberOf(cluster, id) !== undefined) return 1
    return role === 'voter' ? 2 : 3
  }
  const listed: Member[] = []
  let bytes = 0
  for (const member of members.toSorted((a, b) => rank(a) - rank(b))) {
    // The extra byte is the comma in the JSON array.
    bytes += encodeText(JSON.stringify(member)).length + 1
    if (bytes <= maxMemberListBytes) listed.push(member)
  }
  return listed
}

/**
 * Asks each node that the seeds resolve to for its description.
 * @throws JoinError if a peer rejects this node permanently, and no other peer responds
 */
export async function discover(
  config: Options,
  seeds: readonly string[],
  options: DiscoveryOptions = {},
): Promise<Discovery> {
  const { transport, clock } = config
  const outcomes: Outcome[] = []

  const askSeed = async (seed: string): Promise<void> => {
    // If the seed cannot be resolved in time, it is asked as it is, and that request reports the cause.
    let addresses: readonly string[] = []
    if (transport.resolve !== undefined) {
      const resolved = promiseTry(async () => (addresses = (await transport.resolve?.(seed)) ?? []))
      await settlesWithin(clock, timeoutOf(config), resolved)
    }
    const queue = addresses.length > 0 ? [...addresses] : [seed]
    const drainQueue = async (): Promise<void> => {
      while (queue.length > 0) outcomes.push(await ask(config, queue.shift() as string, options))
    }
    await Promise.all(Array.from({ length: maxRequestsPerSeed }, drainQueue))
  }

  await Promise.all(Array.from(new Set(seeds), askSeed))
  return summarize(outcomes)
}

/** Asks one address. Never rejects. */
async function ask(config: Options, address: string, options: DiscoveryOptions): Promise<Outcome> {
  const { transport, clock } = config
  const { accepts = () => true, isInvitation = false } = options
  const controller = new AbortController()
  const abort = (): void => controller.abort(new Error(`timed out, ${timeoutHint}`))
  const cancelTimer = clock.setTimer(timeoutOf(config), abort)
  try {
    const bytes = await promiseTry(() => transport.discover?.(address, controller.signal, isInvitation))
    const response = decodeResponse(bytes as Uint8Array, address, isResponse) as Description | NonMember
    if (!('advertised' in response))
      return accepts(response) ? { ...response, address, kind: 'member' } : { address, kind: 'other-cluster' }
    const isSelf = response.advertised === transport.advertisedAddress
    return { ...response, address, kind: isSelf ? 'self' : 'non-member' }
  } catch (error) {
    return { address, kind: 'failure', error }
  } finally {
    cancelTimer()
  }
}

function timeoutOf({ electionTimeoutMs }: Options): number {
  return Math.max(2000, 3 * electionTimeoutMs)
}

function summarize(outcomes: readonly Outcome[]): Discovery {
  const isReachable = outcomes.some(({ kind }) => kind !== 'failure' && kind !== 'self')
  const failures = outcomes.filter((one) => one.kind === 'failure')
  const rejection = failures.find(({ error }) => (error as Fields | null)?.['isPermanent'] === true)
  if (rejection !== undefined && !isReachable) {
    const { address, error } = rejection
    throw new JoinError('rejected', withAddress(address, describeCause(error)), error)
  }

  const responses = outcomes.filter((one) => one.kind === 'member')
  return {
    responses: responses.sort((a, b) => Number(a.leader === null) - Number(b.leader === null)),
    nonMembers: outcomes.filter((one) => one.kind === 'non-member' || one.kind === 'self'),
    problems: outcomes.flatMap(problemsOf).sort().join('; ') || "the only address is this node's own",
    isReachable,
  }
}

function problemsOf(outcome: Outcome): readonly string[] {
  const { kind, address } = outcome
  if (kind === 'failure') return [withAddress(address, withoutFix(outcome.error))]
  if (kind === 'other-cluster') return [`${address} belongs to another cluster`]
  return kind === 'non-member' ? [`${address} is not a member of a running cluster`] : []
}

function withAddress(address: string, problem: string): string {
  return problem.includes(address) ? problem : `${address}: ${problem}`
}

function isResponse(value: unknown): boolean {
  const { id, leader, cluster, members, advertised, initialMembers, inviter } = (value ?? {}) as Fields
  if (advertised !== undefined) {
    return (
      (initialMembers === null || isInitialMembers(initialMembers)) &&
      (inviter === null || typeof inviter === 'string')
    )
  }
  return isNodeId(id) && (leader === null || isNodeId(leader)) && isCluster(cluster) && isMemberList(members)
}
