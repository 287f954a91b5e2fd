/** Deliberately broken storages that corrupt entries, snapshots or configurations. */

import type { Entry, HardState, LogIndex, StoredConfState, Term, WriteBatch } from 'quorate-raft'
import { type BrokenStorage, JournalStorage } from './journal-storage.ts'

/** Corrupts data as it is written. */
abstract class Corrupting extends JournalStorage {
  override append(batch: WriteBatch): void {
    const { entries, snapshot } = batch
    const corrupted =
      snapshot === null ? null : { ...snapshot, data: this.corrupt(snapshot.data) ?? new Uint8Array() }
    super.append({ ...batch, entries: entries.map((entry) => this.corruptEntry(entry)), snapshot: corrupted })
  }

  protected corruptEntry(entry: Entry): Entry {
    return entry.type === 'EntryNormal' && entry.data !== null
      ? { ...entry, data: this.corrupt(entry.data) }
      : entry
  }

  protected corrupt(data: Uint8Array): Uint8Array | null {
    return data
  }
}

class DecodesAsText extends Corrupting {
  protected override corrupt(data: Uint8Array): Uint8Array {
    return new TextEncoder().encode(new TextDecoder().decode(data))
  }
}

class EmptyBecomesNull extends Corrupting {
  protected override corrupt(data: Uint8Array): Uint8Array | null {
    return data.length === 0 ? null : data
  }
}

class NullBecomesEmpty extends Corrupting {
  protected override corruptEntry(entry: Entry): Entry {
    return entry.type === 'EntryNormal' && entry.data === null ? { ...entry, data: new Uint8Array() } : entry
  }
}

class StoresWholeBuffer extends Corrupting {
  protected override corrupt(data: Uint8Array): Uint8Array {
    return data.length === data.buffer.byteLength ? data : new Uint8Array(data.buffer)
  }
}

class StopsAtZero extends Corrupting {
  protected override corrupt(data: Uint8Array): Uint8Array {
    const end = data.indexOf(0)
    return end > 0 ? data.slice(0, end) : data
  }
}

class TruncatesLargeData extends Corrupting {
  protected override corrupt(data: Uint8Array): Uint8Array {
    return data.slice(0, 2 ** 20 - 1)
  }
}

class LosesContext extends Corrupting {
  protected override corruptEntry(entry: Entry): Entry {
    if (entry.type === 'EntryConfChange') return { ...entry, change: { ...entry.change, context: null } }
    return super.corruptEntry(entry)
  }
}

class LosesLeaveJoint extends Corrupting {
  protected override corruptEntry(entry: Entry): Entry {
    if (entry.type !== 'EntryConfChangeV2' || entry.change !== null) return entry
    return { ...entry, change: { version: 2, transition: 'auto', changes: [], context: null } }
  }
}

class LosesTransition extends Corrupting {
  protected override corruptEntry(entry: Entry): Entry {
    if (entry.type !== 'EntryConfChangeV2' || entry.change === null) return entry
    return { ...entry, change: { ...entry.change, transition: 'auto' } }
  }
}

class AddsColumn extends Corrupting {
  protected override corruptEntry(entry: Entry): Entry {
    return Object.assign({ rowid: entry.index }, entry)
  }
}

class TruncatesTerms extends JournalStorage {
  override term(index: LogIndex): Term | 'compacted' | 'unavailable' {
    const term = super.term(index)
    return typeof term === 'number' ? term >>> 0 : term
  }
}

class TruncatesCommit extends JournalStorage {
  override hardState(): HardState | null {
    const state = super.hardState()
    return state === null ? null : { ...state, commit: state.commit & 0x7fff_ffff }
  }
}

class TruncatesIds extends JournalStorage {
  override confState(): StoredConfState {
    const { confState, index } = super.confState()
    return { confState: { ...confState, voters: confState.voters.map((id) => id >>> 0) }, index }
  }
}

class LosesJointConfig extends JournalStorage {
  override confState(): StoredConfState {
    const { confState, index } = super.confState()
    return { confState: { ...confState, votersOutgoing: [], learnersNext: [], autoLeave: false }, index }
  }
}

class DefaultVoter extends JournalStorage {
  override confState(): StoredConfState {
    const { confState, index } = super.confState()
    return index === 0 ? { confState: { ...confState, voters: [1] }, index } : { confState, index }
  }
}

export const brokenContents: readonly BrokenStorage[] = [
  ['stores bytes as text', DecodesAsText, 'round-trips every byte value'],
  ['turns empty data into null', EmptyBecomesNull, 'distinguishes null data from empty data'],
  ['turns null data into empty data', NullBecomesEmpty, 'distinguishes null data from empty data'],
  [
    'stores the whole buffer behind a view',
    StoresWholeBuffer,
    'stores only the viewed range of a larger buffer',
  ],
  ['truncates data at a zero byte', StopsAtZero, 'round-trips every byte value'],
  ['truncates large data', TruncatesLargeData, 'round-trips 1 MiB entries'],
  ['loses the context of a configuration change', LosesContext, 'round-trips every entry variant'],
  ['alters a leave-joint entry', LosesLeaveJoint, 'round-trips every entry variant'],
  ['loses the transition of a configuration change', LosesTransition, 'round-trips every entry variant'],
  ['adds a property to entries', AddsColumn, 'round-trips every entry variant'],
  ['truncates terms to 32 bits', TruncatesTerms, 'round-trips indexes and terms near 281474976710656'],
  ['truncates the commit index to 31 bits', TruncatesCommit, 'round-trips indexes and terms near 2147483648'],
  ['truncates node ids to 32 bits', TruncatesIds, 'round-trips every configuration variant'],
  ['loses the joint part of a configuration', LosesJointConfig, 'round-trips every configuration variant'],
  ['has a voter when empty', DefaultVoter, 'has no members when empty'],
]
