/** The assumption about clocks under which the lease of a lock or of a job's run excludes other holders. */

import type { VirtualClock } from '../../common/env/virtual-clock.ts'
import type { World } from '../world.ts'

/** Clocks that are up to this many percent fast or slow differ in speed by less than the documented 10 %. */
const maxSkew = 5

/**
 * Checks that a holder whose lease has just passed on notices that, at the latest when its process resumes. A
 * slowdown extends only a lease that was last renewed before the slowdown ended, and such a lease is over
 * `ttlMs` later.
 * @param clock - that of the earlier of the two holders
 */
export function checkLeaseEnded(
  world: World,
  holder: { readonly clock: VirtualClock; readonly isAborted: boolean },
  clock: VirtualClock,
  ttlMs: number,
  problem: string,
): void {
  const isReliable = world.config.faults.skew <= maxSkew && !clock.wasSlowWithin(ttlMs)
  holder.clock.defer(() => {
    if (holder.isAborted) return
    if (isReliable) world.violated('MutualExclusion', problem)
    world.exempt('clocks: lock or job outlasted its lease')
  })
}
