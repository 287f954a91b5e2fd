/**
 * Makes a query wait, at most once per term, until the leader has stored the initial value of each field of
 * its machine's state. The member that runs the query proposes the command that stores them. If each member
 * used its own values, a random one such as a signing key would differ between linearizable reads.
 *
 * If a field is still missing after the command, the leader's release lacks that field, and the member uses
 * its own initial value for that term.
 */

import type { NodeEnvironment } from '../../cluster/raft-node.ts'
import { RefusedError } from '../../common/api/errors.ts'
import { nextTurn } from '../../common/time/async.ts'
import type { Term } from '../../core/types.ts'
import { type MachineHandle, upgradeStep } from '../api/call.ts'
import { hasCause, lacksInitialValues } from '../releases/assess.ts'
import type { Instance } from './instance.ts'

export class InitialValuesWait {
  readonly #node: MachineHandle
  readonly #environment: NodeEnvironment
  /** For each machine, the latest term whose leader has responded. */
  readonly #answeredTerms = new Map<string, Term>()
  /** The machines for which the leader's response is outstanding. */
  readonly #pending = new Set<string>()

  constructor(node: MachineHandle, environment: NodeEnvironment) {
    this.#node = node
    this.#environment = environment
  }

  /**
   * Lets a query run if its machine has all initial values, or the leader of this term has responded.
   * Otherwise asks the leader.
   * @throws RefusedError (`migrating`) if the query must wait. The node runs it again after the response
   */
  admitQuery(instance: Instance): void {
    if (instance.isServable) return
    const assessment = instance.assess(instance.store)
    // A `start-problem` means that this release cannot initialize the machine. The query waits then too,
    // because the machine may already have data that this member has not applied yet.
    if (!lacksInitialValues(assessment) && !hasCause(assessment, 'start-problem')) return

    const { name } = instance
    const { term } = this.#environment.applier
    if (this.#answeredTerms.get(name) === term) return
    if (!this.#pending.has(name)) void this.#ask(name, term)
    throw new RefusedError('migrating', `The leader has not stored the initial values of ${name} yet`)
  }

  async #ask(name: string, term: Term): Promise<void> {
    const { config, reads } = this.#environment
    this.#pending.add(name)
    // The proposal is deferred, because the query runs inside the node's main loop.
    await nextTurn(config.clock)
    try {
      await this.#node.propose(upgradeStep(name), { priority: 'high' })
      this.#answeredTerms.set(name, term)
    } catch (error) {
      // `unknown-command` means that the leader lacks the machine. After any other error, a query asks again.
      if (error instanceof RefusedError && error.reason === 'unknown-command')
        this.#answeredTerms.set(name, term)
    }
    this.#pending.delete(name)
    reads.retryWaiting()
  }
}
