/**
 * Makes Readys and takes them back. It knows what has been handed out already, and catches it when the order of the calls
 * is not kept: a write that is forgotten loses data only much later, when nobody remembers why.
 */

import { ReadyMisuseError } from './errors.ts'
import { entriesSize } from './entry-size.ts'
import { lastOf, none } from './list-parts.ts'
import type { MsgAppRespAccept, PeerMessage } from './messages.ts'
import { AnswerCheck } from './answer-check.ts'
import { HandedOut } from './handed-out.ts'
import { Outstanding } from './outstanding.ts'
import { appliedTo } from './raft/membership.ts'
import { stepLeader } from './raft/leader.ts'
import { flushReadRound } from './raft/read-index.ts'
import { flushAppends } from './raft/replication.ts'
import type { Leader } from './raft/role.ts'
import { leaderOf, type Raft } from './raft/state.ts'
import { step, storageAppended } from './raft/step.ts'
import type { Ready } from './ready.ts'
import { storageAppend, storageApply } from './storage-messages.ts'
import { notWritten, WriteCheck } from './write-check.ts'
import type { EntryId, HardState, LogIndex, RoleName, NodeId, SoftState, Term } from './types.ts'

/** The cycle of `ready` and `advance` of one node. */
export class ReadyCycle {
  readonly #raft: Raft
  readonly #async: boolean
  readonly #storage: WriteCheck
  readonly #outstanding = new Outstanding()
  /** A leader's acknowledgement to itself. One object for all of them, since it leaves nobody's hands. */
  readonly #ownAck: { -readonly [Part in keyof MsgAppRespAccept]: MsgAppRespAccept[Part] }
  /** Membership changes to be made, and snapshots to be written. */
  readonly handedOut: HandedOut
  /** What is said of asynchronous writes. */
  readonly answers: AnswerCheck
  /** The membership change that waits for a write of which the answer was asked for already (async). */
  #barrier: LogIndex | null = null
  // What the application was last told.
  #term: Term = 0
  #vote: NodeId | null
  #commit: LogIndex = 0
  #leader: NodeId | null
  #role: RoleName

