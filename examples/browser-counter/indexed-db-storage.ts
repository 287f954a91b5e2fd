import {
  type AsyncStorage,
  type ConfState,
  type Entry,
  MemStorage,
  type Snapshot,
  type WriteBatch,
} from 'quorate-raft'
import { decodeEntry, decodeSnapshot, encodeEntry, encodeSnapshot } from 'quorate-raft/codec'

/** Returns everything but the entries. Each write stores it again, which suits only small snapshots. */
function stateOf(log: MemStorage) {
  const index = log.firstIndex() - 1
  const snapshot = log.snapshot()
  return {
    compacted: { index, term: log.term(index) as number },
    lastIndex: log.lastIndex(),
    hardState: log.hardState(),
    configuration: log.confState(),
    snapshot: snapshot === 'temporarily-unavailable' ? null : encodeSnapshot(snapshot),
    metadata: log.metadata(),
  }
}

type State = ReturnType<typeof stateOf>

function load(log: MemStorage, state: State, entries: readonly Entry[]): void {
  const { compacted, hardState, configuration, metadata } = state
  const snapshot = state.snapshot === null ? null : decodeSnapshot(state.snapshot)
  // The log may start before its snapshot. A placeholder sets that start, and `createSnapshot` replaces it.
  const start = snapshot !== null && compacted.index > 0 ? { ...snapshot, ...compacted } : null
  log.append({ snapshot: start, entries, hardState, mustSync: true })
  if (snapshot !== null && snapshot.index > compacted.index)
    log.createSnapshot(snapshot.index, snapshot.confState, snapshot.data)
  if (configuration.index > log.confState().index)
    log.saveConfState(configuration.confState, configuration.index)
  if (metadata !== null) log.saveMetadata(metadata)
}

function resultOf<T>(request: IDBRequest): Promise<T> {
  return new Promise((resolve, reject) => {
    request.addEventListener('success', () => resolve(request.result as T))
    request.addEventListener('error', () => reject(request.error as Error))
  })
}

/** An `AsyncStorage` on IndexedDB. */
export class IndexedDbStorage implements AsyncStorage {
  readonly #database: IDBDatabase
  /** Serves the reads, which must be synchronous. It gets each write first, and so rejects an invalid one. */
  readonly #log = new MemStorage()
  /** Orders the writes. After a failure, it rejects all later ones. */
  #lastWrite = Promise.resolve()

  private constructor(database: IDBDatabase) {
    this.#database = database
    // A deletion waits until the database is closed, and would then take every write since the request.
    database.addEventListener('versionchange', () => database.close())
  }

  static async open(name: string): Promise<IndexedDbStorage> {
    const request = indexedDB.open(name)
    request.addEventListener('upgradeneeded', () => {
      request.result.createObjectStore('state')
      request.result.createObjectStore('entries')
    })
    const storage = new IndexedDbStorage(await resultOf(request))
    const transaction = storage.#database.transaction(['state', 'entries'])
    const [state] = await resultOf<State[]>(transaction.objectStore('state').getAll())
    const encoded = await resultOf<Uint8Array[]>(transaction.objectStore('entries').getAll())
    const entries = encoded.map(decodeEntry)
    if (state !== undefined) load(storage.#log, state, entries)
    return storage
  }

  readonly hardState = this.#log.hardState.bind(this.#log)
  readonly confState = this.#log.confState.bind(this.#log)
  readonly firstIndex = this.#log.firstIndex.bind(this.#log)
  readonly lastIndex = this.#log.lastIndex.bind(this.#log)
  readonly term = this.#log.term.bind(this.#log)
  readonly entries = this.#log.entries.bind(this.#log)
  readonly snapshot = this.#log.snapshot.bind(this.#log)
  readonly metadata = this.#log.metadata.bind(this.#log)

  write(batch: WriteBatch): Promise<void> {
    return this.#write((log) => log.append(batch), batch.entries)
  }

  writeSnapshot(index: number, confState: ConfState, data: Uint8Array): Promise<Snapshot> {
    return this.#write((log) => log.createSnapshot(index, confState, data))
  }

  writeConfState(confState: ConfState, index: number): Promise<void> {
    return this.#write((log) => log.saveConfState(confState, index))
  }

  writeMetadata(data: Uint8Array): Promise<void> {
    return this.#write((log) => log.saveMetadata(data))
  }

  /** The next write deletes the entries from the database. */
  compact(index: number): void {
    this.#log.compact(index)
  }

  close(): Promise<void> {
    return this.#lastWrite.finally(() => this.#database.close())
  }

  async #write<T>(change: (log: MemStorage) => T, entries: readonly Entry[] = []): Promise<T> {
    const result = change(this.#log)
    const state = stateOf(this.#log)
    this.#lastWrite = this.#lastWrite.then(() => this.#commit(state, entries))
    await this.#lastWrite
    return result
  }

  #commit(state: State, entries: readonly Entry[]): Promise<void> {
    // By default, a transaction completes before its data is on the disk. A node could then vote twice after
    // a power loss (§5.2).
    const transaction = this.#database.transaction(['state', 'entries'], 'readwrite', {
      durability: 'strict',
    })
    const stored = transaction.objectStore('entries')
    // A payload may be a view of a much larger buffer, all of which IndexedDB would store.
    for (const entry of entries) stored.put(encodeEntry(entry), entry.index)
    stored.delete(IDBKeyRange.upperBound(state.compacted.index))
    stored.delete(IDBKeyRange.lowerBound(state.lastIndex + 1))
    transaction.objectStore('state').put(state, 0)
    return new Promise((resolve, reject) => {
      transaction.addEventListener('complete', () => resolve())
      transaction.addEventListener('abort', () => reject(transaction.error as Error))
    })
  }
}
