/**
 * Determines the time that a leader writes into its entries (ADR 0018).
 *
 * Elapsed time continues from the last applied command by this node's monotonic clock. That command was
 * stamped before this node applied it, so elapsed time can fall behind real time, but never runs ahead of
 * real time. The timestamp follows the agreed wall time, also backward. Without an agreed wall time, the
 * timestamp continues from the last command as elapsed time does.
 */

import type { ClusterTime } from '../../../common/state-machine.ts'
import type { LogIndex, Term } from '../../../core/types.ts'
import type { Config } from '../../runtime/config.ts'
import type { AppliedTime, Applier } from '../../state/applier.ts'
import type { Reports } from '../health/reports.ts'
import type { AgreedClock } from './agreed-clock.ts'

interface Parts {
  readonly applier: Pick<Applier, 'index' | 'term' | 'time'>
  readonly agreedClock: AgreedClock
  readonly reports: Pick<Reports, 'provide' | 'onReceived'>
}

export class Timekeeper {
  readonly #options: Config<'clock'>
  readonly #parts: Parts
  /** The time that was last taken from the applier. */
  #applied: AppliedTime
  /**
   * The cluster time at the monotonic time `at`. The time is not rounded, so that frequent stamps lose
   * no time.
   */
  #base: ClusterTime & { readonly at: number }
  /** The last term in which this node stamped entries. */
  #stampedTerm: Term = -1
  /** The last term in which this node, as the leader, compared the agreed time with the last command. */
  #comparedTerm: Term = -1

  constructor(options: Config<'clock'>, parts: Parts) {
    this.#options = options
    this.#parts = parts
    this.#applied = parts.applier.time
    this.#base = this.#applied
    parts.reports.provide('elapsed', () => this.elapsed())
    parts.reports.onReceived((_, { applied, elapsed }) => this.learn(applied, elapsed))
  }

  /**
   * Whether this node may stamp entries. The value is `false` for a short time while
   * {@link Timekeeper.prepare} awaits clocks.
   */
  get isReady(): boolean {
    return this.#parts.agreedClock.isReady
  }

  /**
   * Asks for the clocks of the other voters in two cases: this node has just started, or its agreed time is
   * too far before the last command of an earlier term. This node must be the leader of `term`, and must have
   * applied an entry of that term.
   */
  prepare(term: Term): void {
    const { agreedClock } = this.#parts
    if (term !== this.#comparedTerm) agreedClock.resetIfBefore(this.#refreshBase().timestamp)
    this.#comparedTerm = term
    agreedClock.requestAgreement()
  }

  /** Returns the time that this node would write into an entry now. */
  now(): ClusterTime {
    const { timestamp, elapsed } = this.#read()
    return { timestamp: Math.floor(timestamp), elapsed: Math.floor(elapsed) }
  }

  /** Returns the `elapsed` of {@link Timekeeper.now}. */
  elapsed(): number {
    const { elapsed, at } = this.#refreshBase()
    return Math.floor(elapsed + this.#options.clock.now() - at)
  }

  /**
   * Returns the time for entries that this node appends now. This node must be the leader of `term`, and must
   * have applied an entry of that term.
   */
  stamp(term: Term): ClusterTime {
    if (term !== this.#stampedTerm) this.#parts.agreedClock.checkLastCommand(this.#refreshBase().timestamp)
    this.#base = this.#read()
    this.#stampedTerm = term
    return this.#base
  }

  /**
   * Takes over the elapsed time of a peer that has applied `index`, if that time is later than this node's
   * estimate. A node that restarts in an idle cluster does not know how old the last command is. Without
   * this, a rolling restart would lose all the time since that command.
   */
  learn(index: LogIndex, elapsed: number): void {
    const { applier } = this.#parts
    // The peer's time must continue from every command that this node has applied or stamped. Stamped
    // commands may be in flight until this node has applied an entry of a later term. Suppose that a leader
    // lags ten seconds behind a peer's time, and grants a lease of five seconds. If the leader then took over
    // the peer's time, the lease would expire at once.
    if (index < applier.index || applier.term <= this.#stampedTerm) return
    const lagMs = elapsed - this.elapsed()
    // `elapsed()` rounds down, so `lagMs` may be up to 1 ms too large. Adding all of it could put this node
    // ahead of the peer, and repeated exchanges would make elapsed time run ahead of real time.
    if (lagMs > 1) this.#base = { ...this.#base, at: this.#base.at - (lagMs - 1) }
  }

  #read(): ClusterTime & { readonly at: number } {
    const { clock } = this.#options
    const base = this.#refreshBase()
    const agreed = this.#parts.agreedClock.now()
    const at = clock.now()
    const passedMs = at - base.at
    // The first command has nothing to continue from.
    const timestamp = agreed ?? (base.timestamp === 0 ? clock.wallTime() : base.timestamp + passedMs)
    return { timestamp, elapsed: base.elapsed + passedMs, at }
  }

  /** Returns `#base`, after moving it to the time of a newly applied command that another process stamped. */
  #refreshBase(): ClusterTime & { readonly at: number } {
    const { time } = this.#parts.applier
    // A leader that continued from its own entries would lose their commit latency each time.
    if (time !== this.#applied && time.term !== this.#stampedTerm) this.#base = time
    this.#applied = time
    return this.#base
  }
}
