/** Proposals of this node's own application: a leader appends them, anybody else passes them on to the leader it knows (§8). */

import type { ProposedEntry } from './messages.ts'
import type { ConfChangeResult, Dropped, Forwarded, ProposeResult } from './outcomes.ts'
import { proposeCommand, proposeOnLeader } from './raft/proposal.ts'
import { leaderOf, type Raft } from './raft/state.ts'
import { step } from './raft/step.ts'

/** One command. @param data - handed over */
export function proposeOne(raft: Raft, data: Uint8Array): ProposeResult {
  const { role, term } = raft
  if (role.name !== 'leader') return passOn(raft, [{ type: 'EntryNormal', data }])
  const dropped = proposeCommand(raft, role, data)
  return dropped === null ? { index: raft.log.next - 1, term } : { dropped }
}

/** One proposal or several, all or none. Answers the index of the first. @param entries - handed over */
export function proposeAll(raft: Raft, entries: readonly ProposedEntry[]): ConfChangeResult {
  const { role, term } = raft
  if (role.name !== 'leader') return passOn(raft, entries)
  const result = proposeOnLeader(raft, role, entries)
  if (typeof result === 'string') return { dropped: result }
  const index = raft.log.lastIndex - entries.length + 1
  const refused = result[0]
  return refused === undefined ? { index, term } : { refused: refused.why, index, term }
}

function passOn(raft: Raft, entries: readonly ProposedEntry[]): Forwarded | Dropped {
  const forwarded = leaderOf(raft)
  const dropped = step(raft, { type: 'MsgProp', from: raft.id, to: forwarded ?? raft.id, entries })
  if (dropped !== null || forwarded === null) return { dropped: dropped ?? 'no-leader' }
  return { forwarded }
}
