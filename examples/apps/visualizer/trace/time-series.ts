/** Time series for the timeline and the dashboard, updated as records arrive. */

import type { TraceRecord } from './record.ts'

export type MarkKind = 'leader' | 'crash' | 'start' | 'violation'

/** A marker on the timeline. */
export interface Mark {
  readonly at: number
  readonly kind: MarkKind
}

/** A value that holds from `at` until the next sample. */
export interface Sample {
  readonly at: number
  readonly value: number
}

/** The interval over which messages are counted. */
export const bucketDuration = 100_000

export class TimeSeries {
  readonly marks: Mark[] = []
  readonly terms: Sample[] = []
  readonly commits: Sample[] = []
  /**
   * The start times of elections by term. A term has one election, whatever its number of candidates (§5.1).
   */
  readonly elections = new Map<number, number>()
  /** Messages sent, by bucket. */
  readonly messages: number[] = []

  add(record: TraceRecord): void {
    if (record.type === 'sent' || (record.type === 'lost' && record.id === null)) {
      const bucket = Math.floor(record.at / bucketDuration)
      while (this.messages.length <= bucket) this.messages.push(0)
      this.messages[bucket] = (this.messages[bucket] ?? 0) + 1
    } else if (record.type === 'traced') this.#addTraceEvent(record)
    else if (record.type === 'stopped') this.marks.push({ at: record.at, kind: 'crash' })
    else if (record.type === 'started' && record.at > 0) this.marks.push({ at: record.at, kind: 'start' })
    else if (record.type === 'failed') this.marks.push({ at: record.at, kind: 'violation' })
  }

  /** Returns a copy whose marks and samples start at `start`. */
  since(start: number): TimeSeries {
    return Object.assign(new TimeSeries(), {
      marks: this.marks.filter(({ at }) => at >= start),
      terms: samplesSince(this.terms, start),
      commits: samplesSince(this.commits, start),
      elections: new Map(this.elections),
      messages: this.messages.slice(),
    })
  }

  #addTraceEvent({ at, event }: Extract<TraceRecord, { type: 'traced' }>): void {
    if (event.type === 'electionStarted' && !event.preVote && !this.elections.has(event.term))
      this.elections.set(event.term, at)
    else if (event.type === 'leaderElected') this.marks.push({ at, kind: 'leader' })
    else if (event.type === 'committed') pushIfHigher(this.commits, at, event.to)
    pushIfHigher(this.terms, at, event.term)
  }
}

/** The time range of the timeline and the charts. */
export interface TimeRange {
  readonly from: number
  readonly to: number
  /** Round times for the labels of an axis. */
  readonly ticks: readonly number[]
}

/**
 * Returns a range that covers a run from `from` to `end`. It grows in steps, so that the picture rarely
 * moves.
 */
export function rangeOf(from: number, end: number): TimeRange {
  for (let magnitude = 100_000; ; magnitude *= 10) {
    for (const step of [magnitude, 2 * magnitude, 5 * magnitude]) {
      if (from + 5 * step >= end) {
        const first = Math.ceil(from / step) * step
        return { from, to: from + 5 * step, ticks: [0, 1, 2, 3, 4].map((index) => first + index * step) }
      }
    }
  }
}

/** Returns the samples after `start`, preceded by the value that holds at `start`. */
function samplesSince(samples: readonly Sample[], start: number): Sample[] {
  const current = samples.findLastIndex(({ at }) => at <= start)
  return samples.slice(Math.max(0, current)).map(({ at, value }) => ({ at: Math.max(at, start), value }))
}

/** Appends `value` if it is a new maximum. */
function pushIfHigher(samples: Sample[], at: number, value: number): void {
  if (value > (samples.at(-1)?.value ?? 0)) samples.push({ at, value })
}