  constructor(raft: Raft) {
    this.#raft = raft
    this.handedOut = new HandedOut(raft)
    const { id } = raft
    this.#ownAck = { type: 'MsgAppResp', from: id, to: id, term: 0, session: null, reject: false, match: 0 }
    this.#async = raft.options.asyncStorageWrites
    // What storage holds, which may be less than what a snapshot in it has told the node: then that is written first.
    const stored = raft.log.stored.hardState()
    this.#storage = new WriteCheck(raft)
    this.answers = new AnswerCheck(raft, this.#storage, this.handedOut)
    this.#term = stored?.term ?? 0
    this.#vote = stored?.vote ?? null
    this.#commit = raft.log.committed
    this.#leader = leaderOf(raft)
    this.#role = raft.role.name
  }

  /** Is there anything to do? */
  hasReady(): boolean {
    if (this.#hasWork()) return true
    const { role } = this.#raft
    if (role.name !== 'leader') return false
    this.#flush(role)
    return this.#hasWork()
  }

  /** All there is to do. It counts as handed out from now on. */
  ready(): Ready {
    if (this.#outstanding.ready !== null)
      throw new ReadyMisuseError('ready() was called with a Ready out', 'Call advance() with that one first')
    const { log, outbox, options, role } = this.#raft
    if (role.name === 'leader') this.#flush(role)
    const { unstable } = log
    const softState = this.#nextSoftState()
    const committedEntries = log.nextCommitted(!this.#async)
    const last = lastOf(committedEntries)
    const hasConfChange = last !== undefined && this.handedOut.noteConfChanges(committedEntries)
    // Does a membership change wait for a write of which the answer has not been asked for? (async)
    const barrier = this.#async ? log.barrier : null
    const mustTellCommit = barrier !== null && barrier !== this.#barrier
    this.#barrier = barrier
    // The commit index may be lost, the others tell it again; but not where a membership rests on it (see RaftLog.#upToBarrier).
    const restsOnCommit = !options.etcdCompat && (this.#async ? mustTellCommit : hasConfChange)
    const mustSync =
      unstable.hasNextEntries ||
      this.#raft.term !== this.#term ||
      this.#raft.vote !== this.#vote ||
      restsOnCommit
    const hardState = this.#nextHardState(restsOnCommit)
    const entries = unstable.hasNextEntries ? unstable.nextEntries() : none
    const snapshot = unstable.nextSnapshot()
    const lastEntry = unstable.lastEntry
    const early = outbox.takeNow()
    const late = outbox.takeAfterPersist()
    // Only a leader speaks before its write is durable: its MsgApps promise nothing, for it does not count itself before
    // (thesis §10.2.1). Everybody else's messages tell of a term, a vote or a log that a crash could still take back.
    const isLeader = role.name === 'leader'
    const ready: Ready = {
      softState,
      hardState,
      readStates: takeAll(this.#raft.readStates),
      droppedReads: takeAll(this.#raft.droppedReads),
      entries,
      snapshot,
      committedEntries,
      messages: this.#async || isLeader ? early : none,
      persistedMessages: this.#async ? none : joined(isLeader ? none : early, late),
      mustSync,
      storageAppend: this.#async
        ? storageAppend(
            this.#raft,
            { hardState, entries, snapshot, mustSync },
            late,
            lastEntry === null ? null : { term: lastEntry.term, index: lastEntry.index },
            mustTellCommit,
          )
        : null,
      storageApply: this.#async ? storageApply(this.#raft, committedEntries) : null,
    }
    unstable.acceptInProgress()
    if (snapshot !== null && this.#async) this.handedOut.snapshots.push(snapshot.index)
    // One Ready at a time is never too much to be applied at once.
    if (last !== undefined)
      log.acceptApplying(last.index, this.#async ? entriesSize(committedEntries) : 0, !this.#async)
    if (!this.#async) this.#remember(ready, lastEntry)
    return ready
  }

  /** The Ready is done: it is written, sent and applied. */
  advance(ready: Ready): void {
    this.#checkAdvance(ready)
    const raft = this.#raft
    const { toSelf, match, term, lastEntry, applied, payload } = this.#outstanding
    this.#outstanding.clear()
    // What this node says to itself comes first: its own acknowledgement looks up a term that is quicker found in memory.
    for (let i = 0; i < toSelf.length; i++) step(raft, toSelf[i] as PeerMessage)
    const { role } = raft
    if (match > 0 && role.name === 'leader' && term === raft.term) {
      this.#ownAck.term = term
      this.#ownAck.match = match
      stepLeader(raft, role, this.#ownAck)
    }
    storageAppended(raft, term, lastEntry, ready.snapshot)
    if (applied > 0) appliedTo(raft, applied, 0, payload)
  }

  /** Puts together what a leader has to send. */
  #flush(leader: Leader): void {
    // With asynchronous writes nothing is applied yet when the next Ready is made.
    flushAppends(this.#raft, leader, this.#async ? this.#raft.log.committed : this.#commit)
    flushReadRound(this.#raft, leader)
  }

  #hasWork(): boolean {
    const raft = this.#raft
    return (
      !raft.outbox.isEmpty ||
      raft.log.unstable.hasNextEntries ||
      raft.log.unstable.nextSnapshot() !== null ||
      raft.log.hasNextCommitted(!this.#async) ||
      raft.readStates.length > 0 ||
      raft.droppedReads.length > 0 ||
      raft.term !== this.#term ||
      raft.vote !== this.#vote ||
      raft.log.committed !== this.#commit ||
      raft.role.name !== this.#role ||
      leaderOf(raft) !== this.#leader
    )
  }

  #nextSoftState(): SoftState | null {
    const leader = leaderOf(this.#raft)
    const role = this.#raft.role.name
    if (leader === this.#leader && role === this.#role) return null
    this.#leader = leader
    this.#role = role
    return { leader, role }
  }

  /** @param again - also if it is as it was handed out: a write that is there to be synced is not to be an empty one */
  #nextHardState(again: boolean): HardState | null {
    const { term, vote, log } = this.#raft
    const commit = log.committed
    if (!again && term === this.#term && vote === this.#vote && commit === this.#commit) return null
    this.#term = term
    this.#vote = vote
    this.#commit = commit
    return { term, vote, commit }
  }

  #remember(ready: Ready, lastEntry: EntryId | null): void {
    const { role, term } = this.#raft
    const out = this.#outstanding
    out.give(ready, role.name === 'leader')
    out.toSelf = this.#raft.outbox.takeToSelf()
    out.term = term
    out.lastEntry = lastEntry
    out.overwritten =
      lastEntry === null || ready.entries.length === 0 ? null : this.#storage.termBefore(lastEntry.index)
    out.match = 0
    if (role.name === 'leader' && role.selfAckDue) {
      role.selfAckDue = false
      out.match = this.#raft.log.next - 1
    }
  }

  #checkAdvance(ready: Ready): void {
    if (this.#async)
      throw new ReadyMisuseError('advance() was called with asyncStorageWrites', 'Step the responses instead')
    const { ready: out, applied } = this.#outstanding
    if (out === null || out !== ready)
      throw new ReadyMisuseError(
        'advance() was called with another Ready than is out',
        'Call it once for each Ready',
      )
    this.#checkWritten(out, this.#outstanding)
    if (applied > 0) this.handedOut.checkConfChangesApplied(applied)
  }

  /** Does storage hold what was to be written? Three comparisons, which are worth it in production too. */
  #checkWritten({ hardState, snapshot }: Ready, { lastEntry, overwritten }: Outstanding): void {
    if (snapshot !== null && !this.#storage.holdsSnapshot(snapshot.index, none))
      throw notWritten(`the snapshot at index ${snapshot.index}`, whenAdvanced)
    if (lastEntry !== null && overwritten !== null && !this.#storage.holdsEntry(lastEntry, overwritten))
      throw notWritten(`the entries up to index ${lastEntry.index}`, whenAdvanced)
    // As it was handed out: it has been in other hands since.
    if (hardState !== null && !this.#storage.holdsHardState(this.#term, this.#vote, this.#commit))
      throw notWritten(`the hard state of term ${this.#term}`, whenAdvanced)
  }
}

const whenAdvanced = [
  'advance() was called',
  'Call storage.append(ready) before persistedMessages are sent, and before advance()',
] as const

/** Empties a list, which mostly is empty. */
function takeAll<Item>(items: Item[]): readonly Item[] {
  return items.length === 0 ? none : items.splice(0)
}

/** Mostly there is only one of them. */
function joined(first: readonly PeerMessage[], second: readonly PeerMessage[]): readonly PeerMessage[] {
  if (first.length === 0) return second
  return second.length === 0 ? first : [...first, ...second]
}
