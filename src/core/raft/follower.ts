/** Message handling for followers (§5.1). */

import type { MsgProp } from '../messages.ts'
import type { DropReason } from '../trace.ts'
import { handleAppend } from './append-entries.ts'
import { hup } from './election.ts'
import { handleHeartbeat, recordLeaderContact } from './heartbeat.ts'
import { handleSnapshot } from './install-snapshot.ts'
import { handleReadIndexResponse } from './read-index.ts'
import type { Follower, RoleMessage } from './role.ts'
import { type Raft, trace } from './state.ts'

/** Handles a message. Returns the reason if a proposal or read was dropped, otherwise null. */
export function stepFollower(raft: Raft, self: Follower, m: RoleMessage): DropReason | null {
  switch (m.type) {
    case 'MsgApp':
      recordLeaderContact(raft, self, m)
      handleAppend(raft, m)
      return null
    case 'MsgHeartbeat':
      recordLeaderContact(raft, self, m)
      handleHeartbeat(raft, m)
      return null
    case 'MsgSnap':
      recordLeaderContact(raft, self, m)
      handleSnapshot(raft, m)
      return null
    case 'MsgProp':
      return forwardProposal(raft, self, m)
    case 'MsgReadIndex':
      if (self.leader === null) return 'no-leader'
      raft.outbox.send({
        type: 'MsgReadIndex',
        from: m.from,
        to: self.leader,
        context: m.context,
        ...(m.requireQuorum === true && { requireQuorum: true }),
      })
      return null
    case 'MsgTransferLeader':
      if (self.leader !== null)
        raft.outbox.send({ type: 'MsgTransferLeader', from: m.from, to: self.leader, term: raft.term })
      return null
    case 'MsgTimeoutNow':
      hup(raft, 'transfer') // thesis §3.10
      return null
    case 'MsgReadIndexResp':
      handleReadIndexResponse(raft, m)
      return null
    case 'MsgAppResp':
    case 'MsgHeartbeatResp':
    case 'MsgVoteResp':
    case 'MsgPreVoteResp': // Responses to a previous role.
      return null
  }
}

/** Forwards a proposal to the leader (§8). The leader sends no response. */
function forwardProposal(raft: Raft, self: Follower, m: MsgProp): DropReason | null {
  const dropped =
    self.leader === null ? 'no-leader' : raft.options.disableProposalForwarding ? 'not-leader' : null
  if (dropped === null)
    raft.outbox.send({ type: 'MsgProp', from: m.from, to: self.leader as number, entries: m.entries })
  else trace(raft, { type: 'proposalDropped', reason: dropped })
  return dropped
}
