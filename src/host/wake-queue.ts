/**
 * Limits how many quiesced replicas work on the requests that have resumed them. The others wait, and cost almost nothing.
 *
 * If a request to each of thousands of groups started at once, each step of each request would wait for the same step of
 * all others. They would all time out together, and a turn of the event loop would outlast an election timeout.
 */
export class WakeQueue {
  readonly #limit: number
  readonly #waking = new Set<() => void>()
  readonly #waiting = new Set<() => void>()

  constructor(limit: number) {
    this.#limit = limit
  }

  /** Invokes `resume` once it has a place, which may be at once. */
  enter(resume: () => void): void {
    this.#waiting.add(resume)
    this.#advance()
  }

  /** Takes a replica that has been resumed out of the queue. Returns whether it has a place, which it must leave later. */
  stopWaiting(resume: () => void): boolean {
    this.#waiting.delete(resume)
    return this.#waking.has(resume)
  }

  leave(resume: () => void): void {
    this.#waiting.delete(resume)
    if (this.#waking.delete(resume)) this.#advance()
  }

  #advance(): void {
    for (const resume of this.#waiting) {
      if (this.#waking.size >= this.#limit) return
      this.#waiting.delete(resume)
      this.#waking.add(resume)
      resume()
    }
  }
}
