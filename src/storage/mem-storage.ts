/**
 * A storage in memory, for tests, examples and simulations: what it holds is as durable as the process.
 */

import { canonicalConfState, emptyConfState } from '../core/conf-state.ts'
import { assertValid } from '../core/errors.ts'
import { EntryList } from '../core/entry-list.ts'
import type { Compacted, StoredConfState, Unavailable } from '../core/log/log-reader.ts'
import type {
  ByteCount,
  ConfState,
  Entry,
  EntryId,
  HardState,
  LogIndex,
  Snapshot,
  Term,
} from '../core/types.ts'
import { checkIndex, checkMaxSize, type InitialMembership, flawOf, membersFlaw } from './check-argument.ts'
import {
  checkCompact,
  checkConfState,
  checkOwnSnapshot,
  withFittingBatch,
  type Outline,
} from './check-fit.ts'
import type { Storage, WriteBatch } from './storage.ts'

/** Slots for entries that are kept when there are fewer: as many as most services have between two snapshots. */
const mostKept = 16_384

/** What is held. */
class Held implements Outline {
  hardState: HardState | null = null
  snapshot: Snapshot | null = null
  /** A membership that was saved by itself; `null` if none was. */
  confState: StoredConfState | null = null
  /** The entry before the first one that is held. */
  compacted: EntryId = { index: 0, term: 0 }
  readonly entries = new EntryList(1, mostKept)

  get lastIndex(): LogIndex {
    return this.entries.next - 1
  }

  term(index: LogIndex): Term | Compacted | Unavailable {
    if (index > this.compacted.index) return this.entries.at(index)?.term ?? 'unavailable'
    return index === this.compacted.index ? this.compacted.term : 'compacted'
  }
}

/** The log of one node, in an array. */
export class MemStorage implements Storage {
  readonly #held = new Held()

  /**
   * The storage of a first member of a new group. It begins with a snapshot of the membership at index 1, so that whoever
   * joins later, with an empty storage, is sent that and never believes to be alone.
   */
  static bootstrap(members: InitialMembership): MemStorage {
    const storage = new MemStorage()
    const flaw = flawOf(() => membersFlaw(members))
    assertValid(flaw, 'proper first members', 'List each node once, with an id >= 1', members)
    const { voters, learners = [] } = members
    const confState = { ...emptyConfState, voters, learners }
    storage.append({
      hardState: null,
      entries: [],
      snapshot: { index: 1, term: 1, confState: canonicalConfState(confState), data: new Uint8Array() },
      mustSync: true,
    })
    return storage
  }

  hardState(): HardState | null {
    return this.#held.hardState
  }

  confState(): StoredConfState {
    const { snapshot, confState: saved } = this.#held
    const { confState, index } = snapshot ?? { confState: emptyConfState, index: 0 }
    return saved !== null && saved.index > index ? saved : { confState, index }
  }

  firstIndex(): LogIndex {
    return this.#held.compacted.index + 1
  }

  lastIndex(): LogIndex {
    return this.#held.lastIndex
  }

  term(index: LogIndex): Term | Compacted | Unavailable {
    checkIndex('index', index)
    return this.#held.term(index)
  }

  entries(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): readonly Entry[] | Compacted | Unavailable {
    checkIndex('lo', lo)
    checkIndex('hi', hi)
    checkMaxSize(maxSize)
    const { compacted, entries } = this.#held
    if (lo <= compacted.index) return 'compacted'
    if (hi > entries.next) return 'unavailable'
    return entries.slice(lo, hi, maxSize)
  }

  snapshot(): Snapshot | 'temporarily-unavailable' {
    return this.#held.snapshot ?? 'temporarily-unavailable'
  }

  /** @throws UsageError if entries leave a gap or fall in term, or the snapshot is no newer than the stored one; nothing has changed then */
  append(batch: WriteBatch): void {
    withFittingBatch(this.#held, batch, write)
  }

  /** @throws UsageError if `index` is not stored, or not beyond the last snapshot, or `confState` is no proper one */
  createSnapshot(index: LogIndex, confState: ConfState, data: Uint8Array): Snapshot {
    const term = checkOwnSnapshot(this.#held, index, confState, data)
    const snapshot = { index, term, confState: canonicalConfState(confState), data }
    this.#held.snapshot = snapshot
    return snapshot
  }

  /** @throws UsageError if `index` is not stored, or `confState` is no proper one */
  saveConfState(confState: ConfState, index: LogIndex): void {
    checkConfState(this.#held, confState, index)
    this.#held.confState = { confState: canonicalConfState(confState), index }
  }

  /** @throws UsageError if `index` is compacted already, or no snapshot stands in for it */
  compact(index: LogIndex): void {
    const term = checkCompact(this.#held, index)
    this.#held.entries.dropBefore(index + 1)
    this.#held.compacted = { index, term }
  }
}

function write(
  held: Held,
  hardState: HardState | null,
  entries: readonly Entry[],
  snapshot: Snapshot | null,
): void {
  if (snapshot !== null) install(held, snapshot)
  if (entries.length > 0) replaceTail(held, entries)
  if (hardState !== null) held.hardState = hardState
}

function install(held: Held, snapshot: Snapshot): void {
  const { index, term } = snapshot
  held.snapshot = snapshot
  held.confState = null
  held.compacted = { index, term }
  held.entries.restartAt(index + 1)
}

function replaceTail({ compacted, entries: own }: Held, entries: readonly Entry[]): void {
  const first = (entries[0] as Entry).index
  // A late write may begin before what has been compacted since: that part of it is in the snapshot.
  const skipped = Math.max(0, compacted.index + 1 - first)
  if (skipped >= entries.length) return
  own.cutOff(first + skipped)
  for (let i = skipped; i < entries.length; i++) own.push(entries[i] as Entry)
}
