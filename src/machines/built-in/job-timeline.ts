/**
 * The times whose slots a job has already started or skipped. That is usually one span that grows. Each jump of
 * the cluster's timestamp starts a new span (docs/internals/adr/0022-cluster-time.md).
 *
 * A job never runs a slot within a span, so no jump can make it repeat one. The only exception is a span that has turned out
 * to be early: the clocks stepped forward while the cluster was running, and later returned. Such a span is forgotten.
 */

import type { ApplyContext, ClusterTime } from '../../node/api/state-machine.ts'

/** The times that are later than `from`, up to and including `until`. */
interface Span {
  from: number
  until: number
  /** The part up to this time was due even if the last forward step was wrong. */
  dueUntil: number
  /** The sum of the steps that the clocks had made before this span. An outage is not a step. */
  shiftMs: number
}

export interface Timeline {
  /** The job continues after its `until`. */
  current: Span
  earlier: Span[]
  /** The timestamp minus the elapsed time. It changes only if the clocks step, or while all members are down. */
  offsetMs: number
  /** The term in which `offsetMs` was measured. */
  term: number
  /** In ascending order, 0 and each shift to which the clocks have stepped forward, and from which they have not returned. */
  levels: number[]
}

/**
 * A smaller change is not a jump, and a job simply waits it out. Such changes are normal: a member starts a slot by its own
 * estimate of the time, a new leader has another clock, and NTP corrects clocks.
 */
export const maxSkewMs = 5000
const maxSpans = 16

export function createTimeline(start: number, { timestamp, elapsed, term }: ApplyContext): Timeline {
  return { current: emptySpan(start, 0), earlier: [], offsetMs: timestamp - elapsed, term, levels: [0] }
}

export function hasJumped({ offsetMs }: Timeline, { timestamp, elapsed }: ClusterTime): boolean {
  return Math.abs(timestamp - elapsed - offsetMs) > maxSkewMs
}

/** Returns the end of the earlier span that contains `slot`, if there is one. */
export function coveredUntil({ earlier }: Timeline, slot: number): number | undefined {
  return earlier.find(({ from, until }) => from < slot && slot <= until)?.until
}

export function markStarted({ current, levels }: Timeline, slot: number, timestamp: number): void {
  current.until = slot
  if (slot <= timestamp - current.shiftMs + (levels.at(-2) ?? 0)) current.dueUntil = slot
}

/** A long gap belongs to no span. If clocks that are ahead have caused it, its slots can then still run when they are due. */
export function markSkipped(timeline: Timeline, until: number): void {
  const { current, earlier } = timeline
  if (until <= current.until + maxSkewMs) current.until = Math.max(current.until, until)
  else
    startSpan(
      timeline,
      current.from < current.until ? [...earlier, current] : earlier,
      until,
      current.shiftMs,
    )
}

/**
 * Starts a new span if the timestamp has jumped, and returns whether it has.
 * @param isObserved - whether a running process has seen the timestamp jump against its monotonic clock
 */
export function followClocks(timeline: Timeline, context: ApplyContext, isObserved: boolean): boolean {
  const { timestamp, elapsed, term } = context
  const jumpMs = timestamp - elapsed - timeline.offsetMs
  // No leader remains in office while all members are down.
  const mayIncludeOutage = !isObserved && term !== timeline.term
  timeline.offsetMs += jumpMs
  timeline.term = term
  if (Math.abs(jumpMs) <= maxSkewMs) return false

  const { levels, current } = timeline
  let spans = [...timeline.earlier, current]
  let shiftMs = current.shiftMs + jumpMs
  // A forward jump that may be an outage must not make the next span count as early. If it did, clocks that later fall behind
  // by about as much would repeat that span.
  if (mayIncludeOutage && jumpMs > 0) shiftMs = Math.min(shiftMs, Math.max(current.shiftMs, 0))

  const highest = levels.at(-1) as number
  const level = levels.find((one) => Math.abs(shiftMs - one) < (highest - one) / 2)
  if (level !== undefined) {
    if (mayIncludeOutage) shiftMs = Math.min(shiftMs, level)
    levels.length = levels.indexOf(level) + 1
    spans = spans.flatMap((span) => {
      if (span.shiftMs <= Math.max(level, shiftMs) + maxSkewMs) return span
      return span.dueUntil > span.from ? { ...span, until: span.dueUntil, shiftMs: level } : []
    })
  }
  if (shiftMs > (levels.at(-1) as number) + maxSkewMs && levels.push(shiftMs) > maxSpans) levels.splice(1, 1)

  const reached = spans.filter(({ from }) => from <= timestamp).map(({ until }) => until)
  startSpan(timeline, spans, reached.length > 0 ? Math.max(...reached) : timestamp, shiftMs)
  return true
}

function startSpan(timeline: Timeline, earlier: Span[], time: number, shiftMs: number): void {
  timeline.current = emptySpan(time, shiftMs)
  timeline.earlier = earlier.length > maxSpans ? mergeClosest(earlier) : earlier
}

function emptySpan(time: number, shiftMs: number): Span {
  return { from: time, until: time, dueUntil: time, shiftMs }
}

/** Bounds the state. The merged span contains both, and counts as early only if both would, so merging repeats no slot. */
function mergeClosest(spans: readonly Span[]): Span[] {
  const sorted = spans.toSorted((a, b) => a.from - b.from)
  const pairAt = (i: number) => sorted.slice(i, i + 2) as [Span, Span]
  const distances = sorted.slice(1).map((_, i) => {
    const [a, b] = pairAt(i)
    return Math.max(0, b.from - a.until) + Math.abs(a.shiftMs - b.shiftMs)
  })
  const i = distances.indexOf(Math.min(...distances))
  const [a, b] = pairAt(i)
  return sorted.toSpliced(i, 2, {
    from: a.from,
    until: Math.max(a.until, b.until),
    dueUntil: b.dueUntil > b.from ? Math.max(a.dueUntil, b.dueUntil) : a.dueUntil,
    shiftMs: Math.min(a.shiftMs, b.shiftMs),
  })
}
