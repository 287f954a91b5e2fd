/**
 * Turns elapsed time into ticks of the core, and decides how often the timer fires: at every tick, or once
 * per heartbeat interval while the node is idle. The driver calls the ticker around each pass, that is, each
 * run over its pending input.
 */

import type { NodeId } from '../../core/types.ts'
import type { Config } from './config.ts'
import type { CoreHandle } from './core-handle.ts'
import type { Lifecycle } from './lifecycle.ts'
import type { Loop } from './loop.ts'

type Options = Config<'id' | 'clock' | 'tickMs' | 'raft' | 'electionTimeoutMs'>

interface Parts {
  readonly lifecycle: Pick<Lifecycle, 'hasCore' | 'shutOut'>
  readonly loop: Pick<Loop, 'rate' | 'setRate'>
  readonly core: Pick<CoreHandle, 'leader' | 'timing'>
  readonly liveness: { lastSeen(peer: NodeId): number }
}

/** The shortest election timeout, in heartbeat intervals, with which a node may count as idle. */
const minHeartbeatsToIdle = 5

export class Ticker {
  readonly #options: Options
  readonly #parts: Parts
  #lastTickAt = 0

  constructor(options: Options, parts: Parts) {
    this.#options = options
    this.#parts = parts
  }

  start(): void {
    this.#lastTickAt = this.#options.clock.now()
  }

  /**
   * Ticks for the time that has passed. The driver calls this method before each pass, and before stepping a
   * peer's message.
   *
   * The core measures a lease in ticks (thesis §6.4.1). Suppose that a leader's process is paused for several
   * seconds, and that its followers elect another leader, which commits a write. If the old leader handled a
   * waiting read before it counted the missed ticks, its lease would still appear valid, and the old leader
   * would return stale data.
   */
  catchUp(): void {
    const { clock, tickMs } = this.#options
    const { lifecycle, core } = this.#parts
    const overdue = Math.floor((clock.now() - this.#lastTickAt) / tickMs)
    if (overdue <= 0) return
    this.#lastTickAt += overdue * tickMs
    // The cluster ignores a node that is shut out, because its data was cloned or rolled back.
    if (!lifecycle.hasCore || lifecycle.shutOut !== null) return
    const limit = this.#maxOverdueTicks()
    for (let count = Math.min(overdue, limit); count > 0; count--) core.timing.tick()
    // The core never learns of the remaining ticks, so it cannot tell whether its lease has expired.
    if (overdue > limit) core.timing.releaseLease()
  }

  /**
   * Raises the rate of the timer unless the node is idle.
   * @param isBusy - whether the node has work that is due sooner than the next heartbeat
   */
  afterPass(isBusy: boolean): void {
    const { loop } = this.#parts
    if (loop.rate !== 'every-tick' && !this.#isIdle(isBusy)) loop.setRate('every-tick')
  }

  /** Lowers the rate of the timer if the node is idle. Called when the timer fires, after the pass. */
  afterTimer(isBusy: boolean): void {
    if (this.#isIdle(isBusy)) this.#parts.loop.setRate('every-heartbeat')
  }

  /**
   * Returns the number of missed ticks that are made up for after a pause. A leader counts enough ticks to
   * notice that it has lost its quorum. A follower counts less than an election timeout: the leader's
   * heartbeats are probably waiting in the follower's socket, and the follower would otherwise start an
   * election before reading them.
   */
  #maxOverdueTicks(): number {
    const { id, raft } = this.#options
    return this.#parts.core.leader === id ? 2 * raft.electionTick : Math.ceil(raft.electionTick / 2)
  }

  /**
   * Returns whether this node may soon campaign. It then needs every tick, because randomized election
   * timeouts prevent split votes only if they are measured precisely (§5.2).
   */
  #isElectionNear(): boolean {
    const { id, clock, electionTimeoutMs } = this.#options
    const { core, liveness } = this.#parts
    if (core.leader === id) return false
    return core.leader === null || clock.now() - liveness.lastSeen(core.leader) > electionTimeoutMs / 2
  }

  /**
   * A timer that fires once per heartbeat interval can delay a heartbeat by a whole interval. A node with a
   * short election timeout cannot afford that delay, and never counts as idle.
   */
  #isIdle(isBusy: boolean): boolean {
    const { electionTick, heartbeatTick } = this.#options.raft
    return !isBusy && !this.#isElectionNear() && electionTick >= minHeartbeatsToIdle * heartbeatTick
  }
}
