import type { Clock } from '../time/clock.ts'

/**
 * Overlaps the operations of a bulk transfer, so that they do not take a round trip each.
 *
 * The window is the number of operations that may be in flight. It starts at 1, and grows by 1 with each
 * operation that completes within `slowMs`. A slower operation resets it to 1, because on a slow link,
 * further operations would only queue up, delay other traffic and time out.
 */
export class Pipeline {
  readonly #clock: Clock
  readonly #maxWindow: number
  readonly #slowMs: number
  readonly #operations: Promise<void>[] = []
  #window = 1

  constructor(clock: Clock, maxWindow: number, slowMs: number) {
    this.#clock = clock
    this.#maxWindow = maxWindow
    this.#slowMs = slowMs
  }

  /**
   * Adds an operation that has just started, and resolves once the next one may start.
   * @throws the error of this or an earlier operation
   */
  async add(operation: Promise<unknown>): Promise<void> {
    const measured = this.#measure(operation)
    // With a window of 1, the next call of `add` waits for all operations, and thus throws the error.
    measured.catch(() => (this.#window = 1))
    this.#operations.push(measured)

    while (this.#operations.length >= this.#window) await this.#operations.shift()
  }

  /** Waits for all operations, and throws the first error. */
  async drain(): Promise<void> {
    await Promise.all(this.#operations.splice(0))
  }

  async #measure(operation: Promise<unknown>): Promise<void> {
    const startedAt = this.#clock.now()
    await operation
    const isSlow = this.#clock.now() - startedAt >= this.#slowMs
    this.#window = isSlow ? 1 : Math.min(this.#window + 1, this.#maxWindow)
  }
}
