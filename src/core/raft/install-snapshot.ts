/** The follower's side of snapshot transfer (§7). */

import { isMember } from '../conf-state.ts'
import type { MsgSnap } from '../messages.ts'
import type { Snapshot } from '../types.ts'
import { acknowledge } from './append-entries.ts'
import { commitTo } from './commit.ts'
import { restoreConfig } from './membership.ts'
import { type Raft, trace } from './state.ts'
import { becomeFollower } from './transitions.ts'

/** Restores the snapshot if it is needed, and acknowledges the resulting log once it is durable. */
export function handleSnapshot(raft: Raft, m: MsgSnap): void {
  const isRestored = restore(raft, m)
  acknowledge(raft, m, isRestored ? raft.log.lastIndex : raft.log.committed)
}

/** Replaces the log and the configuration with the snapshot. Returns false if the snapshot was ignored. */
function restore(raft: Raft, { snapshot, session }: MsgSnap): boolean {
  const { index, term, confState } = snapshot
  if (index <= raft.log.committed) return ignoreSnapshot(raft, snapshot, 'stale')
  // A session means that the leader tracks this node, so it was added after the snapshot and the change
  // follows in the log. Without a session, nothing shows that this node belongs to the sender's cluster.
  if (session === null && !isMember(confState, raft.id)) return ignoreSnapshot(raft, snapshot, 'not-a-member')
  if (raft.log.matches(index, term)) {
    // The log already contains the snapshot's last entry, so keep it (§7). This node may have acknowledged
    // later entries while the snapshot was in transit, and the leader may have committed them. Replacing the
    // log would discard them.
    commitTo(raft, index)
    return ignoreSnapshot(raft, snapshot, 'matches')
  }
  // A snapshot sent by the application can be ahead of this node's term. Peers would reject appends from a
  // leader whose log has a higher term than the leader itself.
  if (term > raft.term) becomeFollower(raft, term, null)
  raft.log.restore(snapshot)
  restoreConfig(raft, confState, index)
  trace(raft, { type: 'snapshotRestored', index })
  return true
}

function ignoreSnapshot(raft: Raft, snapshot: Snapshot, reason: 'stale' | 'not-a-member' | 'matches'): false {
  trace(raft, { type: 'snapshotIgnored', index: snapshot.index, reason })
  return false
}
