/**
 * Keeps cloned and rolled-back storages out of the cluster (ADR 0020).
 *
 * Raft assumes that a member remembers its vote and its entries (figure 2). Two processes with one id could
 * vote for two leaders of one term, or complete a quorum on each side of a partition. A process on an old
 * copy could help to elect a leader that lacks committed entries. Each node therefore *accepts* one process
 * of every other member, and ignores any other process with that id.
 *
 * - A *process*, or *incarnation*, is one run of a member. Its random *token* accompanies all its messages.
 * - Its *progress* is a counter that rises as it writes to its log. Its *lineage* is the process and its
 *   predecessors on the same storage (`identity/incarnation.ts`).
 * - A *copy* is a process on a cloned or rolled-back storage.
 * - A *hello* is the request or the response in which two nodes compare their identities. It carries the
 *   sender's lineage and the processes that the sender accepts.
 *
 * Suppose that this node accepts process P of a member, and gets a hello from process Q of that member:
 *
 * 1. If Q's lineage lacks P, or some of the progress that this node has seen of P, then Q is ignored.
 * 2. Otherwise Q is a *challenger*: a restart of P, or a fresh clone. This node sends a hello to the member.
 * 3. If Q responds, Q is accepted. If P still runs, P gets the hello instead, and learns of the challenger.
 *    P then raises its progress, so that Q is ignored under step 1 from then on, and cannot take over
 *    during a later restart of P.
 *
 * The hello of step 2 reaches a running P because the TCP transport dials another address only if the
 * member's recorded address fails, and stays connected to P when Q connects. A member that moves after a
 * power loss is therefore accepted only once the connections to its old address have failed or timed out.
 *
 * During a partition, two nodes may accept different processes of a member. Once they exchange hellos, one
 * choice *prevails* (`#conflictRule`), and the other process is *shut out*: it no longer takes part, even
 * after a restart. Once an operator has emptied its directory, it joins under a new id. A learner that has
 * accepted a copy of the sole voter does not return to the original, and has the health `no-quorum` until an
 * operator empties it.
 *
 * Four kinds of copies are detected too late (docs/guide/failures.md#undetectable-copies):
 *
 * - A very recent copy, which lacks only writes that no reported progress covers yet (up to about two
 *   election timeouts). It looks like a restart until the original is heard from, or a heartbeat shows that
 *   it lacks acknowledged entries. If both processes have acknowledged writes by then, both may be shut out.
 * - A copy that reaches only members with no newer data, and forms a quorum with them. If the members with
 *   newer data also have a quorum, the two sides ignore each other for as long as the copy's side keeps its
 *   own leader. If only the copy's side has a quorum, it keeps serving. If that quorum includes a member that
 *   is not a copy, the members with newer data follow that quorum, and can lose their newer data.
 * - A copy of a sole voter. It serves before it hears from a learner, and ignores the members that joined
 *   after the copy was made. A known learner with newer data shuts the copy out, or only ignores the copy if
 *   another member already follows the copy. That learner can lose its data once the copy has restarted
 *   `maxAncestors` times, or if the voters have changed since the copy was made.
 * - A process that is cloned with its memory, so that both processes have the same token. The one that falls
 *   behind shuts itself out once a heartbeat or a hello from its leader, or any member's hello if it has no
 *   leader, shows the newer data. It does not shut itself out while it is the leader.
 *
 * For each hello within a cluster, `formation/hellos.ts` calls `observe`, then `merge` if it is accepted.
 */

import { ShutOutError } from '../../../common/api/errors.ts'
import { isMember, isSoleVoter, memberIds } from '../../../core/conf-state.ts'
import type { LogIndex, NodeId } from '../../../core/types.ts'
import type { Config } from '../../runtime/config.ts'
import type { Lifecycle } from '../../runtime/lifecycle.ts'
import type { Tasks } from '../../runtime/tasks.ts'
import type { WriteQueue } from '../../runtime/write-queue.ts'
import type { Applier } from '../../state/applier.ts'
import type { Identity } from '../identity/identity.ts'
import {
  includes,
  type Incarnation,
  type IncarnationList,
  type IncarnationReport,
  type Lineage,
  outranks,
} from '../identity/incarnation.ts'
import type { Peers } from '../identity/peers.ts'
import type { Liveness } from './liveness.ts'
import type { Reports } from './reports.ts'

type Options = Config<'id' | 'name' | 'clock' | 'log' | 'storage' | 'electionTimeoutMs'>

