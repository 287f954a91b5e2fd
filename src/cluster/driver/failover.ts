/**
 * Holds an election without waiting for the election timeout, when the transport hints that the leader's
 * process has ended. The driver passes on the hint, and asks `accepts` about each message.
 *
 * An attempt lasts from the hint until an election starts or the election timeout ends. It is divided into
 * turns of a few ticks. In each turn one voter campaigns, in the order of the ids, to avoid a split vote. The
 * former leader is called the suspect.
 *
 * Safety does not depend on the hint. A pre-vote succeeds only if a quorum has forgotten the leader (thesis
 * §9.6), and a response of the leader undoes a false hint. With lease reads, an attempt ends at once: the
 * core refuses to forget a leader that may still be serving reads.
 */

import type { PeerMessage } from '../../core/messages.ts'
import type { NodeId, Term } from '../../core/types.ts'
import type { Config } from '../runtime/config.ts'
import type { Parts as AllParts } from './parts.ts'

type Options = Config<'id' | 'clock' | 'tickMs' | 'electionTimeoutMs' | 'raft'>
type Parts = Pick<AllParts, 'lifecycle' | 'core' | 'applier' | 'reports'>

interface Attempt {
  readonly term: Term
  /** The leader of that term, or `null` once it has responded to a request that was sent after the hint. */
  suspect: NodeId | null
  readonly endsAt: number
  /** The remaining voters, in the order of their turns. */
  readonly voters: readonly NodeId[]
  /** The peers that have rejected a pre-vote of this node, because of this node's log or priority. */
  readonly rejectedBy: Set<NodeId>
  /** Whether this node has granted a pre-vote, and so leaves the election to the peer that asked. */
  isYielding: boolean
}

const ticksPerTurn = 2

export class Failover {
  readonly #options: Options
  readonly #parts: Parts
  #attempt: Attempt | null = null
  #cancelTimer = (): void => {}

  constructor(options: Options, parts: Parts) {
    this.#options = options
    this.#parts = parts
    parts.lifecycle.onStopped(() => this.#cancelTimer())
  }

  /**
   * Begins an attempt if `peer`, whose process has ended, is the leader. The node forgets the leader, and
   * campaigns in turn with the other voters, which all get the hint at about the same time.
   */
  begin(peer: NodeId): void {
    const { clock, electionTimeoutMs, raft } = this.#options
    const { lifecycle, core } = this.#parts
    // Without `preVote` and `checkQuorum`, a single false hint would depose a working leader.
    if (raft.preVote === false || raft.checkQuorum === false || !lifecycle.isServing) return
    const { leader, term, confState } = core.status()
    if (leader !== peer) return
    core.request((raw) => raw.forgetLeader())
    const voters = confState.voters.filter((voter) => voter !== peer).sort((a, b) => a - b)
    this.#cancelTimer()
    const endsAt = clock.now() + electionTimeoutMs
    this.#takeTurn({ term, suspect: peer, voters, endsAt, rejectedBy: new Set(), isYielding: false }, 0)
  }

  /** Returns false to drop a message, which is always safe. Messages are dropped only during an attempt. */
  accepts(message: PeerMessage): boolean {
    if (this.#attempt === null) return true
    const { term, suspect, rejectedBy, isYielding } = this.#attempt

    // The suspect's last entries and heartbeats may arrive after the hint, and are dropped. A voter that took
    // such a message as a sign of life would ignore vote requests for an election timeout (thesis §4.2.3),
    // and a voter that appended the message's entries would reject the winner of the pre-vote (§5.4.1).
    if (message.type === 'MsgApp' || message.type === 'MsgHeartbeat')
      return message.from !== suspect || message.term !== term

    // If a message takes longer than a turn, two pre-votes can cross. Both nodes would grant each other's
    // pre-vote, and then vote for themselves (§5.2). Two rules prevent this split vote.
    //
    // Rule 1: A node that has granted a pre-vote ignores the grants for its own pre-vote.
    if (isYielding) return message.type !== 'MsgPreVoteResp' || message.reject

    // Rule 2: A pre-candidate ignores the pre-vote request of a peer with an equally long log and a higher
    // id, so that only that peer yields. The exception is a peer that has rejected this node, and so may be
    // the better candidate.
    if (message.type !== 'MsgPreVote' || rejectedBy.has(message.from)) return true
    const { id: self, role, lastIndex } = this.#parts.core.status()
    return role !== 'pre-candidate' || message.lastLogIndex !== lastIndex || message.from < self
  }

  recordRejection(voter: NodeId): void {
    this.#attempt?.rejectedBy.add(voter)
  }

  recordPreVoteGranted(): void {
    if (this.#attempt !== null) this.#attempt.isYielding = true
  }

  /**
   * Sends the suspect a request. If it responds, the hint was false: `accepts` then admits its next
   * heartbeat, which makes it this node's leader again and so ends the attempt.
   */
  async #probeSuspect(attempt: Attempt): Promise<void> {
    if (attempt.suspect === null) return
    const responses = await this.#parts.reports.poll([attempt.suspect], this.#options.electionTimeoutMs)
    if (responses.size > 0) attempt.suspect = null
  }

  /** Ends the attempt if it is over. Otherwise campaigns in this node's turn, and schedules the next turn. */
  #takeTurn(attempt: Attempt, turn: number): void {
    const { id, clock, tickMs } = this.#options
    const { lifecycle, core, applier } = this.#parts
    const { term, leader } = core.status()
    // A higher term shows that a pre-vote has succeeded. Another campaign would only disturb that election.
    const isOver =
      term !== attempt.term || leader !== null || clock.now() >= attempt.endsAt || !lifecycle.isServing
    this.#attempt = isOver ? null : attempt
    if (isOver) return
    const { voters, isYielding } = attempt
    void this.#probeSuspect(attempt)
    // Writes wait until a new leader has applied all committed entries, so a voter with a backlog of them
    // skips its first turn.
    const skipsTurn = isYielding || (turn < voters.length && applier.hasBacklog)
    if (voters[turn % voters.length] === id && !skipsTurn) core.request((raw) => raw.campaign())
    this.#cancelTimer = clock.setTimer(ticksPerTurn * tickMs, () => {
      try {
        this.#takeTurn(attempt, turn + 1)
      } catch (error) {
        lifecycle.fail(error)
      }
    })
  }
}
