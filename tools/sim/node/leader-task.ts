/** Runs a `whileLeader` task on a node, and checks when it starts and ends. */

import type { RaftNode } from '../../../src/cluster/raft-node.ts'
import type { Term } from '../../../src/core/types.ts'
import type { History } from './history.ts'
import type { World } from './world.ts'

type Node = Pick<RaftNode<never, never>, 'id' | 'name' | 'whileLeader' | 'leader' | 'status' | 'health'>

export class LeaderTask {
  readonly #world: World
  readonly #computer: number
  readonly #node: Node
  readonly #history: () => History
  #current: { readonly term: Term; readonly signal: AbortSignal } | null = null
  #ignoresAbort = false

  constructor(world: World, computer: number, node: Node, history: () => History) {
    this.#world = world
    this.#computer = computer
    this.#node = node
    this.#history = history
    node.whileLeader(({ term, signal }) => {
      this.#started(term, signal)
      return new Promise<void>((resolve) => {
        signal.addEventListener('abort', () => {
          if (!this.#ignoresAbort) resolve()
        })
      })
    })
  }

  /** From now on, a run never returns. */
  ignoreAbort(): void {
    this.#ignoresAbort = true
  }

  get isRunning(): boolean {
    return this.#current?.signal.aborted === false
  }

  /** Checks that the task runs only while the node reports that it leads the task's term. */
  readonly check = (): void => {
    if (!this.isRunning) return
    if (this.#node.leader !== this.#node.name)
      this.#violated(`is not aborted, although the node no longer leads term ${this.#current?.term}`)
  }

  #started(term: Term, signal: AbortSignal): void {
    const history = this.#history()
    if (this.isRunning) this.#violated(`started in term ${term}, before the previous one was aborted`)
    // A task starts again in the same term after a leadership transfer has failed.
    if ((history.leaderTasks.get(term) ?? this) !== this)
      this.#violated(`shares term ${term} with another task`)
    history.leaderTasks.set(term, this)
    if (this.#node.health() === 'split') this.#violated('started although the node is split')
    const status = this.#node.status()
    if (status.leaderId !== status.id || status.term !== term)
      this.#violated(`started in term ${term}, which the node does not lead`)
    // The leader's own first entry follows all entries that earlier leaders can have committed (§5.4.2).
    if (history.committedTerm(status.applied) !== term)
      this.#violated(`started in term ${term}, when the node had applied only index ${status.applied}`)
    this.#current = { term, signal }
    this.#world.cover('leader task started')
  }

  #violated(problem: string): never {
    this.#world.violated('LeaderTask', `the whileLeader task of node ${this.#computer} ${problem}`)
  }
}
