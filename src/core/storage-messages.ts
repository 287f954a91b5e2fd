/** With `asyncStorageWrites`: a Ready's writes and applies as messages to the node's own storage threads (thesis §10.2.1). */

import type { MsgStorageAppend, MsgStorageAppendResp, MsgStorageApply, PeerMessage } from './messages.ts'
import type { Raft } from './raft/state.ts'
import type { Entry, EntryId } from './types.ts'

/** What is to be written. */
type Write = Pick<MsgStorageAppend, 'hardState' | 'entries' | 'snapshot' | 'mustSync'>

/**
 * The write, and what may be said once it is durable; null if there is neither.
 * @param answers - what this node says then
 * @param lastEntry - the last entry that is not durable; null if all are
 * @param mustTellCommit - whether this node waits to hear that the commit index is durable
 */
export function storageAppend(
  { id: from, term, log, options }: Raft,
  { hardState, entries, snapshot, mustSync }: Write,
  answers: readonly PeerMessage[],
  lastEntry: EntryId | null,
  mustTellCommit: boolean,
): MsgStorageAppend | null {
  const isEmpty = hardState === null && entries.length === 0 && snapshot === null && answers.length === 0
  if (isEmpty && !mustTellCommit) return null
  // A mere commit index need not be synced, unless somebody waits: to ask would make it so. The reference does.
  const isLazy = !mustSync && answers.length === 0 && !options.etcdCompat
  const responses: (PeerMessage | MsgStorageAppendResp)[] = [...answers]
  // The last entry is asked for not only with the write that carries it: the answer to that one does not count any more if the term has
  // changed meanwhile.
  if ((lastEntry !== null && !isLazy) || snapshot !== null || mustTellCommit)
    responses.push({
      type: 'MsgStorageAppendResp',
      from: 'AppendThread',
      to: from,
      term,
      lastEntry,
      snapshot,
      commit: log.committed,
    })
  return {
    type: 'MsgStorageAppend',
    from,
    to: 'AppendThread',
    hardState,
    entries,
    snapshot,
    mustSync: mustSync || responses.length > 0,
    responses,
  }
}

/** The entries to apply; null if there are none. */
export function storageApply({ id: from }: Raft, entries: readonly Entry[]): MsgStorageApply | null {
  if (entries.length === 0) return null
  const responses = [{ type: 'MsgStorageApplyResp', from: 'ApplyThread', to: from, entries }] as const
  return { type: 'MsgStorageApply', from, to: 'ApplyThread', entries, responses }
}
