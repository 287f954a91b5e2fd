/**
 * Provides the time of the applied log, by which `overdueTest` (data/expiry.ts) decides whether a
 * linearizable query omits a key (ADR 0024).
 *
 * A member's own estimate of the time will not do. A new leader continues from the last command when it
 * applies that command, so its time can be far behind the estimate, and it would find the key again. The time
 * in the log never decreases, but it advances only with commands. A query that meets a key which is overdue
 * only by the estimate therefore waits for a command, which this member proposes.
 *
 * A command is dated by its proposal. Its time is as old as its commit was slow, so a command that has just
 * been applied may be too old for a query. The command **serves** a query if it was proposed at most
 * `sharedMs` before the query began. The first case that applies decides what such a query does:
 *
 * | The query is served by                                         | The query                     |
 * |----------------------------------------------------------------|-------------------------------|
 * | An applied command                                             | Continues                     |
 * | A command that is in flight, or in the pause after its failure | Waits                         |
 * | No command                                                     | Proposes a command, and waits |
 *
 * The node runs the waiting queries again when a command has been applied, or when the pause has ended.
 */

import type { NodeEnvironment } from '../../cluster/raft-node.ts'
import { RefusedError } from '../../common/api/errors.ts'
import { nextTurn } from '../../common/time/async.ts'
import { fireTimers, type MachineCall, type MachineHandle } from '../api/call.ts'
import type { LoggedTime } from '../data/expiry.ts'

/** The queries that begin within this time share one command, which bounds the writes. */
const sharedMs = 1000
/** The pause after a command that was refused or has an unknown outcome. */
const retryMs = 100

const serves = (proposedAt: number, queryBeganAt: number): boolean => proposedAt >= queryBeganAt - sharedMs

export class LogTime {
  readonly #node: MachineHandle
  readonly #environment: NodeEnvironment
  /**
   * When each query first needed a command, by the monotonic clock. If each run of a query needed the time of
   * that run, a list over keys that keep expiring would never end under slow commits.
   */
  readonly #beganAt = new WeakMap<MachineCall, number>()
  /**
   * When this member proposed two of its commands, by the same clock, or `-Infinity` if there is none:
   * - `latest`: the latest command. If it fails, it is forgotten at the end of the pause.
   * - `applied`: the latest command that has been applied. The log has at least the leader's time of that
   *   moment.
   */
  readonly #proposedAt = { latest: -Infinity, applied: -Infinity }
  /** Abandons the pause, so that the `#proposeCommand` that is in it never continues. */
  #cancelPause: (() => void) | null = null

  constructor(node: MachineHandle, environment: NodeEnvironment) {
    this.#node = node
    this.#environment = environment
    environment.lifecycle.onStopped(() => this.#cancelPause?.())
  }

  /** Lets a client's retry use the command of its first attempt. Otherwise each would need a later one. */
  backdate(call: MachineCall, waitedMs: number): void {
    this.#beganAt.set(call, this.#environment.config.clock.now() - waitedMs)
  }

  /** Returns the time in the log, for one run of a query. */
  read(call: MachineCall): LoggedTime {
    const { elapsed, timestamp } = this.#environment.applier.time
    const ageMs = this.#node.time().timestamp - timestamp
    return { elapsed, ageMs, assertRecent: () => this.#assertRecent(call) }
  }

  /**
   * Returns only if an applied command serves the query. See the table above.
   * @throws RefusedError (`migrating`) if the query must wait. The node then runs it again, and clients retry
   * this reason in every release
   */
  #assertRecent(call: MachineCall): void {
    const beganAt = this.#beganAt.getOrInsert(call, this.#environment.config.clock.now())
    if (serves(this.#proposedAt.applied, beganAt)) return
    if (!serves(this.#proposedAt.latest, beganAt)) void this.#proposeCommand()
    const problem = 'A key may have expired, but the leader has not committed a command with its time yet'
    const fix = "Retry once commands succeed. Until then, read with `consistency: 'local'`"
    throw new RefusedError('migrating', problem, { fix })
  }

  /** Proposes a command that brings the leader's time into the log, and then wakes the waiting queries. */
  async #proposeCommand(): Promise<void> {
    const { config, lifecycle, reads } = this.#environment
    const { clock } = config
    const proposedAt = clock.now()
    this.#proposedAt.latest = proposedAt
    // If an earlier command has failed, the end of its pause would reset `latest`.
    this.#cancelPause?.()
    // The proposal is deferred, because the query runs within a pass of the node.
    await nextTurn(clock)
    try {
      await this.#node.propose(fireTimers, { priority: 'high' })
      this.#proposedAt.applied = Math.max(this.#proposedAt.applied, proposedAt)
    } catch {
      // A later command serves the queries of this one too.
      if (this.#proposedAt.latest !== proposedAt || !lifecycle.isRunning) return
      await new Promise<void>((resolve) => (this.#cancelPause = clock.setTimer(retryMs, resolve)))
      // The first query that runs again proposes the next command.
      this.#proposedAt.latest = -Infinity
    }
    reads.retryWaiting()
  }
}