interface Parts {
  readonly lifecycle: Lifecycle
  readonly tasks: Pick<Tasks, 'spawn'>
  readonly writes: Pick<WriteQueue, 'dataWrites'>
  readonly applier: Pick<Applier, 'index' | 'membership'>
  readonly identity: Pick<
    Identity,
    'incarnation' | 'lineage' | 'peerIncarnations' | 'shutOutFor' | 'setIncarnations'
  >
  readonly peers: Pick<Peers, 'nameOf'>
  readonly liveness: Liveness
  readonly reports: Reports
}

/** The accepted process of a member. */
interface Accepted {
  incarnation: Incarnation
  /** The predecessors of the process. Empty unless this node has accepted it as a challenger. */
  readonly ancestors: Lineage
  /** The token of the latest challenger. */
  challenger: number | null
  /** The token of the latest process that was ignored because it lacks data. */
  rolledBack?: number
}

/** Returns whether the process that a peer accepts prevails over the process that this node accepts. */
type ConflictRule = (theirs: Incarnation, ours: Incarnation) => boolean

/** These limits keep the metadata and hellos within their size limits. */
const maxListed = 200
const maxAncestors = 8

export class Incarnations {
  readonly #options: Options
  readonly #token: number
  readonly #parts: Parts
  readonly #commitAtStart: LogIndex

  // The other members.
  readonly #accepted = new Map<NodeId, Accepted>()
  /** Whether `#accepted` has changed since it was last stored. */
  #hasUnsaved = false

  // This process.
  /** The progress of this process. It may be ahead of the stored value. */
  #progress = 0
  /** The value of `writes.dataWrites` when the progress was last raised. */
  #countedWrites = 0
  /** Whether a peer has accepted this process. */
  #isAcceptedByPeer = false
  /** The token of the latest copy that has made this process raise its progress. */
  #lastCopyToken: number | null = null

  /** The earliest time for the next periodic write, or `Infinity` during a write. */
  #saveAt = 0

  constructor(options: Options, token: number, parts: Parts) {
    const { identity, reports } = parts
    this.#options = options
    this.#token = token
    this.#parts = parts
    this.#commitAtStart = options.storage.hardState()?.commit ?? 0
    for (const [id, incarnation] of identity.peerIncarnations)
      this.#accepted.set(id, { incarnation, ancestors: [], challenger: null })
    reports.provide('incarnation', () => identity.incarnation as Incarnation)
    reports.onReceived((peer, { incarnation }, sentAt) => {
      this.#record(peer, incarnation)
      // `sentAt` is set if the report is a response, and a peer responds only to the process that it accepts.
      this.#isAcceptedByPeer ||= sentAt !== null
    })
  }

  // The accepted processes.

  hasAccepted(member: NodeId): boolean {
    return this.#accepted.has(member)
  }

  /**
   * Returns whether to accept input that carries `token` from a peer. The result is false only if there is a
   * token, and this node has accepted a process of the peer with another token.
   */
  accepts(peer: NodeId, token: unknown): boolean {
    const known = this.#accepted.get(peer)
    return known === undefined || token === undefined || token === known.incarnation.token
  }

  /**
   * The active leader, or `null` until a peer has accepted this process. The copy of a sole voter elects
   * itself, and must not prevail as a member with a leader.
   */
  get leader(): NodeId | null {
    return this.#isAcceptedByPeer ? this.#parts.liveness.activeLeader : null
  }

  /** Whether the other members are in contact with a process that this node does not accept. */
  get isInDoubt(): boolean {
    const { reports, liveness } = this.#parts
    return [...this.#accepted.keys()].some(
      (id) => liveness.isAlive(id) && !this.accepts(id, reports.latest(id)?.incarnation.token),
    )
  }

  /** Returns whether the running process of a member lacks data that this node has seen of that member. */
  isRolledBack(id: NodeId): boolean {
    const { reports, liveness } = this.#parts
    return (
      liveness.isAlive(id) && reports.latest(id)?.incarnation.token === this.#accepted.get(id)?.rolledBack
    )
  }

  /**
   * The accepted incarnations of the other members. The voters come first, so that `maxListed` cuts learners.
   */
  get #acceptedList(): IncarnationList {
    const { voters } = this.#parts.applier.membership.confState
    const rank = ([id]: IncarnationList[number]): number => Number(!voters.includes(id))
    return Array.from(this.#accepted, ([id, { incarnation }]) => [id, incarnation] as const)
      .sort((a, b) => rank(a) - rank(b))
      .slice(0, maxListed)
  }

