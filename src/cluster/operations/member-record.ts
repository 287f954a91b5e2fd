/** What a member must remember outside its log, in order to find its cluster after losing that log. */

import { describeCause } from '../../base/errors.ts'
import { type Cluster, isSameCluster } from '../peers/identity/cluster-record.ts'
import { type Membership, membersOf } from '../state/membership.ts'
import type { Rejoin } from './join.ts'
import type { NodeParts } from './node-parts.ts'

export interface MemberRecord {
  readonly name: string
  readonly cluster: Cluster
  /** The addresses of the other members. */
  readonly peers: readonly string[]
  /** The applied index at which `peers` was current. */
  readonly index: number
}

export interface RecordStore {
  latest(): MemberRecord | null
  save(record: MemberRecord): Promise<void>
}

/**
 * Returns where a member that has lost its log looks for its cluster, and how it recognizes that cluster.
 * Without a record, any cluster that has a member of its name is accepted.
 */
export function rejoinWith(record: MemberRecord | null, name: string): Rejoin {
  return {
    seeds: record?.peers ?? [],
    isOwnCluster: ({ cluster, members }) =>
      record === null
        ? members.some((member) => member.name === name)
        : isSameCluster(record.cluster, cluster),
  }
}

/** Saves a record whenever the node's cluster or peers differ from the latest one, until the node stops. */
export function keepRecordCurrent(parts: NodeParts, store: RecordStore): void {
  const { config, lifecycle, tasks, identity, applier } = parts
  /** What was last compared with the record. It is compared again only after a change or a failed save. */
  let compared: { readonly cluster: Cluster; readonly membership: Membership } | null = null
  let isSaving = false

  const save = async (record: MemberRecord): Promise<void> => {
    isSaving = true
    try {
      await store.save(record)
    } catch (err) {
      config.log('warn', `cannot record the peers' addresses; retrying: ${describeCause(err)}`, { err })
      await tasks.sleep(config.electionTimeoutMs)
      compared = null
    }
    isSaving = false
    tasks.wake()
  }

  // The callback runs whenever the node has done work. It always returns false, because true ends the
  // polling.
  tasks.pollAfterPasses(() => {
    const { cluster } = identity
    const { membership } = applier
    if (isSaving || cluster === null || lifecycle.hasStopped()) return false
    if (compared?.cluster === cluster && compared.membership === membership) return false
    compared = { cluster, membership }
    const record = nextRecord(parts, cluster, store.latest())
    if (record !== null) void tasks.spawn(save(record))
    return false
  })
}

/** Returns the record that must replace `previous`, or `null` if there is nothing newer to record. */
function nextRecord({ config, applier }: NodeParts, cluster: Cluster, previous: MemberRecord | null) {
  const { membership, index } = applier
  // A restarted node replays earlier memberships, whose addresses may all be obsolete.
  if (previous?.cluster.id === cluster.id && index < previous.index) return null
  const members = membersOf(membership)
  // A node that has just joined knows no members until its first snapshot, so it keeps the known addresses.
  const peers =
    members.length === 0
      ? (previous?.peers ?? config.seeds)
      : members.flatMap(({ id, address }) => (id === config.id ? [] : (address ?? [])))
  if (JSON.stringify([cluster, peers]) === JSON.stringify([previous?.cluster, previous?.peers])) return null
  return { name: config.name as string, cluster, peers, index }
}
