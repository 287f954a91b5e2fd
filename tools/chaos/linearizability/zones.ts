/**
 * The zone algorithm of Gibbons and Korach, extended from single writes to chains of writes. It decides
 * linearizability without search when it is known which write each read observed.
 *
 * A group is a write followed by its readers. A chain is a sequence of groups that must be consecutive. A
 * chain's zone is its earliest deadline and its latest invocation. Zone A must precede zone B if A's earliest
 * deadline is before B's latest invocation.
 *
 * An order exists unless two zones must precede each other. Every longer cycle contains such a pair: the zone
 * with the latest invocation and its successor.
 */

/** The interval in which a step may take effect. */
interface Span {
  readonly invoked: number
  readonly deadline: number
}

/** The step that produced a state (`null` for the initial state) and the steps that observed it. */
export interface Group {
  readonly writer: Span | null
  readonly readers: readonly Span[]
}

export interface Zone {
  readonly firstDeadline: number
  readonly lastInvoked: number
}

/** Returns the chain's zone, or `null` if the chain's internal order contradicts real time. */
export function zoneOf(chain: readonly Group[]): Zone | null {
  let firstDeadline = Infinity
  let lastInvoked = -Infinity
  for (const { writer, readers } of chain) {
    if (writer === null) firstDeadline = -Infinity
    else if (writer.deadline < lastInvoked) return null
    else {
      lastInvoked = Math.max(lastInvoked, writer.invoked)
      firstDeadline = Math.min(firstDeadline, writer.deadline)
    }
    let latest = lastInvoked
    for (const span of readers) {
      if (span.deadline < lastInvoked) return null
      latest = Math.max(latest, span.invoked)
      firstDeadline = Math.min(firstDeadline, span.deadline)
    }
    lastInvoked = latest
  }
  return { firstDeadline, lastInvoked }
}

export function canBeOrdered(zones: readonly Zone[]): boolean {
  const sorted = [...zones].sort((a, b) => a.firstDeadline - b.firstDeadline)
  // It suffices to compare each zone with the earlier zone that has the latest invocation.
  let latest: Zone | null = null
  for (const zone of sorted) {
    if (latest !== null && precedes(latest, zone) && precedes(zone, latest)) return false
    if (latest === null || zone.lastInvoked > latest.lastInvoked) latest = zone
  }
  return true
}

function precedes(zone: Zone, other: Zone): boolean {
  return zone.firstDeadline < other.lastInvoked
}
