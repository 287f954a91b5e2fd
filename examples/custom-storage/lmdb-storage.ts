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

/** The part of LMDB's API used here. Its own declarations do not compile without `skipLibCheck`. */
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

// Fixed keys. Log entries use `['entry', index]`, which sorts by index.
const keys = {
  metadata: ['metadata'],
  hardState: ['hardState'],
  snapshot: ['snapshot'],
  /** Index and term of the last compacted entry. */
  compacted: ['compacted'],
  /** The configuration from `saveConfState`, encoded as a snapshot without data. */
  confState: ['confState'],
} as const

/** Stores a node's log in LMDB, one transaction per write. A MemStorage mirror validates writes and serves reads. */
export class LmdbStorage implements Storage {
  readonly #db: Database
  readonly #memory: MemStorage
  #failure: Error | null = null

  private constructor(db: Database) {
    this.#db = db
    this.#memory = load(db)
  }

  /**
   * Opens the log, creating `directory` if needed.
   * @param noSync - skips fsync; for tests only
   */
  static open(directory: string, noSync = false): LmdbStorage {
    const options = {
      path: directory,
      // Otherwise LMDB treats a path with a dot as a file name.
      noSubdir: false,
      encoding: 'binary',
      // A commit must not complete before its sync does.
      overlappingSync: false,
      noSync,
    }
    return new LmdbStorage(open(options))
  }

  async close(): Promise<void> {
    await this.#db.close()
  }

  metadata(): Uint8Array | null {
    return this.#mirror().metadata()
  }

  saveMetadata(data: Uint8Array): void {
    this.#mirror().saveMetadata(data)
    this.#write(() => {
      this.#db.putSync(keys.metadata, data)
    })
  }

  hardState(): HardState | null {
    return this.#mirror().hardState()
  }

  confState(): StoredConfState {
    return this.#mirror().confState()
  }

  firstIndex(): LogIndex {
    return this.#mirror().firstIndex()
  }

  lastIndex(): LogIndex {
    return this.#mirror().lastIndex()
  }

  term(index: LogIndex): Term | 'compacted' | 'unavailable' {
    return this.#mirror().term(index)
  }

  entries(lo: LogIndex, hi: LogIndex, maxSize: ByteCount): readonly Entry[] | 'compacted' | 'unavailable' {
    return this.#mirror().entries(lo, hi, maxSize)
  }

  snapshot(): Snapshot | 'temporarily-unavailable' {
    return this.#mirror().snapshot()
  }

  append(batch: WriteBatch): void {
    const memory = this.#mirror()
    const previousLastIndex = memory.lastIndex()
    // Throws on an invalid batch, before anything has changed.
    memory.append(batch)
    this.#write(() => {
      const { hardState, entries, snapshot } = batch
      if (snapshot !== null) this.#putSnapshot(snapshot, previousLastIndex)
      // Skip entries that are already compacted.
      const kept = entries.filter(({ index }) => index >= memory.firstIndex())
      for (const entry of kept) this.#db.putSync(['entry', entry.index], encodeEntry(entry))
      if (kept.length > 0) this.#removeEntries(memory.lastIndex() + 1, previousLastIndex)
      if (hardState !== null) this.#db.putSync(keys.hardState, encodeHardState(hardState))
    })
  }

  createSnapshot(index: LogIndex, confState: ConfState, data: Uint8Array): Snapshot {
    const snapshot = this.#mirror().createSnapshot(index, confState, data)
    this.#write(() => {
      this.#db.putSync(keys.snapshot, encodeSnapshot(snapshot))
    })
    return snapshot
  }

  saveConfState(confState: ConfState, index: LogIndex): void {
    this.#mirror().saveConfState(confState, index)
    this.#write(() => {
      this.#db.putSync(keys.confState, encodeSnapshot({ index, term: 0, confState, data: new Uint8Array() }))
    })
  }

  compact(index: LogIndex): void {
    const memory = this.#mirror()
    const first = memory.firstIndex()
    memory.compact(index)
    this.#write(() => {
      this.#removeEntries(first, index)
      this.#putCompacted(index, memory.term(index) as Term)
    })
  }

  #mirror(): MemStorage {
    if (this.#failure !== null) throw this.#failure
    return this.#memory
  }

  /** Runs `action` as one durable transaction. */
  #write(action: () => void): void {
    try {
      this.#db.transactionSync(action)
    } catch (error) {
      // The mirror is now ahead of the disk, so every later call must fail.
      this.#failure = new Error('LMDB write failed', { cause: error })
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

  /** Removes the entries from `first` to `last`, inclusive. */
  #removeEntries(first: LogIndex, last: LogIndex): void {
    // Collect the keys first, to avoid deleting under an open cursor.
    const entryKeys = [...this.#db.getKeys({ start: ['entry', first], end: ['entry', last + 1] })]
    for (const key of entryKeys) this.#db.removeSync(key)
  }
}

/** Rebuilds the mirror from the database. */
function load(db: Database): MemStorage {
  const memory = new MemStorage()
  const snapshot = readValue(db, keys.snapshot, decodeSnapshot)
  const compacted = readValue(db, keys.compacted, decodeEntry)
  // The log can start before the snapshot index. Restore the compaction point first, and the snapshot last.
  if (snapshot !== null && compacted !== null)
    memory.append(writeBatch({ snapshot: { ...snapshot, index: compacted.index, term: compacted.term } }))
  memory.append(
    writeBatch({ entries: readEntries(db), hardState: readValue(db, keys.hardState, decodeHardState) }),
  )
  if (snapshot !== null && snapshot.index > (compacted?.index ?? 0))
    memory.createSnapshot(snapshot.index, snapshot.confState, snapshot.data)
  const saved = readValue(db, keys.confState, decodeSnapshot)
  if (saved !== null) memory.saveConfState(saved.confState, saved.index)
  const metadata = db.get(keys.metadata)
  if (metadata !== undefined) memory.saveMetadata(metadata)
  return memory
}

function readEntries(db: Database): readonly Entry[] {
  const range = db.getRange({ start: ['entry', 0], end: ['entry', Infinity] })
  // Copy the bytes: LMDB may reuse its buffers, and decoded payloads are views into their input.
  return [...range].map(({ value }) => decodeEntry(new Uint8Array(value)))
}

function readValue<T>(db: Database, key: Key, decode: (bytes: Uint8Array) => T): T | null {
  const bytes = db.get(key)
  return bytes === undefined ? null : decode(new Uint8Array(bytes))
}

function writeBatch(parts: Partial<WriteBatch>): WriteBatch {
  return { hardState: null, entries: [], snapshot: null, mustSync: true, ...parts }
}
