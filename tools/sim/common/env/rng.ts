/**
 * A splittable, counter-based PRNG. Streams are independent, so excluding one fault does not shift the
 * random choices made elsewhere. The output is identical in every JavaScript engine.
 */

/** Parts per million. */
export type Ppm = number

/** A stream of pseudorandom numbers, determined by its key. */
export class Rng {
  readonly #key: number
  #drawn = 0

  constructor(key: number) {
    this.#key = key | 0
  }

  /** The number of values drawn so far. */
  get drawn(): number {
    return this.#drawn
  }

  /**
   * Derives an independent stream from a label and two integers, regardless of earlier draws. The label is
   * hashed into the key, so changing a label changes the run that a seed produces.
   */
  fork(label: string, a = 0, b = 0): Rng {
    let key = mix(this.#key, label.length)
    for (let i = 0; i < label.length; i++) key = mix(key, label.charCodeAt(i))
    return new Rng(mix(mix(key, a), b))
  }

  /** Returns an unsigned 32-bit integer. */
  next(): number {
    return mix(this.#key, this.#drawn++) >>> 0
  }

  /** Returns an integer from 0 to `n - 1`. */
  below(n: number): number {
    return Math.floor((this.next() / 0x1_0000_0000) * n)
  }

  /** Returns an integer from `low` to `high`, inclusive. */
  between(low: number, high: number): number {
    return low + this.below(high - low + 1)
  }

  /** Returns true with the given probability. */
  chance(ppm: Ppm): boolean {
    return ppm > 0 && this.below(1_000_000) < ppm
  }

  /** Returns a random element of a non-empty array. */
  pick<T>(items: readonly T[]): T {
    return items[this.below(items.length)] as T
  }

  /** Returns a random subset in the original order, including each element with probability 1/2. */
  subset<T>(items: readonly T[]): T[] {
    return items.filter(() => this.below(2) === 0)
  }

  /** Returns an exponentially distributed integer: at least 1 and at most five times `mean`. */
  exponential(mean: number): number {
    const quantile = exponentialQuantiles[this.below(exponentialQuantiles.length)] as number
    return Math.max(1, Math.floor((mean * quantile) / 1000))
  }
}

/** Hashes two 32-bit integers into one. */
export function mix(a: number, b: number): number {
  let hash = Math.imul(a ^ 0x9e3779b9, 0x85ebca6b) ^ Math.imul(b + 0x7f4a7c15, 0xc2b2ae35)
  hash = Math.imul(hash ^ (hash >>> 16), 0x21f0aaad)
  hash = Math.imul(hash ^ (hash >>> 15), 0x735a2d97)
  return hash ^ (hash >>> 15)
}

/**
 * Quantiles of the exponential distribution at 1/128, 3/128, ... 127/128, in thousandths of the mean.
 * They are tabulated because `Math.log` rounds differently across engines.
 */
const exponentialQuantiles: readonly number[] = [
  8, 24, 40, 56, 73, 90, 107, 125, 143, 161, 179, 198, 217, 237, 257, 277, 298, 319, 341, 363, 386, 409, 433,
  458, 483, 508, 535, 562, 589, 618, 647, 678, 709, 741, 774, 809, 845, 882, 920, 960, 1002, 1045, 1091, 1138,
  1188, 1241, 1297, 1356, 1418, 1485, 1556, 1633, 1717, 1808, 1908, 2019, 2144, 2287, 2454, 2655, 2906, 3243,
  3753, 4852,
]
