/**
 * How a named node gets its id and its place in the membership (docs/internals/adr/0017-named-members.md).
 *
 * A founder's id follows from the `members` option. Any other node, and a founder that has lost its storage, draws a random
 * id and asks the leader to add it. A name may therefore be reused while an id never is (thesis §3.8).
 */

import { decodeText, encodeText } from '../../codec/bytes.ts'
import { memberIds } from '../../core/conf-state.ts'
import { describeCause, OptionsError } from '../../core/errors.ts'
import type { LogReader } from '../../core/log/log-reader.ts'
import { RawNode } from '../../core/raw-node.ts'
import type { ConfState, NodeId } from '../../core/types.ts'
import { isNodeId } from '../../core/validate.ts'
import type { Admin } from './admin.ts'
import { promiseTry } from '../util/async.ts'
import type { Driver } from '../driver/driver.ts'
import { JoinError, RefusedError, withoutFix } from '../api/errors.ts'
import {
  type Cluster,
  formatClusterId,
  haveSameMembers,
  isCluster,
  isSameCluster,
  readMetadata,
} from '../cluster/identity.ts'
import { isMemberList, type Member, membersOf } from '../state/membership.ts'
import type { ResolvedNodeOptions } from '../api/options.ts'

/** The response to `Transport.discover`, if the node is a running member. Otherwise the response is `null`. */
interface Description {
  readonly id: NodeId
  readonly leader: NodeId | null
  readonly cluster: Cluster
  readonly members: readonly Member[]
}

interface Discovery {
  /** The responses of running members, those that know a leader first. */
  readonly responses: readonly (Description & { readonly address: string })[]
  /** Describes the other addresses. */
  readonly problems: string
  /** Whether any node responded, even one that is not a member yet. */
  readonly isReachable: boolean
}

// The ids of founders are lower. The range is small enough for ids to be readable; the leader refuses a duplicate.
const minRandomId = 1e6
const maxRandomId = 1e9

export function describeCluster(driver: Driver): Uint8Array {
  const { id, transport } = driver.options
  const { cluster, membership } = driver
  const addresses = new Map(membership.addresses)
  // The node records its address only after it has started.
  if (typeof transport.advertisedAddress === 'string') addresses.set(id, transport.advertisedAddress)
  const members = membersOf({ ...membership, addresses })
  const isMember = driver.status().state === 'running' && cluster !== null && members.length > 0
  const description = isMember ? { id, leader: driver.activeLeader, cluster, members } : null
  return encodeText(JSON.stringify(description satisfies Description | null))
}

/**
 * Returns the options with the id of a named node, and without `founders` if the node must join.
 * @throws JoinError if a peer rejects this node
 */
export async function assignId(options: ResolvedNodeOptions): Promise<ResolvedNodeOptions> {
  const { name, storage, founders, seeds, random } = options
  if (name === null) return options
  const metadata = readMetadata(storage, { name })
  if (metadata !== null && metadata.cluster !== null && metadata.wipeReportedBy === undefined)
    return { ...options, id: metadata.node }
  const founder = founders?.find((candidate) => candidate.name === name)
  // Once a node has seen a running cluster, it must not found another while that one is unreachable.
  const mustJoin =
    seeds.length > 0 &&
    metadata !== null &&
    (metadata.wipeReportedBy !== undefined || metadata.node >= minRandomId)
  if (founder !== undefined && !mustJoin) {
    const isExpected = ({ cluster, members }: Description): boolean =>
      members.some((member) => member.id === founder.id && member.name === name) &&
      cluster.founders.some(
        ({ id, storageId }) => id === founder.id && (storageId === null || storageId === metadata?.storageId),
      )
    if ((await discover(options)).responses.every(isExpected)) return { ...options, id: founder.id }
  }
  return { ...options, founders: null, id: minRandomId + Math.floor(random() * (maxRandomId - minRandomId)) }
}

