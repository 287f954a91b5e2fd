/** Divides a number of bytes among users. Any user may fill the first half; the second is for those below an equal share. */
export class Budget {
  readonly #limit: () => number
  #total = 0
  #users = 0

  constructor(limit: () => number) {
    this.#limit = limit
  }

  get total(): number {
    return this.#total
  }

  /** Reserves `size` bytes for a user that already holds `held`. Returns false if they are not available. */
  reserve(held: number, size: number): boolean {
    const users = this.#users + (held === 0 ? 1 : 0)
    const total = this.#total + size
    const half = this.#limit() / 2
    if (this.#total > 0 && total > half && (total > 2 * half || held + size > half / users)) return false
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
