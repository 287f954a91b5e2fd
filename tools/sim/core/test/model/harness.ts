/** Feeds handwritten traces to the reference model. */

import { emptyConfState } from '../../../../../src/core/conf-state.ts'
import type { Message, MsgApp, MsgSnap, MsgVote, PeerMessage } from '../../../../../src/core/messages.ts'
import type { TraceEvent } from '../../../../../src/core/trace.ts'
import type {
  ConfChange,
  ConfState,
  Entry,
  HardState,
  LogIndex,
  NodeId,
  RoleName,
  Snapshot,
  Term,
} from '../../../../../src/core/types.ts'
import { Rng } from '../../../common/env/rng.ts'
import { Disk } from '../../env/disk.ts'
import { Faults, noFaults } from '../../faults/faults.ts'
import { Model } from '../../model/model.ts'
import { Violation } from '../../world.ts'

type DistributiveOmit<T, K extends keyof never> = T extends unknown ? Omit<T, K> : never
export type NodeEvent = DistributiveOmit<TraceEvent, 'node'>

const faults = new Faults(noFaults, new Set(), false)

const config = (...voters: NodeId[]): ConfState => ({ ...emptyConfState, voters })

/** Returns the message of the model violation that `run` throws, or null. */
export function violationOf(run: () => void): string | null {
  try {
    run()
    return null
  } catch (error) {
    if (!(error instanceof Violation)) throw error
    return error.invariant === 'ModelConformance' ? error.message : null
  }
}

export const entry = (index: LogIndex, term: Term): Entry => ({
  type: 'EntryNormal',
  index,
  term,
  data: Uint8Array.of(1),
})
export const noOp = (index: LogIndex, term: Term): Entry => ({ type: 'EntryNormal', index, term, data: null })
export const change = (index: LogIndex, term: Term, confChange: ConfChange | null): Entry =>
  confChange?.version === 1
    ? { type: 'EntryConfChange', index, term, change: confChange }
    : { type: 'EntryConfChangeV2', index, term, change: confChange }
export const add = (nodeId: NodeId): ConfChange => ({ version: 1, type: 'AddNode', nodeId, context: null })

/** A modeled cluster, bootstrapped from a snapshot at index 1 and term 1. */
export class ModelHarness {
  readonly model: Model
  readonly config: ConfState
  readonly #disks = new Map<NodeId, Disk>()
  readonly #terms = new Map<NodeId, Term>()
  readonly #roles = new Map<NodeId, RoleName>()
  readonly #votes = new Map<NodeId, NodeId | null>()

  constructor({
    voters = [1, 2, 3],
    preVote = false,
    validates = true,
    leases = false,
  }: { voters?: readonly NodeId[]; preVote?: boolean; validates?: boolean; leases?: boolean } = {}) {
    this.config = config(...voters)
    const start = { index: 1, term: 1 }
    this.model = new Model({ preVote, validates, leases, start, config: this.config })
    const snapshot: Snapshot = { index: 1, term: 1, confState: this.config, data: new Uint8Array() }
    for (const id of voters) {
      this.disk(id).format(snapshot)
      this.start(id)
    }
  }

  disk(id: NodeId): Disk {
    let disk = this.#disks.get(id)
    if (disk === undefined) this.#disks.set(id, (disk = new Disk(id, new Rng(id), faults)))
    return disk
  }

  start(id: NodeId, confState: ConfState = this.config, applied: LogIndex = 1): void {
    this.#terms.set(id, this.disk(id).visible.hardState?.term ?? 0)
    this.#roles.set(id, 'follower')
    this.model.started(id, this.disk(id), confState, applied)
  }

  crash(id: NodeId): void {
    this.model.stopped(id)
    this.disk(id).crash()
  }

  emit(node: NodeId, ...events: readonly NodeEvent[]): void {
    for (const event of events) {
      this.#terms.set(node, event.term)
      if (event.type === 'roleChanged') this.#roles.set(node, event.to)
      else if (event.type === 'termChanged') this.#votes.set(node, null)
      else if (event.type === 'electionStarted') this.#votes.set(node, node)
      else if (event.type === 'voteGranted') this.#votes.set(node, event.candidate)
      this.model.traced({ ...event, node })
    }
  }

  write(
    id: NodeId,
    hardState: HardState | null,
    entries: readonly Entry[] = [],
    snapshot: Snapshot | null = null,
  ): void {
    this.disk(id).write({ kind: 'write', hardState, entries, snapshot })
  }

  sync(id: NodeId): void {
    this.disk(id).sync(this.disk(id).written)
    this.model.synced(id, this.disk(id))
  }

  /** Writes and syncs a hard state and entries. */
  save(id: NodeId, term: Term, vote: NodeId | null, commit: LogIndex, entries: readonly Entry[] = []): void {
    this.write(id, { term, vote, commit }, entries)
    this.sync(id)
  }

  send<M extends PeerMessage>(message: M): M {
    this.model.sent(message.from, message)
    return message
  }

  receive(message: Message, ...events: readonly NodeEvent[]): void {
    this.receiveAs(message.to, message, ...events)
  }

