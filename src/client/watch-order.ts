/**
 * Holds back the calls that follow `watch()` on the same machine, until the member has answered the
 * watcher's `position` request, which determines where the watcher starts. The watcher could otherwise start
 * too late, and miss the event of a later command, or a change that a later query has not seen either.
 * Sending the requests in order is not enough, because a member may complete them in any order.
 *
 * The calls wait here and not in their queues, where they would delay the calls of other machines, such as
 * the renewal of a lock.
 */

import type { Request } from './protocol.ts'

export class WatchOrder<Call extends { readonly request: Request; readonly machine: string | null }> {
  /** By machine: the pending requests for a position and the calls that are held back, oldest first. */
  readonly #calls = new Map<string | null, Set<Call>>()
  readonly #onReady: (call: Call) => void

  /** @param onReady - is called once a call may be sent */
  constructor(onReady: (call: Call) => void) {
    this.#onReady = onReady
  }

  add(call: Call): void {
    const { request, machine } = call
    const calls = this.#calls.get(machine)
    const isPosition = request.type === 'position'
    // A local query may be stale in any case, so it need not wait.
    const isHeld = calls !== undefined && !isPosition && request.consistency !== 'local'
    if (isPosition || isHeld) this.#calls.set(machine, (calls ?? new Set<Call>()).add(call))
    if (!isHeld) this.#onReady(call)
  }

  /** Forgets a call that has ended, and releases the calls that no longer follow a pending position. */
  delete(ended: Call): void {
    const calls = this.#calls.get(ended.machine)
    if (calls === undefined) return

    calls.delete(ended)
    for (const call of calls) {
      if (call.request.type === 'position') return
      calls.delete(call)
      this.#onReady(call)
    }
    this.#calls.delete(ended.machine)
  }
}
