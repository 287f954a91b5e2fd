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
 * been applied may be too old for a query.
 */

import type { NodeEnvironment } from '../../cluster/raft-node.ts'
import { RefusedError } from '../../common/api/errors.ts'
import { nextTurn } from '../../common/time/async.ts'
import { fireTimers, type MachineCall, type MachineHandle } from '../api/call.ts'
import type { LoggedTime } from '../data/expiry.ts'

/** A command serves the queries that begin up to this long after its proposal. This bounds the writes. */
const sharedMs = 1000
/** The pause after a command that was refused or has an unknown outcome. */
const retryMs = 100

export class LogTime {
  readonly #node: MachineHandle
  readonly #environment: NodeEnvironment
  /**
   * When each query first needed a command. If each run of a query needed the time of that run, a list over
   * keys that keep expiring would never end under slow commits.
   */
  readonly #beganAt = new WeakMap<MachineCall, number>()
  /** When the latest command was proposed, unless it has failed. Like `#beganAt`, a monotonic time. */
  #askedAt = -Infinity
  /** When the latest applied command was proposed. The log has at least the leader's time of that moment. */
  #answeredAt = -Infinity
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
   * Lets a query continue if a command that serves it has been applied. Otherwise proposes such a command,
   * unless one is in flight.
   * @throws RefusedError (`migrating`) if the query must wait. The node then runs it again, and clients retry
   * this reason in every release
   */
  #assertRecent(call: MachineCall): void {
    const neededAt = this.#beganAt.getOrInsert(call, this.#environment.config.clock.now()) - sharedMs
    if (this.#answeredAt >= neededAt) return
    if (this.#askedAt < neededAt) void this.#ask()
    const problem = 'A key may have expired, but the leader has not committed a command with its time yet'
    const fix = "Retry once commands succeed. Until then, read with `consistency: 'local'`"
    throw new RefusedError('migrating', problem, { fix })
  }

  async #ask(): Promise<void> {
    const { config, lifecycle, reads } = this.#environment
    const { clock } = config
    const askedAt = clock.now()
    this.#askedAt = askedAt
    this.#cancelPause?.()
    // The proposal is deferred, because the query runs within a pass of the node.
    await nextTurn(clock)
    try {
      await this.#node.propose(fireTimers, { priority: 'high' })
      this.#answeredAt = Math.max(this.#answeredAt, askedAt)
    } catch {
      // A later command serves the queries of this one too.
      if (this.#askedAt !== askedAt || !lifecycle.isRunning) return
      await new Promise<void>((resolve) => (this.#cancelPause = clock.setTimer(retryMs, resolve)))
      this.#askedAt = -Infinity
    }
    reads.retryWaiting()
  }
}
