/**
 * Delivers events to the lock requests of one process (request.ts). The ids of these requests share a
 * random prefix, and the key of each event starts with the id, so one watcher serves all requests.
 */

import { sleep } from '../../../common/time/async.ts'
import { detached } from '../../../common/work/async-context.ts'
import type { ClientContext } from '../../api/client.ts'
import { withoutBarrier } from '../../api/watch.ts'
import { randomId } from '../shared/random-id.ts'
import type { LockMachine } from './table.ts'

/** Takes the place of the events that a request may have missed while the watcher restarted. */
export const eventsMissed = null

/** The request's id if its turn has come, `ID lost TOKEN` after a forced release, or {@link eventsMissed}. */
export type RequestEvent = string | typeof eventsMissed

type Listener = (event: RequestEvent) => void

const restartDelayMs = 500

export class LockEvents {
  readonly #machine: LockMachine
  readonly #context: ClientContext
  readonly #prefix: string
  readonly #listeners = new Map<string, Listener>()
  #nextId = 0
  #isWatching = false

  constructor(machine: LockMachine, context: ClientContext) {
    this.#context = context
    this.#machine = machine
    this.#prefix = randomId(context)
  }

  /** Returns the id for a new request, whose events `listener` receives. */
  add(listener: Listener): string {
    const id = this.#prefix + (this.#nextId++).toString(36)
    this.#listeners.set(id, listener)
    // The watcher outlives the request that starts it, and must not keep the async context of that request.
    if (!this.#isWatching) void detached(() => this.#watch())
    return id
  }

  delete(id: string): void {
    this.#listeners.delete(id)
  }

  /**
   * Runs a watcher, and restarts it after a failure as long as there are requests.
   *
   * A watcher fails if the members lack the machine, or if the member installs a snapshot that lacks events
   * which the watcher has not read. Without a new watcher, a request would learn of its turn, or of a forced
   * release, only at its next renewal. With a long lease, that takes minutes.
   */
  async #watch(): Promise<void> {
    // No earlier event can have the id of a new request, so the watcher need not wait until the member has
    // caught up with the leader.
    const options = { prefix: this.#prefix, [withoutBarrier]: true }
    const stopped = new AbortController()
    const unsubscribe = this.#context.onStop(() => stopped.abort())
    this.#isWatching = true

    for (let isRestart = false; this.#listeners.size > 0 && !stopped.signal.aborted; isRestart = true) {
      try {
        const events = this.#machine.watch(options)
        if (isRestart) for (const listener of this.#listeners.values()) listener(eventsMissed)
        for await (const { event } of events) this.#deliver(event as string)
      } catch {
        // Events only shorten the wait. If the failure also prevents a grant, the request's own commands
        // report it.
      }
      await sleep(this.#context.clock, restartDelayMs, stopped.signal)
    }

    this.#isWatching = false
    unsubscribe()
  }

  /**
   * This is a separate method, because a suspended async function keeps its temporary values. `#watch` would
   * keep the last listener, and thus the async context of a finished request, until the next event.
   */
  #deliver(event: string): void {
    const [id] = event.split(' ') as [string]
    this.#listeners.get(id)?.(event)
  }
}
