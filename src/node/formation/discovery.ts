/** Finds out which cluster runs at the configured addresses. Unlike a hello, this needs no node ids. */

import { describeCause } from '../../core/errors.ts'
import type { NodeId } from '../../core/types.ts'
import { isNodeId } from '../../core/validate.ts'
import { JoinError, withoutFix } from '../api/errors.ts'
import { isMemberList, type Member } from '../api/members.ts'
import { type Cluster, type Identity, isCluster } from '../cluster/identity.ts'
import type { Peers } from '../cluster/peers.ts'
import { decodeResponse, encodeResponse, type Fields } from '../cluster/request-envelope.ts'
import type { Config } from '../runtime/config.ts'
import type { Lifecycle } from '../runtime/lifecycle.ts'
import type { Applier } from '../state/applier.ts'
import { membersOf } from '../state/membership.ts'
import { promiseTry } from '../util/async.ts'

interface Parts {
  readonly lifecycle: Lifecycle
  readonly applier: Pick<Applier, 'membership'>
  readonly identity: Pick<Identity, 'cluster'>
  readonly peers: Pick<Peers, 'activeLeader'>
}

/** The response to `Transport.discover`, if the node is a running member. Otherwise the response is `null`. */
export interface Description {
  readonly id: NodeId
  readonly leader: NodeId | null
  readonly cluster: Cluster
  readonly members: readonly Member[]
}

export interface Discovery {
  /** The responses of running members, those that know a leader first. */
  readonly responses: readonly (Description & { readonly address: string })[]
  /** Describes the other addresses. */
  readonly problems: string
  /** Whether any node responded, even one that is not a member yet. */
  readonly isReachable: boolean
}

/** Returns this node's response to `Transport.discover`. */
export function describeCluster({ id, transport }: Config<'id' | 'transport'>, parts: Parts): Uint8Array {
  const {
    lifecycle,
    applier: { membership },
    identity: { cluster },
    peers,
  } = parts
  const addresses = new Map(membership.addresses)
  // The node records its address only after it has started.
  if (typeof transport.advertisedAddress === 'string') addresses.set(id, transport.advertisedAddress)
  const members = membersOf({ ...membership, addresses })
  const isRunning = lifecycle.isActive && !lifecycle.isRemoved && !lifecycle.hasStopped()
  const description =
    isRunning && cluster !== null && members.length > 0
      ? { id, leader: peers.activeLeader, cluster, members }
      : null
  return encodeResponse(description satisfies Description | null)
}

/** @throws JoinError if a peer rejects this node permanently, and no other peer responds */
export async function discover(
  {
    transport,
    seeds,
    clock,
    electionTimeoutMs,
  }: Config<'transport' | 'seeds' | 'clock' | 'electionTimeoutMs'>,
  accepts: (description: Description) => boolean = () => true,
): Promise<Discovery> {
  const responses: (Description & { readonly address: string })[] = []
  const problems: string[] = []
  const rejections: { readonly problem: string; readonly error: unknown }[] = []
  let isReachable = false as boolean
  const ask = async (address: string): Promise<void> => {
    const controller = new AbortController()
    const cancel = clock.setTimer(Math.max(2000, 3 * electionTimeoutMs), () =>
      controller.abort(new Error('timed out')),
    )
    try {
      const bytes = await promiseTry(
        () => transport.discover?.(address, controller.signal) as Promise<Uint8Array>,
      )
      const description = decodeResponse(bytes, address, isDescription) as Description | null
      const isSelf = description === null && address === transport.advertisedAddress
      if (description !== null && !accepts(description))
        problems.push(`${address} belongs to another cluster`)
      else if (description !== null) responses.push({ ...description, address })
      else if (!isSelf) problems.push(`${address} is not a member of a running cluster`)
      isReachable ||= !isSelf
    } catch (error) {
      const problem = withoutFix(error)
      problems.push(problem.includes(address) ? problem : `${address}: ${problem}`)
      if ((error as { readonly isPermanent?: unknown } | null)?.isPermanent === true)
        rejections.push({
          problem: describeCause(error).includes(address)
            ? describeCause(error)
            : `${address}: ${describeCause(error)}`,
          error,
        })
    } finally {
      cancel()
    }
  }
  await Promise.all(seeds.map(ask))
  const [rejection] = rejections
  if (rejection !== undefined && !isReachable)
    throw new JoinError('rejected', rejection.problem, rejection.error)
  responses.sort((a, b) => Number(a.leader === null) - Number(b.leader === null))
  return {
    responses,
    problems: problems.sort().join('; ') || "the only address is this node's own",
    isReachable,
  }
}

function isDescription(value: unknown): boolean {
  if (value === null) return true
  const { id, leader, cluster, members } = (value ?? {}) as Fields
  return isNodeId(id) && (leader === null || isNodeId(leader)) && isCluster(cluster) && isMemberList(members)
}
