/** Converts a wall time to an index or a revision. `operations/skip-ahead.ts` explains why. */

export const indexesPerMs = 1000
/** The year 2200. Later times would leave too few indexes that are safe integers. */
export const maxWallTime = 7_258_118_400_000
