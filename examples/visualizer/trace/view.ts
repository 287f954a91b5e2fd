/** The immutable state of the cluster at one point in time. */

import type { ConfState, PeerMessage, Status } from 'quorate'
import type { NodeCondition, PendingIo } from '../../../tools/core-sim/index.ts'
import type { RequestView } from './client.ts'
import type { LogView } from './log.ts'
import { type State, versionOf } from './state-machine.ts'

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
  readonly id: number | null
  readonly from: number
  readonly to: number
  readonly message: PeerMessage
  readonly sentAt: number
  readonly at: number
}

export interface NodeView {
  readonly id: number
  readonly isUp: boolean
  /** The node cannot start because its disk is corrupt. */
  readonly isUnreadable: boolean
  /** The last reported status, or `null` before the first report. */
  readonly status: Status | null
  readonly statusAt: number
  readonly pendingIo: PendingIo
  readonly condition: NodeCondition
  /** The disk acknowledges fsync without persisting. */
  readonly ignoresFsync: boolean
  readonly log: LogView
  /** The last index that would survive a power failure. */
  readonly durable: number
  readonly commit: number
  readonly applied: number
  readonly state: State
  /** The index of its newest snapshot. */
  readonly snapshot: number
  /** Messages that have arrived but have not been processed. */
  readonly inbox: readonly FlightView[]
  /** The time and first index of the last log truncation. */
  readonly truncatedAt: number
  readonly truncatedFrom: number
}

/** One direction of a faulty link. */
export interface LinkView {
  readonly from: number
  readonly to: number
  readonly isCut: boolean
  /** The loss rate in parts per million. */
  readonly loss: number
  /** Extra latency in microseconds. */
  readonly delay: number
}

/** An invariant violation. */
interface Violation {
  readonly invariant: string
  readonly message: string
  readonly at: number
}

export interface ClusterView {
  /** Sorted by ID. */
  readonly nodes: readonly NodeView[]
  readonly flights: readonly FlightView[]
  readonly losses: readonly LossView[]
  readonly links: readonly LinkView[]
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
  nodes: [],
  flights: [],
  losses: [],
  links: [],
  config: noConfig,
  state: null,
  requests: [],
  violation: null,
}

export function nodeOf(view: ClusterView, id: number): NodeView | undefined {
  return view.nodes.find((node) => node.id === id)
}

/** Returns whether another node has applied a write that this node has not. */
export function isStale(node: NodeView, view: ClusterView): boolean {
  return versionOf(node.state) < versionOf(view.state)
}

/** Returns the running leader with the highest term. */
export function leaderOf(view: ClusterView): NodeView | null {
  let leader: NodeView | null = null
  for (const node of view.nodes) {
    if (!node.isUp || node.status?.role !== 'leader') continue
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

/** Returns an FNV-1a hash of the view as eight hex digits, for comparing replays. */
export function stateHash(view: ClusterView): string {
  let hash = 0x811c9dc5
  const mix = (value: unknown): void => {
    const text = `${String(value)};`
    for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
  }
  for (const node of view.nodes) {
    const { id, isUp, status, log, durable, commit, applied, snapshot, inbox } = node
    for (const value of [id, isUp, status?.role, status?.term, status?.vote, status?.leader]) mix(value)
    for (const value of [log.base, log.last, durable, commit, applied, snapshot, inbox.length]) mix(value)
    for (let index = log.base + 1; index <= log.last; index++) {
      const slot = log.slots[index - log.origin - 1]
      mix(`${slot?.term} ${slot?.text}`)
    }
  }
  for (const { id, from, to, arrival, message } of view.flights) mix([id, from, to, arrival, message.type])
  for (const { from, to, isCut, loss, delay } of view.links) mix([from, to, isCut, loss, delay])
  mix(view.violation?.invariant)
  return (hash >>> 0).toString(16).padStart(8, '0')
}
