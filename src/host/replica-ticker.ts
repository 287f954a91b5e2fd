/**
 * Ticks a replica only while the keepalives between hosts cannot take the place of its heartbeats
 * (docs/internals/adr/0021-quiescence.md).
 *
 * A leader and a follower exchange one heartbeat with the `covered` flag. With it, each promises to send a notice when it
 * stops working in that role and term. Until that notice, or an interruption of the link, the peer is covered: it counts
 * as active without messages. A follower whose leader is covered does not tick, nor does a leader with a covered quorum.
 * If such a replica is also idle, it quiesces: its timer stops as well.
 *
 * The core never sees a keepalive, so one can neither confirm a read nor renew a lease. Everything else here only delays
 * ticks, and Raft assumes nothing about timing (§5.6).
 */

import { isJoint, memberIds } from '../core/conf-state.ts'
import type { PeerMessage } from '../core/messages.ts'
import type { Status } from '../core/status.ts'
import type { TraceEvent } from '../core/trace.ts'
import type { LogIndex, NodeId } from '../core/types.ts'
import type { Config, HostTickerParts, PendingWork, RequestContext, RequestKind } from '../node/embedding.ts'
import type { TransportMessage } from '../transport/transport.ts'
import type { HostConfig } from './config.ts'
import { HostTicker, type HostTickerOptions } from './host-ticker.ts'
import type { LinkState } from './link.ts'
import { TieBreaker } from './tie-breaker.ts'

/** A message between the replicas of a group. Only a heartbeat or its response can have the flag. */
export type ReplicaMessage = TransportMessage & { readonly covered?: boolean }

type Options = HostTickerOptions &
  Config<'heartbeatIntervalMs'> &
  Pick<HostConfig, 'quiesceAfterMs' | 'pacer' | 'probePacer' | 'wakeQueue'>

interface Callbacks {
  /** Tells the peers that the keepalives of this host no longer cover this replica. */
  readonly withdraw: () => void
  /** Called whenever the replica contacts its peers because it has no leader. */
  readonly onLeaderless: () => void
}

export class ReplicaTicker extends HostTicker {
  /** Takes the place of resuming the replica, while it is dormant. */
  onDormantPeerInterrupted: ((peer: NodeId) => void) | null = null
  readonly #options: Options
  readonly #parts: HostTickerParts
  readonly #callbacks: Callbacks
  readonly #tieBreaker: TieBreaker
  #isTicking = true
  /** While the core does not tick, the time up to which its election timer is accurate. */
  #tickedAt = 0
  /** Whether a peer may count on this replica because of a flagged message. */
  #hasPromised = false
  #isQuiesced = false
  #isDormant = false
  #isWaiting = false
  /** The time at which the replica gives up its place in the wake queue, or `null` if it has none. */
  #wakingUntil: number | null = null
  /** The time of the first timer after the latest activity, which saves reading the clock for each message. */
  #idleSince: number | null = null
  /** The time of the latest sign that a peer may have returned. */
  #contactAt: number
  /** The commit index at the previous timer, and the time since which work has been waiting for it to advance. */
  #commit: LogIndex = 0
  #stuckSince: number | null = null
  /** On a leader, an index that a follower has yet to acknowledge, and the time from which that is overdue. */
  #awaited: { readonly index: LogIndex; readonly dueAt: number } | null = null
  /** On a leader, the commit index that a heartbeat has carried to all active followers. */
  #announced: LogIndex = 0
  /** The followers that have yet to answer that heartbeat, and the time at which it is repeated once. */
  #unanswered: { readonly followers: Set<NodeId>; readonly dueAt: number } | null = null
  /** On a leader, whether the next timer repeats the heartbeats of a read, in case a follower is slow to confirm it. */
  #hasRead = false
  /** The time until which a leader sends heartbeats even to covered followers. */
  #heartbeatsUntil = -Infinity
  /** Without a leader, the time at which the replica next contacts its peers. */
  #contactPeersAt = -Infinity
  /** The time at which the replica next campaigns without waiting for its election timeout. */
  #campaignAt = Infinity

