/** Finds the nodes of a test cluster that have failed without the test's knowledge. */

import { RaftError } from '../base/errors.ts'
import type { RaftNode } from '../cluster/raft-node.ts'
import type { Lifecycle } from '../cluster/runtime/lifecycle.ts'
import { withoutFix } from '../common/api/errors.ts'

interface Run {
  readonly name: string
  readonly lifecycle: Pick<Lifecycle, 'failure'>
  isObserved: boolean
}

export class NodeFailures {
  /** Every start of every node, because a restart must not hide a failure. */
  readonly #runs: Run[] = []

  /**
   * From now on, a test observes the node if it takes `stopped` or listens for `fatal`. A rejected call does
   * not count, because tests with faults routinely ignore those.
   */
  track<Command, Result, Query, QueryResult>(
    node: RaftNode<Command, Result, Query, QueryResult>,
    lifecycle: Pick<Lifecycle, 'failure'>,
  ): void {
    const run: Run = { name: node.name, lifecycle, isObserved: false }
    this.#runs.push(run)
    const { stopped } = node
    Object.defineProperty(node, 'stopped', {
      get() {
        run.isObserved = true
        return stopped
      },
    })
    for (const method of ['on', 'once'] as const) {
      const listen = node[method].bind(node)
      node[method] = (type, listener) => {
        run.isObserved ||= type === 'fatal'
        return listen(type, listener)
      }
    }
  }

  first(): Error | null {
    return this.#runs.find(({ lifecycle }) => lifecycle.failure !== null)?.lifecycle.failure ?? null
  }

  /** @throws RaftError (`ERR_CONFORMANCE`) for the first failure that the test has not observed */
  assertObserved(): void {
    // A command that stops one node stops the others too, and the test need not observe each of them.
    const observed = new Set(this.#runs.map((run) => run.isObserved && run.lifecycle.failure?.message))
    for (const { name, lifecycle } of this.#runs) {
      const { failure } = lifecycle
      if (failure === null || observed.has(failure.message)) continue
      throw new RaftError(
        'ERR_CONFORMANCE',
        `Node ${name} has failed: ${withoutFix(failure)}`,
        'If the test expects this failure, add `await assert.rejects(node.stopped)`',
        undefined,
        failure,
      )
    }
  }
}
