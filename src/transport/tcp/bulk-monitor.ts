/**
 * Detects that the bulk connection to a peer, which carries entries and commands, keeps failing while the
 * control connection, which carries heartbeats, works.
 *
 * With a wrong MTU, small packets pass and full packets are lost. Heartbeats then arrive and entries do not,
 * so no election starts, and every node looks healthy while writes time out. A firewall that admits no new
 * connection has the same effect, and so has a peer with a smaller `maxMessageBytes`.
 *
 * The transport only reports the fault (ADR 0012), because automatic remedies do harm. If the leader stepped
 * down, slow links would cause repeated elections. Closing the control connection too could stop reads, or
 * cost the quorum a follower that still acknowledges entries.
 */

import type { NodeId } from '../../core/types.ts'
import { maxIdleIntervals } from './connection.ts'
import { reportIntervalMs, type TransportContext } from './context.ts'
import { connectionError, type TransportError } from './errors.ts'

/** Failures that end within this time are routine. */
const toleratedMs = 5000

/**
 * The lower bound of `#maxGapMs`. A connection may work for a while between two failures, because a wrong MTU
 * stalls it only when a large command is sent.
 */
const minSeriesGapMs = 15_000

/** Failures of the bulk connection, during which the control connection has stayed open. */
interface Series {
  readonly startedAt: number
  lastFailureAt: number
  /**
   * A failure that occurred after `toleratedMs`, and the sequence number of the latest control ping at that
   * time. The answer to a later ping confirms the failure, because it shows that the peer is still alive.
   */
  unconfirmed: { readonly error: TransportError; readonly lastPing: number } | null
  isConfirmed: boolean
}

export class BulkMonitor {
  readonly #context: TransportContext
  readonly #peer: NodeId
  /** Failures that are at most this far apart belong to one series. */
  readonly #maxGapMs: number
  #series: Series | null = null
  #answeredAt = -Infinity
  #reportedAt = -Infinity

  constructor(context: TransportContext, peer: NodeId) {
    const { backoff, connectTimeoutMs, pingIntervalMs } = context.options
    this.#context = context
    this.#peer = peer
    // The gap must cover the time to reconnect and to notice that the new connection stalls as well.
    const attemptMs = backoff.max + connectTimeoutMs + 2 * maxIdleIntervals * pingIntervalMs
    this.#maxGapMs = Math.max(minSeriesGapMs, attemptMs)
  }

  get isFailing(): boolean {
    return this.#currentSeries()?.isConfirmed ?? false
  }

  /** @param lastPing - The sequence number of the latest ping on the control connection. */
  onBulkFailure(error: TransportError, lastPing: number): void {
    const at = performance.now()
    this.#series = this.#currentSeries()
    this.#series ??= { startedAt: at, lastFailureAt: at, unconfirmed: null, isConfirmed: false }
    this.#series.lastFailureAt = at
    if (at - this.#series.startedAt > toleratedMs) this.#series.unconfirmed ??= { error, lastPing }
  }

  /** A peer that is down or unreachable fails both connections, which Raft notices by itself. */
  onControlFailure(): void {
    this.#series = null
    this.#answeredAt = -Infinity
  }

  /** Called when the peer answers the ping with this sequence number on the control connection. */
  onControlPong(sequence: number): void {
    // Each connection has its own idle timer, so a pause or a partition that lasts about as long as the idle
    // timeout may close only the bulk connection. A gap that long between pongs therefore ends an unconfirmed
    // series.
    const now = performance.now()
    const maxSilenceMs = (maxIdleIntervals - 1) * this.#context.options.pingIntervalMs
    if (now - this.#answeredAt >= maxSilenceMs && !this.isFailing) this.#series = null
    this.#answeredAt = now

    // An answer to an earlier ping proves nothing. If the peer has crashed, this node may notice the end of
    // the bulk connection first, and then read the last pong on the control connection.
    const series = this.#currentSeries()
    if (series === null || series.unconfirmed === null || sequence <= series.unconfirmed.lastPing) return
    series.isConfirmed = true
    this.#report(series.unconfirmed.error)
    series.unconfirmed = null
  }

  #currentSeries(): Series | null {
    const series = this.#series
    return series !== null && performance.now() - series.lastFailureAt <= this.#maxGapMs ? series : null
  }

  /** Limits its own rate, because the causes vary, and `context.report` allows many different messages. */
  #report(cause: TransportError): void {
    const now = performance.now()
    if (now - this.#reportedAt < reportIntervalMs) return
    this.#reportedAt = now

    const name = this.#context.addresses.nameOf(this.#peer) ?? this.#peer
    const error = connectionError(
      `The connection for entries and commands to node ${name} keeps failing, although heartbeats pass. The last cause was: ${cause.problem}`,
      `Check the MTU and any firewall between the two nodes, and the log of node ${name}`,
      cause,
    )
    this.#context.report(error, this.#peer)
  }
}
