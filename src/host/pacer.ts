// PHASE1
import type { Scheduler } from '../node/runtime/scheduler.ts'
export class Pacer {
  readonly #s: Scheduler
  constructor(s: Scheduler) {
    this.#s = s
  }
  get allowance(): number {
    return this.#s.admissions
  }
  add(callback: () => void): void {
    this.#s.pace(callback)
  }
  remove(callback: () => void): void {
    this.#s.remove(callback)
  }
}
