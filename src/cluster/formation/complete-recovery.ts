/**
 * After a lost quorum, `recoverCluster` makes a stopped node the only voter of a new cluster. This part of it
 * needs the state machine, and therefore runs when that node starts.
 *
 * `recoverCluster` ends the log with a `skipTo` entry. Its target is the index at which the cluster
 * continues, chosen so that new revisions (the increasing numbers of commands) exceed the old cluster's,
 * which may be in use as fencing tokens.
 */

import { nextTurn } from '../../common/time/async.ts'
import type { LogReader } from '../../core/log/log-reader.ts'
import type { Entry, LogIndex } from '../../core/types.ts'
import type { Config } from '../runtime/config.ts'
import type { Snapshots } from '../snapshots/snapshots.ts'
import type { Applier } from '../state/applier.ts'
import { decodeEnvelopes } from '../state/envelope.ts'

/**
 * If the log ends with a `skipTo` entry, applies the whole log and replaces it with a snapshot at that
 * entry's target. The commands are applied before the skip and with their original revisions, which the state
 * may contain. The node takes no part in Raft yet, so the `skipTo` entry remains the last entry, and is found
 * again after a crash.
 */
export async function completeRecovery(
  { storage, clock, limits }: Config<'storage' | 'clock' | 'limits'>,
  applier: Applier,
  snapshots: Pick<Snapshots, 'skipTo'>,
): Promise<void> {
  const target = skipTarget(storage)
  if (target === null) return
  const end = storage.lastIndex() + 1
  while (applier.index + 1 < end) {
    // The range is within the log, so `entries` returns an array.
    if (!applier.hasBacklog)
      applier.enqueue(storage.entries(applier.index + 1, end, limits.maxCommittedBytesPerReady) as Entry[])
    await applier.applyBatch()
    await nextTurn(clock)
  }
  await snapshots.skipTo(target)
}

/** Returns the index at which a recovered log continues, or `null` for any other log. */
export function skipTarget(log: LogReader): LogIndex | null {
  const last = log.lastIndex()
  const hardState = log.hardState()
  // A recovery commits the whole log and clears the vote. Most other logs differ, so no entry need be read.
  if (last < log.firstIndex() || hardState?.commit !== last || hardState.vote !== null) return null
  const [entry] = log.entries(last, last + 1, Infinity) as Entry[]
  if (entry?.type !== 'EntryNormal' || entry.data === null) return null
  try {
    const [{ operation }] = decodeEnvelopes(entry.data)
    return operation.type === 'skipTo' ? operation.index : null
  } catch {
    // The entry is empty, or the applier reports it as malformed.
    return null
  }
}
