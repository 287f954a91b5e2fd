/**
 * Makes a query wait for a command of the present leader, at most once per term and machine. The member
 * proposes that command itself. There are two reasons to wait:
 *
 * - **The machine lacks initial values.** If each member used its own, a random value such as a signing key
 *   would differ between linearizable reads. If a field is still missing after the command, the leader's
 *   release lacks that field, and the member uses its own initial value for that term.
 * - **A timer is overdue, but the leader has not recorded its time yet.** A new leader continues from the
 *   last command when it applies that command, so its time can be far behind. It may also know that what a
 *   restarted member takes for downtime was none. It would then still find a key that the query has omitted.
 *   A `local` query does not wait for this reason, because it must succeed without a quorum.
 */

import type { NodeEnvironment } from '../../cluster/raft-node.ts'
import { RefusedError } from '../../common/api/errors.ts'
import type { Term } from '../../core/types.ts'
import { fireTimers, type MachineHandle, upgradeStep } from '../api/call.ts'

type Purpose = 'initial values' | 'time'

export class LeaderWait {
  readonly #node: MachineHandle
  readonly #environment: NodeEnvironment
  readonly #purpose: Purpose
  /** For each machine, the latest term whose leader has responded. */
  readonly #answeredTerms = new Map<string, Term>()
  /** The machines for which the leader's response is outstanding. */
  readonly #pending = new Set<string>()

  constructor(node: MachineHandle, environment: NodeEnvironment, purpose: Purpose) {
    this.#node = node
    this.#environment = environment
    this.#purpose = purpose
  }

  /**
   * Lets a query run if the leader of this term has responded. Otherwise asks the leader.
   * @throws RefusedError (`migrating`) if the query must wait. The node runs it again after the response
   */
  admitQuery(name: string): void {
    const { term } = this.#environment.applier
    if (this.#answeredTerms.get(name) === term) return
    if (!this.#pending.has(name)) void this.#ask(name, term)
    throw new RefusedError('migrating', `The leader has not stored the ${this.#purpose} of ${name} yet`)
  }

  async #ask(name: string, term: Term): Promise<void> {
    const { config, reads } = this.#environment
    this.#pending.add(name)
    // The proposal is deferred, because the query runs within a pass of the node.
    await new Promise<void>((resolve) => config.clock.defer(resolve))
    try {
      const call = this.#purpose === 'time' ? fireTimers : upgradeStep(name)
      await this.#node.propose(call, { priority: 'high' })
      this.#answeredTerms.set(name, term)
    } catch (error) {
      // `unknown-command` means that the leader lacks the machine. After any other error, a query asks for
      // the initial values again. It does not for the time, because reads must continue while commands fail.
      if (this.#purpose === 'time' || (error instanceof RefusedError && error.reason === 'unknown-command'))
        this.#answeredTerms.set(name, term)
    }
    this.#pending.delete(name)
    reads.retryWaiting()
  }
}
