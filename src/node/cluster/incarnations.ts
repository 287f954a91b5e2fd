/**
 * Keeps cloned and rolled-back storages out of the cluster (docs/guide/guarantees.md#cloned-and-old-data).
 *
 * Raft assumes that a member remembers its vote and its entries (figure 2). Two processes with one id could vote for two
 * leaders of one term, or complete a quorum on each side of a partition. A process on an old copy could help to elect a
 * leader that lacks committed entries.
 *
 * Each member stores the highest incarnation that it knows of every member, and accepts messages only from that one. A
 * process that learns of a higher incarnation of itself shuts itself out. Neither step needs a leader or a quorum.
 */

import { isMember, memberIds } from '../../core/conf-state.ts'
import type { NodeId } from '../../core/types.ts'
import { ShutOutError } from '../api/errors.ts'
import type { Config } from '../runtime/config.ts'
import type { Lifecycle } from '../runtime/lifecycle.ts'
import type { Tasks } from '../runtime/tasks.ts'
import type { Applier } from '../state/applier.ts'
import type { Identity } from './identity.ts'
import { type Incarnation, type IncarnationList, outranks } from './incarnation.ts'
import type { Peers } from './peers.ts'
import type { Reports } from './reports.ts'

type Options = Config<'id' | 'name' | 'clock' | 'log' | 'electionTimeoutMs' | 'dataWrites'>

interface Parts {
  readonly lifecycle: Lifecycle
  readonly tasks: Pick<Tasks, 'spawn'>
  readonly applier: Pick<Applier, 'membership'>
  readonly identity: Pick<Identity, 'incarnation' | 'peerIncarnations' | 'shutOutFor' | 'setIncarnations'>
  readonly peers: Pick<Peers, 'activeLeader'>
  readonly reports: Reports
}

/** Keeps the metadata and the description of the cluster within their size limits. */
const maxListed = 200

export class Incarnations {
  readonly #options: Options
  readonly #token: number
  readonly #parts: Parts
  readonly #known: Map<NodeId, Incarnation>
  #hasUnsaved = false
  /** The value of `dataWrites.count` that the stored progress accounts for. */
  #countedWrites = 0
  /** The progress of the latest raise, which may not be stored yet. */
  #raisedTo = 0
  /** Whether a peer has compared this process with what it knows of the member, or there was no earlier process. */
  #isChecked = false
  /** Whether a peer has accepted a report that this process sent at least an election timeout after its start. */
  #isEstablished = false
  #startedAt = Infinity
  /** The earliest time for the next periodic write. */
  #saveAt = 0

  constructor(options: Options, token: number, parts: Parts) {
    const { identity, reports } = parts
    this.#options = options
    this.#token = token
    this.#parts = parts
    this.#known = new Map(identity.peerIncarnations)
    reports.provide('incarnation', () => identity.incarnation as Incarnation)
    reports.onReceived((peer, { incarnation }, sentAt) => {
      this.record(peer, incarnation)
      if (sentAt === null) return
      this.#isChecked = true
      this.#isEstablished ||= sentAt - this.#startedAt >= options.electionTimeoutMs
    })
  }

