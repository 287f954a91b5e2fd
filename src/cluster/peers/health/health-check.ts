/**
 * Determines this node's `Health`, which says whether it can serve requests. Each change is emitted as an
 * event, and the other members learn the health from this node's periodic reports (`reports.ts`).
 *
 * Most values follow from the state of other components. Two are measured here, from the peers' reports:
 *
 * - `network-stalled`: the leader's heartbeats arrive, but it does not respond to this node's reports.
 * - `lagging`: this node has still not applied an index that a peer had applied long ago.
 */

import { type Health, isStale } from '../../../common/api/health.ts'
import { memberIds } from '../../../core/conf-state.ts'
import type { LogIndex, NodeId } from '../../../core/types.ts'
import type { EventQueue } from '../../api/events.ts'
import type { Config } from '../../runtime/config.ts'
import type { CoreHandle } from '../../runtime/core-handle.ts'
import type { Lifecycle } from '../../runtime/lifecycle.ts'
import type { WriteQueue } from '../../runtime/write-queue.ts'
import type { Applier } from '../../state/applier.ts'
import type { Liveness } from './liveness.ts'
import type { Reports } from './reports.ts'
import type { Suspension } from './suspension.ts'

type Options = Config<'id' | 'clock' | 'log' | 'electionTimeoutMs'>

interface Parts {
  readonly lifecycle: Lifecycle
  readonly events: EventQueue
  readonly core: Pick<CoreHandle, 'status'>
  readonly writes: Pick<WriteQueue, 'age' | 'latency' | 'snapshots'>
  readonly applier: Pick<Applier, 'index' | 'membership' | 'stalledMs'>
  readonly liveness: Pick<Liveness, 'activeLeader' | 'hasNoQuorum'>
  readonly reports: Reports
  readonly suspension: Pick<Suspension, 'cause' | 'listeners'>
}

/**
 * The number of election timeouts without progress that make a stall. With the default options, a stall takes
 * half of a request's timeout.
 */
const stallTimeouts = 5
/** The number of election timeouts for which a member counts as overloaded after a refusal. */
const overloadTimeouts = 10

/**
 * The problems that are logged here, with a duration. Other components log the other values of `Health`.
 */
const problems: Readonly<Partial<Record<Health, string>>> = {
  'disk-stalled': 'a write to the log has not completed',
  'apply-stalled': 'the state machine has applied none of the waiting entries',
  'network-stalled': 'the leader has sent heartbeats but no response',
  lagging: 'it has been behind the other members',
}

export class HealthCheck {
  readonly #options: Options
  readonly #parts: Parts
  readonly #stallMs: number
  /** The health in the latest `healthChanged` event. */
  #emitted: Health = 'starting'
  /** The health that the log last showed: one of the `problems`, or `ready`. */
  #logged: Health = 'ready'
  /** The end of the last period in which the node was stale, that is, may have missed commands. */
  #staleUntil = -Infinity
  /** The time at which this node last refused a request with `overloaded`. */
  #refusedAt = -Infinity
  /** For `network-stalled`: the leader, unless this node leads, and since when its response is awaited. */
  #contact: { readonly leader: NodeId | null; waitingSince: number } = { leader: null, waitingSince: 0 }
  /** For `lagging`: the indexes that peers have applied ahead of this node, in ascending order. */
  #ahead: { readonly index: LogIndex; readonly learnedAt: number }[] = []

