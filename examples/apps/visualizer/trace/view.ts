/** The immutable state of the cluster at one point in time. */

import type { ConfState, PeerMessage, Status } from 'quorate-raft'
import type { SwitchableRule } from '../../../../tools/sim/core/index.ts'
import type { RequestView } from './client.ts'
import { type LogView, slotAt } from './log.ts'
import { nodeName } from './names.ts'
import { formatState, type State, versionOf } from './state-machine.ts'
import { formatStore, storesDiffer, type StoreView } from './store.ts'

/** A message that is in flight or queued at its receiver. */
export interface FlightView {
  readonly id: number
  readonly from: number
  readonly to: number
  readonly message: PeerMessage
  readonly sentAt: number
  readonly arrival: number
}

/** A recently lost message. */
export interface LossView {
  readonly from: number
  readonly to: number
  readonly message: PeerMessage
  readonly sentAt: number
  readonly at: number
}

export interface NodeView {
  readonly id: number
  readonly isUp: boolean
  readonly isPaused: boolean
  /** The last reported status, or `null` before the first report. */
  readonly status: Status | null
  readonly statusAt: number
  /** The nodes whose votes it has received in its last election. */
  readonly votes: readonly number[]
  readonly log: LogView
  /** The last index that would survive a power failure. */
  readonly durable: number
  readonly commit: number
  /**
   * The commit index before the last crash. It is not synced to disk (figure 2), so `commit` can be lower
   * after a restart. The entries up to here are committed nevertheless.
   */
  readonly formerCommit: number
  readonly applied: number
  /** The state machine of a simulated node. */
  readonly state: State
  /** The store of a live node, once it has reported it. */
  readonly store: StoreView | null
  /** The index of its newest snapshot. */
  readonly snapshot: number
  /** Messages that have arrived but have not been processed. */
  readonly inbox: readonly FlightView[]
  /** The first index of the last log truncation, or 0. */
  readonly truncatedFrom: number
}

/** An invariant violation. */
interface Violation {
  readonly invariant: string
  readonly message: string
  readonly at: number
}

export interface ClusterView {
  /** Whether the nodes are real processes. */
  readonly isLive: boolean
  /** Sorted by ID. */
  readonly nodes: readonly NodeView[]
  readonly flights: readonly FlightView[]
  readonly losses: readonly LossView[]
  /** The nodes that a partition separates from the others. */
  readonly separated: readonly number[]
  /** The delay that the user has added to every message. */
  readonly delay: number
  /** The rules that the user has switched, and whether each is enabled now. */
  readonly switchedRules: Readonly<Partial<Record<SwitchableRule, boolean>>>
  /** The configuration most recently reported by a leader or applied by any node. */
  readonly config: ConfState
  /** The newest state that any node has reached. */
  readonly state: State
  /** The client's pending and recent requests, oldest first. */
  readonly requests: readonly RequestView[]
  readonly violation: Violation | null
}

const noConfig: ConfState = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
}

export const emptyView: ClusterView = {
  isLive: false,
  nodes: [],
  flights: [],
  losses: [],
  separated: [],
  delay: 0,
  switchedRules: {},
  config: noConfig,
  state: null,
  requests: [],
  violation: null,
}

export function nodeOf(view: ClusterView, id: number): NodeView | undefined {
  return view.nodes.find((node) => node.id === id)
}

/** Returns whether another node has applied a write that this node has not. */
export function isStale({ state, store, applied }: NodeView, view: ClusterView): boolean {
  if (store === null) return versionOf(state) < versionOf(view.state)
  return view.nodes.some(
    ({ store: other }) => other !== null && other.applied > applied && storesDiffer(store, other),
  )
}

/** Formats a node's values in about `maxLength` characters. Returns `null` if there is nothing to show. */
export function formatValues({ state, store }: NodeView, maxLength: number): string | null {
  if (store !== null) return formatStore(store, maxLength)
  return state === null ? null : formatState(state, maxLength)
}

/** Returns whether the node knows, or knew before a restart, that its entry at `index` is committed. */
export function isCommitted({ commit, formerCommit }: NodeView, index: number): boolean {
  return index <= Math.max(commit, formerCommit)
}

/**
 * Describes a node's part in the current election, such as `voted for n4` or `2 votes`. Returns `null` if
 * there is none.
 */
export function ballotOf({ id, isUp, status, votes, log, commit }: NodeView): string | null {
  if (!isUp || status === null) return null
  const { role, vote, leader, term } = status
  if (role === 'follower')
    return leader === null && vote !== null && vote !== id ? `voted for ${nodeName(vote)}` : null
  // A leader's votes stay visible until it has committed an entry of its own.
  if (votes.length === 0 || (role === 'leader' && (slotAt(log, commit)?.term ?? term) === term && commit > 1))
    return null
  return `${votes.length} ${role === 'pre-candidate' ? 'pre-vote' : 'vote'}${votes.length === 1 ? '' : 's'}`
}

/**
 * Returns the running leader with the highest term. A live node that is paused refuses all requests, so it
 * does not count, as in `kv status`. A simulated one queues them.
 */
export function leaderOf(view: ClusterView): NodeView | null {
  let leader: NodeView | null = null
  for (const node of view.nodes) {
    if (!node.isUp || (view.isLive && node.isPaused) || node.status?.role !== 'leader') continue
    if (leader === null || node.status.term > (leader.status?.term ?? 0)) leader = node
  }
  return leader
}

/** Returns the leader's term, or the highest term if there is no leader. */
export function termOf(view: ClusterView): number {
  return (
    leaderOf(view)?.status?.term ??
    view.nodes.reduce((term, node) => Math.max(term, node.status?.term ?? 0), 0)
  )
}

/** Returns the highest commit index of any node. */
export function commitOf(view: ClusterView): number {
  return view.nodes.reduce((commit, node) => Math.max(commit, node.commit), 0)
}
