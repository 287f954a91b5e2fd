/** Records the candidates, votes and winner of each term from trace events. */

import type { ElectionReason, NodeId, Term, TraceEvent } from 'quorate-raft'

export interface Election {
  readonly term: Term
  /** The voters for each candidate, including the candidate itself. */
  readonly votes: ReadonlyMap<NodeId, readonly NodeId[]>
  /** At most one (Election Safety, figure 3). Empty after a split vote. */
  readonly winners: readonly {
    readonly leader: NodeId
    readonly reason: ElectionReason
    readonly tick: number
  }[]
}

interface MutableElection extends Election {
  readonly votes: Map<NodeId, NodeId[]>
  readonly reasons: Map<NodeId, ElectionReason>
  readonly winners: { leader: NodeId; reason: ElectionReason; tick: number }[]
}

export class Elections {
  readonly #terms = new Map<Term, MutableElection>()

  /** Returns all elections, sorted by term. */
  all(): readonly Election[] {
    return [...this.#terms.values()].sort((a, b) => a.term - b.term)
  }

  get(term: Term): Election | undefined {
    return this.#terms.get(term)
  }

  record(event: TraceEvent, tick: number): void {
    // Pre-votes are not binding, so they are not recorded (thesis §9.6).
    if (event.type === 'electionStarted' && !event.preVote) {
      const election = this.#getOrCreate(event.term)
      election.votes.set(event.node, [event.node])
      election.reasons.set(event.node, event.reason)
    } else if (event.type === 'voteGranted' && !event.preVote) {
      this.#getOrCreate(event.voteTerm).votes.get(event.candidate)?.push(event.node)
    } else if (event.type === 'leaderElected') {
      const { winners, reasons } = this.#getOrCreate(event.term)
      winners.push({ leader: event.node, reason: reasons.get(event.node) ?? 'timeout', tick })
    }
  }

  #getOrCreate(term: Term): MutableElection {
    const election = this.#terms.get(term) ?? { term, votes: new Map(), reasons: new Map(), winners: [] }
    this.#terms.set(term, election)
    return election
  }
}