  receiveAs(id: NodeId, message: Message, ...events: readonly NodeEvent[]): void {
    this.model.received(id, message)
    this.emit(id, ...events)
    this.model.handled(id, message, null)
  }

  apply(id: NodeId, committed: Entry, confState: ConfState | null = null): void {
    if (confState !== null) this.model.configured(id, committed.index, confState)
    this.model.applied(id, committed)
  }

  /** Persists the node's current term and vote together with `entries`. */
  persist(id: NodeId, entries: readonly Entry[] = [], commit: LogIndex = 1): void {
    this.save(id, this.#terms.get(id) ?? 0, this.#votes.get(id) ?? null, commit, entries)
  }

  /** Makes a node campaign repeatedly until it reaches term `upTo`, persisting each vote. */
  campaign(id: NodeId, upTo: Term): void {
    for (let from = this.#terms.get(id) ?? 0; from < upTo; from++) {
      this.emit(id, ...this.campaignEvents(id, from + 1))
      this.save(id, from + 1, id, 1)
    }
  }

  /** Returns the events of starting a campaign in `term`. */
  campaignEvents(id: NodeId, term: Term): readonly NodeEvent[] {
    const role = this.#roles.get(id) ?? 'follower'
    return [
      { type: 'termChanged', term, from: term - 1 },
      ...(role === 'candidate' ? [] : [{ type: 'roleChanged', term, from: role, to: 'candidate' } as const]),
      { type: 'electionStarted', term, reason: 'timeout', preVote: false },
    ]
  }

  /** Returns the events of adopting `term` from a message. */
  termChangeEvents(id: NodeId, term: Term): readonly NodeEvent[] {
    const [from = 0, role = 'follower'] = [this.#terms.get(id), this.#roles.get(id)]
    if (from === term) return []
    const entered: NodeEvent = { type: 'termChanged', term, from }
    return role === 'follower'
      ? [entered]
      : [entered, { type: 'roleChanged', term, from: role, to: 'follower' }]
  }

  /** Makes the recipient grant and persist a vote, and returns its response. */
  grant(request: MsgVote): PeerMessage {
    const { term, from, to } = request
    this.receive(request, ...this.termChangeEvents(to, term), granted(request))
    this.save(to, term, from, 1)
    return this.send({ type: 'MsgVoteResp', from: to, to: from, term, reject: false, committed: null })
  }

  /** Elects node 1 in term 2 with the vote of node 2, and persists its no-op at index 2. */
  elect(): void {
    this.campaign(1, 2)
    this.receive(this.grant(this.send(vote(1, 2, 2))), ...elected(2))
    this.emit(1, appended(2, noOp(2, 2)))
    this.save(1, 2, 1, 1, [noOp(2, 2)])
  }

  /** Runs `elect`, then replicates the no-op to node 2 and commits it. */
  commit(): void {
    this.elect()
    const response = this.replicate(app([1, 2], 2, [1, 1], [noOp(2, 2)]))
    this.receive(response, { type: 'committed', term: 2, from: 1, to: 2 })
  }

  /** Sends a MsgApp, makes the follower append and persist it, and returns the acknowledgment. */
  replicate(message: MsgApp): PeerMessage {
    const { to, from, term, entries, prevLogIndex, session } = message
    this.send(message)
    this.receive(message, ...this.termChangeEvents(to, term), appended(term, ...entries))
    this.persist(to, entries)
    const match = prevLogIndex + entries.length
    return this.send({ type: 'MsgAppResp', from: to, to: from, term, session, reject: false, match })
  }
}

/** Returns the events of winning an election. */
export const elected = (term: Term): readonly NodeEvent[] => [
  { type: 'roleChanged', term, from: 'candidate', to: 'leader' },
]

export const appended = (
  term: Term,
  ...entries: readonly Entry[]
): Extract<NodeEvent, { type: 'entriesAppended' }> => ({
  type: 'entriesAppended',
  term,
  entries,
  truncatedFrom: null,
})

export const vote = (
  from: NodeId,
  to: NodeId,
  term: Term,
  lastLogIndex: LogIndex = 1,
  lastLogTerm: Term = 1,
): MsgVote => ({
  type: 'MsgVote',
  from,
  to,
  term,
  lastLogIndex,
  lastLogTerm,
  transfer: false,
  priority: 0,
  committed: null,
})

export const app = (
  [from, to]: readonly [NodeId, NodeId],
  term: Term,
  [prevLogIndex, prevLogTerm]: readonly [LogIndex, Term],
  entries: readonly Entry[] = [],
  commit: LogIndex = 1,
): MsgApp => ({
  type: 'MsgApp',
  from,
  to,
  term,
  session: 1,
  prevLogIndex,
  prevLogTerm,
  entries,
  commit,
})

export const snap = (from: NodeId, to: NodeId, term: Term, snapshot: Snapshot): MsgSnap => ({
  type: 'MsgSnap',
  from,
  to,
  term,
  session: 1,
  snapshot,
})

export const granted = ({ from: candidate, term }: MsgVote): NodeEvent => ({
  type: 'voteGranted',
  term,
  candidate,
  preVote: false,
  voteTerm: term,
})
