/**
 * Measures **leader time**: the time for which the cluster has provably had a leader. The leases of
 * map-leases.ts run in it. Nobody can renew a lease without a leader, so other time must not count. A lease
 * that restarted in each term would never end while the leader keeps changing.
 *
 * A timer **ticks** while there are leases, and only the time between two ticks of one term counts.
 */

export interface Tick {
  readonly term: number
  readonly elapsed: number
  readonly leaderTime: number
  /** The delay of the next tick. */
  readonly intervalMs: number
}

type Now = Pick<Tick, 'term' | 'elapsed'>

/** The time after the last tick of a term is not counted, so each new leader extends a lease a little. */
const ticksPerLease = 20
/** The ticks of a term start at this interval and slow down, so that most of a short term counts too. */
const firstIntervalMs = 10
const intervalGrowth = 1.25
/**
 * A leader whose tick is late by more than this share of a lease has stalled. It has accepted no renewals
 * either, so the rest of the delay is not counted.
 */
const maxLateShare = 0.2

export function leaderTimeAt(last: Tick | null, { term, elapsed }: Now, shortestTtlMs: number): number {
  if (last === null) return 0
  if (last.term !== term) return last.leaderTime
  const maxMs = last.intervalMs + maxLateShare * shortestTtlMs
  return last.leaderTime + Math.min(elapsed - last.elapsed, maxMs)
}

export function nextTick(last: Tick | null, now: Now, shortestTtlMs: number): Tick {
  const { term, elapsed } = now
  const grownMs = last?.term === term ? intervalGrowth * last.intervalMs : firstIntervalMs
  const intervalMs = Math.ceil(Math.min(grownMs, shortestTtlMs / ticksPerLease))
  return { term, elapsed, leaderTime: leaderTimeAt(last, now, shortestTtlMs), intervalMs }
}
