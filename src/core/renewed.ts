/** For maps that requests pass through, thousands a second. */

/** Of more entries a copy would cost more than it saves. */
const mostCopied = 1024

/**
 * The same entries in a map that is young. Once a map has lived long, V8 makes each of its next tables among the old objects, and those
 * that it has left behind hold on to what was in them until the next full collection: every request is then copied twice, and grows old
 * with all that it refers to. That was two thirds of what a busy node's collector kept. To be called several times between two minor ones.
 */
export function renewed<Key, Value>(map: Map<Key, Value>): Map<Key, Value> {
  return map.size > mostCopied ? map : new Map(map)
}
