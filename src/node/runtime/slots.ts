/** Limits on the number of concurrent operations. */

/** Has no queue: callers poll {@link Slots.isAvailable} at each tick. */
class Slots {
  readonly #limit: number
  #used = 0

  constructor(limit: number) {
    this.#limit = limit
  }

  get used(): number {
    return this.#used
  }

  get isAvailable(): boolean {
    return this.#used < this.#limit
  }

  /** Starts an operation, which occupies a slot until it settles. */
  async run<T>(operation: () => Promise<T>): Promise<T> {
    this.#used++
    try {
      return await operation()
    } finally {
      this.#used--
    }
  }
}

/**
 * The limits are separate to prevent a deadlock. With a common one, two processes could each fill it with snapshots to
 * send to the other, and neither would have a slot left to receive one.
 */
export type SnapshotSlots = Readonly<Record<'taking' | 'sending' | 'receiving', Slots>>

export function createSnapshotSlots(limit: number): SnapshotSlots {
  return { taking: new Slots(limit), sending: new Slots(limit), receiving: new Slots(limit) }
}
