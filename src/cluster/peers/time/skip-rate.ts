/**
 * The constants with which an index or a revision is derived from a wall time. `operations/skip-ahead.ts`
 * explains why.
 */

export const indexesPerMs = 1000
/** The year 2200. Later times would leave too few indexes that are safe integers. */
export const maxWallTime = 7_258_118_400_000
