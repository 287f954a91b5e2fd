/** When a snapshot may replace a log, and what it must contain (§7, figure 13). */

import type { Snapshot } from '../../../../../src/core/types.ts'
import { formatConfiguration } from '../configuration.ts'
import { formatId } from '../log-copy.ts'
import type { ObservedNode } from '../observed-node.ts'

/** A delayed snapshot must not take a server back to an earlier state. */
export function restoresOnlyNewerSnapshot(node: ObservedNode, { index }: Snapshot): void {
  if (index > node.commit) return
  throw node.violation(
    'Ignore a stale snapshot (§7)',
    `restores a snapshot at index ${index}, but has committed ${node.commit}`,
  )
}

/**
 * A follower that has the last entry of a snapshot keeps its log. It may have acknowledged the entries that
 * follow, and the leader may have counted them toward a quorum.
 */
export function keepsMatchingLog(node: ObservedNode, snapshot: Snapshot): void {
  if (node.log.term(snapshot.index) !== snapshot.term) return
  throw node.violation(
    'Keep a log that matches the snapshot (figure 13)',
    `discards its log, which has the snapshot's last entry ${formatId(snapshot)}`,
  )
}

/** A snapshot comes from the leader of the term, so a candidate must give up its election first. */
export function restoresOnlyAsFollower(node: ObservedNode): void {
  if (node.role === 'follower') return
  throw node.violation('Only followers restore snapshots (§5.2, §7)', `restores a snapshot as ${node.role}`)
}

/** A snapshot stands for a prefix of the committed log: its last term, its configuration and its commands. */
export function equalsCommittedPrefix(node: ObservedNode, snapshot: Snapshot): void {
  const { history } = node
  const prefix = () => history.committed.entriesAfter(0).filter(({ index }) => index <= snapshot.index)
  const isEqual =
    snapshot.term === history.committed.term(snapshot.index) &&
    formatConfiguration(snapshot.confState) ===
      formatConfiguration(history.configurationAt(snapshot.index)) &&
    node.server.isSnapshotOf?.(snapshot, prefix()) !== false
  if (isEqual) return
  throw node.violation(
    'A snapshot holds the committed state (§7)',
    `has a snapshot at ${formatId(snapshot)} that differs from the committed log`,
  )
}

/** A leader sends its snapshot and its entries from storage, so a candidate must have stored its snapshot. */
export function installsSnapshotBeforeElection(node: ObservedNode): void {
  const { base } = node.log
  if (node.hasStored(node.log, base.index)) return
  throw node.violation(
    'Install a snapshot before an election (§7)',
    `campaigns before it has stored the snapshot at ${formatId(base)}`,
  )
}
