/**
 * Makes a stopped node the only member of a new cluster, to restore a backup or recover from a lost quorum.
 */

import { type Clock, randomId } from '../../common/time/clock.ts'
import type { Random } from '../../core/random.ts'
import type { AsyncStorage } from '../../storage/storage.ts'
import { defaultVoterCount } from '../api/members.ts'
import { type Cluster, originOf } from '../peers/identity/cluster-record.ts'
import { creationTime, type Metadata, writeMetadata } from '../peers/identity/metadata.ts'

/**
 * Writes the metadata of the new cluster to the storage. The cluster and the storage get new ids. The origin
 * (the id of the cluster in which the data began) and the format level (the version of quorate's replicated
 * formats) carry over, from `earlier.cluster` in a recovery, and from `backup` in a restore.
 * @param earlier - for a recovery, the node's metadata. A restore has only the node's id and name
 */
export async function renewIdentity(
  storage: AsyncStorage,
  earlier: Pick<Metadata, 'node' | 'name'> & Partial<Metadata>,
  random: Random,
  clock: Clock,
  backup?: Pick<Cluster, 'origin' | 'formatLevel'>,
): Promise<void> {
  const storageId = randomId(random)
  const initialMembers = [{ id: earlier.node, name: earlier.name ?? undefined, address: null, storageId }]
  const cluster = {
    id: randomId(random),
    createdAt: creationTime(clock),
    origin: earlier.cluster ? originOf(earlier.cluster) : backup?.origin,
    initialMembers,
    initialState: null,
    version: earlier.cluster?.version,
    formatLevel: (earlier.cluster ?? backup)?.formatLevel,
    // This value is not used, because the membership in the log has the number of voters.
    voterCount: defaultVoterCount,
  }
  // The node will invite the empty nodes at the old initial members' addresses to join it, so that they do
  // not bootstrap a second cluster (`invite.ts`). If an earlier recovery has not finished doing so, its list
  // is kept.
  const oldAddresses = earlier.cluster?.initialMembers.flatMap(({ address }) => address ?? []) ?? []
  const invitees = earlier.invitees ?? oldAddresses
  // `stateId` binds an on-disk state machine to this storage, and a recovery keeps that state machine.
  const stateId = earlier.stateId ?? storageId
  // What the node knew of the old members is dropped.
  const kept = { ...earlier, peerIncarnations: undefined, shutOutFor: undefined }
  await writeMetadata(storage, { ...kept, stateId, storageId, cluster, invitees, isRenewed: true })
}
