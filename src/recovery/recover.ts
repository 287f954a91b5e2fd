/**
 * The way out when a majority is gone for good. It gives up what Raft promises: whatever only the lost nodes knew to be committed
 * is lost, and should they come back after all, there are two groups.
 */

import { RawNode } from '../core/raw-node.ts'
import { UsageError } from '../core/errors.ts'
import type { ConfChangeSingle, ConfState, Entry, LogIndex, NodeId, Term } from '../core/types.ts'
import { isNodeId } from '../core/validity.ts'
import type { AsyncStorage, Storage } from '../storage/storage.ts'
import { asAsync } from '../node/snapshots.ts'

/** How far a survivor's log reaches: the one with the later term, then the longer log, is to be recovered from (§5.4.1). */
export interface LogSummary {
  readonly lastTerm: number
  readonly lastIndex: LogIndex
  /** The membership with all changes that its log holds, committed or not. */
  readonly confState: ConfState
}

/** What a stopped node holds, to choose among survivors. */
export function inspectLog(storage: AsyncStorage | Storage): LogSummary {
  const lastIndex = storage.lastIndex()
  return { lastIndex, lastTerm: lastTermOf(storage), confState: membershipAtEnd(storage) }
}

/**
 * Makes `voters` the whole membership, on the storage of a node that is stopped. All that its log holds counts as committed, and
 * so does the change, which is put behind it: whoever joins later learns of it from the log as well. It is of a later term than
 * all that the lost nodes have heard of here, so that no entry of theirs passes for one of the new group's.
 *
 * Do it on the one survivor with the furthest log, with that node alone as voter; start it; wipe the others and add them again under new
 * ids. Never do it while a majority can still be had.
 *
 * @param options.iKnowThatDataMayBeLost - has to be `true`
 * @returns the membership as it was before
 * @throws UsageError if that is not said, or no voters are named, or the storage is of no member
 */
export async function recoverCluster(
  storage: AsyncStorage | Storage,
  options: { readonly voters: readonly NodeId[]; readonly iKnowThatDataMayBeLost: boolean },
): Promise<ConfState> {
  const { voters, iKnowThatDataMayBeLost } = options
  if ((iKnowThatDataMayBeLost as unknown) !== true)
    throw new UsageError(
      'ERR_INVALID_ARGUMENT',
      'A recovery without a majority may lose what was acknowledged',
      'Pass `iKnowThatDataMayBeLost: true` if a majority is gone for good',
      iKnowThatDataMayBeLost,
    )
  if (
    !Array.isArray(voters) ||
    voters.length === 0 ||
    !voters.every(isNodeId) ||
    new Set(voters).size < voters.length
  )
    throw new UsageError(
      'ERR_INVALID_ARGUMENT',
      'Expected `voters` to name each voter once',
      'Name the node that is recovered',
      voters,
    )
  const before = membershipAtEnd(storage)
  if (before.voters.length === 0)
    throw new UsageError(
      'ERR_INVALID_ARGUMENT',
      'The storage knows of no members, so there is nothing to recover in it',
      'Choose a survivor whose log reaches further, by inspectLog',
      before,
    )
  const term = Math.max(storage.hardState()?.term ?? 0, lastTermOf(storage)) + 1
  const entries = changesTo(voters, before, { term, index: storage.lastIndex() })
  const commit = storage.lastIndex() + entries.length
  const hardState = { term, vote: null, commit }
  await asAsync(storage).write({ hardState, entries, snapshot: null, mustSync: true })
  // From its first moment on it is of the new group: it would listen to the old one until it has applied the change.
  await asAsync(storage).writeConfState(
    { voters: [...voters], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
    commit,
  )
  return before
}

/** Through a joint configuration that nobody has to agree to any more: committed to its end from the start (thesis §4.3). */
function changesTo(
  voters: readonly NodeId[],
  before: ConfState,
  last: { readonly term: Term; readonly index: LogIndex },
): readonly Entry[] {
  const members = new Set([...before.voters, ...before.votersOutgoing, ...before.learners])
  const changes: ConfChangeSingle[] = voters.map((nodeId) => ({ type: 'AddNode', nodeId }))
  for (const nodeId of members) if (!voters.includes(nodeId)) changes.push({ type: 'RemoveNode', nodeId })
  const leave = null
  const enter = { version: 2, transition: 'explicit', changes, context: null } as const
  const steps = before.votersOutgoing.length > 0 ? [leave, enter, leave] : [enter, leave]
  return steps.map((change, i) => ({
    type: 'EntryConfChangeV2',
    term: last.term,
    index: last.index + 1 + i,
    change,
  }))
}

/** A node that holds all of the log as applied makes the membership out. It is asked that, and nothing else. */
function membershipAtEnd(storage: AsyncStorage | Storage): ConfState {
  return new RawNode({ id: 1, storage, applied: storage.lastIndex() }).status().confState
}

function lastTermOf(storage: AsyncStorage | Storage): Term {
  const term = storage.term(storage.lastIndex())
  return typeof term === 'number' ? term : 0
}
