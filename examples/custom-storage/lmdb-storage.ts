/**
 * A storage of your own, over LMDB: the engine makes each batch durable as one transaction, and what the core reads all the time is kept in
 * memory, by MemStorage. That also knows the rules of what may be written, so that they need not be written down here again.
 */

import { createRequire } from 'node:module'
import {
  type ByteCount,
  type ConfState,
  type Entry,
  type HardState,
  type LogIndex,
  MemStorage,
  type Snapshot,
  type Storage,
  type StoredConfState,
  type Term,
  type WriteBatch,
} from 'quorate'
import {
  decodeEntry,
  decodeHardState,
  decodeSnapshot,
  encodeEntry,
  encodeHardState,
  encodeSnapshot,
} from 'quorate/codec'

type Key = readonly (string | number)[]

/** As much of LMDB as is used here. Its own declarations do not compile with `skipLibCheck` off. */
interface Database {
  get(key: Key): Uint8Array | undefined
  getKeys(range: { readonly start: Key; readonly end: Key }): Iterable<Key>
  getRange(range: { readonly start: Key; readonly end: Key }): Iterable<{ readonly value: Uint8Array }>
  putSync(key: Key, value: Uint8Array): unknown
  removeSync(key: Key): unknown
  transactionSync(action: () => void): void
  close(): Promise<void>
}

const { open } = createRequire(import.meta.url)('lmdb') as { open: (options: object) => Database }

// Entries are `['entry', index]`, and so in order. The rest is one value each.
const keys = {
  hardState: ['hardState'],
  snapshot: ['snapshot'],
  /** The entry before the first one: its index and term. */
  compacted: ['compacted'],
  /** A membership that was saved by itself, in the form of a snapshot without data. */
  confState: ['confState'],
} as const

const nothing = new Uint8Array()

/** The log of one node, in a folder of its own. For RawNode and for RaftNode alike. */
export class LmdbStorage implements Storage {
  readonly #db: Database
  readonly #memory: MemStorage
  #failure: Error | null = null

  private constructor(db: Database) {
    this.#db = db
    this.#memory = load(db)
  }

  /**
   * Opens the log in `directory`, which is made if it is not there.
   * @param noSync - for tests, which cannot cut the power: nothing that is written need survive that
   */
  static open(directory: string, noSync = false): LmdbStorage {
    const options = {
      path: directory,
      // Else a folder with a dot in its name is taken for a file.
      noSubdir: false,
      encoding: 'binary',
      // Syncs are not to overlap with what comes next: what is answered is on the disk.
      overlappingSync: false,
      noSync,
    }
    return new LmdbStorage(open(options))
  }

  /** Lets the folder go. */
  async close(): Promise<void> {
    await this.#db.close()
  }

  hardState(): HardState | null {
    return this.#read().hardState()
  }

  confState(): StoredConfState {
    return this.#read().confState()
  }

  firstIndex(): LogIndex {
    return this.#read().firstIndex()
  }

  lastIndex(): LogIndex {
    return this.#read().lastIndex()
  }

  term(index: LogIndex): Term | 'compacted' | 'unavailable' {
    return this.#read().term(index)
  }

  entries(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): readonly Entry[] | 'compacted' | 'unavailable' {
    return this.#read().entries(lo, hi, maxSize)
  }

  snapshot(): Snapshot | 'temporarily-unavailable' {
    return this.#read().snapshot()
  }

