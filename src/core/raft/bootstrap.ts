/** Bootstraps a cluster without a snapshot, by writing its initial members as the first log entries. */

import { UsageError } from '../errors.ts'
import type { ConfChangeEntry, NodeId } from '../types.ts'
import { commitTo } from './commit.ts'
import { applyConfChange } from './membership.ts'
import { type Raft, trace } from './state.ts'
import { becomeFollower } from './transitions.ts'

/** An initial voter, as passed to `RawNode.bootstrap`. */
export interface BootstrapPeer {
  readonly id: NodeId
  /** Application data, such as an address. Delivered as the `context` of the configuration change. */
  readonly context?: Uint8Array | undefined
}

/**
 * Appends one configuration change per peer to the empty log and commits them in term 1. Every initial member
 * must receive the same peers in the same order, or their logs diverge.
 */
export function bootstrap(raft: Raft, peers: readonly BootstrapPeer[]): void {
  if (raft.log.lastIndex > 0 || raft.term > 0) {
    throw new UsageError(
      'ERR_ALREADY_BOOTSTRAPPED',
      `Cannot bootstrap: storage is not empty (term ${raft.term}, last index ${raft.log.lastIndex})`,
      'Call bootstrap() only on the first start',
      peers,
    )
  }
  becomeFollower(raft, 1, null)
  const entries = peers.map(({ id, context }, i): ConfChangeEntry => ({
    type: 'EntryConfChange',
    term: 1,
    index: i + 1,
    change: { version: 1, type: 'AddNode', nodeId: id, context: context ?? null },
  }))
  raft.log.append(entries)
  trace(raft, { type: 'entriesAppended', entries, truncatedFrom: null })
  commitTo(raft, entries.length)
  // As in etcd/raft, the initial configuration takes effect now. The application still receives the entries.
  for (const entry of entries) applyConfChange(raft, entry)
}
