import type { Clock } from 'quorate-raft/cluster'

interface Timer {
  readonly due: number
  readonly callback: () => void
  handle?: NodeJS.Timeout
}

/** Real time that can be stopped. Timers keep their remaining time across a pause. */
export class PausableClock implements Clock {
  readonly #timers = new Set<Timer>()
  #pausedAt: number | null = null
  #pausedMs = 0

  /** How long the clock has been stopped in total. */
  get pausedMs(): number {
    return this.#pausedMs + (this.#pausedAt === null ? 0 : performance.now() - this.#pausedAt)
  }

  now(): number {
    return (this.#pausedAt ?? performance.now()) - this.#pausedMs
  }

  wallTime(): number {
    return Date.now()
  }

  setTimer(ms: number, callback: () => void): () => void {
    const timer: Timer = { due: this.now() + ms, callback }
    this.#timers.add(timer)
    if (this.#pausedAt === null) this.#schedule(timer, ms)
    return () => {
      clearTimeout(timer.handle)
      this.#timers.delete(timer)
    }
  }

  /** Also runs during a pause, because the dashboard's local reads depend on it. */
  defer(callback: () => void): void {
    setImmediate(callback)
  }

  pause(): void {
    this.#pausedAt ??= performance.now()
    for (const { handle } of this.#timers) clearTimeout(handle)
  }

  resume(): void {
    if (this.#pausedAt === null) return
    this.#pausedMs += performance.now() - this.#pausedAt
    this.#pausedAt = null
    const now = this.now()
    for (const timer of this.#timers) this.#schedule(timer, Math.max(0, timer.due - now))
  }

  #schedule(timer: Timer, ms: number): void {
    const fire = (): void => {
      this.#timers.delete(timer)
      timer.callback()
    }
    // `setTimeout` fires immediately for longer delays.
    timer.handle = setTimeout(fire, Math.min(ms, 2 ** 31 - 1))
  }
}
