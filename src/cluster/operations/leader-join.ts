/**
 * The leader's side of a request to join (ADR 0016). `join.ts` sends the request.
 *
 * - When a node replaces a member of its name, the old id is removed before the new one is added, so that
 *   names stay unique.
 * - A node updates its own address, once per start, and the leader chooses the voters from the members'
 *   reports. Neither needs state about a join, so a join survives elections and crashes.
 * - An evicted id is not barred, and its storage id stays bound. The node still has its log and its vote, so
 *   it can rejoin without a restart. The id is barred once its name is taken, or after 1,000 later evictions.
 * - Members accept Raft messages from an evicted id, because it may have rejoined and become the leader while
 *   the recipient was down.
 */

import { refusalReason, withoutFix } from '../../common/api/errors.ts'
import type { RequestContext } from '../../common/time/waiters.ts'
import type { NodeId } from '../../core/types.ts'
import { findMember } from '../state/membership.ts'
import { anyConfIndex, type LeaderAdmin } from './leader-admin.ts'
import { assertLeader, assertNotRemoved, leaderRefusal, waitOrRefuse } from './leader-checks.ts'
import type { NodeParts } from './node-parts.ts'

/**
 * Adds a named node, which may have been evicted, as a learner. A member with the same name is removed
 * first, unless that member is running.
 * @throws RefusedError if the node was not added
 */
export async function addJoiningNode(
  parts: NodeParts,
  leaderAdmin: LeaderAdmin,
  { id, name, address }: { readonly id: NodeId; readonly name: string; readonly address: string },
  context: RequestContext,
): Promise<void> {
  const { config, applier, liveness, formation } = parts
  assertLeader(parts)
  try {
    config.transport.validateAddress?.(id, address)
  } catch (error) {
    throw leaderRefusal(parts, 'join-rejected', withoutFix(error))
  }
  assertNotRemoved(parts, id)

  const namesake = findMember(applier.membership, name)
  if (namesake !== undefined && namesake.id !== id) {
    const verdict = liveness.watch(namesake.id)
    const checkVerdict = (): boolean => {
      assertLeader(parts)
      return verdict() !== 'undecided'
    }
    await waitOrRefuse(parts, checkVerdict, context, `Node ${name} may still be running`)
    if (verdict() === 'running')
      throw leaderRefusal(parts, 'name-in-use', `A member named ${name} is running at ${namesake.address}`)
    const message = `node ${name} has restarted with an empty storage; replacing id ${namesake.id} with ${id}`
    config.log('warn', message, { member: name, oldId: namesake.id, newId: id })
    await leaderAdmin.change({ remove: namesake.id, isReplaced: true }, anyConfIndex, context, id)
  }

  // The node's address has changed during its join. The leader updates the address only if the node has
  // never run. Otherwise a process with a copy of a member's storage could change that member's address.
  if (namesake?.id === id && namesake.address !== address && !formation.hellos.hasRun(id))
    await leaderAdmin.change({ update: id, address }, anyConfIndex, context, id)
  try {
    await leaderAdmin.change({ add: id, as: 'learner', address, name }, anyConfIndex, context, id)
  } catch (error) {
    // The response to an earlier request may have been lost, and the node may have been promoted since. The
    // change is then refused as a demotion. The node would mistake that refusal for an error in its
    // configuration, and stop.
    const member = findMember(applier.membership, name)
    const hasJoined = member?.id === id && member.role === 'voter' && member.address === address
    if (!(hasJoined && refusalReason(error) === 'invalid-conf-change')) throw error
  }
}
