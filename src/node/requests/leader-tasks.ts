/** Runs application tasks while this node is the leader. */

import { describeCause } from '../../core/errors.ts'
import type { Term } from '../../core/types.ts'
import { promiseTry } from '../util/async.ts'
import type { Log } from '../api/logger.ts'
import type { ResolvedNodeOptions } from '../api/options.ts'

/** The argument of a {@link RaftNode.whileLeader} task. */
export interface Leadership {
  /** Aborted when the node steps down, starts to transfer leadership, stops or fails, or the task throws or is cancelled. */
  readonly signal: AbortSignal
  /** The fencing token. No other node ever leads this term, and every later leader has a higher one (§5.2). */
  readonly term: Term
}

/** A task for {@link RaftNode.whileLeader}. */
export type LeaderTask = (leadership: Leadership) => unknown

interface Registration {
  readonly task: LeaderTask
  /** The latest run, until it is aborted. */
  run: { readonly term: Term; readonly controller: AbortController } | null
  /** Whether the promise of the latest run has yet to settle. */
  isRunning: boolean
  startAt: number
}

export class LeaderTasks {
  readonly #options: ResolvedNodeOptions
  readonly #log: Log
  readonly #registrations = new Set<Registration>()
  readonly #onRunEnded: () => void
  #running = 0
  #isRestartPending = false
  #isClosed = false

  constructor(options: ResolvedNodeOptions, log: Log, onRunEnded: () => void) {
    this.#onRunEnded = onRunEnded
    this.#options = options
    this.#log = log
  }

  get isEmpty(): boolean {
    return this.#registrations.size === 0
  }

  /** Whether the promises of all runs have settled. */
  get isIdle(): boolean {
    return this.#running === 0
  }

  /** Whether a task that has failed is waiting to be restarted. */
  get isRestartPending(): boolean {
    return this.#isRestartPending && !this.isEmpty
  }

  /** Returns a function that aborts the task and removes it. */
  add(task: LeaderTask): () => void {
    const registration: Registration = { task, run: null, isRunning: false, startAt: -Infinity }
    if (!this.#isClosed) this.#registrations.add(registration)
    return () => {
      this.#registrations.delete(registration)
      abort(registration)
    }
  }

  /** Starts and aborts tasks. `term` is the term in which this node is the established leader, or `null`. */
  update(term: Term | null): void {
    this.#isRestartPending = false
    for (const registration of this.#registrations) {
      if (registration.run?.term === term) continue
      abort(registration)
      // Runs of one task never overlap, and an abort listener may have removed it.
      if (term === null || registration.isRunning || !this.#registrations.has(registration)) continue
      if (this.#options.clock.now() >= registration.startAt) void this.#run(registration, term)
      else this.#isRestartPending = true
    }
  }

  /** Aborts all tasks, and starts no more. */
  close(): void {
    this.#isClosed = true
    this.update(null)
    this.#registrations.clear()
  }

  async #run(registration: Registration, term: Term): Promise<void> {
    const { clock, electionTimeoutMs } = this.#options
    const controller = new AbortController()
    const { signal } = controller
    registration.run = { term, controller }
    registration.isRunning = true
    this.#running++
    try {
      await promiseTry(() => registration.task({ signal, term }))
    } catch (error) {
      if (signal.aborted) return
      this.#log('error', `a whileLeader task failed and will be restarted: ${describeCause(error)}`, {
        err: error,
      })
      registration.startAt = clock.now() + electionTimeoutMs
      abort(registration)
    } finally {
      registration.isRunning = false
      this.#running--
      this.#onRunEnded()
    }
  }
}

function abort(registration: Registration): void {
  const { run } = registration
  registration.run = null
  run?.controller.abort()
}
