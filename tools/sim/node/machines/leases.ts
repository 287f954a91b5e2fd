/** The assumption about clocks under which the lease of a lock or of a job's run excludes other holders. */

import type { VirtualClock } from '../../common/env/virtual-clock.ts'
import type { World } from '../world.ts'

/** Clocks that are up to this many percent fast or slow differ in speed by less than the documented 10 %. */
const maxSkew = 5

/**
 * Returns whether the holder with `clock` must have noticed the end of a lease that has just passed on. A slowdown extends only
 * a lease that was last renewed before the slowdown ended, and such a lease is over `ttlMs` later.
 */
export function isLeaseReliable(world: World, clock: VirtualClock, ttlMs: number): boolean {
  return world.config.faults.skew <= maxSkew && !clock.wasSlowWithin(ttlMs)
}