/** Returns the cluster in the storage if this node is its only member although the options name peers, or else `null`. */
export function soleMemberCluster({ id, name, storage, seeds }: ResolvedNodeOptions): Cluster | null {
  const metadata = name === null || seeds.length === 0 ? null : readMetadata(storage, { name })
  if (metadata?.node !== id || metadata.cluster?.founders.length !== 1) return null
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
export async function joinCluster(driver: Driver): Promise<void> {
  const { name, transport, clock, joinTimeoutMs, electionTimeoutMs } = driver.options
  const address = transport.advertisedAddress ?? null
  if (name === null || address === null)
    throw new OptionsError('transport', 'a transport with an `advertisedAddress`', transport)
  const context = driver.context(joinTimeoutMs)
  for (;;) {
    const { responses, problems, isReachable } = await discover(driver.options)
    const [response] = responses
    const other = responses.find(({ cluster }) => !isSameCluster(cluster, response?.cluster ?? cluster))
    if (other !== undefined)
      throw new JoinError(
        'rejected',
        `${response?.address} and ${other.address} belong to different clusters`,
      )
    let problem = response === undefined ? problems : 'the cluster has no leader'
    if (response !== undefined && response.leader !== null) {
      // The leader must be reachable even if it has this node's name, so that it can refuse the request.
      driver.peers.introduce(
        response.members.filter((member) => member.name !== name || member.id === response.leader),
      )
      const timeoutMs = Math.max(1, Math.min(context.deadline - clock.now(), 10 * electionTimeoutMs))
      try {
        const request = { type: 'join', name, address, timeoutMs } as const
        await driver.rpc.request(response.leader, request, timeoutMs + electionTimeoutMs)
        break
      } catch (error) {
        if (
          error instanceof RefusedError &&
          (error.reason === 'name-in-use' || error.reason === 'invalid-conf-change')
        )
          throw new JoinError(
            error.reason === 'name-in-use' ? error.reason : 'rejected',
            withoutFix(error),
            error,
          )
        problem = withoutFix(error)
      }
    }
    if (clock.now() >= context.deadline)
      throw new JoinError(
        isReachable ? 'timeout' : 'unreachable',
        `${problem} (tried for ${joinTimeoutMs} ms)`,
      )
    driver.log('warn', `cannot join the cluster yet; retrying: ${problem}`)
    await driver.sleep(electionTimeoutMs / 2)
    driver.assertServing()
  }
  await driver.until(
    () => driver.cluster !== null,
    { ...context, deadline: Math.max(context.deadline, clock.now() + 5 * electionTimeoutMs) },
    ({ message }) =>
      new JoinError(
        'timeout',
        `the leader has not reached this node at ${address}: ${message}. The node remains a learner until it joins again or is removed`,
      ),
  )
  driver.log('info', 'joined the cluster as a learner', { id: driver.options.id })
}

/**
 * Waits until this node has caught up with the cluster, then updates a named node's address and promotes it if necessary.
 * Retries until that is done or the node stops.
 */
export async function completeStartup(driver: Driver, admin: Admin): Promise<void> {
  const { id, name, role, transport, electionTimeoutMs } = driver.options
  const context = () => driver.backgroundContext(5 * electionTimeoutMs)
  while (driver.isServing) {
    try {
      await driver.barrier('linearizable', context())
      const self = membersOf(driver.membership).find((member) => member.id === id)
      if (name === null || self === undefined) return driver.markCaughtUp()
      const address = transport.advertisedAddress ?? self.address
      if (address !== null && address !== self.address)
        await admin.changeMembership({ update: id, address }, null, context(), true)
      if (role === 'voter' && self.role === 'learner')
        await admin.changeMembership({ promote: id }, null, context(), true)
      return driver.markCaughtUp()
    } catch (error) {
      if (!(driver.isServing as boolean)) break
      if (driver.activeLeader !== null) {
        const isPersistent =
          error instanceof RefusedError && ['invalid-conf-change', 'quorum-at-risk'].includes(error.reason)
        driver.log(isPersistent ? 'warn' : 'info', `startup is not complete; retrying: ${withoutFix(error)}`)
      }
      await driver.sleep(electionTimeoutMs / 2)
    }
  }
}

/**
 * Asks the configured peers to describe their cluster: at startup, and again while something is wrong. This finds what the
 * exchange of identities cannot, because that needs the right id at the right address.
 */
export async function watchPeers(driver: Driver): Promise<void> {
  const { id: self, seeds, electionTimeoutMs } = driver.options
  for (let isFirst = true; driver.isServing; isFirst = false) {
    const led = driver.leader === self ? membersOf(driver.membership) : []
    const isAlone = led.length === 1
    const addresses = new Set([
      ...(isFirst || isAlone || driver.activeLeader === null ? seeds : []),
      ...led.flatMap(({ id, address }) => (id === self || driver.peers.isActive(id) ? [] : (address ?? []))),
    ])
    const discovery = await discover({ ...driver.options, seeds: [...addresses] }).catch(() => null)
    if (!(driver.isServing as boolean)) return
    if (discovery !== null) handleDiscovery(driver, discovery, isFirst)
    await driver.sleep(4 * electionTimeoutMs)
  }
}

function handleDiscovery(driver: Driver, { responses, problems }: Discovery, isFirst: boolean): void {
  const { cluster, options } = driver
  if (cluster === null) {
    const running = responses.find(
      (response) => !haveSameMembers(response.cluster.founders, options.founders ?? []),
    )
    // The transport has been started with a founder's id, and joining needs another.
    if (running !== undefined)
      driver.fail(
        new JoinError(
          'restart-required',
          `a cluster has started at ${running.address} while this node was waiting to create one`,
        ),
      )
    else if (!isFirst && responses.length === 0)
      driver.log('warn', `waiting for a majority of the founders: ${problems}`)
    return
  }
  for (const { id, address, leader, members, cluster: theirs } of responses) {
    if (!isSameCluster(cluster, theirs))
      driver.reportMismatch(
        id,
        `the node at ${address} (cluster ${formatClusterId(theirs)}) and this node (cluster ${formatClusterId(cluster)}) belong to different clusters; ` +
          'correct the address, or delete the data of the node that has created a cluster by mistake and let it join',
      )
    else if (driver.activeLeader === null) {
      // If a quorum has moved at once, the replicated addresses are obsolete and cannot be updated without the new ones.
      driver.peers.introduce(members.filter((member) => member.id === id))
      // If this node has moved, the leader cannot reach it until it makes contact, and may be a member that it does not know.
      if (leader === null) continue
      if (!responses.some((response) => response.id === leader))
        driver.peers.introduce(members.filter((member) => member.id === leader))
      driver.greet(leader)
    }
  }
}

/** @throws JoinError if a peer rejects this node permanently, and no other peer responds */
async function discover({
  transport,
  seeds,
  clock,
  electionTimeoutMs,
}: ResolvedNodeOptions): Promise<Discovery> {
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
      const description = parseDescription(bytes)
      const isSelf = description === null && address === transport.advertisedAddress
      if (description !== null) responses.push({ ...description, address })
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

function parseDescription(bytes: Uint8Array): Description | null {
  const description = JSON.parse(decodeText(bytes)) as Description | null
  if (description === null) return null
  const { id, leader, cluster, members } = description
  if (isNodeId(id) && (leader === null || isNodeId(leader)) && isCluster(cluster) && isMemberList(members))
    return description
  throw new RangeError('the description of the cluster is malformed')
}
