/**
 * With asynchronous writes: what is said to be durable, looked at before it is believed. Answers may overtake each other, and a
 * mistake in the code around a node may deliver one before its write is done.
 */

import { ReadyMisuseError } from './errors.ts'
import type { HandedOut } from './handed-out.ts'
import type { MsgAppResp, MsgStorageAppendResp, MsgVoteResp } from './messages.ts'
import type { Raft } from './raft/state.ts'
import type { LogIndex, Snapshot } from './types.ts'
import { notWritten, type WriteCheck } from './write-check.ts'

const whenDone = [
  'A response of MsgStorageAppend was stepped',
  'Write what MsgStorageAppend holds first, durably',
] as const

/** Compares what one node is told of its writes with its storage. */
export class AnswerCheck {
  readonly #raft: Raft
  readonly #storage: WriteCheck
  readonly #handedOut: HandedOut
  /** Up to where storage is known to hold what is committed. */
  #writtenCommit: LogIndex

  constructor(raft: Raft, storage: WriteCheck, handedOut: HandedOut) {
    this.#raft = raft
    this.#storage = storage
    this.#handedOut = handedOut
    this.#writtenCommit = raft.log.committed
  }

  /**
   * A write is said to be durable: does storage hold it, as far as it still counts?
   * @returns the snapshot in it, if it is installed: of one that another has taken the place of that need not be so yet
   */
  checkAppended({ term, lastEntry, snapshot, commit }: MsgStorageAppendResp): Snapshot | null {
    const { log } = this.#raft
    if (this.#raft.options.etcdCompat) return snapshot
    const counts =
      lastEntry !== null && term === this.#raft.term && log.unstable.term(lastEntry.index) === lastEntry.term
    if (counts && !this.#storage.holdsEntry(lastEntry, null))
      throw notWritten(`the entries up to index ${lastEntry.index}`, whenDone)
    const { barrier } = log
    if (barrier !== null && commit >= barrier && (this.#storage.storedHardState()?.commit ?? 0) < barrier)
      throw notWritten(`the hard state of commit index ${barrier}`, whenDone)
    if (snapshot === null) return null
    const { index } = snapshot
    const { snapshots } = this.#handedOut
    if (index > log.applied && !snapshots.includes(index))
      throw new ReadyMisuseError(
        `The snapshot at index ${index} was not handed out to be written`,
        'Step the responses as they are',
      )
    if (!this.#storage.holdsSnapshot(index, snapshots)) {
      if (log.unstable.snapshot?.index !== index) return null
      throw notWritten(`the snapshot at index ${index}`, whenDone)
    }
    this.#handedOut.snapshotWritten(index)
    return snapshot
  }

  /**
   * Up to where storage holds what is committed, when a write is said to have told it of `said`. An answer that has come before its
   * write would put a membership change in force that a power cut takes back (ADR 0004).
   */
  writtenCommit(said: LogIndex): LogIndex {
    if (this.#raft.options.etcdCompat) return said
    if (said > this.#writtenCommit) {
      const stored = this.#storage.storedHardState()?.commit ?? 0
      this.#writtenCommit = Math.max(this.#writtenCommit, Math.min(said, stored))
    }
    return this.#writtenCommit
  }

  /** What this node says to itself once it is durable: is it? */
  checkOwnAnswer(m: MsgAppResp | MsgVoteResp): void {
    const { term } = this.#raft
    if (m.term !== term || m.reject || this.#raft.options.etcdCompat) return
    if (m.type === 'MsgAppResp') {
      const held = this.#raft.log.term(m.match)
      if (typeof held === 'number' && !this.#storage.holdsEntry({ index: m.match, term: held }, null))
        throw notWritten(`the entries up to index ${m.match}`, whenDone)
    } else if ((this.#storage.storedHardState()?.term ?? 0) < m.term)
      throw notWritten(`the hard state of term ${m.term}`, whenDone)
  }
}
