import { createHistogram } from 'node:perf_hooks'

/** A fixed-size histogram of latencies in milliseconds, accurate to three significant digits. */
export class Latencies {
  // The histogram accepts only positive integers.
  readonly #microseconds = createHistogram({ figures: 3 })

  get count(): number {
    return this.#microseconds.count
  }

  record(ms: number): void {
    this.#microseconds.record(Math.max(1, Math.round(ms * 1000)))
  }

  merge(other: Latencies): void {
    if (other.count > 0) this.#microseconds.add(other.#microseconds)
  }

  /** Returns the percentile rounded to 0.01 ms, or 0 if the histogram is empty. */
  percentile(percent: number): number {
    return this.count === 0 ? 0 : Math.round(this.#microseconds.percentile(percent) / 10) / 100
  }

  summary(): LatencySummary {
    return { p50: this.percentile(50), p99: this.percentile(99), max: this.percentile(100) }
  }
}

/** In milliseconds. */
export interface LatencySummary {
  readonly p50: number
  readonly p99: number
  readonly max: number
}

export function formatLatency({ p50, p99, max }: LatencySummary): string {
  return `latency: p50 ${p50} ms, p99 ${p99} ms, max ${max} ms`
}
