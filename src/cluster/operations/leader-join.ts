/**
 * The leader's side of a request to join (ADR 0016). `join.ts` sends the request.
 *
 * The leader keeps no state about a join, so a join survives elections and crashes. It only adds the node as
 * a learner. The leader's policy for choosing voters (`autopilot.ts`) decides later whether the node votes.
 *
 * The node may be a former member:
 *
 * - A member that has lost its storage joins under a new id. The old id is removed first, so that names stay
 *   unique.
 * - A member that was evicted (dropped from the configuration because it had left or was down for long) still
 *   has its log and its vote, and joins under its old id. That id is removed for good once another node takes
 *   the name, or after 1,000 later evictions, to bound the list of evicted ids. Until then, members accept
 *   its Raft messages, because it may have rejoined and become the leader while they were down.
 */

import { refusalReason, withoutFix } from '../../common/api/errors.ts'
import type { RequestContext } from '../../common/time/waiters.ts'
import type { NodeId } from '../../core/types.ts'
import { findMember } from '../state/membership.ts'
import { anyConfIndex, type LeaderAdmin } from './leader-admin.ts'
import { assertLeader, assertNotRemoved, leaderRefusal, waitOrRefuse } from './leader-checks.ts'
import type { NodeParts } from './node-parts.ts'

/**
 * Adds a node as a learner. Another member with the same name is removed first, unless it is running.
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

  // The node may have been added by an earlier request, with another address. The address is updated only if
  // the node has never run as a member. Otherwise a process with a copy of a member's storage could change
  // that member's address.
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
