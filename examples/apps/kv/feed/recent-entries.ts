import type { Entry } from 'quorate-raft'
import type { RaftNode } from 'quorate-raft/cluster'

/**
 * Follows the node's log through its events, so that a new reader of the feed has some history to show.
 * @returns a function that returns the last `count` entries that the node has appended since this call
 */
export function trackRecentEntries(
  node: Pick<RaftNode<unknown, unknown, unknown, unknown>, 'on'>,
  count = 64,
): () => readonly Entry[] {
  let recent: readonly Entry[] = []
  node.on('logAppended', ({ from, entries }) => {
    // A new leader can overwrite uncommitted entries (§5.3).
    recent = [...recent.filter(({ index }) => index < from), ...entries.slice(-count)].slice(-count)
  })
  node.on('snapshotInstalled', () => {
    recent = []
  })
  return () => recent
}
