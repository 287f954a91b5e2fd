/**
 * The leader's replication state for one follower (figure 2: nextIndex and matchIndex).
 *
 *   StateProbe      sends one MsgApp at a time until it finds where the logs diverge
 *   StateReplicate  pipelines MsgApps up to the in-flight limits
 *   StateSnapshot   sends no MsgApps until the snapshot is delivered
 *
 * Invariant: 0 <= match < next.
 */

import { invariant } from '../../base/errors.ts'
import type { ReplicationSessionId } from '../messages.ts'
import type { ByteCount, LogIndex, NodeId } from '../types.ts'
import { Inflights } from './inflights.ts'

/** A replication state and the data specific to it. */
export type ProgressState =
  | { readonly name: 'StateProbe' }
  | { readonly name: 'StateReplicate'; readonly inflights: Inflights }
  | { readonly name: 'StateSnapshot'; readonly pendingSnapshot: LogIndex }

/** Limits on the window of unacknowledged messages. */
export interface InflightLimits {
  readonly maxInflightMsgs: number
  readonly maxInflightBytes: ByteCount
}

const probe: ProgressState = Object.freeze({ name: 'StateProbe' })

/** The replication progress of one member. The leader also keeps one for itself. */
export class Progress {
  readonly id: NodeId
  /** Distinguishes this Progress from earlier ones for the same follower in the same term. */
  readonly session: ReplicationSessionId
  isLearner = false
  /** Whether the follower has responded since the last quorum check. */
  recentActive: boolean
  /** Whether the follower echoes the session ID. Other implementations do not. */
  echoesSession = true
  readonly #limits: InflightLimits
  #state: ProgressState = probe
  #match: LogIndex = 0
  #next: LogIndex = 0
  #sentCommit: LogIndex = 0
  #flowPaused = false
  #hasSentProbe = false

  constructor(
    id: NodeId,
    next: LogIndex,
    session: ReplicationSessionId,
    recentActive: boolean,
    limits: InflightLimits,
  ) {
    this.id = id
    this.session = session
    this.recentActive = recentActive
    this.#next = next
    this.#limits = limits
  }

  get state(): ProgressState {
    return this.#state
  }

  /** The highest index known to be persisted on the follower. */
  get match(): LogIndex {
    return this.#match
  }

  /** The index of the next entry to send. */
  get next(): LogIndex {
    return this.#next
  }

  /** Whether replication is waiting for a response. */
  get paused(): boolean {
    return this.#flowPaused || this.#state.name === 'StateSnapshot'
  }

  /** Whether the in-flight window is full, in which case only empty MsgApps may be sent. */
  get full(): boolean {
    return this.#state.name === 'StateReplicate' && this.#state.inflights.full
  }

  /** Whether the entries from `next` have been sent in StateProbe, and the response is outstanding. */
  get hasSentProbe(): boolean {
    return this.#hasSentProbe
  }

  /**
   * Returns whether sending `committed` could advance the follower's commit index. The follower caps that
   * index at the last entry sent to it, `next - 1` (figure 2).
   */
  canBumpCommit(committed: LogIndex): boolean {
    return committed > this.#sentCommit && this.#sentCommit < this.#next - 1
  }

  /** Starts probing for the point where the logs diverge. */
  becomeProbe(): void {
    // The follower may already have installed the pending snapshot, so probe from just after it.
    const snapshotIndex = this.#state.name === 'StateSnapshot' ? this.#state.pendingSnapshot : 0
    this.#enter(probe, Math.max(this.#match, snapshotIndex) + 1)
    this.#sentCommit = Math.min(this.#sentCommit, this.#next - 1)
  }

  /** Starts pipelining entries from `match + 1`. */
  becomeReplicate(): void {
    const inflights = new Inflights(this.#limits.maxInflightMsgs, this.#limits.maxInflightBytes)
    this.#enter({ name: 'StateReplicate', inflights }, this.#match + 1)
  }

  /** Pauses replication while the snapshot at `index` is in flight. */
  becomeSnapshot(index: LogIndex): void {
    this.#enter({ name: 'StateSnapshot', pendingSnapshot: index }, Math.max(index, this.#match) + 1)
    this.#sentCommit = index
  }

  /** Discards the pending snapshot and returns to probing from `match + 1`. */
  snapshotFailed(): void {
    if (this.#state.name === 'StateSnapshot') this.#enter(probe, this.#match + 1)
    this.#sentCommit = Math.min(this.#sentCommit, this.#next - 1)
  }

  pause(): void {
    this.#flowPaused = true
  }

  resume(): void {
    this.#flowPaused = false
  }

  /** Records a sent MsgApp with `count` entries, `bytes` of payload and commit index `commit`. */
  sentEntries(count: number, bytes: ByteCount, commit: LogIndex): void {
    this.#sentCommit = commit
    const state = this.#state
    if (state.name === 'StateReplicate') {
      if (count > 0) {
        this.#next += count
        state.inflights.add(this.#next - 1, bytes)
      }
      // With a full window, wait for an append or heartbeat response before sending again.
      this.#flowPaused = state.inflights.full
    } else if (count > 0 || this.#hasSentProbe) {
      // StateProbe: wait for a response after a probe with entries, and after its empty repetition.
      this.#flowPaused = true
      this.#hasSentProbe = true
    }
  }

  /** Records the commit index sent in a heartbeat. */
  sentCommit(commit: LogIndex): void {
    this.#sentCommit = commit
  }

  /** Records that the follower has the entries up to `index`. Returns whether `match` advanced. */
  maybeUpdate(index: LogIndex): boolean {
    if (index <= this.#match) return false
    this.#match = index
    if (this.#next <= index) this.#next = index + 1
    this.#flowPaused = false
    return true
  }

  /** Frees the in-flight messages up to `index`. */
  freeInflights(index: LogIndex): void {
    if (this.#state.name === 'StateReplicate') this.#state.inflights.freeTo(index)
  }

  /**
   * Lowers `next` after the follower rejected the MsgApp whose `prevLogIndex` was `rejected`. The logs may
   * match at `hint`. Returns false and changes nothing if the rejection is stale.
   */
  maybeDecrement(rejected: LogIndex, hint: LogIndex): boolean {
    if (this.#state.name === 'StateReplicate') {
      if (rejected <= this.#match) return false
      this.#next = this.#match + 1
    } else {
      if (this.#next - 1 !== rejected) return false
      // Rejections can be delayed, so the hint may predate entries that the follower has since acknowledged.
      // Probing below `match` would resend those entries, or send a snapshot if they are compacted
      // (etcd-io/raft#149).
      this.#next = Math.max(Math.min(rejected, hint + 1), this.#match + 1)
      this.#flowPaused = false
      this.#hasSentProbe = false
    }
    this.#sentCommit = Math.min(this.#sentCommit, this.#next - 1)
    return true
  }

  #enter(state: ProgressState, next: LogIndex): void {
    this.#state = state
    this.#next = next
    this.#flowPaused = false
    this.#hasSentProbe = false
    invariant(this.#match < this.#next, 'match < next <= lastIndex + 1')
  }
}
