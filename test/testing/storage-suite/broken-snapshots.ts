/** Deliberately broken storages that mishandle snapshots, configurations or compaction. */

import { deflateSync, inflateSync } from 'node:zlib'
import type { ConfState, Entry, LogIndex, Snapshot, StoredConfState, Term, WriteBatch } from 'quorate-raft'
import { sortPiecesAsText } from '../pieces.ts'
import { type BrokenStorage, JournalStorage } from './journal-storage.ts'

class DefaultSnapshot extends JournalStorage {
  override snapshot(): Snapshot {
    const found = super.snapshot()
    if (typeof found !== 'string') return found
    return { index: 0, term: 0, confState: super.confState().confState, data: new Uint8Array() }
  }
}

class NeverReady extends JournalStorage {
  override snapshot(): Snapshot | 'temporarily-unavailable' {
    return 'temporarily-unavailable'
  }
}

class KeepsLogAfterSnapshot extends JournalStorage {
  override append(batch: WriteBatch): void {
    const index = batch.snapshot?.index ?? Infinity
    const isInside = index < this.lastIndex() && index >= this.firstIndex() && batch.entries.length === 0
    const rest = isInside ? (this.entries(index + 1, this.lastIndex() + 1, Infinity) as readonly Entry[]) : []
    const term = batch.snapshot?.term ?? 1
    const kept = rest.map((entry) => Object.assign({}, entry, { term: Math.max(term, entry.term) }))
    super.append({ ...batch, entries: [...batch.entries, ...kept] })
  }
}

class SnapshotForgetsState extends JournalStorage {
  override append(batch: WriteBatch): void {
    super.append(batch.snapshot === null ? batch : { ...batch, hardState: null })
  }
}

class SnapshotForgetsEntries extends JournalStorage {
  override append(batch: WriteBatch): void {
    super.append(batch)
    const { snapshot, entries } = batch
    if (snapshot !== null && entries.length > 0)
      super.append({ hardState: null, entries: entries.slice(0, 1), snapshot: null, mustSync: true })
  }
}

class KeepsFirstConfState extends JournalStorage {
  #first: StoredConfState | null = null

  override confState(): StoredConfState {
    this.#first ??= super.confState().index > 0 ? super.confState() : null
    return this.#first ?? super.confState()
  }
}

class WrongConfStateIndex extends JournalStorage {
  override confState(): StoredConfState {
    return { confState: super.confState().confState, index: this.firstIndex() - 1 }
  }
}

class CompactsOnCreate extends JournalStorage {
  override createSnapshot(index: LogIndex, confState: ConfState, data: Uint8Array): Snapshot {
    const snapshot = super.createSnapshot(index, confState, data)
    super.compact(index)
    return snapshot
  }
}

class SnapshotUsesCurrentTerm extends JournalStorage {
  override createSnapshot(index: LogIndex, confState: ConfState, data: Uint8Array): Snapshot {
    return { ...super.createSnapshot(index, confState, data), term: this.hardState()?.term ?? 0 }
  }
}

class RejectsLastIndex extends JournalStorage {
  override createSnapshot(index: LogIndex, confState: ConfState, data: Uint8Array): Snapshot {
    if (index >= this.lastIndex()) throw new Error('no entry follows the snapshot')
    return super.createSnapshot(index, confState, data)
  }
}

class CreatesOlderSnapshot extends JournalStorage {
  #last: Snapshot | null = null

  override append(batch: WriteBatch): void {
    super.append(batch)
    if (batch.snapshot !== null) this.#last = null
  }

  override createSnapshot(index: LogIndex, confState: ConfState, data: Uint8Array): Snapshot {
    if (index > this.lastIndex()) return super.createSnapshot(index, confState, data)
    this.#last = { index, term: 1, confState, data }
    this.#last = super.createSnapshot(index, confState, data)
    return this.#last
  }

  override snapshot(): Snapshot | 'temporarily-unavailable' {
    return this.#last ?? super.snapshot()
  }
}

class SnapshotsPastEnd extends JournalStorage {
  override createSnapshot(index: LogIndex, confState: ConfState, data: Uint8Array): Snapshot {
    if (index <= this.lastIndex()) return super.createSnapshot(index, confState, data)
    const snapshot = { index, term: 9, confState, data }
    super.append({ hardState: null, entries: [], snapshot, mustSync: true })
    return snapshot
  }
}

class ReturnsRejectedSnapshot extends JournalStorage {
  #older: Snapshot | null = null

