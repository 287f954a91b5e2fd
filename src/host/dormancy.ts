/**
 * Keeps the groups that nothing needs from electing a leader after a restart (docs/internals/adr/0021-quiescence.md).
 *
 * A stored replica starts dormant: it has no leader and does not tick. A request or a peer's message resumes it, as it does
 * any quiesced replica. This file resumes it if it has work of its own, if it differs from a peer, or if a peer is missing.
 * The hosts compare their dormant replicas in batches, so an idle group sends no message of its own.
 */

import { isJoint } from '../core/conf-state.ts'
import type { LogIndex, NodeId } from '../core/types.ts'
import { exceeds } from '../node/api/cluster-version.ts'
import type { ReplicaNode } from '../node/embedding.ts'
import type { Catalog } from './catalog.ts'
import type { HostConfig } from './config.ts'
import type { Multiplexer } from './multiplexer.ts'
import type { ReplicaTicker } from './replica-ticker.ts'
import type { LeaderReport } from './requests.ts'

/** A peer is missing after this many election timeouts without a response. Hosts that restart together get this much time. */
const missingTimeouts = 10
/** The position of a replica that has a leader or needs one. No log ends at this index. */
const needsLeader = 0

interface DormantReplica {
  readonly group: string
  readonly node: ReplicaNode
  readonly ticker: ReplicaTicker
  /** The peers that were dormant at the same index, and have not been interrupted since. */
  readonly agreeing: Set<NodeId>
}

/** The state of a replica that has yet to hear from some of its peers. */
interface Comparison {
  readonly startedAt: number
  dueAt: number
  missingAt: number
}

export class Dormancy {
  readonly #options: HostConfig
  readonly #catalog: Catalog
  readonly #multiplexer: Multiplexer
  readonly #replicas = new Map<NodeId, DormantReplica>()
  readonly #comparisons = new Map<DormantReplica, Comparison>()
  #isAsking = false

  constructor(options: HostConfig, catalog: Catalog, multiplexer: Multiplexer) {
    this.#options = options
    this.#catalog = catalog
    this.#multiplexer = multiplexer
  }

  /** Takes over a replica that has just started, if it is dormant. */
  add(group: string, node: ReplicaNode, ticker: ReplicaTicker): void {
    if (!ticker.isDormant) return
    const { id } = node.config
    const replica = { group, node, ticker, agreeing: new Set<NodeId>() }
    this.#replicas.set(id, replica)
    this.#compare(replica)
    ticker.onDormantPeerInterrupted = (peer) => {
      replica.agreeing.delete(peer)
      this.#compare(replica)
    }
    // A pass follows each applied entry and each new leader task.
    node.tasks.watch(() => {
      if (ticker.isDormant) this.check(id)
      else this.remove(id)
      return !ticker.isDormant
    })
  }

  remove(id: NodeId): void {
    const replica = this.#replicas.get(id)
    if (replica !== undefined) this.#endComparison(replica)
    this.#replicas.delete(id)
  }

  /** Resumes a dormant replica in its turn, if it has work of its own. */
  check(id: NodeId): void {
    const replica = this.#replicas.get(id)
    if (replica !== undefined && this.#position(replica) === needsLeader) replica.ticker.resumeInTurn()
  }

  /** Answers another host. See `PositionsRequest`. */
  positions(ids: readonly NodeId[]): readonly (LogIndex | null)[] {
    return ids.map((id) => {
      const replica = this.#replicas.get(id)
      if (replica !== undefined) return this.#position(replica)
      return this.#multiplexer.isRunning(id) ? needsLeader : null
    })
  }

  /** Returns the dormant groups that could elect a leader, each with the other hosts that would take part. */
  report(): LeaderReport['dormant'] {
    return [...this.#replicas.values()]
      .filter(({ node }) => node.view.needsNoLeader)
      .map(({ group, node, agreeing }) => [group, Array.from(agreeing, (id) => node.view.nameOf(id))])
  }

  /** Returns the index of a replica that is idle, {@link needsLeader}, or `null` while it replays its log. */
  #position({ group, node, ticker }: DormantReplica): LogIndex | null {
    const { view } = node
    if (!ticker.isDormant) return needsLeader
    const { role, commit, lastIndex, confState } = view.status()
    if (view.applied.index < commit) return null
    const hasWork =
      view.hasLeaderTasks ||
      // The commit index is stored lazily, so after a crash these entries may be writes that were acknowledged.
      commit < lastIndex ||
      // A sole voter campaigns when it starts.
      role !== 'follower' ||
      !view.applied.isInitialized ||
      exceeds(this.#options.agreedVersion(), view.applied) ||
      isJoint(confState) ||
      confState.learners.length > 0 ||
      this.#catalog.moving.has(group)
    return hasWork ? needsLeader : view.applied.index
  }

  /** The new record also invalidates the responses that are in flight, which may predate an interruption. */
  #compare(replica: DormantReplica): void {
    const { clock, scheduler, electionTimeoutMs } = this.#options
    if (this.#comparisons.size === 0) scheduler.add(this.#tick, false)
    this.#comparisons.set(replica, {
      startedAt: clock.now(),
      dueAt: -Infinity,
      missingAt: clock.now() + missingTimeouts * electionTimeoutMs,
    })
  }

