/**
 * The work that a node or a client completes before it stops or leaves, while it still serves requests. A
 * task is work in progress, such as the run of a job. A hook is a cleanup callback. A stop waits for the
 * tasks before it calls the hooks, because a task may need a lock that a hook would release. Only early hooks
 * are called first.
 */

import { deferred, promiseTry, settlesWithin } from '../time/async.ts'
import type { Clock } from '../time/clock.ts'
import type { StopBudget } from '../time/stop-budget.ts'
import { detached } from './async-context.ts'

/** `signal` is aborted once the node no longer waits for the result. */
type Hook = (signal: AbortSignal) => unknown
type Options = { readonly clock: Clock }
/** `departure` is `null` unless the node has announced that it stops or leaves. */
type Lifecycle = { readonly isServing: boolean; readonly departure: unknown }

export class StopHooks {
  readonly #options: Options
  readonly #lifecycle: Lifecycle
  readonly #hooks = new Set<Hook>()
  readonly #earlyHooks = new Set<() => unknown>()
  #earlyResults: Promise<unknown>[] = []
  readonly #tasks = new Map<AbortController, Promise<unknown>>()
  #isStopping = false
  /** Set once the hooks have been called. `results` includes the tasks that were still running then. */
  #hookPhase: { readonly signal: AbortSignal; readonly results: Promise<unknown>[] } | null = null

  constructor(options: Options, lifecycle: Lifecycle) {
    this.#options = options
    this.#lifecycle = lifecycle
  }

  /**
   * Returns a function that removes the hook. If the hooks have already been called, this one is also called
   * at once.
   */
  add(hook: Hook): () => void {
    this.#hooks.add(hook)
    const signal = this.#hookPhase?.signal
    if (signal !== undefined) void call(() => hook(signal))
    return () => void this.#hooks.delete(hook)
  }

  /** Like `add`, for a hook that is called as soon as the stop begins. */
  addEarly(hook: () => unknown): () => void {
    this.#earlyHooks.add(hook)
    if (this.#isStopping) void call(hook)
    return () => void this.#earlyHooks.delete(hook)
  }

  /** Whether the node is about to stop or has announced that it leaves, so that no new task should start. */
  get isStopping(): boolean {
    return this.#isStopping || this.#lifecycle.departure !== null
  }

  /** Calls `task`, and makes a stop wait for it. Its signal is aborted once the time for tasks is over. */
  async runTask<T>(task: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const controller = new AbortController()
    if (this.#hookPhase !== null) controller.abort()

    // The task is recorded first, because it may begin by stopping the node.
    const ended = deferred()
    this.#tasks.set(controller, ended.promise)
    try {
      return await task(controller.signal)
    } finally {
      this.#tasks.delete(controller)
      ended.resolve()
    }
  }

  /**
   * Calls the early hooks, and waits for the tasks. Then aborts those that remain, calls the other hooks, and
   * waits for all of them. A further call of `run` calls no hook again.
   */
  async run(budget: StopBudget): Promise<void> {
    // Nothing runs if no time is left, or if the node no longer serves requests.
    if (budget('hooks') === 0 || !this.#lifecycle.isServing) return
    const { clock } = this.#options
    if (!this.#isStopping) {
      this.#isStopping = true
      this.#earlyResults = [...this.#earlyHooks].map(call)
    }
    if (this.#hookPhase === null && this.#tasks.size > 0)
      await settlesWithin(clock, budget('tasks'), Promise.all(this.#tasks.values()))
    const controller = new AbortController()
    const { signal } = controller
    const uncalledHooks = this.#hookPhase === null ? [...this.#hooks] : []
    // `#hookPhase` is set before the hooks run, so that `add` calls any hook that one of them adds.
    this.#hookPhase ??= { signal, results: [...this.#earlyResults, ...this.#tasks.values()] }
    const { results } = this.#hookPhase
    for (const task of this.#tasks.keys()) detached(() => task.abort())
    for (const hook of uncalledHooks) results.push(call(() => hook(signal)))
    await settlesWithin(clock, budget('hooks'), Promise.all(results))
    controller.abort()
  }
}

/** A hook that fails does not prevent the stop. */
function call(hook: () => unknown): Promise<unknown> {
  return promiseTry(() => detached(hook)).catch(() => {})
}
