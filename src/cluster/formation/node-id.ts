/** Draws the id of a node that is configured with a `name`, and is not an initial member (ADR 0016). */

import type { Random } from '../../core/random.ts'
import type { NodeId } from '../../core/types.ts'

/** An initial member's id is its position in the `members` option, and thus lower than any random id. */
export const minRandomId = 1e6
// The range is small enough for ids to be readable. The leader refuses a duplicate.
const maxRandomId = 1e9

export function randomNodeId(random: Random): NodeId {
  return minRandomId + Math.floor(random() * (maxRandomId - minRandomId))
}
