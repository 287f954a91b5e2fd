/** The ids of named nodes that are not initial members (ADR 0016). */

import type { Random } from '../../core/random.ts'
import type { NodeId } from '../../core/types.ts'

/** The ids that are derived from the `members` option are lower than any random id. */
export const minRandomId = 1e6
// The range is small enough for ids to be readable. The leader refuses a duplicate.
const maxRandomId = 1e9

export function randomNodeId(random: Random): NodeId {
  return minRandomId + Math.floor(random() * (maxRandomId - minRandomId))
}
