/** Finds the nodes of a test cluster that have failed without the test's knowledge. */

import { RaftError } from '../base/errors.ts'
import type { RaftNode } from '../cluster/raft-node.ts'
import type { Lifecycle } from '../cluster/runtime/lifecycle.ts'
import { withoutFix } from '../common/api/errors.ts'

/** One start of a node. */
interface Run {
  readonly name: string
  readonly lifecycle: Pick<Lifecycle, 'failure'>
  isObserved: boolean
}

export class NodeFailures {
  /** Includes earlier starts, because a restart must not hide a failure. */
  readonly #runs: Run[] = []

  /**
   * Patches `node` to record whether the test observes its failure, by reading `node.stopped` or listening
   * for `fatal`. A rejected call does not count, because tests with faults routinely ignore rejections.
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
    // A command that fails one node fails the others too, so failures with the same message count as one.
    const observedMessages = new Set(
      this.#runs.map((run) => run.isObserved && run.lifecycle.failure?.message),
    )
    for (const { name, lifecycle } of this.#runs) {
      const { failure } = lifecycle
      if (failure === null || observedMessages.has(failure.message)) continue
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
