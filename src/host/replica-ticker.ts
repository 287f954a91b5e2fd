/**
 * Ticks a replica, and suspends its ticks while its group is idle (docs/internals/adr/0021-quiescence.md).
 *
 * An idle leader flags its heartbeats. A follower that has the whole log quiesces and flags its response. The leader
 * quiesces once all active followers have done so. Any activity resumes a replica, as does the loss of a host that it
 * depends on. Safety does not depend on any of this, since Raft assumes nothing about timing (§5.6), except for leases.
 */

import { isJoint, memberIds } from '../core/conf-state.ts'
import type { MsgHeartbeat, PeerMessage } from '../core/messages.ts'
import type { TraceEvent } from '../core/trace.ts'
import type { NodeId } from '../core/types.ts'
import type { Config } from '../node/runtime/config.ts'
import type { PendingWork } from '../node/runtime/ticker.ts'
import type { TransportMessage } from '../transport/transport.ts'
import { HostTicker, type HostTickerOptions, type HostTickerParts } from './host-ticker.ts'
import type { Pacer } from './pacer.ts'
import { TieBreaker } from './tie-breaker.ts'

/** A message between the replicas of a group. Only a heartbeat or its response can have the flag. */
export type ReplicaMessage = TransportMessage & { readonly quiesce?: boolean }

type Options = HostTickerOptions &
  Config<'heartbeatIntervalMs'> & { readonly quiesceAfterMs: number; readonly pacer: Pacer }

export class ReplicaTicker extends HostTicker {
  readonly #options: Options
  readonly #parts: HostTickerParts
  readonly #tieBreaker: TieBreaker
  readonly #onLeaderless: () => void
  #isQuiesced = false
  /** The time of the first tick after the latest activity, which saves reading the clock for each message. */
  #idleSince: number | null = null
  /** The time of the latest sign that a peer may have returned. */
  #contactAt: number
  /** While a leader flags its heartbeats, the followers that have quiesced. */
  #followers: Set<NodeId> | null = null
  /** Without a leader, the time at which the replica next resumes its peers. */
  #resumePeersAt = -Infinity
  /** The time at which the first replica of a new group next campaigns. */
  #campaignAt = Infinity