  /** The incarnations that this node tells its peers, its own first. */
  get list(): IncarnationList {
    const { incarnation } = this.#parts.identity
    return incarnation === null ? [] : [[this.#options.id, incarnation], ...this.#listPeers()]
  }

  /** Shuts the node out again if it was shut out before its restart. */
  resumeShutOut(): void {
    const { shutOutFor } = this.#parts.identity
    if (shutOutFor !== null) this.#enterShutOut(shutOutFor)
  }

  /** Durably begins a new incarnation, unless the node is shut out. The node must not have sent anything. */
  async begin(): Promise<void> {
    const { clock } = this.#options
    const { identity } = this.#parts
    if (identity.shutOutFor !== null) return
    const { progress = 0, generation = 0 } = identity.incarnation ?? {}
    const startedAt = Math.max(0, Math.floor(clock.wallTime()))
    const incarnation = { progress, generation: generation + 1, startedAt, token: this.#token }
    await identity.setIncarnations({ incarnation })
    this.#isChecked = generation === 0
    this.#startedAt = clock.now()
  }

  /** Returns false if a message or request with this token comes from another process than the highest known one. */
  accepts(peer: NodeId, token: unknown): boolean {
    return token === undefined || token === (this.#known.get(peer)?.token ?? token)
  }

  /** Returns whether a higher incarnation of the peer is known. */
  isOutranked(peer: NodeId, incarnation: Incarnation): boolean {
    return outranks(this.#known.get(peer) ?? incarnation, incarnation)
  }

  /** Records an incarnation of a member, unless a higher one is known. */
  record(id: NodeId, incarnation: Incarnation): void {
    const known = this.#known.get(id)
    const isNew =
      known === undefined
        ? id !== this.#options.id && isMember(this.#parts.applier.membership.confState, id)
        : outranks(incarnation, known)
    if (!isNew) return
    this.#known.set(id, incarnation)
    this.#hasUnsaved = true
  }

  /** Handles the list in the hello of a peer of this cluster. */
  async merge(peer: string, list: IncarnationList): Promise<void> {
    for (const [id, incarnation] of list) this.record(id, incarnation)
    await this.checkSelf(peer, list)
    this.#isChecked = true
  }

  /** Shuts this node out if a peer knows a higher incarnation of it. */
  async checkSelf(peer: string, list: IncarnationList): Promise<void> {
    const { lifecycle, identity, peers } = this.#parts
    const rival = list.find(([id]) => id === this.#options.id)?.[1]
    const own = identity.incarnation
    if (rival === undefined || own === null || !outranks(rival, own) || !lifecycle.isServing) return
    // Several peers report one rival at once. The raise that the first has caused already accounts for the writes.
    if (this.#raisedTo > rival.progress) return
    // The copy of a running member looks like a restart of it, and outranks it by one generation. If the copy has no newer
    // data and the original still takes part, the original is the one to keep.
    const isOriginal = own.startedAt <= rival.startedAt && this.#isChecked && peers.activeLeader !== null
    if (rival.progress === own.progress && (isOriginal || this.#hasProgressed())) return this.#save(true)
    const what = rival.progress > own.progress ? 'with newer data' : 'with the same data'
    const when = new Date(rival.startedAt).toJSON()
    await this.shutOut(`node ${peer} knows another process of this member ${what}, which started at ${when}`)
  }

  /** Durably takes this node out of the cluster. A failure to store that is fatal. */
  async shutOut(evidence: string): Promise<void> {
    const { lifecycle, tasks, identity } = this.#parts
    if (lifecycle.shutOut !== null || lifecycle.hasStopped()) return
    const stored = tasks.spawn(identity.setIncarnations({ shutOutFor: evidence }))
    this.#enterShutOut(evidence)
    await stored
  }

  /** Stores what has changed, at most once per election timeout. An idle cluster writes nothing. */
  onTimer(): void {
    const { clock } = this.#options
    const { tasks, applier, reports } = this.#parts
    if (clock.now() < this.#saveAt) return
    const { confState, removed } = applier.membership
    // Learners hear of each other only through the voters.
    for (const id of memberIds(confState)) {
      const report = id === this.#options.id ? null : reports.latest(id)
      if (report !== null) this.record(id, report.incarnation)
    }
    for (const id of this.#known.keys()) if (removed.has(id)) this.#known.delete(id)
    const hasProgressed = this.#hasProgressed()
    if (hasProgressed || this.#hasUnsaved) void tasks.spawn(this.#save(hasProgressed))
  }

  /**
   * Returns whether the log was written since the progress was last raised. Writes do not count until this process is
   * established. An old copy also writes, when it learns the current term, and could otherwise draw level with the incarnation
   * that proves it to be old.
   *
   * The first check is not enough. The clone of a running member passes it as a restart, and the original then raises its
   * progress to outrank the clone. If the clone counted its own writes without asking again, it would draw level, and the two
   * would take turns until the clone was ahead.
   */
  #hasProgressed(): boolean {
    return this.#isEstablished && this.#options.dataWrites.count > this.#countedWrites
  }

  async #save(raisesProgress: boolean): Promise<void> {
    const { clock, dataWrites, electionTimeoutMs } = this.#options
    const { identity, reports } = this.#parts
    const own = identity.incarnation as Incarnation
    if (raisesProgress) {
      this.#countedWrites = dataWrites.count
      this.#raisedTo = own.progress + 1
    }
    this.#hasUnsaved = false
    this.#saveAt = Infinity
    await identity.setIncarnations({
      peerIncarnations: this.#listPeers(),
      ...(raisesProgress && { incarnation: { ...own, progress: this.#raisedTo } }),
    })
    this.#saveAt = clock.now() + electionTimeoutMs
    if (raisesProgress) reports.refresh()
  }

  /** Lists the voters first, so that they are never left out. */
  #listPeers(): IncarnationList {
    const { voters } = this.#parts.applier.membership.confState
    const rank = ([id]: IncarnationList[number]): number => Number(!voters.includes(id))
    return [...this.#known].sort((a, b) => rank(a) - rank(b)).slice(0, maxListed)
  }

  #enterShutOut(evidence: string): void {
    const { id, name, log } = this.#options
    const err = new ShutOutError(name ?? id, evidence)
    log('error', err.message, { err })
    this.#parts.lifecycle.markShutOut(err)
  }
}
