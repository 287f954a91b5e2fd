import { type Clock, timeSliceMs } from './clock.ts'

/**
 * Long work awaits this function between its steps. It returns a promise if the work must yield to the event
 * loop.
 */
export type Pause = () => Promise<void> | undefined

/**
 * Limits the time that several tasks together spend in one turn of the event loop. Promises alone never let
 * timers and I/O run, so a thousand watchers that each read a batch of events would otherwise delay the
 * heartbeats.
 */
export class TimeSlice {
  /** While this is `null`, there is no limit. `MachineSet` sets it late, once its node provides a clock. */
  clock: Clock | null
  #current: { readonly endsAt: number; readonly ended: Promise<void> } | null = null

  constructor(clock: Clock | null = null) {
    this.clock = clock
  }

  /**
   * Combines `isOver` and `next` for a task that is the only user of this object. No other task can use up
   * the next slice, so the task need not call `isOver` again after waiting.
   */
  readonly pause: Pause = () => (this.isOver() ? this.next() : undefined)

  /**
   * Returns whether the time slice of this turn is used up. If so, the caller must wait for
   * {@link TimeSlice.next}, and then check again. The first call in a turn starts the slice.
   */
  isOver(): boolean {
    const { clock } = this
    if (clock === null) return false
    this.#current ??= {
      endsAt: clock.now() + timeSliceMs,
      ended: new Promise((resolve) =>
        clock.defer(() => {
          this.#current = null
          resolve()
        }),
      ),
    }
    return clock.now() >= this.#current.endsAt
  }

  /** Resolves in the next turn of the event loop. */
  next(): Promise<void> {
    return this.#current?.ended ?? Promise.resolve()
  }
}