  /**
   * @param isFirst - whether this is the first replica of a group that has yet to be bootstrapped
   * @param onLeaderless - called whenever the replica resumes its peers because it has no leader
   */
  constructor(options: Options, parts: HostTickerParts, isFirst: boolean, onLeaderless: () => void) {
    super(options, parts)
    this.#onLeaderless = onLeaderless
    this.#options = options
    this.#parts = parts
    this.#tieBreaker = new TieBreaker(options)
    this.#contactAt = options.clock.now()
    if (isFirst) parts.lifecycle.onActive(() => (this.#campaignAt = -Infinity))
    parts.lifecycle.onStopped(() => {
      this.#isQuiesced = false
      options.pacer.remove(this.#resume)
    })
  }

  override get isQuiesced(): boolean {
    return this.#isQuiesced
  }

  /** A host restarts thousands of replicas at once, so a stored one starts quiesced and is resumed in its turn. */
  override start(pending: () => PendingWork): void {
    super.start(pending)
    if (!this.#parts.lifecycle.isActive || this.#options.quiesceAfterMs === Infinity) return
    this.#quiesce()
    this.#options.pacer.add(this.#resume)
  }

  /** Postpones quiescence, or ends it. */
  override recordActivity(): void {
    this.#idleSince = null
    this.#followers = null
    if (!this.#isQuiesced) return
    const { clock, tickMs, raft, pacer } = this.#options
    const { lifecycle, loop, core, peers } = this.#parts
    const missedTicks = Math.floor((clock.now() - this.lastTickAt) / tickMs)
    this.#isQuiesced = false
    this.#contactAt = clock.now()
    this.lastTickAt = clock.now()
    peers.resume()
    pacer.remove(this.#resume)
    loop.startTimer()
    if (!lifecycle.isActive) return
    // The core measures the lease in ticks, and has had none. The followers may have resumed and elected another leader
    // long ago, so a read under the old lease could return stale data (thesis §6.4.1).
    core.timing.releaseLease()
    if (peers.activeLeader !== null) return
    // The leader's silence counts toward the election timeout, except for the time that it needs to resume if it is alive.
    const limit = raft.electionTick - 2 * raft.heartbeatTick
    for (let count = Math.min(missedTicks, limit); count > 0; count--) core.timing.tick()
    this.#resumePeersAt = -Infinity
  }

  override beforeTimer(): readonly PeerMessage[] {
    const { clock, electionTimeoutMs } = this.#options
    const { lifecycle, peers } = this.#parts
    const now = clock.now()
    if (!this.#isQuiesced && this.#canQuiesce(now)) this.#quiesce()
    if (this.#isQuiesced) return []
    if (now >= this.#campaignAt) this.#campaignFirst()
    if (lifecycle.isRemoved || peers.activeLeader !== null || now < this.#resumePeersAt) return []
    // The leader may be silent only because it has quiesced.
    this.#resumePeersAt = now + 2 * electionTimeoutMs
    this.#onLeaderless()
    return this.#resumePeers()
  }

  override beforeStep(message: ReplicaMessage): boolean {
    const { core } = this.#parts
    const { type, quiesce = false } = message
    if (!quiesce && (type !== 'MsgHeartbeatResp' || this.#isQuiesced)) this.recordActivity()
    if (type === 'MsgPreVote' && this.#tieBreaker.contests(message, core.status())) {
      core.timing.campaign()
      return false
    }
    return type !== 'MsgPreVoteResp' || message.reject || !this.#tieBreaker.isYielding
  }

  override afterStep(message: ReplicaMessage): void {
    const { type, from, quiesce = false } = message
    if (type === 'MsgHeartbeat' && quiesce) this.#quiesceAsFollower(message)
    else if (type === 'MsgHeartbeatResp' && quiesce) this.#followers?.add(from)
    else if (type === 'MsgHeartbeatResp') this.#followers?.delete(from)
  }

  override leaderElected(): readonly PeerMessage[] {
    this.#tieBreaker.recordLeader()
    const { id, quiesceAfterMs } = this.#options
    // A quiesced peer that the new leader cannot reach would otherwise never learn of this term.
    if (this.#parts.core.leader !== id && quiesceAfterMs !== Infinity) return this.#resumePeers()
    this.recordActivity()
    return []
  }

  override trace(event: TraceEvent): void {
    if (event.type === 'voteGranted' && event.preVote) this.#tieBreaker.recordGrant()
  }

  /** Records an outgoing message, and returns whether it gets the `quiesce` flag. */
  beforeSend({ type }: PeerMessage): boolean {
    if (type === 'MsgHeartbeat') return this.#followers !== null
    if (type === 'MsgHeartbeatResp') return this.#isQuiesced
    this.recordActivity()
    return false
  }

  /** Records a request from a peer. One that has just joined the group needs a quiesced leader to resume its heartbeats. */
  requestReceived(): void {
    this.recordActivity()
    this.#contactAt = this.#options.clock.now()
  }

  /**
   * Reports that a peer has stopped, or that the connection to its host was lost or restored. A quiesced replica relies on
   * it instead of heartbeats.
   * @param isReachable - whether the peer may well be running, because its host responds
   */
  peerInterrupted(peer: NodeId, isReachable = false): void {
    const { id, clock, pacer } = this.#options
    const { core, peers } = this.#parts
    // After a delayed batch, only this side sees an interruption, and the follower does not make contact. A leader that stayed
    // quiesced would report it as missing until the next request.
    const isInDoubt = isReachable && peers.isActive(peer)
    peers.forget(peer)
    this.#contactAt = clock.now()
    // The same holds for a leader that is about to quiesce. It no longer waits for the peer, which may have quiesced already.
    if (!this.#isQuiesced) return isInDoubt && core.leader === id ? this.recordActivity() : undefined
    const isUnaffected = core.leader === id ? this.#hasActiveQuorum() : peers.activeLeader !== null
    if (!isUnaffected || (isInDoubt && core.leader === id)) pacer.add(this.#resume)
  }

  readonly #resume = (): void => {
    const { lifecycle, loop } = this.#parts
    try {
      this.recordActivity()
    } catch (error) {
      lifecycle.fail(error)
    }
    loop.wake()
  }

  #quiesce(): void {
    if (this.#isQuiesced) return
    this.#isQuiesced = true
    this.#parts.peers.pause()
  }

  #canQuiesce(now: number): boolean {
    const { id, quiesceAfterMs, electionTimeoutMs } = this.#options
    const { lifecycle, core, peers } = this.#parts
    if (quiesceAfterMs === Infinity) return false
    this.#idleSince ??= now
    const isIdle = now - this.#idleSince >= quiesceAfterMs
    const { needsLeader, needsFollowers, isForming, isWriting } = this.pending()
    if (needsLeader || isWriting) return false
    if (core.leader === id) return isIdle && !needsFollowers && this.#haveFollowersQuiesced()
    // A new replica waits for the leader to add it.
    if (!lifecycle.isActive) return isIdle && !isForming
    // No election can succeed until a peer returns, which resumes this replica. The delay outlasts any election timeout.
    return peers.hasNoQuorum && now - this.#contactAt >= 3 * electionTimeoutMs && !this.#hasActiveQuorum()
  }

  /** On an idle leader, starts or stops flagging the heartbeats. Returns whether the leader may quiesce. */
  #haveFollowersQuiesced(): boolean {
    const { core, peers } = this.#parts
    const { id: self, lastIndex, applied, progress, transferee, confState } = core.status()
    // An inactive follower contacts the leader when it returns.
    const active = progress.filter(({ id }) => id !== self && peers.isActive(id))
    const isReplicated = applied === lastIndex && active.every(({ match }) => match === lastIndex)
    if (!isReplicated || transferee !== null || isJoint(confState)) {
      this.#followers = null
      return false
    }
    const followers = this.#followers ?? new Set()
    this.#followers = followers
    return active.every(({ id }) => followers.has(id)) && this.#hasActiveQuorum()
  }

  #quiesceAsFollower({ from, term, commit }: MsgHeartbeat): void {
    // The response may extend the leader's lease. If the time before this heartbeat counted toward the election timeout
    // when this replica resumes, it could vote for another leader while that lease is still valid.
    this.lastTickAt = this.#options.clock.now()
    const status = this.#parts.core.status()
    const isCurrent = status.leader === from && status.term === term && status.lastIndex === commit
    if (isCurrent && !this.pending().needsLeader) this.#quiesce()
    else this.recordActivity()
  }

  /** Returns whether this replica and its active peers are a majority of the voters. */
  #hasActiveQuorum(): boolean {
    const { applier, peers } = this.#parts
    const { voters } = applier.membership.confState
    const active = voters.filter((id) => id === this.#options.id || peers.isActive(id))
    return 2 * active.length > voters.length
  }

  /**
   * Campaigns at once, so that a new group does not wait for an election timeout. The other replicas may not have started
   * yet, so the pre-vote is repeated until the first election has begun.
   */
  #campaignFirst(): void {
    const { clock, heartbeatIntervalMs } = this.#options
    const { core } = this.#parts
    const isFirstTerm = core.status().term === 1
    this.#campaignAt = isFirstTerm ? clock.now() + heartbeatIntervalMs : Infinity
    if (isFirstTerm) core.timing.campaign()
  }

  /** Resumes the peers other than an active leader. An unsolicited heartbeat response tells them nothing but the term. */
  #resumePeers(): readonly PeerMessage[] {
    const { lifecycle, core, applier, peers } = this.#parts
    const { id, term } = core.status()
    if (!lifecycle.isActive || term === 0) return []
    return memberIds(applier.membership.confState)
      .filter((peer) => peer !== id && peer !== peers.activeLeader)
      .map((to) => ({ type: 'MsgHeartbeatResp', from: id, to, term, context: null }))
  }
}
