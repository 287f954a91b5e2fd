/** Limits the number of concurrent operations, without letting those that are stuck starve the others. */

import { detached } from '../util/async-context.ts'
import { deferred } from '../util/async.ts'
import type { Clock } from '../util/clock.ts'

/** The place of one operation, from its request until its release. */
export interface Slot {
  readonly isGranted: boolean
  /** Resolves when the operation may start. */
  readonly granted: Promise<void>
  /** Resolves when the operation no longer counts toward the limit, because it was released or has stalled. */
  readonly vacated: Promise<void>
  /** Reports that the operation has advanced. */
  readonly progress: () => void
  /** Ends the operation, or withdraws a request that is still waiting. */
  readonly release: () => void
}

interface Options {
  readonly clock: Clock
  readonly limit: number
  /** The time without progress after which an operation no longer counts toward `limit`. It keeps running. */
  readonly stallMs: number
  /** Limits the operations of one key, including those that have stalled. */
  readonly limitPerKey?: number
}

interface Queue {
  readonly waiting: Set<() => void>
  /** Includes the operations that have stalled. */
  running: number
}

/**
 * A free slot goes to the key with the fewest running operations, and within a key to the oldest request. The key names what
 * an operation depends on, such as the other host. If all requests shared one queue, each of a thousand operations for a host
 * that hangs would occupy a slot for `stallMs` before one for a healthy host could start.
 */
export class Slots {
  readonly #options: Options
  readonly #queues = new Map<string, Queue>()
  #used = 0

  constructor(options: Options) {
    this.#options = options
  }

  get used(): number {
    return this.#used
  }

  get isAvailable(): boolean {
    return this.#used < this.#options.limit
  }

  /** Whether one slot of several is left. */
  get isLastSlot(): boolean {
    return this.#used > 0 && this.#used === this.#options.limit - 1
  }

  /** Requests a slot, which is granted at once if one is available. The caller must release it. */
  request(key = ''): Slot {
    const { clock, limit, stallMs } = this.#options
    const queue = this.#queues.get(key) ?? { waiting: new Set(), running: 0 }
    const [granted, vacated] = [deferred(), deferred()]
    let state: 'waiting' | 'counted' | 'stalled' | 'released' = 'waiting'
    let progressAt = 0
    let cancelTimer: (() => void) | undefined
    const leave = (next: 'stalled' | 'released'): void => {
      if (state === 'counted') this.#used--
      state = next
      vacated.resolve()
      this.#grant()
    }
    const watch = (): void => {
      const remainingMs = progressAt + stallMs - clock.now()
      if (remainingMs <= 0) leave('stalled')
      else cancelTimer = detached(() => clock.setTimer(Math.ceil(remainingMs), watch))
    }
    const grant = (): void => {
      state = 'counted'
      slot.isGranted = true
      slot.progress()
      if (limit < Infinity) watch()
      granted.resolve()
    }
    const slot = {
      isGranted: false,
      granted: granted.promise,
      vacated: vacated.promise,
      progress: () => void (progressAt = clock.now()),
      release: (): void => {
        if (state === 'released') return
        cancelTimer?.()
        if (!queue.waiting.delete(grant)) queue.running--
        if (queue.running + queue.waiting.size === 0) this.#queues.delete(key)
        leave('released')
      },
    }
    queue.waiting.add(grant)
    this.#queues.set(key, queue)
    this.#grant()
    return slot
  }

  #grant(): void {
    while (this.isAvailable) {
      let next: readonly [key: string, queue: Queue] | undefined
      for (const [key, queue] of this.#queues)
        if (
          queue.waiting.size > 0 &&
          queue.running < (next?.[1].running ?? this.#options.limitPerKey ?? Infinity)
        )
          next = [key, queue]
      if (next === undefined) return
      const [key, queue] = next
      const grant = queue.waiting.values().next().value as () => void
      queue.waiting.delete(grant)
      queue.running++
      this.#used++
      // Keys with equally many running operations take turns.
      this.#queues.delete(key)
      this.#queues.set(key, queue)
      grant()
    }
  }
}

/**
 * The limits are separate to prevent a deadlock. With a common one, two processes could each fill it with snapshots to
 * send to the other, and neither would have a slot left to receive one.
 */
export type SnapshotSlots = Readonly<Record<'taking' | 'sending' | 'receiving', Slots>>

export function createSnapshotSlots(clock: Clock, limit: number, stallMs: number): SnapshotSlots {
  const options = { clock, limit, stallMs }
  // On a slow link each part takes long, and further transfers to the same host would only slow them down more.
  const sending = new Slots({ ...options, limitPerKey: limit })
  return { taking: new Slots(options), sending, receiving: new Slots(options) }
}
