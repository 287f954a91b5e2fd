/**
 * Chooses the index and term at which a restored or recovered cluster continues. The revision continues at
 * that index too.
 *
 * The old cluster kept running after the backup, or after the surviving node fell behind, and handed out its
 * revisions and terms as fencing tokens. If the new cluster used the same numbers again, a resource would
 * accept writes from the holder of an old token. Skipping a distance from the old position is not enough: an
 * earlier restore may have skipped further, from this backup or from a newer one. The position is therefore
 * derived from the time. A cluster uses up indexes, revisions and terms more slowly than these rates, so the
 * cluster stays below the position of every later restore or recovery.
 */

import { argumentError } from '../../base/errors.ts'
import { sleep } from '../../common/time/async.ts'
import type { Clock } from '../../common/time/clock.ts'
import type { EntryId } from '../../core/types.ts'
import { indexesPerMs, maxWallTime } from '../peers/time/skip-rate.ts'
import type { SystemState } from '../state/system-state.ts'

const termsPerMs = 1
/**
 * The distance to skip from a position that is not in the past, which shows that either this clock or the
 * clock of an earlier restore or recovery was wrong.
 */
const fallbackMs = 1e6
/** Longer than the resolution of any wall clock. */
const pauseMs = 20
const dayMs = 86_400_000

/**
 * Returns the position at which a recovered cluster continues.
 * @throws UsageError if the clock is too far in the future
 */
export async function skipAhead(from: EntryId, clock: Clock): Promise<EntryId> {
  const now = await readTimeAndPause(clock)
  const skip = (value: number, perMs: number): number =>
    value < now * perMs ? now * perMs : value + fallbackMs * perMs
  return { index: skip(from.index, indexesPerMs), term: skip(from.term, termsPerMs) }
}

/**
 * Advances the state of a backup, which was taken at `createdAt`, to the position at which the restored
 * cluster continues.
 *
 * If a number is ahead of the clock, a fixed distance would give every restore of the backup the same
 * position. The distance therefore grows with the backup's age. It grows at a sixteenth of the speed of the
 * clock, so that the clock soon catches up, and the position returns to the time without ever decreasing.
 * Until then, an older backup can get a higher position than a newer one. With a smaller fraction, two
 * restores that are `pauseMs` apart could get the same term.
 *
 * @throws UsageError if the clock is too far in the future
 */
export async function skipRestored(
  state: Pick<SystemState, 'index' | 'term' | 'revision'>,
  createdAt: number,
  clock: Clock,
): Promise<void> {
  const now = await readTimeAndPause(clock)
  // A backup from the future has no known age. Its substitute is the time since the latest moment with the
  // backup's time of day, which also grows with the clock, except once a day.
  const ageMs = now >= createdAt ? now - createdAt : dayMs + ((now - createdAt) % dayMs)
  const skip = (value: number, perMs: number): number => {
    // The number is ahead if it was so when the backup was taken, or is so now.
    const isAhead = value >= Math.min(now, createdAt) * perMs
    return Math.max(now * perMs, isAhead ? value + Math.floor((fallbackMs + ageMs / 16) * perMs) : 0)
  }
  state.index = skip(state.index, indexesPerMs)
  state.revision = Math.max(state.index, skip(state.revision, indexesPerMs))
  state.term = skip(state.term, termsPerMs)
}

/** Returns the time from which a position is derived, once that time is in the past. */
async function readTimeAndPause(clock: Clock): Promise<number> {
  const now = Math.floor(clock.wallTime())
  if (now > maxWallTime) {
    throw argumentError(
      `Cannot derive the next index from the clock, which shows the year ${new Date(now).getUTCFullYear()}`,
      'Correct the clock of this host',
      now,
    )
  }
  // The new cluster starts only once its position is in the past, even if another restore follows at once.
  await sleep(clock, pauseMs)
  return now
}
