/**
 * Membership changes. They need the leader, which knows how far each node has got. It refuses a change until
 * it has applied all earlier ones, so a change that it accepts was checked against the current members.
 */

import { setTimeout } from 'node:timers/promises'
import type { LogIndex, NodeId, Status } from 'quorate-raft'
import type { Replica } from './replica.ts'
import { RequestError } from './requests.ts'

/**
 * A learner does not vote, so a wrong address or a long catch-up cannot cost the majority (thesis §4.2.1).
 */
export function addLearner(replica: Replica, id: NodeId, address: string): Promise<void> {
  leaderStatus(replica)
  if (replica.machine.addresses.has(id)) throw new RequestError(409, `The ID ${id} has already been used`)
  try {
    // Once committed, an invalid address would make setPeer throw on every node.
    replica.transport.validateAddress(id, address)
  } catch (error) {
    throw new RequestError(400, (error as Error).message)
  }
  return replica.changeMember('AddLearnerNode', id, address)
}

export async function promote(replica: Replica, id: NodeId): Promise<void> {
  const index = await replicateEmptyEntry(replica)
  const status = leaderStatus(replica)
  const address = replica.machine.addresses.get(id)
  if (!address) throw new RequestError(404, `Node ${id} is not a member`)
  if (!hasEntry(status, id, index)) throw new RequestError(503, `Node ${id} has not caught up`)
  return replica.changeMember('AddNode', id, address)
}

export async function remove(replica: Replica, id: NodeId): Promise<void> {
  const index = await replicateEmptyEntry(replica)
  const status = leaderStatus(replica)
  if (!replica.machine.addresses.has(id)) throw new RequestError(404, `Node ${id} is not a member`)
  const remaining = status.confState.voters.filter((voter) => voter !== id)
  if (remaining.filter((voter) => hasEntry(status, voter, index)).length <= remaining.length / 2)
    throw new RequestError(409, `Without node ${id}, no majority of the voters is up to date`)
  return replica.changeMember('RemoveNode', id, null)
}

function leaderStatus({ raw }: Replica): Status {
  const status = raw.status()
  if (status.leader === null) throw new RequestError(503, 'No leader is known')
  if (status.role !== 'leader') throw new RequestError(421, `Send this to the leader, node ${status.leader}`)
  return status
}

/**
 * Gives the nodes half an election timeout to store a new entry, and returns its index. Old entries prove
 * nothing: a node that has just lost power has them all, and a majority that depends on it could not even
 * undo the change.
 */
async function replicateEmptyEntry(replica: Replica): Promise<LogIndex> {
  const { lastIndex } = leaderStatus(replica)
  replica.raw.propose(new Uint8Array()) // The next tick sends it.
  await setTimeout(500)
  return lastIndex + 1
}

function hasEntry({ progress }: Status, id: NodeId, index: LogIndex): boolean {
  return progress.some((node) => node.id === id && node.match >= index)
}
