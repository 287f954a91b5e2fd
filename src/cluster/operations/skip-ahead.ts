/**
 * Chooses the index and term at which a cluster continues after a restore from a backup, or a recovery from a
 * surviving node. The revision, which numbers the commands, continues at that index too.
 *
 * The old cluster kept running after the backup, or after the surviving node fell behind, and handed out its
 * revisions and terms as fencing tokens. If the new cluster used the same numbers again, a resource would
 * accept writes from the holder of an old token. Skipping a distance from the old position is not enough: an
 * earlier restore may have skipped further, from this backup or from a newer one.
 *
 * Each number therefore continues at its clock value: the wall time in milliseconds, multiplied by
 * `indexesPerMs` or `termsPerMs`. A cluster uses up its numbers more slowly than these rates, so it stays
 * below the position of every later restore or recovery. A number that has reached its clock value is "ahead
 * of the clock", which shows that this clock or that of an earlier restore or recovery was wrong.
 */

import { argumentError } from '../../base/errors.ts'
import { sleep } from '../../common/time/async.ts'
import type { Clock } from '../../common/time/clock.ts'
import type { EntryId } from '../../core/types.ts'
import { indexesPerMs, maxWallTime } from '../peers/time/skip-rate.ts'
import type { SystemState } from '../state/system-state.ts'

const termsPerMs = 1
/** A number that is ahead of the clock skips as far as its clock value grows in this time. */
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
 * If a number is ahead of the clock, skipping only `fallbackMs` would give every restore of the backup the
 * same position. A sixteenth of the backup's age is therefore added, so that a later restore skips further.
 * The fraction is small, so that the clock value soon overtakes the result and is used again. Until then, an
 * older backup can get a higher position than a newer one. With less than a twentieth, two restores that
 * are `pauseMs` apart could get the same term.
 *
 * @throws UsageError if the clock is too far in the future
 */
export async function skipRestored(
  state: Pick<SystemState, 'index' | 'term' | 'revision'>,
  createdAt: number,
  clock: Clock,
): Promise<void> {
  const now = await readTimeAndPause(clock)
  // If `createdAt` is in the future, the age is taken modulo one day. The result is positive, and still grows
  // with the clock, except when it wraps around once a day.
  const ageMs = now >= createdAt ? now - createdAt : dayMs + ((now - createdAt) % dayMs)
  const skip = (value: number, perMs: number): number => {
    // The number may be ahead of the clock now, or may have been when the backup was taken.
    const isAhead = value >= Math.min(now, createdAt) * perMs
    return Math.max(now * perMs, isAhead ? value + Math.floor((fallbackMs + ageMs / 16) * perMs) : 0)
  }
  state.index = skip(state.index, indexesPerMs)
  state.revision = Math.max(state.index, skip(state.revision, indexesPerMs))
  state.term = skip(state.term, termsPerMs)
}

/** Reads the wall time, and returns it after the clock has moved on. */
async function readTimeAndPause(clock: Clock): Promise<number> {
  const now = Math.floor(clock.wallTime())
  if (now > maxWallTime) {
    throw argumentError(
      `Cannot derive the next index from the clock, which shows the year ${new Date(now).getUTCFullYear()}`,
      'Correct the clock of this host',
      now,
    )
  }
  // The pause gives the next restore or recovery a later time, even if it follows at once.
  await sleep(clock, pauseMs)
  return now
}
