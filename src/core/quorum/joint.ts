/** Quorum calculations for joint configurations, which need a majority of both voter sets (thesis §4.3). */

import type { NodeId } from '../types.ts'
import { majorityIndex, majorityVote, type VoteResult } from './majority.ts'

/** Two sets of voters. `outgoing` is empty unless the configuration is joint. */
export interface JointConfig<Voter = NodeId> {
  readonly incoming: readonly Voter[]
  readonly outgoing: readonly Voter[]
}

/** Returns the highest value that a majority of both sets has reached. */
export function jointIndex<Voter>(config: JointConfig<Voter>, valueOf: (voter: Voter) => number): number {
  return Math.min(voterSetIndex(config.incoming, valueOf), voterSetIndex(config.outgoing, valueOf))
}

/** Reused because the leader recomputes the commit index on every acknowledgment. */
const scratch: number[] = []

function voterSetIndex<Voter>(voters: readonly Voter[], valueOf: (voter: Voter) => number): number {
  for (let i = 0; i < voters.length; i++) scratch[i] = valueOf(voters[i] as Voter)
  return majorityIndex(scratch, voters.length)
}

/** Tallies an election, which is won if both sets grant it and lost if either rejects it. */
export function jointVote(config: JointConfig, votes: ReadonlyMap<NodeId, boolean>): VoteResult {
  const incoming = majorityVote(config.incoming, votes)
  const outgoing = majorityVote(config.outgoing, votes)
  if (incoming === outgoing) return incoming
  return incoming === 'lost' || outgoing === 'lost' ? 'lost' : 'pending'
}