  constructor(options: Options, parts: Parts) {
    const { clock, electionTimeoutMs } = options
    const { lifecycle, reports, writes } = parts
    this.#options = options
    this.#parts = parts
    this.#stallMs = stallTimeouts * electionTimeoutMs
    const overloadMs = overloadTimeouts * electionTimeoutMs

    reports.provide('health', () => this.#withoutSuspension)
    reports.provide('lag', () => this.#lag())
    reports.provide('diskLatencyMs', () => Math.max(writes.latency.summary().p99Ms, writes.age ?? 0))
    reports.provide('isOverloaded', () => clock.now() - this.#refusedAt < overloadMs)
    reports.onReceived((peer, { health, applied }, sentAt) => {
      const isResponse = sentAt !== null
      if (isResponse && peer === this.#contact.leader) this.#contact.waitingSince = clock.now()
      // Only ready peers count. After a quorum was restored from old disks, a peer that does not follow the
      // leader, and so is not ready, may have applied entries that this node will never get.
      if (health === 'ready') this.#recordAppliedByPeer(applied)
    })
    parts.suspension.listeners.add(() => this.#publish())
    lifecycle.onShutOut(() => this.#publish())
    lifecycle.onStopped(() => this.#publish())
  }

  get value(): Health {
    const { lifecycle, suspension } = this.#parts
    if (suspension.cause !== null && lifecycle.isServing) return suspension.cause.reason
    return this.#withoutSuspension
  }

  /**
   * The health that is sent in reports, which is the first problem that applies. It omits a suspension, in
   * which a member votes but refuses calls: `split` (a cluster that this one replaces still has a leader) or
   * `diverged` (its state differs from the majority's). Reporting it would hide whether the member can vote.
   */
  get #withoutSuspension(): Health {
    const { lifecycle, liveness, writes, applier } = this.#parts
    if (!lifecycle.isRunning) return 'stopped'
    // The cluster shuts out a member whose data was cloned or rolled back.
    if (lifecycle.shutOut !== null) return 'shut-out'
    if (lifecycle.isRemoved) return 'removed'
    if ((writes.age ?? 0) >= this.#stallMs) return 'disk-stalled'
    if (applier.stalledMs >= this.#stallMs) return 'apply-stalled'
    const leader = liveness.activeLeader
    if (leader === null && liveness.hasNoQuorum) return 'no-quorum'
    if (lifecycle.state !== 'started' || writes.snapshots.length > 0) return 'starting'
    if (leader === null) return 'electing'
    const now = this.#options.clock.now()
    if (leader === this.#contact.leader && now - this.#contact.waitingSince >= this.#stallMs)
      return 'network-stalled'
    // Lag is measured against the other members and not against the commit index. Under overload all members
    // have a backlog, and a readiness probe would otherwise take all of them out of service at once.
    const behindSince = this.#ahead.find(({ index }) => index > applier.index)?.learnedAt ?? now
    return now - behindSince >= this.#stallMs ? 'lagging' : 'ready'
  }

  /**
   * Whether the state closely follows the leader's state. `ready` alone does not show that: a member that was
   * cut off is `ready` as soon as it has a leader again, although its backlog may be large. This therefore
   * also waits for the five election timeouts after which that member would be `lagging`.
   */
  get isCurrent(): boolean {
    const hasRecovered = this.#options.clock.now() - this.#staleUntil >= this.#stallMs
    return hasRecovered && !isStale(this.#emitted) && this.value === 'ready'
  }

  /** Records a refusal with `overloaded`, for the status of the cluster. */
  recordOverload(): void {
    this.#refusedAt = this.#options.clock.now()
  }

  onTimer(): void {
    const { id, clock } = this.#options
    const { activeLeader } = this.#parts.liveness
    const leader = activeLeader === id ? null : activeLeader
    // Responses to this node's reports are expected from the time at which this node learns of a leader.
    if (leader !== this.#contact.leader) this.#contact = { leader, waitingSince: clock.now() }
    this.#publish()
  }

  #recordAppliedByPeer(applied: LogIndex): void {
    const now = this.#options.clock.now()
    const ownIndex = this.#parts.applier.index
    const ahead = this.#ahead.filter(({ index }) => index > ownIndex)
    if (applied > (ahead.at(-1)?.index ?? ownIndex)) ahead.push({ index: applied, learnedAt: now })
    // An index is overdue once it has been known for `#stallMs`. The node is `lagging` until it has applied
    // the last overdue index, so the earlier ones are not needed.
    const lastOverdue = ahead.findLastIndex(({ learnedAt }) => now - learnedAt >= this.#stallMs)
    this.#ahead = ahead.slice(Math.max(0, lastOverdue))
  }

  /** Returns the number of entries that some member knows to be committed, and this node has not applied. */
  #lag(): number {
    const { core, applier, reports } = this.#parts
    const peers = memberIds(applier.membership.confState).filter((id) => id !== this.#options.id)
    const commit = Math.max(core.status().commit, ...peers.map((id) => reports.latest(id)?.commit ?? 0))
    return Math.max(0, commit - applier.index)
  }

  #publish(): void {
    const [from, to] = [this.#emitted, this.value]
    if (to !== this.#logged && this.#log(to)) this.#logged = to
    if (from === to) return
    this.#emitted = to
    if (isStale(from)) this.#staleUntil = this.#options.clock.now()
    this.#parts.events.enqueue('healthChanged', { from, to })
  }

  /** Logs `health`. Returns false if it has no message here, or the logger suppressed it as a repetition. */
  #log(health: Health): boolean {
    const { log } = this.#options
    if (health === 'ready') return log('info', 'this node is ready again', { health })
    const problem = problems[health]
    if (problem === undefined) return false
    return log('warn', `this node is not ready: ${problem} for ${this.#stallMs} ms`, { health })
  }
}
