/**
 * Which messages a server must handle. A server that ignores a message looks like a lossy network, so no
 * other rule of safety would notice. But a message that is always ignored can leave a cluster without a
 * leader.
 */

import type { PeerMessage } from '../../../../../src/core/messages.ts'
import { isMember } from '../configuration.ts'
import type { ObservedNode } from '../observed-node.ts'

/** The types of response to each request. A MsgAppResp also tells a deposed leader the current term. */
const responseTypes: Partial<Record<PeerMessage['type'], readonly PeerMessage['type'][]>> = {
  MsgVote: ['MsgVoteResp'],
  MsgPreVote: ['MsgPreVoteResp'],
  MsgApp: ['MsgAppResp'],
  MsgSnap: ['MsgAppResp'],
  MsgHeartbeat: ['MsgHeartbeatResp', 'MsgAppResp'],
}

/** The trace says that the server has ignored a message, which only {@link mayIgnore} can justify. */
export function ignoresOnlyWithReason(node: ObservedNode): void {
  // Without a message from a peer, the node ignores its own response to a write of an earlier term.
  const { message } = node
  if (message === null || node.mayIgnoreMessage) return
  throw node.violation(
    'Ignore a message only with a reason (figure 2)',
    `ignores a ${message.type} from server ${message.from} in term ${node.term}`,
  )
}

/**
 * A server that has no work left has responded to each request, at least with a rejection. One response
 * suffices for all earlier requests of that type from the same peer. This rule needs no trace.
 */
export function respondsToRequests(node: ObservedNode): void {
  const [request] = node.unansweredRequests
  if (request === undefined) return
  throw node.violation(
    'Respond to requests (figure 2)',
    `has not responded to a ${request.type} from server ${request.from}`,
  )
}

/** Returns whether Raft or an ADR allows the node to ignore a message that has just arrived. */
export function mayIgnore(node: ObservedNode, message: PeerMessage): boolean {
  switch (message.type) {
    // Even a learner must vote, because it may not know of its promotion. Even a stale candidate needs the
    // response, because it learns the current term from the rejection (§5.1).
    case 'MsgVote':
    case 'MsgPreVote':
      if (message.transfer) return false
      return mayHaveGrantedLease(node) || (message.term > node.term && hasActiveLeader(node))
    // A deposed leader needs the response too (ADR 0009), and a new leader may not be a known member yet.
    case 'MsgApp':
    case 'MsgHeartbeat':
    case 'MsgProp':
    case 'MsgReadIndex':
      return false
    case 'MsgSnap':
    case 'MsgTimeoutNow':
    case 'MsgTransferLeader':
      return message.term < node.term
    // A response from a removed server must not depose the leader (ADR 0009).
    case 'MsgAppResp':
    case 'MsgHeartbeatResp':
    case 'MsgVoteResp':
    case 'MsgPreVoteResp':
      return message.term < node.term || !isMember(node.configuration, message.from)
    // A follower may not yet have applied the change that added its leader (ADR 0009).
    case 'MsgReadIndexResp': {
      const isFromLeader = message.from === node.server.node.status().leader
      return message.term < node.term || !(isFromLeader || isMember(node.configuration, message.from))
    }
  }
}

export function isRequest({ type }: PeerMessage): boolean {
  return type in responseTypes
}

/**
 * A response with an earlier term than its request does not count, because the sender of the request would
 * ignore it. The exception is a rejected pre-vote, whose request names a term that has not begun.
 */
export function isResponseTo(request: PeerMessage, response: PeerMessage): boolean {
  if (response.to !== request.from || responseTypes[request.type]?.includes(response.type) !== true)
    return false
  if (!('term' in request && 'term' in response)) return false

  if (response.type === 'MsgPreVoteResp' && response.reject) return true
  if (request.type === 'MsgHeartbeat' && response.type === 'MsgAppResp') return response.term > request.term
  return response.term >= request.term
}

/** A restarted server does not know whether it has granted a lease, and assumes that it has (ADR 0006). */
function mayHaveGrantedLease(node: ObservedNode): boolean {
  const grantedAt = Math.max(node.leaseGrantedAt, node.restartedAt)
  return node.usesLeases && node.server.ticks - grantedAt < node.electionTick
}

/**
 * A server need not help to replace a leader from which it has recently heard (thesis §4.2.3). That requires
 * `checkQuorum`, or a leader that has lost its quorum could block elections forever.
 */
function hasActiveLeader({ server, role, leaderHeardAt, electionTick }: ObservedNode): boolean {
  return (
    server.options.checkQuorum === true && (role === 'leader' || server.ticks - leaderHeardAt < electionTick)
  )
}