  /** @param isFirst - whether this is the first replica of a group that has yet to be bootstrapped */
  constructor(options: Options, parts: HostTickerParts, isFirst: boolean, callbacks: Callbacks) {
    super(options, parts)
    this.#options = options
    this.#parts = parts
    this.#callbacks = callbacks
    this.#tieBreaker = new TieBreaker(options)
    this.#contactAt = options.clock.now()
    if (isFirst) parts.lifecycle.onActive(() => (this.#campaignAt = -Infinity))
    const end = (): void => this.#end()
    parts.lifecycle.onShutOut(end)
    parts.lifecycle.onStopped(end)
  }

  override get isQuiesced(): boolean {
    return this.#isQuiesced
  }

  override get isWaiting(): boolean {
    return this.#isWaiting
  }

  /** Whether the replica has been quiesced since its start, and so has had no leader. See `dormancy.ts`. */
  get isDormant(): boolean {
    return this.#isDormant
  }

  /** A host restarts thousands of replicas at once, so a stored one starts dormant. */
  override start(pending: () => PendingWork): void {
    super.start(pending)
    this.#setTicking(this.#isTicking)
    if (!this.#parts.lifecycle.isActive || this.#options.quiesceAfterMs === Infinity) return
    this.#quiesce()
    this.#isDormant = true
  }

  resumeInTurn(): void {
    if (this.#isDormant) this.#options.pacer.add(this.#resume)
  }

  override refusal(context: RequestContext, kind: RequestKind): Promise<never> | null {
    return this.#mustWait() ? this.#options.wakeQueue.refusal(context, kind) : null
  }

  /**
   * Resumes a quiesced replica when the host has room for it. Without a leader, it first needs an election, for which it waits
   * in the pacer. High priority does not: after the failure of a host, a lease could expire before its group's turn.
   */
  override recordRequest(kind: RequestKind): void {
    const { pacer, wakeQueue } = this.#options
    if (kind === 'linearizable' || kind === 'lease') this.#recordRead(kind === 'lease')
    if (!this.#isWaiting && !this.#mustWait()) return this.recordActivity()
    const isQueued = wakeQueue.has(this.#admit)
    const needsElection = !isQueued && (this.#isWaiting || this.#parts.peers.activeLeader === null)
    this.#isWaiting = true
    if (needsElection && kind !== 'high-priority') pacer.addUrgent(this.#resume)
    else wakeQueue.enter(this.#admit, kind)
  }

  /** Postpones quiescence, or ends it. */
  override recordActivity(): void {
    const { clock, pacer, wakeQueue } = this.#options
    this.#idleSince = null
    if (this.#isQuiesced) {
      this.#isQuiesced = false
      // A peer's message does not let this replica's own requests pass those of other groups.
      this.#isWaiting &&= wakeQueue.has(this.#admit)
      this.#contactAt = clock.now()
      this.#contactPeersAt = -Infinity
      pacer.remove(this.#resume)
      this.#parts.loop.startTimer()
      if (this.#isDormant) this.#endDormancy()
    }
    this.#tickUnlessCovered()
  }

  /** A leader that does not tick announces its last entry with a heartbeat, once all followers have that entry. */
  override canAnnounce(): boolean {
    const { core, peers } = this.#parts
    const { lastIndex, progress } = core.status()
    return this.#isTicking || progress.every(({ id, match }) => match === lastIndex || !peers.isActive(id))
  }

  override afterPass(): void {
    if (!this.#isWaiting && this.#wakingUntil === null) return
    const { needsLeader, hasHighPriority } = this.pending()
    // The other requests of the group may take seconds, and must not keep the renewals of other groups waiting.
    const isHigh = this.#options.wakeQueue.hasHighPriorityPlace(this.#admit)
    if (!(isHigh ? hasHighPriority : needsLeader)) this.#endWaking()
  }

  override beforeTimer(): readonly PeerMessage[] {
    const { id, clock, quiesceAfterMs, electionTimeoutMs } = this.#options
    const { lifecycle, core, peers } = this.#parts
    if (this.#isQuiesced) return []
    const now = clock.now()
    // A group that is busy or stuck must not keep the others from waking.
    if (now >= (this.#wakingUntil ?? Infinity)) this.#endWaking()
    if (now >= this.#campaignAt) this.#campaignFirst()
    const work = this.pending()
    const status = core.status()
    const hasRequests = work.needsLeader && !this.#isWaiting
    const hasWork =
      (hasRequests && !work.isWaitingForTurn) || (core.leader === id && status.commit < status.lastIndex)
    if (work.isSilent) this.#withdraw()
    // The peers' hosts are alive, but the peers may not be working. Only their own messages count from here on.
    const isInDoubt = this.#isStuck(now, hasWork, status.commit) || work.isSilent
    if (isInDoubt) peers.uncoverAllExcept(null)
    this.#tickUnlessCovered()
    const isSettled =
      core.leader === id ? this.#lead(now, work, status) : this.#isLeaderCovered() || this.#isAlone(now, work)
    this.#idleSince ??= now
    const isIdle = isSettled && !hasRequests && now - this.#idleSince >= quiesceAfterMs
    if (isIdle) this.#quiesce()
    if (isIdle || lifecycle.isRemoved || core.leader === id) return []
    const leader = peers.activeLeader
    if (leader !== null) return isInDoubt ? this.#contact([leader]) : []
    if (now < this.#contactPeersAt) return []
    // The leader may be silent only because it does not tick.
    this.#contactPeersAt = now + 2 * electionTimeoutMs
    this.#callbacks.onLeaderless()
    return this.#contact(memberIds(this.#parts.applier.membership.confState))
  }

  override beforeStep(message: ReplicaMessage): boolean {
    const { core } = this.#parts
    const { type } = message
    this.recordActivity()
    if (type === 'MsgReadIndex') this.#recordRead(message.requireQuorum !== true)
    if (type === 'MsgPreVote' && this.#tieBreaker.contests(message, core.status())) {
      core.timing.campaign()
      return false
    }
    return type !== 'MsgPreVoteResp' || message.reject || !this.#tieBreaker.isYielding
  }

  override afterStep(message: ReplicaMessage): void {
    const { core, peers } = this.#parts
    const { type, from, covered = false } = message
    // A response may extend the leader's lease. If the time before the heartbeat later counted toward the election timeout,
    // this replica could vote for another leader while that lease is still valid.
    if (type !== 'MsgPreVote') this.#tickedAt = this.lastTickAt
    if (type === 'MsgHeartbeatResp') this.#unanswered?.followers.delete(from)
    if (type === 'MsgHeartbeatResp' && !covered && from !== core.leader) return peers.uncover(from)
    if ((type !== 'MsgHeartbeat' && type !== 'MsgHeartbeatResp') || !covered) return
    const { id, leader, term } = core.status()
    if (message.term !== term || leader !== (type === 'MsgHeartbeat' ? from : id)) return
    // The commit index may have been announced while this follower was absent. A heartbeat carries it only up to the
    // follower's match index, so the leader must announce it again once the follower has caught up.
    if (!peers.isCovered(from)) this.#announced = 0
    peers.cover(from)
    if (leader !== id) this.#setTicking(false)
  }

  /** A promise holds only for one leader, in both directions. */
  override leaderChanged(): void {
    const { core, peers } = this.#parts
    this.#withdraw()
    peers.uncoverAllExcept(core.leader)
    this.#announced = 0
    this.#unanswered = null
    this.#awaited = null
    if (core.leader !== null) this.#tieBreaker.recordLeader()
    // A leader that has stepped down while it was quiesced waits for its turn to campaign.
    if (!this.#isQuiesced) this.#setTicking(!this.#isLeaderCovered())
  }

  override trace(event: TraceEvent): void {
    if (event.type === 'voteGranted' && event.preVote) this.#tieBreaker.recordGrant()
  }

  /** Records an outgoing message, and returns whether it gets the `covered` flag. */
  beforeSend({ type, to }: PeerMessage): boolean {
    const { id, quiesceAfterMs } = this.#options
    const { core, peers } = this.#parts
    if (type !== 'MsgHeartbeat' && type !== 'MsgHeartbeatResp') this.recordActivity()
    const isFlagged =
      type === 'MsgHeartbeat'
        ? core.leader === id && quiesceAfterMs !== Infinity
        : type === 'MsgHeartbeatResp' && to === core.leader && peers.isCovered(to)
    this.#hasPromised ||= isFlagged
    return isFlagged
  }

  /** Records a request from a peer. One that has just joined the group is waiting for the leader's heartbeats. */
  requestReceived(peer: NodeId): void {
    this.recordActivity()
    this.#contactAt = this.#options.clock.now()
    if (!this.#parts.peers.isCovered(peer)) this.#sendHeartbeats()
  }

  /** Reports that a peer has withdrawn its promise, or that the link to its host was interrupted and is now in `state`. */
  peerInterrupted(peer: NodeId, state: LinkState): void {
    const { id, clock, pacer, probePacer } = this.#options
    const { core, peers } = this.#parts
    peers.forget(peer)
    this.#contactAt = clock.now()
    if (!this.#takesPart()) return
    if (this.#isDormant) return this.onDormantPeerInterrupted?.(peer)
    const isAffected = core.leader === id ? !this.#hasQuorum(false) : peers.activeLeader === null
    if (isAffected && this.#isQuiesced) pacer.add(this.#resume)
    if (core.leader !== id) return
    // The follower may have seen no interruption, and would then never make contact.
    if (state === 'up') probePacer.add(this.#probe)
    // CheckQuorum cannot wait for this replica's turn: with thousands of groups, leader tasks would run on for minutes.
    else if (state === 'silent' && isAffected) this.#run(() => core.timing.reportQuorumLost())
  }

  /**
   * Drops all ticks while the keepalives take their place. {@link Ticker.catchUp} then releases the lease, which the core
   * measures in ticks. The followers may have elected another leader since, so a read under it could be stale (thesis §6.4.1).
   */
  protected override maxOverdueTicks(): number {
    return this.#isTicking ? super.maxOverdueTicks() : 0
  }

  /** On a leader, decides which heartbeats are needed. Returns whether it may quiesce. */
  #lead(now: number, work: PendingWork, status: Status): boolean {
    const { heartbeatIntervalMs, probePacer } = this.#options
    const { peers } = this.#parts
    const { id: self, commit, applied, lastIndex, progress, transferee, confState } = status
    // An inactive follower contacts the leader when it returns.
    const followers = progress.filter(({ id }) => id !== self && peers.isActive(id))
    const isCovered = followers.every(({ id }) => peers.isCovered(id)) && this.#hasQuorum(true)
    const isChanging = work.needsFollowers || transferee !== null || isJoint(confState)
    const wasTicking = this.#isTicking
    this.#setTicking(!isCovered || isChanging || now < this.#heartbeatsUntil)
    const match = followers.reduce((least, follower) => Math.min(least, follower.match), commit)
    // The entries of a busy group carry its commit index. The last one needs a message whose loss the link would detect.
    const isAnnouncing = match === lastIndex && this.#announced < lastIndex
    if (match >= (this.#awaited?.index ?? 0))
      this.#awaited = match < lastIndex ? { index: lastIndex, dueAt: now + heartbeatIntervalMs } : null
    const isOverdue = now >= (this.#awaited?.dueAt ?? Infinity)
    if (this.#isTicking ? !wasTicking : isAnnouncing || this.#hasRead) this.#heartbeat()
    // Entries may have been lost, and only the response to a heartbeat makes the core send them again.
    else if (!this.#isTicking && isOverdue) probePacer.add(this.#probe)
    if (isAnnouncing && !this.#isTicking) {
      this.#announced = lastIndex
      this.#unanswered = {
        followers: new Set(followers.map(({ id }) => id)),
        dueAt: now + heartbeatIntervalMs,
      }
    } else this.#repeatIfUnanswered(now)
    this.#hasRead = false
    const isReplicated = applied === lastIndex && (match === lastIndex || isOverdue)
    return !this.#isTicking && isReplicated && !work.isWriting && this.#unanswered === null
  }

  /** The link notices a lost heartbeat only after an election timeout, for which a follower's callers would otherwise wait. */
  #repeatIfUnanswered(now: number): void {
    if (this.#unanswered === null) return
    const { followers, dueAt } = this.#unanswered
    if (followers.size > 0 && now < dueAt) return
    if (followers.size > 0) this.#options.probePacer.add(this.#probe)
    this.#unanswered = null
  }

  /** Returns whether a replica without a covered leader can do nothing until a peer returns, which resumes it. */
  #isAlone(now: number, work: PendingWork): boolean {
    const { lifecycle, peers } = this.#parts
    // A new replica waits for the leader to add it.
    if (!lifecycle.isActive) return !work.isForming && !work.isWriting
    // The delay outlasts any election timeout.
    const isOver = now - this.#contactAt >= 3 * this.#options.electionTimeoutMs
    return isOver && peers.hasNoQuorum && !work.isWriting && !this.#hasQuorum(false)
  }

  /** Returns whether work has been waiting for an election timeout without any progress of the commit index. */
  #isStuck(now: number, hasWork: boolean, commit: LogIndex): boolean {
    this.#stuckSince = hasWork && commit === this.#commit ? (this.#stuckSince ?? now) : null
    this.#commit = commit
    return now - (this.#stuckSince ?? now) >= this.#options.electionTimeoutMs
  }

  #recordRead(needsLease: boolean): void {
    this.#hasRead = true
    if (needsLease && this.#options.raft.readOnly === 'lease-based') this.#sendHeartbeats()
  }

  /** Makes a leader tick for a while. */
  #sendHeartbeats(): void {
    const { id, clock, quiesceAfterMs } = this.#options
    if (this.#parts.core.leader !== id) return
    this.#heartbeatsUntil = clock.now() + quiesceAfterMs
    if (!this.#isQuiesced) this.#setTicking(true)
  }

  /** Makes a leader that does not tick send one round of heartbeats. Ticks that come early only shorten its lease. */
  #heartbeat(): void {
    for (let count = this.#options.raft.heartbeatTick; count > 0; count--) this.#parts.core.timing.tick()
  }

  readonly #probe = (): void => {
    if (this.#parts.core.leader !== this.#options.id) return
    this.#run(() => {
      this.recordActivity()
      this.#heartbeat()
    })
  }

  /**
   * Returns whether a new request must wait for its turn. While others wait, that includes a replica that is awake but idle.
   * Retries would otherwise keep the groups awake once their requests have timed out, and none would be limited any more.
   */
  #mustWait(): boolean {
    if (this.#isWaiting) return false
    if (this.#isQuiesced) return true
    if (this.#options.wakeQueue.isEmpty || this.#wakingUntil !== null) return false
    return this.#parts.peers.activeLeader !== null && !this.pending().needsLeader
  }

  readonly #admit = (): void => {
    this.#isWaiting = false
    this.#wakingUntil = this.#options.clock.now() + this.#options.electionTimeoutMs / 2
    this.#resume()
  }

  readonly #resume = (): void => this.#run(() => this.recordActivity())

  /** Calls the core outside the driver. */
  #run(action: () => void): void {
    const { lifecycle, loop } = this.#parts
    try {
      action()
    } catch (error) {
      lifecycle.fail(error)
    }
    loop.wake()
  }

  #setTicking(isTicking: boolean): void {
    // This drops the ticks that were missed so far.
    if (isTicking && !this.#isTicking) this.catchUp()
    if (!isTicking && this.#isTicking) this.#tickedAt = this.lastTickAt
    this.#isTicking = isTicking
    this.#options.pacer.setTicking(this, isTicking)
  }

  /** Starts the election timer of a replica that has no covered leader. */
  #tickUnlessCovered(): void {
    const { id, tickMs, raft } = this.#options
    const { lifecycle, core, peers } = this.#parts
    if (this.#isTicking || core.leader === id || this.#isLeaderCovered() || !this.#takesPart()) return
    this.#setTicking(true)
    if (!lifecycle.isActive || peers.activeLeader !== null) return
    // The leader's silence counts toward the election timeout, except for the time that it needs to respond if it is alive.
    const missedTicks = Math.floor((this.lastTickAt - this.#tickedAt) / tickMs)
    const limit = raft.electionTick - 2 * raft.heartbeatTick
    for (let count = Math.min(missedTicks, limit); count > 0; count--) core.timing.tick()
  }

  #quiesce(): void {
    this.#isQuiesced = true
    this.#setTicking(false)
  }

  /** If the group is known to have no leader, a request need not wait for an election timeout. */
  #endDormancy(): void {
    const { loop, peers } = this.#parts
    this.#isDormant = false
    this.onDormantPeerInterrupted = null
    if (!peers.needsNoLeader) return
    peers.setNeedsNoLeader(false)
    this.#campaignAt = -Infinity
    loop.setRate('every-tick')
  }

  #withdraw(): void {
    if (this.#hasPromised) this.#callbacks.withdraw()
    this.#hasPromised = false
  }

  #endWaking(): void {
    this.#isWaiting = false
    this.#wakingUntil = null
    this.#options.wakeQueue.leave(this.#admit)
  }

  /** Runs when the replica has stopped or has been shut out. */
  #end(): void {
    this.#callbacks.withdraw()
    this.#setTicking(false)
    this.#isQuiesced = false
    this.#isDormant = false
    this.#endWaking()
    this.#options.pacer.remove(this.#resume)
    this.#options.probePacer.remove(this.#probe)
  }

  #takesPart(): boolean {
    const { isStarted, shutOut } = this.#parts.lifecycle
    return isStarted && shutOut === null
  }

  #isLeaderCovered(): boolean {
    const { core, peers } = this.#parts
    return core.leader !== null && peers.isCovered(core.leader)
  }

  /** Returns whether this replica and its covered, or else its active peers are a majority of the voters. */
  #hasQuorum(mustBeCovered: boolean): boolean {
    const { applier, peers } = this.#parts
    const { voters } = applier.membership.confState
    const counts = (id: NodeId): boolean => (mustBeCovered ? peers.isCovered(id) : peers.isActive(id))
    return 2 * voters.filter((id) => id === this.#options.id || counts(id)).length > voters.length
  }

  /**
   * Campaigns at once, so that a new group does not wait for an election timeout. The other replicas may not have started
   * yet, so the pre-vote is repeated until the first election has begun. In a dormant group, the replica that has the
   * request campaigns, unless it has just granted a peer's pre-vote.
   */
  #campaignFirst(): void {
    const { clock, heartbeatIntervalMs } = this.#options
    const { core } = this.#parts
    const isFirstTerm = core.status().term === 1
    this.#campaignAt = isFirstTerm ? clock.now() + heartbeatIntervalMs : Infinity
    const { needsLeader, needsFollowers: isAwaited } = this.pending()
    const hasRequest = (needsLeader || isAwaited) && core.leader === null && !this.#tieBreaker.isYielding
    if (isFirstTerm || hasRequest) core.timing.campaign()
  }

  /** Resumes peers, and asks a leader among them for heartbeats. An unsolicited response tells them nothing but the term. */
  #contact(peers: readonly NodeId[]): readonly PeerMessage[] {
    const { id, term } = this.#parts.core.status()
    if (!this.#parts.lifecycle.isActive || term === 0) return []
    return peers
      .filter((peer) => peer !== id)
      .map((to) => ({ type: 'MsgHeartbeatResp', from: id, to, term, context: null }))
  }
}
