/** Time series for the timeline and the dashboard, updated as records arrive. */

import type { TraceRecord } from './record.ts'

export type MarkKind =
  | 'election'
  | 'leader'
  | 'crash'
  | 'start'
  | 'action'
  | 'change'
  | 'snapshot'
  | 'violation'

/** A marker on the timeline. */
export interface Mark {
  readonly at: number
  readonly kind: MarkKind
  readonly node: number | null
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
  /** The times of all marks, commits and client responses. */
  readonly notableTimes: number[] = []
  readonly terms: Sample[] = []
  readonly commits: Sample[] = []
  /** The start times of elections. */
  readonly elections: number[] = []
  /** Messages sent, by bucket. */
  readonly messages: number[] = []

  add(record: TraceRecord): void {
    if (record.type === 'sent' || (record.type === 'lost' && record.id === null)) {
      const bucket = Math.floor(record.at / bucketDuration)
      while (this.messages.length <= bucket) this.messages.push(0)
      this.messages[bucket] = (this.messages[bucket] ?? 0) + 1
    } else if (record.type === 'traced') this.#addTraceEvent(record)
    else if (record.type === 'action' && record.refused === null) this.#addMark(record, 'action', null)
    else if (record.type === 'stopped') this.#addMark(record, 'crash', record.node)
    else if (record.type === 'started' && record.at > 0) this.#addMark(record, 'start', record.node)
    else if (record.type === 'configured') this.#addMark(record, 'change', record.node)
    else if (record.type === 'restored') this.#addMark(record, 'snapshot', record.node)
    else if (record.type === 'failed') this.#addMark(record, 'violation', null)
    else if (record.type === 'responded') this.notableTimes.push(record.at)
  }

  #addTraceEvent(record: Extract<TraceRecord, { type: 'traced' }>): void {
    const { event, node } = record
    if (event.type === 'electionStarted') {
      this.elections.push(record.at)
      this.#addMark(record, 'election', node)
    } else if (event.type === 'leaderElected') this.#addMark(record, 'leader', node)
    else if (event.type === 'committed' && pushIfHigher(this.commits, record.at, event.to))
      this.notableTimes.push(record.at)
    if (event.term > (this.terms.at(-1)?.value ?? 0)) pushIfHigher(this.terms, record.at, event.term)
  }

  #addMark(record: TraceRecord, kind: MarkKind, node: number | null): void {
    this.marks.push({ at: record.at, kind, node })
    this.notableTimes.push(record.at)
  }
}

/** Appends `value` if it is a new maximum, and returns whether it was. */
function pushIfHigher(samples: Sample[], at: number, value: number): boolean {
  const isHigher = value > (samples.at(-1)?.value ?? 0)
  if (isHigher) samples.push({ at, value })
  return isHigher
}