  /**
   * Records the progress of the accepted process of a member, or accepts the first process of a member that
   * this node hears of. This never replaces an accepted process.
   */
  #record(id: NodeId, incarnation: Incarnation): void {
    const known = this.#accepted.get(id)
    if (known === undefined) {
      // A node that has just been added knows no members until its first snapshot, which can take minutes. If
      // the node recorded no process meanwhile, it would follow a copy of its leader, and then report that
      // copy to the original.
      const { confState } = this.#parts.applier.membership
      if (id !== this.#options.id && (confState.voters.length === 0 || isMember(confState, id)))
        this.#accept(id, incarnation)
    } else if (incarnation.token === known.incarnation.token && outranks(incarnation, known.incarnation)) {
      known.incarnation = incarnation
      this.#hasUnsaved = true
    }
  }

  #accept(id: NodeId, incarnation: Incarnation, ancestors: Lineage = []): void {
    this.#accepted.set(id, { incarnation, ancestors, challenger: null })
    this.#hasUnsaved = true
  }

  // Hellos.

  /** Returns this node's part of a hello for a peer. */
  reportFor(peer: NodeId): IncarnationReport {
    return {
      lineage: this.#parts.identity.lineage,
      accepted: this.#acceptedList,
      hasLeader: this.leader !== null,
      challenger: this.#accepted.get(peer)?.challenger ?? null,
    }
  }

  /**
   * Decides whether the sender of a hello is accepted, by the three steps at the top of this file.
   * @param isResponse - whether the hello answers a hello that this node has sent to the member
   * @returns `challenger` only for a challenger's first hello. The caller must then send a hello to the
   * member
   */
  observe(peer: NodeId, lineage: Lineage, isResponse: boolean): 'accepted' | 'challenger' | 'ignored' {
    const [incarnation, ...ancestors] = lineage
    const known = this.#accepted.get(peer)
    if (incarnation === undefined || known === undefined || this.accepts(peer, incarnation.token))
      return 'accepted'

    if (!includes(lineage, known.incarnation)) {
      // A delayed hello from a predecessor of the accepted process is no evidence of a copy.
      if (includes([known.incarnation, ...known.ancestors], incarnation)) return 'ignored'
      known.rolledBack = incarnation.token
      const message = `ignoring a process of node ${this.#parts.peers.nameOf(peer)} whose data was cloned or rolled back`
      this.#options.log('warn', message, { peer })
      return 'ignored'
    }

    if (isResponse) {
      this.#accept(peer, incarnation, ancestors.slice(0, maxAncestors))
      return 'accepted'
    }
    if (known.challenger === incarnation.token) return 'ignored'
    known.challenger = incarnation.token
    return 'challenger'
  }

  recordReport(peer: NodeId, { lineage, accepted }: IncarnationReport): void {
    if (lineage[0] !== undefined) this.#record(peer, lineage[0])
    for (const [id, incarnation] of accepted) this.#record(id, incarnation)
  }

  /**
   * Compares the processes that a peer accepts with this node's choices, and with this process itself. The
   * hello must come from an accepted process of this cluster.
   */
  async merge(peer: NodeId, report: IncarnationReport): Promise<void> {
    const { lifecycle, identity, peers } = this.#parts
    // The process of this member that the peer accepts.
    const seen = report.accepted.find(([id]) => id === this.#options.id)?.[1]
    this.#isAcceptedByPeer ||= seen?.token === this.#token
    const prevails = this.#conflictRule(peer, report)

    this.recordReport(peer, report)
    this.#adoptPrevailingChoices(report.accepted, prevails)

    // A rival is a copy of this member that the peer accepts instead of this process.
    const own = identity.incarnation
    if (own === null || !lifecycle.isServing) return
    const rival = seen === undefined || includes(identity.lineage, seen) ? null : seen
    if (rival !== null && prevails(rival, own)) {
      const when = new Date(rival.startedAt).toJSON()
      const evidence = `node ${peers.nameOf(peer)} has accepted another process of this member, which started at ${when}`
      return this.shutOut(evidence)
    }

    // The copy of an idle member looks like a restart of that member, and would be accepted whenever this
    // process is unreachable for a moment. With a higher progress, this process has something that the copy
    // lacks. Only an accepted process raises its progress, and not twice in a row for the same copy.
    const copyToken = rival?.token ?? report.challenger
    const isNewCopy = copyToken !== null && copyToken !== this.#token && copyToken !== this.#lastCopyToken
    if (!isNewCopy || !this.#isAcceptedByPeer) return
    this.#lastCopyToken = copyToken
    await this.#save({ raisesProgress: true })
  }

  /**
   * Returns the rule for the case that this node and the peer accept different processes of a member:
   *
   * - If this node has a leader, only the leader's choice prevails, because a quorum works with the leader.
   * - Otherwise the choice of a peer that has a leader prevails.
   * - If neither has a leader, a total order (`outranks`) decides, so that all members choose the same
   *   process. It prefers more progress, then more starts, then the earlier start.
   */
  #conflictRule(peer: NodeId, { hasLeader }: IncarnationReport): ConflictRule {
    const { leader } = this
    if (leader !== null) return () => leader === peer
    return (theirs, ours) => hasLeader || outranks(theirs, ours)
  }

  #adoptPrevailingChoices(acceptedByPeer: IncarnationList, prevails: ConflictRule): void {
    const { applier } = this.#parts
    for (const [id, theirs] of acceptedByPeer) {
      const ours = this.#accepted.get(id)
      if (ours === undefined || includes([ours.incarnation, ...ours.ancestors], theirs)) continue

      // Each copy of a sole voter is a quorum by itself, so the peer's choice proves nothing. This node may
      // have committed entries that the other copy lacks, and a snapshot of that copy would erase them. A
      // restart of the sole voter is still accepted, through `observe`. Until this node has replayed its log,
      // the membership may be outdated, so any member may be the sole voter.
      const mayBeSoleVoter =
        applier.index < this.#commitAtStart || isSoleVoter(applier.membership.confState, id)
      if (!mayBeSoleVoter && prevails(theirs, ours.incarnation)) this.#accept(id, theirs)
    }
  }

  // Storing the incarnations.

  /** Durably begins a new incarnation, unless the node is shut out. The node must not have sent anything. */
  async begin(): Promise<void> {
    const { identity } = this.#parts
    if (identity.shutOutFor !== null) return
    const { progress = 0, generation = 0 } = identity.incarnation ?? {}
    const startedAt = Math.max(0, Math.floor(this.#options.clock.wallTime()))
    const incarnation = { progress, generation: generation + 1, startedAt, token: this.#token }
    this.#progress = progress
    await identity.setIncarnations({ incarnation, ancestors: identity.lineage.slice(0, maxAncestors) })
  }

  /** Stores what has changed, at most once per election timeout. An idle cluster writes nothing. */
  onTimer(): void {
    const { clock } = this.#options
    const { tasks, writes, applier, reports } = this.#parts
    if (clock.now() < this.#saveAt) return
    const { confState, removed } = applier.membership
    // Learners hear of each other only through the voters.
    for (const id of memberIds(confState)) {
      const report = id === this.#options.id ? null : reports.latest(id)
      if (report !== null) this.#record(id, report.incarnation)
    }
    for (const id of this.#accepted.keys()) if (removed.has(id)) this.#accepted.delete(id)
    // An old copy also writes before anyone has accepted it, and must not outrank the original because of
    // those writes.
    const hasProgressed = this.#isAcceptedByPeer && writes.dataWrites > this.#countedWrites
    if (hasProgressed || this.#hasUnsaved) void tasks.spawn(this.#save({ raisesProgress: hasProgressed }))
  }

  /** Stores the accepted processes and this process. A raised progress is reported once it is durable. */
  async #save({ raisesProgress }: { readonly raisesProgress: boolean }): Promise<void> {
    const { clock, electionTimeoutMs } = this.#options
    const { writes, identity, reports } = this.#parts
    if (raisesProgress) {
      this.#countedWrites = writes.dataWrites
      this.#progress++
    }
    this.#hasUnsaved = false
    this.#saveAt = Infinity
    await identity.setIncarnations({
      peerIncarnations: this.#acceptedList,
      incarnation: { ...(identity.incarnation as Incarnation), progress: this.#progress },
    })
    this.#saveAt = clock.now() + electionTimeoutMs
    if (raisesProgress) reports.refresh()
  }

  // Shutting this process out.

  /** Durably takes this node out of the cluster. A failure to store the evidence is fatal. */
  async shutOut(evidence: string): Promise<void> {
    const { lifecycle, tasks, identity } = this.#parts
    if (lifecycle.shutOut !== null || lifecycle.hasStopped()) return
    const stored = tasks.spawn(identity.setIncarnations({ shutOutFor: evidence }))
    this.#enterShutOut(evidence)
    await stored
  }

  resumeShutOut(): void {
    const { shutOutFor } = this.#parts.identity
    if (shutOutFor !== null) this.#enterShutOut(shutOutFor)
  }

  #enterShutOut(evidence: string): void {
    const { id, name, log } = this.#options
    const err = new ShutOutError(name ?? id, evidence)
    log('error', err.message, { err })
    this.#parts.lifecycle.markShutOut(err)
  }
}
