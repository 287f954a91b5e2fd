/**
 * Decides when an idle replica stops ticking (docs/internals/adr/0021-quiescence.md).
 *
 * An idle leader flags its heartbeats. A follower that has the whole log quiesces and flags its response. The leader
 * quiesces once all active followers have done so. Safety does not depend on any of this, since Raft assumes nothing about
 * timing (§5.6), except for leases: a leader gives up its lease when it quiesces.
 */

import { isJoint } from '../../core/conf-state.ts'
import type { Status } from '../../core/status.ts'
import type { ConfState, NodeId } from '../../core/types.ts'
import type { TransportHandler, TransportMessage } from '../../transport/transport.ts'
import type { ResolvedNodeOptions } from '../api/options.ts'
import type { Peers } from '../cluster/peers.ts'

/** A message between the replicas of a group. Only a heartbeat or its response can have the flag. */
export type ReplicaMessage = TransportMessage & { readonly quiesce?: boolean }

/** The handler that a driver passes to its transport. */
export interface ReplicaHandler extends Required<TransportHandler> {
  receive(message: ReplicaMessage): void
  /**
   * Reports that a peer has stopped, or that the connection to its host was lost or restored. A quiesced replica relies on
   * it instead of heartbeats.
   */
  peerInterrupted(peer: NodeId): void
}

export class Quiescence {
  readonly #options: ResolvedNodeOptions
  readonly #peers: Peers
  #isQuiesced = false
  /** The time of the first tick after the latest activity, which saves reading the clock for each message. */
  #idleSince: number | null = null
  /** The time of the latest sign that a peer may have returned. */
  #contactAt: number
  /** While a leader flags its heartbeats, the followers that have quiesced. */
  #followers: Set<NodeId> | null = null

  constructor(options: ResolvedNodeOptions, peers: Peers) {
    this.#options = options
    this.#peers = peers
    this.#contactAt = options.clock.now()
  }

  get isQuiesced(): boolean {
    return this.#isQuiesced
  }

  /** Returns whether an outgoing message gets the flag. */
  isFlagged({ type }: TransportMessage): boolean {
    return type === 'MsgHeartbeat'
      ? this.#followers !== null
      : type === 'MsgHeartbeatResp' && this.#isQuiesced
  }

  quiesce(): void {
    if (this.#isQuiesced) return
    this.#isQuiesced = true
    this.#peers.pause()
  }

  /** Ends quiescence, and restarts the idle time. */
  recordActivity(): void {
    if (this.#isQuiesced) {
      this.#peers.resume()
      this.recordContact()
    }
    this.#isQuiesced = false
    this.#idleSince = null
    this.#followers = null
  }

  recordContact(): void {
    this.#contactAt = this.#options.clock.now()
  }

  /** Returns whether there has been no activity for `quiesceAfterMs`. Call it at each tick. */
  checkIdle(): boolean {
    const now = this.#options.clock.now()
    this.#idleSince ??= now
    return now - this.#idleSince >= this.#options.quiesceAfterMs
  }

  recordResponse({ from, quiesce }: ReplicaMessage): void {
    if (quiesce === true) this.#followers?.add(from)
    else this.#followers?.delete(from)
  }

  /** Starts or stops flagging the heartbeats of an idle leader. Returns whether the leader may quiesce. */
  updateLeader({ id: self, lastIndex, applied, progress, transferee, confState }: Status): boolean {
    // An inactive follower contacts the leader when it returns.
    const active = progress.filter(({ id }) => id !== self && this.#peers.isActive(id))
    const isReplicated = applied === lastIndex && active.every(({ match }) => match === lastIndex)
    if (!isReplicated || transferee !== null || isJoint(confState)) {
      this.#followers = null
      return false
    }
    const followers = this.#followers ?? new Set()
    this.#followers = followers
    return active.every(({ id }) => followers.has(id)) && this.hasActiveQuorum(confState)
  }

  /** Returns whether a replica without a leader has tried to reach a quorum for longer than an election timeout can last. */
  isIsolated(confState: ConfState): boolean {
    const { clock, electionTimeoutMs } = this.#options
    return clock.now() - this.#contactAt >= 3 * electionTimeoutMs && !this.hasActiveQuorum(confState)
  }

  /** Returns whether this replica and its active peers are a majority of the voters. */
  hasActiveQuorum({ voters }: ConfState): boolean {
    const active = voters.filter((id) => id === this.#options.id || this.#peers.isActive(id))
    return 2 * active.length > voters.length
  }
}