  override append(batch: WriteBatch): void {
    try {
      super.append(batch)
      if (batch.snapshot !== null) this.#older = null
    } catch (error) {
      this.#older = batch.snapshot
      throw error
    }
  }

  override snapshot(): Snapshot | 'temporarily-unavailable' {
    return this.#older ?? super.snapshot()
  }
}

class IgnoresSaveConfState extends JournalStorage {
  override saveConfState(_confState: ConfState, _index: LogIndex): void {}
}

class KeepsSavedConfState extends JournalStorage {
  #saved: StoredConfState | null = null

  override saveConfState(confState: ConfState, index: LogIndex): void {
    super.saveConfState(confState, index)
    this.#saved = { confState, index }
  }

  override confState(): StoredConfState {
    return this.#saved ?? super.confState()
  }
}

class PrefersSnapshotConfState extends JournalStorage {
  #hasCreatedSnapshot = false

  override createSnapshot(index: LogIndex, confState: ConfState, data: Uint8Array): Snapshot {
    this.#hasCreatedSnapshot = true
    return super.createSnapshot(index, confState, data)
  }

  override confState(): StoredConfState {
    const snapshot = this.snapshot()
    if (!this.#hasCreatedSnapshot || typeof snapshot === 'string') return super.confState()
    return { confState: snapshot.confState, index: snapshot.index }
  }
}

class CompactionLosesConfState extends JournalStorage {
  #saved = true

  override compact(index: LogIndex): void {
    super.compact(index)
    this.#saved = false
  }

  override confState(): StoredConfState {
    const snapshot = this.snapshot()
    if (this.#saved || typeof snapshot === 'string') return super.confState()
    return { confState: snapshot.confState, index: snapshot.index }
  }
}

class CompactsTooLittle extends JournalStorage {
  override compact(index: LogIndex): void {
    super.compact(index - 1)
  }
}

class CompactsNothing extends JournalStorage {
  override compact(_index: LogIndex): void {}
}

class CompactsBeyondSnapshot extends JournalStorage {
  #claimed: Snapshot | 'temporarily-unavailable' | null = null

  override snapshot(): Snapshot | 'temporarily-unavailable' {
    return this.#claimed ?? super.snapshot()
  }

  override compact(index: LogIndex): void {
    const snapshot = this.snapshot()
    if (typeof snapshot !== 'string' && index > snapshot.index && index <= (this.hardState()?.commit ?? 0)) {
      this.#claimed = snapshot
      super.createSnapshot(index, snapshot.confState, snapshot.data)
    }
    super.compact(index)
  }
}

class FullCompactionLosesTerm extends JournalStorage {
  #isEmpty = false

  override compact(index: LogIndex): void {
    super.compact(index)
    this.#isEmpty = this.lastIndex() < this.firstIndex()
  }

  override append(batch: WriteBatch): void {
    super.append(batch)
    if (batch.entries.length > 0 || batch.snapshot !== null) this.#isEmpty = false
  }

  override term(index: LogIndex): Term | 'compacted' | 'unavailable' {
    return this.#isEmpty && index === this.lastIndex() ? 'compacted' : super.term(index)
  }
}

class RefusesStaleCompaction extends JournalStorage {
  override compact(index: LogIndex): void {
    if (index < this.firstIndex()) throw new Error(`Index ${index} is already compacted`)
    super.compact(index)
  }
}

class CompactionGoesBack extends JournalStorage {
  #back = 0

  override compact(index: LogIndex): void {
    if (index < this.firstIndex() - 1) this.#back = 1
    super.compact(index)
  }

  override firstIndex(): LogIndex {
    return super.firstIndex() - this.#back
  }
}

/** Lets a subclass alter the data of a snapshot as it is read. */
abstract class ReadsData extends JournalStorage {
  override snapshot(): Snapshot | 'temporarily-unavailable' {
    const snapshot = super.snapshot()
    return typeof snapshot === 'string' ? snapshot : { ...snapshot, data: this.read(snapshot.data) }
  }

