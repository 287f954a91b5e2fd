/** The generator's only source of randomness. */

import { seededRandom } from '../../../../src/core/random.ts'

/** A choice with its relative weight. */
export type Weighted<T> = readonly [weight: number, choice: T]

/** A seeded random number generator. */
export class Rng {
  readonly #random: () => number

  constructor(seed: number) {
    this.#random = seededRandom(seed)
  }

  /** Returns an integer in `[low, high]`, or `low` if the range is empty. */
  int(low: number, high: number): number {
    return high <= low ? low : low + Math.floor(this.#random() * (high - low + 1))
  }

  /** Returns true with a probability of `percent` in 100. */
  chance(percent: number): boolean {
    return this.#random() * 100 < percent
  }

  /** Picks an element uniformly. */
  pick<T>(choices: readonly [T, ...T[]]): T {
    return choices[this.int(0, choices.length - 1)] as T
  }

  /** Picks an element, or returns `fallback` if the list is empty. */
  pickOr<T>(choices: readonly T[], fallback: T): T {
    const [first, ...rest] = choices
    return first === undefined ? fallback : this.pick([first, ...rest])
  }

  /** Picks a choice with probability proportional to its weight. */
  weighted<T>(choices: readonly [Weighted<T>, ...Weighted<T>[]]): T {
    const total = choices.reduce((sum, [weight]) => sum + weight, 0)
    let remaining = this.#random() * total
    for (const [weight, choice] of choices) {
      remaining -= weight
      if (remaining < 0) return choice
    }
    return choices[0][1]
  }

  /** Picks up to `count` elements, preserving their order. */
  sample<T>(choices: readonly T[], count: number): readonly T[] {
    const chosen = new Set(this.shuffled([...choices.keys()]).slice(0, count))
    return choices.filter((_, i) => chosen.has(i))
  }

  /** Returns a shuffled copy. */
  shuffled<T>(choices: readonly T[]): readonly T[] {
    return choices
      .map((choice) => ({ choice, key: this.#random() }))
      .sort((a, b) => a.key - b.key)
      .map(({ choice }) => choice)
  }
}
