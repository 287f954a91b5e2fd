/**
 * A small file beside the log that names a member's cluster and its peers.
 * A member whose log is corrupt needs it to find that cluster again, because its options may be obsolete.
 *
 * The file has a line of JSON, and then that line's CRC-32 in decimal.
 */

import { basename, dirname } from 'node:path'
import { crc32 } from 'node:zlib'
import { describeCause } from '../../base/errors.ts'
import type { StartedNode } from '../../cluster/operations/start.ts'
import type { Cluster } from '../../cluster/peers/identity/cluster-record.ts'
import { type Membership, membersOf } from '../../cluster/state/membership.ts'
import { type FileSteps, readFile, writeFileAtomic } from '../../storage/fs/steps.ts'
import { errorCode } from '../../storage/fs/wal-error.ts'

export interface MemberRecord {
  readonly name: string
  readonly cluster: Cluster
  /** The addresses of the other members. */
  readonly peers: readonly string[]
  /** The applied index at which `peers` was current. */
  readonly index: number
}

export const recordFile = 'MEMBER'

export function* readRecord<Contents = MemberRecord>(
  path: string,
): FileSteps<Contents | 'missing' | 'damaged'> {
  try {
    const [json = '', checksum] = new TextDecoder().decode(yield* readFile(path)).split('\n')
    return String(crc32(json)) === checksum && json !== '' ? (JSON.parse(json) as Contents) : 'damaged'
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return 'missing'
    if (errorCode(error) === 'EIO') return 'damaged'
    throw error
  }
}

export function writeRecord(path: string, record: object): FileSteps {
  const json = JSON.stringify(record)
  return writeFileAtomic(dirname(path), basename(path), new TextEncoder().encode(`${json}\n${crc32(json)}\n`))
}

/** Calls `save` whenever the node's cluster or peers differ from the last record, until the node stops. */
export function keepRecordCurrent(
  { config, lifecycle, tasks, identity, applier }: StartedNode,
  stored: () => MemberRecord | null,
  save: (record: MemberRecord) => Promise<void>,
): void {
  let seen: { readonly cluster: Cluster; readonly membership: Membership } | null = null
  let isSaving = false

  const update = async (record: MemberRecord): Promise<void> => {
    isSaving = true
    try {
      await save(record)
    } catch (err) {
      config.log('warn', `cannot record the peers' addresses; retrying: ${describeCause(err)}`, { err })
      await tasks.sleep(config.electionTimeoutMs)
      seen = null
    }
    isSaving = false
    tasks.wake()
  }

  // The step always returns false, because true would end the polling.
  tasks.pollAfterPasses(() => {
    const { cluster } = identity
    const { membership, index } = applier
    if (isSaving || cluster === null || lifecycle.hasStopped()) return false
    if (seen?.cluster === cluster && seen.membership === membership) return false
    seen = { cluster, membership }
    const previous = stored()
    // A restarted node replays earlier memberships, whose addresses may all be obsolete.
    if (previous?.cluster.id === cluster.id && index < previous.index) return false
    const members = membersOf(membership)
    // A node that has just joined learns the membership only from its first snapshot.
    const peers =
      members.length === 0
        ? (previous?.peers ?? config.seeds)
        : members.flatMap(({ id, address }) => (id === config.id ? [] : (address ?? [])))
    if (JSON.stringify([cluster, peers]) !== JSON.stringify([previous?.cluster, previous?.peers]))
      void tasks.spawn(update({ name: config.name as string, cluster, peers, index }))
    return false
  })
}
