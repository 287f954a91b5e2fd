/**
 * Decides whether a member whose data was rolled back may be replaced with a new one, as if that data were corrupt
 * (docs/internals/adr/0028-copies-of-a-member.md).
 *
 * A process cannot tell whether it runs on the member's own machine or on a clone, and the silence of the member does not
 * prove that the original is gone. The leader therefore replaces the member only with the process that it reaches at the
 * member's recorded address.
 */

import type { NodeId } from '../../core/types.ts'
import { RefusedError } from '../api/errors.ts'
import { isSameCluster } from '../cluster/cluster-record.ts'
import { includes } from '../cluster/incarnation.ts'
import { lineageOf, readMetadata } from '../cluster/metadata.ts'
import { noQuorumTimeouts } from '../cluster/peers.ts'
import { type Description, discover } from '../formation/discovery.ts'
import type { Config } from '../runtime/config.ts'
import { findMember, type Membership } from '../state/membership.ts'

type Options = Config<'transport' | 'clock' | 'electionTimeoutMs'>

/** Ends a start before it has any effect, so that the owner of the directory can replace the member. */
export class OldDataError extends Error {
  readonly id: NodeId

  constructor(id: NodeId) {
    super('the data of this member is older than what the cluster has seen of it')
    this.id = id
  }
}

/**
 * Asks the peers about this member before it starts. Once it runs, it can only be shut out.
 * @throws OldDataError if the data is old, and the cluster has a leader that may reach this process as the member
 */
export async function assertCurrentData(
  options: Options & Config<'id' | 'storage' | 'seeds'>,
  peers: readonly string[],
): Promise<void> {
  const { id, storage, transport, clock, electionTimeoutMs } = options
  const metadata = readMetadata(storage, {})
  if (metadata === null || metadata.cluster === null) return
  const { cluster } = metadata
  const ask = async (seed: string): Promise<Description> => {
    const { responses } = await discover({ ...options, seeds: [seed] }, (description) =>
      isSameCluster(cluster, description.cluster),
    )
    return responses.find((response) => response.id !== id) ?? Promise.reject(new Error('no member responds'))
  }
  // If this member was the leader, the others need some time to elect another.
  const deadline = clock.now() + noQuorumTimeouts * electionTimeoutMs
  while (clock.now() < deadline) {
    // The first response decides, so that a machine that is down does not delay every restart of the others.
    const response = await Promise.any([...new Set([...peers, ...options.seeds])].map(ask)).catch(() => null)
    const recorded = response?.members.find((member) => member.id === id)
    if (response === null || recorded === undefined) return
    const seen = response.incarnations.find(([member]) => member === id)?.[1]
    const isCurrent = seen === undefined || includes(lineageOf(metadata), seen)
    if (isCurrent && metadata.shutOutFor === undefined) return
    if ((transport.advertisedAddress ?? recorded.address) !== recorded.address) return
    if (response.leader !== null && response.leader !== id) throw new OldDataError(id)
    await new Promise<void>((resolve) => clock.setTimer(electionTimeoutMs / 2, resolve))
  }
}

/**
 * Checks on the leader that node `joiner`, which has the old data of node `replaced`, may take its place.
 * @throws RefusedError unless the joiner responds at the recorded address of that member
 */
export async function assertReachesJoiner(
  options: Options,
  membership: Membership,
  joiner: NodeId,
  { name, replaces }: { readonly name: string; readonly replaces: NodeId },
): Promise<void> {
  const member = findMember(membership, name)
  // An earlier attempt has passed this check.
  if (member === undefined ? membership.removed.has(replaces) : member.id === joiner) return
  if (member?.id !== replaces || member.address === null)
    throw new RefusedError('join-rejected', `Node ${name} is no longer a member with id ${replaces}`)
  const { responses, nonMembers, problems } = await discover({ ...options, seeds: [member.address] })
  const reached = [...responses, ...nonMembers].map(({ id }) => id)
  if (reached.length === 0)
    throw new RefusedError('unreachable', `The leader cannot reach node ${name}: ${problems}`)
  if (reached.some((id) => id !== joiner))
    throw new RefusedError('join-rejected', `Another process of node ${name} runs at ${member.address}`)
}
