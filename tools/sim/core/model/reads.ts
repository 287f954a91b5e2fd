/**
 * Model rules for ReadIndex (thesis §6.4): a leader responds to a read once a quorum has acknowledged
 * heartbeats sent after the read arrived, or at once if it and the reader are a quorum. The reader accepts
 * no response of an earlier term. The model sees only forwarded reads, which are messages.
 */

import type {
  MsgHeartbeat,
  MsgHeartbeatResp,
  MsgReadIndex,
  MsgReadIndexResp,
} from '../../../../src/core/messages.ts'
import type { NodeId } from '../../../../src/core/types.ts'
import { isQuorum } from './configuration.ts'
import { fail, type Leadership, type Server, type ModelState } from './state.ts'

/** Records the arrival of a read request at a leader. */
export function readRequested(s: Server, { context }: MsgReadIndex): void {
  if (s.leadership === null) return
  const { reads, commit } = s.leadership
  updateConfirmedRound(s, s.leadership)
  // The network can duplicate a request, and the leader then responds twice. A response does not show which
  // copy it answers. The client began its read before either copy arrived, so both responses are checked
  // against the first arrival.
  if (!reads.requests.has(context))
    reads.requests.set(context, { sent: reads.sent, commit, config: reads.configs.length - 1 })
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
  const { acknowledged, configs } = reads
  if (configs.at(-1) !== config) configs.push(config)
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
  // The configuration may change between the leader's decision and the sending of the response.
  const isQuorumWithReader = reads.configs
    .slice(request.config)
    .some((config) => isQuorum(config, (voter) => voter === s.id || voter === m.to))
  if (!state.leases && !isQuorumWithReader && reads.confirmed <= request.sent)
    fail(
      'Read',
      s.id,
      `responds to a read received after round ${request.sent}, but the last confirmed round is ${reads.confirmed} (thesis §6.4)`,
    )
}

/** The reader's half of the rule: its term shows that it has not voted for a later leader (§5.1). */
export class ReaderTerms {
  /** Whether each forwarded read has had a response that its reader may accept, by context. */
  readonly #isAcceptable = new WeakMap<Uint8Array, boolean>()

  received(s: Server, m: MsgReadIndex | MsgReadIndexResp): void {
    if (m.type === 'MsgReadIndexResp')
      this.#isAcceptable.set(m.context, this.#isAcceptable.get(m.context) === true || m.term >= s.term)
    // A request may be relayed back to a reader that has become the leader, and then needs no response.
    else if (m.from === s.id && s.leadership !== null) this.#isAcceptable.set(m.context, true)
  }

  confirmed(id: NodeId, context: Uint8Array): void {
    if (this.#isAcceptable.get(context) === false)
      fail('Read', id, 'confirms a read with a response of an earlier term (§5.1)')
  }
}
