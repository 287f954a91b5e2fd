/**
 * Two constants for starting a cluster's numbering at `wallTime * indexesPerMs`.
 *
 * Revisions serve as fencing tokens, so those of a new, restored or recovered cluster must exceed those of
 * every earlier cluster. Deriving the first one from the wall time achieves that without knowing the earlier
 * clusters. `requests/appender.ts` does so for a new cluster, and `operations/skip-ahead.ts` for the others.
 */

/** More indexes and revisions than any cluster uses up in a millisecond. */
export const indexesPerMs = 1000
/** The latest wall time to start from: the year 2200. Later times would leave too few safe integers. */
export const maxWallTime = 7_258_118_400_000
