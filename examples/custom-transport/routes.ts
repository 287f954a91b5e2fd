import type { PeerMessage } from 'quorate-raft'

/** One path for each RPC in the Raft paper. */
export const routes = ['/raft/RequestVote', '/raft/AppendEntries', '/raft/InstallSnapshot'] as const

export type Route = (typeof routes)[number]

/** Returns the path for a message. A response uses the same path as its request. */
export function routeOf({ type }: PeerMessage): Route {
  switch (type) {
    case 'MsgVote':
    case 'MsgVoteResp':
    case 'MsgPreVote':
    case 'MsgPreVoteResp':
    case 'MsgTimeoutNow':
      return '/raft/RequestVote'
    case 'MsgSnap':
      return '/raft/InstallSnapshot'
    case 'MsgApp':
    case 'MsgAppResp':
    case 'MsgHeartbeat':
    case 'MsgHeartbeatResp':
    case 'MsgProp':
    case 'MsgReadIndex':
    case 'MsgReadIndexResp':
    case 'MsgTransferLeader':
      return '/raft/AppendEntries'
  }
}
