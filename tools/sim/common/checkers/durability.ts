import type { Message, PeerMessage } from '../../../../src/core/messages.ts'
import { majoritySize } from '../../../../src/core/quorum/majority.ts'
import { isUpToDate } from '../../../../src/core/raft/election.ts'
import type { ConfState, HardState, LogIndex, NodeId, Term } from '../../../../src/core/types.ts'
import type { ClusterContext, LogImage } from './context.ts'
import type { LogChecker } from './logs.ts'

/** Checks messages and commits against the durable contents of the disks. */
export class DurabilityChecker {
  readonly #context: ClusterContext
  readonly #logs: LogChecker
  readonly #usesLeases: boolean
  /** The last durable hard state of each node. */
  readonly #hardStates = new Map<NodeId, HardState>()

  constructor(context: ClusterContext, logs: LogChecker, usesLeases: boolean) {
    this.#usesLeases = usesLeases
    this.#context = context
    this.#logs = logs
  }

  /** Checks that the durable term and vote never regress, even across restarts. */
  synced(id: NodeId, image: LogImage): void {
    const current = image.hardState
    const before = this.#hardStates.get(id)
    if (current === null || current === before) return
    this.#hardStates.set(id, current)
    if (before === undefined) return
    if (current.term < before.term)
      this.#context.violated(
        'MonotonicTermAndVote',
        `the durable term of node ${id} decreased from ${before.term} to ${current.term}`,
      )
    if (current.term === before.term && before.vote !== null && current.vote !== before.vote)
      this.#context.violated(
        'MonotonicTermAndVote',
        `the durable vote of node ${id} in term ${current.term} changed from ${before.vote} to ${current.vote}`,
      )
  }

  /** Checks that the state a message reports is durable (figure 2, "before responding to RPCs"). */
  sent(id: NodeId, m: PeerMessage): void {
    const durable = this.#context.durable(id)
    if (durable === undefined) return
    if (m.type === 'MsgProp' || m.type === 'MsgReadIndex' || m.type === 'MsgPreVote') return
    // A granted pre-vote carries the candidate's next term, not the sender's term (thesis §9.6).
    if (m.type === 'MsgPreVoteResp' && !m.reject) return
    // MsgTransferLeader promises nothing, and neither does a heartbeat response unless it extends a lease. A
    // restarted node honors a lease only if it finds a hard state. If it responded before its first term was
    // durable and then crashed, it would restart as a new node and could elect another leader during the
    // lease (thesis §6.4.1).
    if (m.type === 'MsgTransferLeader') return
    if (m.type === 'MsgHeartbeatResp' && (m.context === null || !this.#usesLeases)) return
    this.#checkTerm(id, m, durable)
    if (m.type === 'MsgVoteResp' && !m.reject) this.#checkVote(id, m.to, m.term, durable)
    else if (m.type === 'MsgVote') {
      this.#checkVote(id, id, m.term, durable)
      // A vote request can leave long after it was created, because it waits for a write. Meanwhile the
      // candidate may have followed a new leader and truncated the entry that the request names. It can no
      // longer win that election, so the entry need not be durable.
      const node = this.#logs.node(id)
      if (node?.role === 'candidate' && node.term === m.term)
        this.#checkDurable(id, m, m.lastLogIndex, m.lastLogTerm, durable)
    } else if (m.type === 'MsgAppResp') this.#checkAcknowledged(id, m, durable)
  }

  /** Applies the same check to the responses that a node sends itself with asynchronous writes. */
  received(id: NodeId, m: Message): void {
    const durable = this.#context.durable(id)
    if (durable === undefined || m.from !== id || m.to !== id) return
    if (m.type === 'MsgAppResp') this.#checkAcknowledged(id, m, durable)
    else if (m.type === 'MsgVoteResp') this.#checkVote(id, id, m.term, durable)
  }

  /**
   * Checks that a restart cannot undo an applied configuration. An operator may shut down a removed node as
   * soon as the others show the change. If they then lost their commit index in a power failure, they would
   * return to the old configuration and could need the removed node for a quorum.
   */
  configured(id: NodeId, index: LogIndex): void {
    const durable = this.#context.durable(id)
    const commit = Math.max(durable?.hardState?.commit ?? 0, durable?.snapshot?.index ?? 0)
    if (commit < index)
      this.#context.violated(
        'PersistBeforeSend',
        `node ${id} applied the configuration at ${index}, but its durable commit index is ${commit}`,
      )
  }

  /** Checks that an entry committed by a leader is durable on a majority of each voter set. */
  committed(id: NodeId, index: LogIndex): void {
    const node = this.#logs.node(id)
    const term = node?.log.term(index) ?? null
    if (node === undefined || term === null) return
    for (const voters of [node.confState.voters, node.confState.votersOutgoing]) {
      const holders = voters.filter((voter) => this.#holds(voter, index, term))
      if (voters.length > 0 && holders.length < majoritySize(voters.length))
        this.#context.violated(
          'CommitDurability',
          `leader ${id} committed ${term}/${index}, which is durable only on [${holders.join(' ')}] of [${voters.join(' ')}]`,
        )
    }
    this.#checkElectable(index, term, node.confState)
  }

  /**
   * Checks that no node without the committed entry could win an election if all nodes lost power now
   * (§5.4.1, §5.4.3). This detects a Leader Completeness bug even if that election never happens.
   */
  #checkElectable(index: LogIndex, term: Term, { voters, votersOutgoing }: ConfState): void {
    for (const candidate of voters) {
      const candidateLog = this.#context.durable(candidate)
      if (candidateLog === undefined || candidateLog.holds(index, term)) continue
      const wins = [voters, votersOutgoing].every((voterSet) => {
        const grants = voterSet.filter((voter) => {
          const durable = this.#context.durable(voter)
          return durable !== undefined && isUpToDate(candidateLog.last, durable.last)
        })
        return voterSet.length === 0 || grants.length >= majoritySize(voterSet.length)
      })
      if (wins)
        this.#context.violated(
          'LeaderCompleteness',
          `node ${candidate} lacks committed entry ${term}/${index}, but could be elected by [${voters.join(' ')}][${votersOutgoing.join(' ')}]`,
        )
    }
  }

  /** Checks that every quorum includes a node on which the committed entry is durable. */
  checkCommittedSurvives(index: LogIndex, term: Term, { voters, votersOutgoing }: ConfState): void {
    const voterSets = votersOutgoing.length === 0 ? [voters] : [voters, votersOutgoing]
    const isMissingOnQuorum = voterSets.every((voterSet) => {
      const missing = voterSet.filter((voter) => !this.#holds(voter, index, term)).length
      return missing >= majoritySize(voterSet.length)
    })
    if (isMissingOnQuorum)
      this.#context.violated(
        'CommittedEntriesSurvive',
        `a quorum of [${voters.join(' ')}][${votersOutgoing.join(' ')}] lacks committed entry ${term}/${index}`,
      )
  }

  #holds(id: NodeId, index: LogIndex, term: Term): boolean {
    return this.#context.durable(id)?.holds(index, term) ?? false
  }

  #checkTerm(
    id: NodeId,
    m: Exclude<PeerMessage, { type: 'MsgProp' | 'MsgReadIndex' }>,
    durable: LogImage,
  ): void {
    const term = durable.hardState?.term ?? 0
    if (term < m.term)
      this.#context.violated(
        'PersistBeforeSend',
        `node ${id} sent a ${m.type} of term ${m.term}, but its durable term is ${term}`,
      )
  }

  #checkVote(id: NodeId, to: NodeId, term: Term, { hardState }: LogImage): void {
    if (hardState !== null && (hardState.term > term || (hardState.term === term && hardState.vote === to)))
      return
    this.#context.violated(
      'PersistBeforeSend',
      `node ${id} sent its vote for ${to} in term ${term} before persisting it`,
    )
  }

  #checkAcknowledged(id: NodeId, m: Extract<PeerMessage, { type: 'MsgAppResp' }>, durable: LogImage): void {
    const node = this.#logs.node(id)
    // An acknowledgment waits for a write, during which a leader of a later term can overwrite the entry.
    // Only an acknowledgment in the node's current term can be compared with its log.
    if (m.reject || m.match === 0 || node?.term !== m.term) return
    const term = node.log.term(m.match)
    if (term !== null) this.#checkDurable(id, m, m.match, term, durable)
  }

  #checkDurable(id: NodeId, m: PeerMessage, index: LogIndex, term: Term, durable: LogImage): void {
    if (!durable.holds(index, term))
      this.#context.violated(
        'PersistBeforeSend',
        `node ${id} reported ${term}/${index} in a ${m.type} before persisting it`,
      )
  }
}
