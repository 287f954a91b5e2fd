/** The work that a node completes before it stops or leaves, while it still serves requests. */

import type { Config } from '../runtime/config.ts'
import type { Lifecycle } from '../runtime/lifecycle.ts'
import { detached } from '../util/async-context.ts'
import { promiseTry, settlesWithin } from '../util/async.ts'

/** `signal` is aborted once the node no longer waits for the result. */
type Hook = (signal: AbortSignal) => unknown

export class StopHooks {
  readonly #options: Config<'clock'>
  readonly #lifecycle: Lifecycle
  readonly #hooks = new Set<Hook>()
  #run: { readonly signal: AbortSignal; readonly results: Promise<unknown>[] } | null = null

  constructor(options: Config<'clock'>, lifecycle: Lifecycle) {
    this.#options = options
    this.#lifecycle = lifecycle
  }

  /** Returns a function that removes the hook. If the node is already about to stop, the hook is also called at once. */
  add(hook: Hook): () => void {
    this.#hooks.add(hook)
    if (this.#run !== null) void call(hook, this.#run.signal)
    return () => void this.#hooks.delete(hook)
  }

  /** Calls the hooks, unless an earlier call has, and waits up to `timeoutMs` for them. */
  async run(timeoutMs: number): Promise<void> {
    if (timeoutMs === 0 || !this.#lifecycle.isServing) return
    const controller = new AbortController()
    const { signal } = controller
    const pending = this.#run === null ? [...this.#hooks] : []
    // This is set first, because a hook may add another.
    this.#run ??= { signal, results: [] }
    const { results } = this.#run
    for (const hook of pending) results.push(call(hook, signal))
    await settlesWithin(this.#options.clock, timeoutMs, Promise.all(results))
    controller.abort()
  }

  /** Records that the node keeps running after all. */
  reset(): void {
    this.#run = null
  }
}

/** A hook that fails does not prevent the stop. */
function call(hook: Hook, signal: AbortSignal): Promise<unknown> {
  return promiseTry(() => detached(() => hook(signal))).catch(() => {})
}
