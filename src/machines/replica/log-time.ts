/**
 * The time by which a linearizable query omits an overdue key: that of the applied log (ADR 0024).
 *
 * A member's own estimate of the time will not do. A new leader continues from the last command when it
 * applies that command, so its time can be far behind the estimate, and it would find the key again. The time
 * in the log never decreases, but it advances only with commands. A query that meets a key which is overdue
 * only by the estimate therefore waits for a command, which this member proposes.
 */

import type { NodeEnvironment } from '../../cluster/raft-node.ts'
import { RefusedError } from '../../common/api/errors.ts'
import { nextTurn } from '../../common/time/async.ts'
import type { Term } from '../../core/types.ts'
import { fireTimers, type MachineHandle } from '../api/call.ts'

/** One command serves all queries for this long, so a member whose estimate stays ahead writes little. */
const answerMs = 1000
/** The pause after a command that was refused or has an unknown outcome. */
const retryMs = 100

export class LogTime {
  readonly #node: MachineHandle
  readonly #environment: NodeEnvironment
  /** The term of the latest command, and the monotonic time at which this member applied it. */
  #answer: { readonly term: Term; readonly at: number } | null = null
  /** Whether a command is in flight, or the pause after a failed one has yet to end. */
  #isAsking = false
  #cancelPause: (() => void) | null = null

  constructor(node: MachineHandle, environment: NodeEnvironment) {
    this.#node = node
    this.#environment = environment
    environment.lifecycle.onStopped(() => this.#cancelPause?.())
  }

  /** The `elapsed` of the latest applied command. */
  get elapsed(): number {
    return this.#environment.applier.time.elapsed
  }

  /**
   * Lets a query continue if the leader of this term has just answered. Otherwise asks the leader.
   * @throws RefusedError (`migrating`) if the query must wait. The node then runs it again, and clients retry
   * this reason in every release
   */
  assertRecent(): void {
    const { applier, config } = this.#environment
    if (this.#answer?.term === applier.term && config.clock.now() - this.#answer.at < answerMs) return
    if (!this.#isAsking) void this.#ask()
    const problem = 'A key may have expired, but the leader has not committed a command with its time yet'
    const fix = "Retry once commands succeed. Until then, read with `consistency: 'local'`"
    throw new RefusedError('migrating', problem, { fix })
  }

  async #ask(): Promise<void> {
    const { config, lifecycle, reads } = this.#environment
    const { clock } = config
    this.#isAsking = true
    // The proposal is deferred, because the query runs within a pass of the node.
    await nextTurn(clock)
    try {
      const { term } = await this.#node.propose(fireTimers, { priority: 'high' })
      this.#answer = { term, at: clock.now() }
    } catch {
      if (lifecycle.isRunning)
        await new Promise<void>((resolve) => (this.#cancelPause = clock.setTimer(retryMs, resolve)))
    }
    this.#isAsking = false
    reads.retryWaiting()
  }
}
