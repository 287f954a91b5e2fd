/** A simulated time or duration in integer microseconds. */
export type Micros = number

interface Task {
  readonly at: Micros
  readonly sequence: number
  readonly run: () => void
}

/** Discrete-event scheduler backed by a binary heap. Tasks due at the same time run in FIFO order. */
export class Scheduler {
  readonly #heap: Task[] = []
  #sequence = 0
  #now: Micros = 0

  /** The current simulated time. */
  get now(): Micros {
    return this.#now
  }

  /** The number of tasks run so far. */
  get steps(): number {
    return this.#sequence - this.#heap.length
  }

  /** Schedules `run` for `delay` microseconds from now. */
  after(delay: Micros, run: () => void): void {
    const heap = this.#heap
    const task = { at: this.#now + delay, sequence: this.#sequence++, run }
    let slot = heap.length
    heap.push(task)
    while (slot > 0) {
      const parent = (slot - 1) >> 1
      const above = heap[parent] as Task
      if (!isBefore(task, above)) break
      heap[slot] = above
      slot = parent
    }
    heap[slot] = task
  }

  /** Runs the next task due by `until`. If there is none, advances the clock and returns false. */
  runNext(until: Micros): boolean {
    const next = this.#heap[0]
    if (next === undefined || next.at > until) {
      this.#now = Math.max(this.#now, until)
      return false
    }
    this.#removeFirst()
    this.#now = next.at
    next.run()
    return true
  }

  #removeFirst(): void {
    const heap = this.#heap
    const last = heap.pop() as Task
    const { length } = heap
    if (length === 0) return
    let slot = 0
    for (;;) {
      let child = 2 * slot + 1
      if (child >= length) break
      if (child + 1 < length && isBefore(heap[child + 1] as Task, heap[child] as Task)) child++
      const below = heap[child] as Task
      if (!isBefore(below, last)) break
      heap[slot] = below
      slot = child
    }
    heap[slot] = last
  }
}

function isBefore(a: Task, b: Task): boolean {
  return a.at < b.at || (a.at === b.at && a.sequence < b.sequence)
}