  protected abstract read(data: Uint8Array): Uint8Array
}

function sortsPieces(size: number): new () => JournalStorage {
  return class extends ReadsData {
    protected read(data: Uint8Array): Uint8Array {
      return sortPiecesAsText(data, size)
    }
  }
}

class SortsCompressedPieces extends ReadsData {
  protected read(data: Uint8Array): Uint8Array {
    return inflateSync(sortPiecesAsText(deflateSync(data, { level: 1 })))
  }
}

function reusesBuffer(allocate: (size: number) => Uint8Array): new () => JournalStorage {
  return class extends ReadsData {
    #buffer: Uint8Array | undefined

    protected read(data: Uint8Array): Uint8Array {
      this.#buffer ??= allocate(2 ** 20)
      this.#buffer.set(data)
      return this.#buffer.subarray(0, data.length)
    }
  }
}

class TruncatesCreatedSnapshot extends JournalStorage {
  override createSnapshot(index: LogIndex, confState: ConfState, data: Uint8Array): Snapshot {
    return super.createSnapshot(index, confState, data.subarray(0, 65_535))
  }
}

const largeSnapshot = 'round-trips empty, binary and 1 MiB snapshot data'
const earlierValues = 'does not mutate values that it returned earlier'

export const brokenSnapshots: readonly BrokenStorage[] = [
  ['has a snapshot when empty', DefaultSnapshot, 'has no snapshot when empty'],
  [
    'never returns a snapshot',
    NeverReady,
    'createSnapshot stores and returns a snapshot with the term of its last entry',
  ],
  [
    'keeps entries after an installed snapshot',
    KeepsLogAfterSnapshot,
    'discards the whole log when installing a snapshot inside it',
  ],
  [
    'drops a hard state written with a snapshot',
    SnapshotForgetsState,
    'stores a snapshot and a hard state from one batch',
  ],
  [
    'drops entries written with a snapshot',
    SnapshotForgetsEntries,
    'stores a snapshot and entries from one batch',
  ],
  ['never updates the configuration', KeepsFirstConfState, 'round-trips every configuration variant'],
  [
    'returns the wrong configuration index',
    WrongConfStateIndex,
    'replaces a saved configuration when a newer snapshot is created',
  ],
  ['compacts in createSnapshot', CompactsOnCreate, 'createSnapshot does not change the log'],
  [
    'gives a snapshot the current term',
    SnapshotUsesCurrentTerm,
    'createSnapshot stores and returns a snapshot with the term of its last entry',
  ],
  ['cannot snapshot the last index', RejectsLastIndex, 'createSnapshot accepts the last index'],
  [
    'lets createSnapshot replace a newer snapshot',
    CreatesOlderSnapshot,
    'createSnapshot does not replace a newer snapshot',
  ],
  [
    'creates a snapshot past the last index',
    SnapshotsPastEnd,
    'createSnapshot has no effect past the last index',
  ],
  [
    'returns a rejected snapshot',
    ReturnsRejectedSnapshot,
    'does not install a snapshot older than the current one',
  ],
  ['ignores saveConfState', IgnoresSaveConfState, 'returns the configuration saved by saveConfState'],
  [
    'never replaces a saved configuration',
    KeepsSavedConfState,
    'replaces a saved configuration when a newer snapshot is installed',
  ],
  [
    'prefers the configuration of an older snapshot',
    PrefersSnapshotConfState,
    'keeps a saved configuration when an older snapshot is created',
  ],
  [
    'loses a saved configuration on compaction',
    CompactionLosesConfState,
    'keeps a saved configuration across appends and compaction',
  ],
  ['compacts one entry too few', CompactsTooLittle, 'compact removes a prefix of the log and nothing else'],
  ['ignores compact', CompactsNothing, 'compact removes a prefix of the log and nothing else'],
  ['compacts past the snapshot', CompactsBeyondSnapshot, 'compact does not remove entries past the snapshot'],
  [
    'loses the last term of a fully compacted log',
    FullCompactionLosesTerm,
    'appends after the whole log is compacted',
  ],
  [
    'throws for an index that is already compacted',
    RefusesStaleCompaction,
    'compact has no effect on an already compacted index',
  ],
  [
    'moves the compaction point backward',
    CompactionGoesBack,
    'compact has no effect on an already compacted index',
  ],
  ...[60_000, 2 ** 16].map((size): BrokenStorage => [
    `sorts the ${size}-byte pieces of a snapshot as text`,
    sortsPieces(size),
    largeSnapshot,
  ]),
  ['sorts the pieces of a compressed snapshot as text', SortsCompressedPieces, largeSnapshot],
  ['reads every snapshot into one Uint8Array', reusesBuffer((size) => new Uint8Array(size)), earlierValues],
  ['reads every snapshot into one Buffer', reusesBuffer((size) => Buffer.alloc(size)), earlierValues],
  [
    'keeps 64 KiB of a created snapshot',
    TruncatesCreatedSnapshot,
    'keeps a created snapshot across a restart, without a later batch',
  ],
]
