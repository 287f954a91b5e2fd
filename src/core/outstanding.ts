/**
 * The Ready that is out, and what its `advance` has to tell the node. Noted when it was made, since its arrays have been in other
 * hands then; and in one object for all of them, filled anew for each.
 */

import { payloadsSize } from './entry-size.ts'
import { lastOf, none } from './list-parts.ts'
import type { PeerMessage } from './messages.ts'
import type { Ready } from './ready.ts'
import type { ByteCount, EntryId, LogIndex, Term } from './types.ts'
import type { StoredTerm } from './write-check.ts'

/** One Ready at a time, without asynchronous writes. */
export class Outstanding {
  /** `null` while none is out. */
  ready: Ready | null = null
  /** What this node says to itself once it is written. */
  toSelf: readonly PeerMessage[] = none
  /** Up to where it may count itself as leader then, if its log has grown; else 0. */
  match: LogIndex = 0
  /** The term it was made in. */
  term: Term = 0
  /** The last entry that is durable then; `null` if no more are than before. */
  lastEntry: EntryId | null = null
  /** What storage held at its index before; `null` if no entry is to be written. */
  overwritten: StoredTerm | null = null
  /** The last entry that is handed out to be applied, 0 for none; and what a leader counts less then. */
  applied: LogIndex = 0
  payload: ByteCount = 0

  /** This one is out now. */
  give(ready: Ready, isLeader: boolean): void {
    const { committedEntries } = ready
    this.ready = ready
    this.applied = lastOf(committedEntries)?.index ?? 0
    this.payload = isLeader ? payloadsSize(committedEntries) : 0
  }

  /** None is out any more, and what it held may be let go. */
  clear(): void {
    this.ready = null
    this.toSelf = none
    this.lastEntry = null
  }
}