  #endComparison(replica: DormantReplica): void {
    if (this.#comparisons.delete(replica) && this.#comparisons.size === 0)
      this.#options.scheduler.remove(this.#tick)
  }

  readonly #tick = (): void => {
    if (this.#isAsking) return
    const { clock, electionTimeoutMs, limits } = this.#options
    const now = clock.now()
    const questions = new Map<string, Question[]>()
    for (const [replica, comparison] of this.#comparisons) {
      if (now < comparison.dueAt) continue
      // A host may wait a long time for the others, with thousands of replicas.
      comparison.dueAt = now + Math.min(electionTimeoutMs, (now - comparison.startedAt) / 2)
      const { view, config } = replica.node
      const position = this.#update(replica)
      if (position === null) continue
      const unknown = view.applied.membership.confState.voters.filter(
        (id) => id !== config.id && !replica.agreeing.has(id),
      )
      const reachable = unknown.filter((id) => this.#multiplexer.hasContact(view.nameOf(id)))
      if (!hasQuorum(replica, reachable.length)) {
        // No election could succeed, so the groups of a host that starts long before the others stay dormant.
        comparison.missingAt = now + missingTimeouts * electionTimeoutMs
      } else if (now >= comparison.missingAt) {
        this.#endComparison(replica)
        replica.ticker.resumeInTurn()
      } else
        for (const peer of reachable) {
          const host = view.nameOf(peer)
          if (!questions.has(host)) questions.set(host, [])
          questions.get(host)?.push({ replica, comparison, peer, position })
        }
    }
    const requests: Promise<void>[] = []
    for (const [host, all] of questions)
      while (all.length > 0) requests.push(this.#ask(host, all.splice(-limits.maxReplicasPerCommand)))
    this.#isAsking = requests.length > 0
    void Promise.all(requests).then(() => (this.#isAsking = false))
  }

  async #ask(host: string, questions: readonly Question[]): Promise<void> {
    const request = { type: 'positions', replicas: questions.map(({ peer }) => peer) } as const
    // After a failure, a later tick asks again.
    const positions = await this.#multiplexer
      .ask(host, request, this.#options.electionTimeoutMs)
      .catch(() => [])
    for (const [i, { replica, comparison, peer, position }] of questions.entries()) {
      const theirs = positions[i] ?? null
      if (theirs === null || this.#comparisons.get(replica) !== comparison) continue
      if (theirs === position) {
        replica.agreeing.add(peer)
        this.#update(replica)
      } else {
        this.#endComparison(replica)
        replica.ticker.resumeInTurn()
      }
    }
  }

  /**
   * Derives the health of a replica from the peers that agree with it. Returns its position if it has to ask others.
   *
   * Each committed entry is in the log of a majority (§5.4.1). If the logs of a majority end at the index that this replica has
   * applied, nothing later can have been committed, so it has caught up without a leader.
   */
  #update(replica: DormantReplica): LogIndex | null {
    const { node, ticker, agreeing } = replica
    const position = this.#position(replica)
    if (position === null) return null
    if (ticker.isDormant) node.setNeedsNoLeader(position !== needsLeader && hasQuorum(replica, 0))
    const isComplete = agreeing.size + 1 >= node.view.applied.membership.confState.voters.length
    if (position !== needsLeader && !isComplete) return position
    this.#endComparison(replica)
    this.check(node.config.id)
    return null
  }
}

interface Question {
  readonly replica: DormantReplica
  readonly comparison: Comparison
  readonly peer: NodeId
  readonly position: LogIndex
}

/** Returns whether a replica, the peers that agree with it and `others` are a majority of the voters. */
function hasQuorum({ node, agreeing }: DormantReplica, others: number): boolean {
  return 2 * (1 + agreeing.size + others) > node.view.applied.membership.confState.voters.length
}
