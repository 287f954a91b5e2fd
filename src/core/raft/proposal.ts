/** How something gets into the log: the leader gives it an index and its term, and looks first whether it may (§5.3). */

import { changeConfig } from '../confchange/changer.ts'
import { ConfChangeError } from '../errors.ts'
import { payloadsSize } from '../entry-size.ts'
import type { ProposedEntry } from '../messages.ts'
import { isJoint } from '../conf-state.ts'
import type { RaftLog } from '../log/raft-log.ts'
import { isIndex } from '../validity.ts'
import type { ConfChangeRefusal, DropReason } from '../trace.ts'
import type { ByteCount, ConfChange, Entry, LogIndex } from '../types.ts'
import { acknowledgeSelf, broadcastAppend } from './replication.ts'
import type { Leader } from './role.ts'
import { type Raft, trace } from './state.ts'

/** On a leader: appends and replicates what is proposed, all of it or nothing. Answers which changes were refused, or why nothing. */
export function proposeOnLeader(
  raft: Raft,
  leader: Leader,
  proposed: readonly ProposedEntry[],
): readonly Refused[] | DropReason {
  const { term, log, options } = raft
  const first = log.lastIndex + 1
  const refused: Refused[] = []
  let { pendingConfIndex } = leader
  const entryAt = (i: number): Entry => {
    const content = proposed[i] as ProposedEntry
    const index = first + i
    if (content.type === 'EntryNormal') return { type: 'EntryNormal', term, index, data: content.data }
    const why = options.disableConfChangeValidation
      ? null
      : whyRefused(raft, pendingConfIndex, content.change)
    if (why !== null) {
      // As etcd: the index is used up all the same, by an entry without a command.
      refused.push({ index, why })
      return { type: 'EntryNormal', term, index, data: options.etcdCompat ? refusedData : null }
    }
    pendingConfIndex = index
    return { type: content.type, term, index, change: content.change } as Entry
  }
  // There is one at least, and mostly one: an array that is grown from nothing takes room for many more.
  const entries = [entryAt(0)]
  for (let i = 1; i < proposed.length; i++) entries.push(entryAt(i))
  const size = payloadsSize(entries)
  const dropped = whyDropped(raft, leader, entries.length, size)
  if (dropped !== null) return drop(raft, dropped)
  leader.pendingConfIndex = pendingConfIndex
  for (const { index, why } of refused) trace(raft, { type: 'confChangeRefused', index, why })
  append(raft, leader, entries, size)
  return refused
}

/** The same for one command, of which there are most. Answers why nothing became of it, or null. */
export function proposeCommand(raft: Raft, leader: Leader, data: Uint8Array): DropReason | null {
  const { term, log } = raft
  const dropped = whyDropped(raft, leader, 1, data.length)
  if (dropped !== null) return drop(raft, dropped)
  const entry: Entry = { type: 'EntryNormal', term, index: log.next, data }
  log.unstable.push(entry)
  if (raft.options.trace !== null) tellAppended(raft, [entry])
  replicate(raft, leader, data.length)
  return null
}

/** What a new leader does first: an entry of its own term, which also commits what its predecessors left (§5.4.2, §8). */
export function appendNoOp(raft: Raft, leader: Leader): void {
  const { term, log } = raft
  append(raft, leader, [{ type: 'EntryNormal', term, index: log.lastIndex + 1, data: null }], 0)
}

/** Are there indexes for so many entries, and one more for that with which a removed leader leaves? */
export function hasRoomFor(log: RaftLog, count: number): boolean {
  return isIndex(log.lastIndex + count + 1)
}

function drop(raft: Raft, why: DropReason): DropReason {
  trace(raft, { type: 'proposalDropped', why })
  return why
}

function whyDropped(raft: Raft, leader: Leader, count: number, size: ByteCount): DropReason | null {
  if (!hasRoomFor(raft.log, count)) return 'index-overflow'
  if (leader.progress.get(raft.id) === undefined) return 'removed'
  if (leader.transferee !== null) return 'transferring'
  // One proposal always passes while nothing else waits, however large; and an empty one costs nothing.
  const overloaded =
    leader.uncommittedSize > 0 && size > 0 && leader.uncommittedSize + size > raft.options.maxUncommittedSize
  return overloaded ? 'overloaded' : null
}

function append(raft: Raft, leader: Leader, entries: readonly Entry[], size: ByteCount): void {
  raft.log.append(entries)
  if (raft.options.trace !== null) tellAppended(raft, entries)
  replicate(raft, leader, size)
}

function tellAppended(raft: Raft, entries: readonly Entry[]): void {
  trace(raft, { type: 'entriesAppended', entries, truncatedFrom: null })
}

/** The log has grown by entries of `size` bytes: the leader is to acknowledge them, once they are durable, and so is everybody else. */
function replicate(raft: Raft, leader: Leader, size: ByteCount): void {
  leader.uncommittedSize += size
  if (raft.options.coalesceAppends) leader.selfAckDue = true
  else acknowledgeSelf(raft, leader)
  broadcastAppend(raft, leader)
}

/** A membership change that is not possible now, in whose place stands an empty entry. */
interface Refused {
  readonly index: LogIndex
  readonly why: ConfChangeRefusal
}

/** In the reference such an entry is two bytes larger than other empty ones, which shows where a limit on sizes cuts. */
const refusedData = new Uint8Array()

/** Why a membership change may not be proposed now; null if it may. */
function whyRefused(
  raft: Raft,
  pendingConfIndex: LogIndex,
  change: ConfChange | null,
): ConfChangeRefusal | null {
  // thesis §4.1: one change at a time. It may lie in the log of a predecessor, therefore an index and not a flag.
  if (pendingConfIndex > raft.log.applied) return 'conf-change-in-progress'
  const leaves = change === null || (change.version === 2 && change.changes.length === 0)
  if (isJoint(raft.config) && !leaves) return 'still-joint'
  if (!isJoint(raft.config) && leaves) return 'not-joint'
  if (raft.options.etcdCompat) return null
  // Nothing else is pending, so it will be applied to the configuration of now: what fails there, fails here first.
  try {
    changeConfig(raft.config, change)
    return null
  } catch (error) {
    if (error instanceof ConfChangeError) return 'impossible'
    throw error
  }
}
