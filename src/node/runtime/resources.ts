/** What the replicas of a host share. A single node has resources of its own. */

import type { Log } from '../api/logger.ts'
import type { Scheduler } from './scheduler.ts'

/** Divides a number of bytes among users. Any user may fill the first half; the second is for those below an equal share. */
export class Budget {
  readonly #limit: number
  #total = 0
  #users = 0

  constructor(limit: number) {
    this.#limit = limit
  }

  get total(): number {
    return this.#total
  }

  /** Reserves `size` bytes for a user that already holds `held`. Returns false if they are not available. */
  reserve(held: number, size: number): boolean {
    const users = this.#users + (held === 0 ? 1 : 0)
    const total = this.#total + size
    const half = this.#limit / 2
    if (this.#total > 0 && total > half && (total > this.#limit || held + size > half / users)) return false
    this.#users = users
    this.#total = total
    return true
  }

  /** Releases `size` of the `held` bytes of a user. */
  release(held: number, size: number): void {
    if (held === size) this.#users--
    this.#total -= size
  }
}

/** Limits the number of concurrent operations. Callers poll it at each tick. */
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

export interface Resources {
  readonly scheduler: Scheduler
  readonly log: Log
  /** The bytes of the proposals that are not applied yet. */
  readonly pendingBytes: Budget
  /** Separate limits, because two hosts that send to each other would otherwise deadlock. */
  readonly snapshots: Readonly<Record<'taking' | 'sending' | 'receiving', Slots>>
  /** Whether the replicas refuse leadership transfers. */
  isDraining: boolean
}

export function createResources(
  scheduler: Scheduler,
  log: Log,
  maxPendingBytes: number,
  maxSnapshots: number,
): Resources {
  return {
    scheduler,
    log,
    pendingBytes: new Budget(maxPendingBytes),
    snapshots: {
      taking: new Slots(maxSnapshots),
      sending: new Slots(maxSnapshots),
      receiving: new Slots(maxSnapshots),
    },
    isDraining: false,
  }
}