  append(batch: WriteBatch): void {
    const memory = this.#read()
    const before = memory.lastIndex()
    // If it does not fit, this throws, and nothing has changed.
    memory.append(batch)
    this.#write(() => {
      const { hardState, entries, snapshot } = batch
      if (snapshot !== null) this.#putSnapshot(snapshot, before)
      // What has been compacted meanwhile is not stored again.
      const kept = entries.filter(({ index }) => index >= memory.firstIndex())
      for (const entry of kept) this.#db.putSync(['entry', entry.index], encodeEntry(entry))
      if (kept.length > 0) this.#removeEntries(memory.lastIndex() + 1, before)
      if (hardState !== null) this.#db.putSync(keys.hardState, encodeHardState(hardState))
    })
  }

  createSnapshot(index: LogIndex, confState: ConfState, data: Uint8Array): Snapshot {
    const snapshot = this.#read().createSnapshot(index, confState, data)
    this.#write(() => {
      this.#db.putSync(keys.snapshot, encodeSnapshot(snapshot))
    })
    return snapshot
  }

  saveConfState(confState: ConfState, index: LogIndex): void {
    this.#read().saveConfState(confState, index)
    this.#write(() => {
      this.#db.putSync(keys.confState, encodeSnapshot({ index, term: 0, confState, data: nothing }))
    })
  }

  compact(index: LogIndex): void {
    const memory = this.#read()
    const first = memory.firstIndex()
    memory.compact(index)
    this.#write(() => {
      this.#removeEntries(first, index)
      this.#putCompacted(index, memory.term(index) as Term)
    })
  }

  #read(): MemStorage {
    if (this.#failure !== null) throw this.#failure
    return this.#memory
  }

  /** One transaction: all of it, durable, or nothing. */
  #write(put: () => void): void {
    try {
      this.#db.transactionSync(put)
    } catch (error) {
      // What the disk has now nobody knows, and memory is ahead of it. That is the end: the node stops, and starts anew from what is there.
      this.#failure = new Error('LMDB has failed to write', { cause: error })
      throw this.#failure
    }
  }

  #putSnapshot(snapshot: Snapshot, lastIndex: LogIndex): void {
    this.#removeEntries(0, lastIndex)
    this.#db.putSync(keys.snapshot, encodeSnapshot(snapshot))
    this.#db.removeSync(keys.confState)
    this.#putCompacted(snapshot.index, snapshot.term)
  }

  #putCompacted(index: LogIndex, term: Term): void {
    this.#db.putSync(keys.compacted, encodeEntry({ type: 'EntryNormal', index, term, data: null }))
  }

  /** Those from `first` to `last`. */
  #removeEntries(first: LogIndex, last: LogIndex): void {
    // A list, since what is walked through must not change under the feet.
    const gone = [...this.#db.getKeys({ start: ['entry', first], end: ['entry', last + 1] })]
    for (const key of gone) this.#db.removeSync(key)
  }
}

/** What a folder holds, by the calls that make it in memory. */
function load(db: Database): MemStorage {
  const memory = new MemStorage()
  const snapshot = stored(db, keys.snapshot, decodeSnapshot)
  const compacted = stored(db, keys.compacted, decodeEntry)
  // A snapshot may be of an entry that is still in the log; what was compacted is then told apart from it.
  if (snapshot !== null && compacted !== null)
    memory.append(batchOf({ snapshot: { ...snapshot, index: compacted.index, term: compacted.term } }))
  memory.append(
    batchOf({ entries: storedEntries(db), hardState: stored(db, keys.hardState, decodeHardState) }),
  )
  if (snapshot !== null && snapshot.index > (compacted?.index ?? 0))
    memory.createSnapshot(snapshot.index, snapshot.confState, snapshot.data)
  const saved = stored(db, keys.confState, decodeSnapshot)
  if (saved !== null) memory.saveConfState(saved.confState, saved.index)
  return memory
}

function storedEntries(db: Database): readonly Entry[] {
  const range = db.getRange({ start: ['entry', 0], end: ['entry', Infinity] })
  // A copy: the bytes of LMDB are not ours to keep, and payloads are views of what is decoded.
  return [...range].map(({ value }) => decodeEntry(new Uint8Array(value)))
}

function stored<T>(db: Database, key: Key, decode: (bytes: Uint8Array) => T): T | null {
  const bytes = db.get(key)
  return bytes === undefined ? null : decode(new Uint8Array(bytes))
}

function batchOf(parts: Partial<WriteBatch>): WriteBatch {
  return { hardState: null, entries: [], snapshot: null, mustSync: true, ...parts }
}
