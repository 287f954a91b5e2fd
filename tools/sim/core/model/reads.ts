/**
 * Model rules for ReadIndex (thesis §6.4): a leader responds to a read once a quorum has acknowledged
 * heartbeats sent after the read arrived. The model sees only forwarded reads, which are messages.
 */

import type {
  MsgHeartbeat,
  MsgHeartbeatResp,
  MsgReadIndex,
  MsgReadIndexResp,
} from '../../../../src/core/messages.ts'
import { isQuorum } from './configuration.ts'
import { fail, type Leadership, type Server, type ModelState } from './state.ts'

/** Records the arrival of a read request at a leader. */
export function readRequested(s: Server, { context }: MsgReadIndex): void {
  if (s.leadership === null) return
  const { reads, commit } = s.leadership
  // The network can duplicate a request, and the leader then responds twice. A response does not show which copy it
  // answers. The client began its read before either copy arrived, so both responses are checked against the first
  // arrival.
  if (!reads.requests.has(context)) reads.requests.set(context, { sent: reads.sent, commit })
  updateConfirmedRound(s, s.leadership)
}

export function roundSent({ reads }: Leadership, { context }: MsgHeartbeat): void {
  if (typeof context === 'number') reads.sent = Math.max(reads.sent, context)
}

export function roundAcknowledged(s: Server, { from, term, context }: MsgHeartbeatResp): void {
  if (s.leadership?.term !== term || typeof context !== 'number') return
  const { acknowledged } = s.leadership.reads
  acknowledged.set(from, Math.max(acknowledged.get(from) ?? 0, context))
  updateConfirmedRound(s, s.leadership)
}

/** Recomputes the last confirmed round. A configuration change can also confirm a round. */
export function updateConfirmedRound({ id, config }: Server, { reads }: Leadership): void {
  const { acknowledged } = reads
  // A sole voter is its own quorum, so even the next round counts as confirmed.
  if (isQuorum(config, (voter) => voter === id)) reads.confirmed = reads.sent + 1
  for (const round of acknowledged.values()) {
    if (round <= reads.confirmed) continue
    if (isQuorum(config, (voter) => voter === id || (acknowledged.get(voter) ?? 0) >= round))
      reads.confirmed = round
  }
}

export function checkReadResponse(
  state: ModelState,
  s: Server,
  leadership: Leadership,
  m: MsgReadIndexResp,
): void {
  const { commit, hasCommittedInTerm, reads } = leadership
  if (!hasCommittedInTerm || m.index > commit)
    fail(
      'Read',
      s.id,
      `returns read index ${m.index} before committing it in term ${m.term}; it has committed ${commit} (§8)`,
    )
  const request = reads.requests.get(m.context)
  if (request === undefined) return fail('Read', s.id, `sends a read response to ${m.to} without a request`)
  if (m.index < request.commit)
    fail(
      'Read',
      s.id,
      `returns read index ${m.index}, but had committed ${request.commit} before the request`,
    )
  if (s.leadership === leadership) updateConfirmedRound(s, leadership)
  if (!state.leases && reads.confirmed <= request.sent)
    fail(
      'Read',
      s.id,
      `responds to a read received after round ${request.sent}, but the last confirmed round is ${reads.confirmed} (thesis §6.4)`,
    )
}
