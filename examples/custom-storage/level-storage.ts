import { ClassicLevel } from 'classic-level'
import {
  type AsyncStorage,
  type ConfState,
  type Entry,
  MemStorage,
  type Snapshot,
  type WriteBatch,
} from 'quorate-raft'
import { decodeEntry, decodeSnapshot, encodeEntry, encodeSnapshot } from 'quorate-raft/codec'

type Database = ClassicLevel<string, Uint8Array>
type Operation = { type: 'put'; key: string; value: Uint8Array } | { type: 'del'; key: string }

/** LevelDB sorts keys as text, so each has the 16 digits of the largest index. */
const keyOf = (index: number) => `entry/${String(index).padStart(16, '0')}`
const put = (key: string, value: Uint8Array): Operation => ({ type: 'put', key, value })
const putEntry = (entry: Entry) => put(keyOf(entry.index), encodeEntry(entry))

/** Returns the small values, which each write stores again. */
function stateOf(log: MemStorage) {
  const index = log.firstIndex() - 1
  const compacted = { index, term: log.term(index) as number }
  return { compacted, hardState: log.hardState(), configuration: log.confState() }
}

type State = ReturnType<typeof stateOf>

/** An `AsyncStorage` on LevelDB. */
export class LevelStorage implements AsyncStorage {
  readonly #database: Database
  /** Serves the reads, which must be synchronous. It gets each write first, and so rejects an invalid one. */
  readonly #log = new MemStorage()
  /** The range of entries that the database has once the pending writes have completed. */
  #stored = { first: 1, last: 0 }
  /** Orders the writes, which LevelDB would run in parallel. After a failure, it rejects all later ones. */
  #lastWrite = Promise.resolve()

  private constructor(database: Database) {
    this.#database = database
  }

  /** Opens or creates the database. LevelDB locks the directory, and syncs the writes that it recovers. */
  static async open(directory: string): Promise<LevelStorage> {
    const storage = new LevelStorage(new ClassicLevel(directory, { valueEncoding: 'view' }))
    await storage.#database.open()
    await storage.#load()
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

  async write(batch: WriteBatch): Promise<void> {
    this.#log.append(batch)
    const operations = batch.entries.filter(({ index }) => index >= this.firstIndex()).map(putEntry)
    if (batch.snapshot !== null) operations.push(put('snapshot', encodeSnapshot(batch.snapshot)))
    await this.#commit(operations)
  }

  async writeSnapshot(index: number, confState: ConfState, data: Uint8Array): Promise<Snapshot> {
    const snapshot = this.#log.createSnapshot(index, confState, data)
    await this.#commit([put('snapshot', encodeSnapshot(snapshot))])
    return snapshot
  }

  async writeConfState(confState: ConfState, index: number): Promise<void> {
    this.#log.saveConfState(confState, index)
    await this.#commit([])
  }

  async writeMetadata(data: Uint8Array): Promise<void> {
    this.#log.saveMetadata(data)
    await this.#commit([put('metadata', new Uint8Array(data))])
  }

  /** The next write deletes the entries from the database. */
  compact(index: number): void {
    this.#log.compact(index)
  }

  async close(): Promise<void> {
    try {
      await this.#lastWrite
    } finally {
      await this.#database.close()
    }
  }

  /** Atomically applies `operations`, stores the state, and deletes the entries that have left the log. */
  #commit(operations: Operation[]): Promise<void> {
    const { first, last } = this.#stored
    const remove = (index: number) => operations.push({ type: 'del', key: keyOf(index) })
    for (let index = first; index <= last && index < this.firstIndex(); index++) remove(index)
    for (let index = this.lastIndex() + 1; index <= last; index++) remove(index)
    this.#stored = { first: this.firstIndex(), last: this.lastIndex() }
    operations.push(put('state', Buffer.from(JSON.stringify(stateOf(this.#log)))))

    // Every write is synced, whatever its `mustSync`. LevelDB syncs only its current log file, so a later
    // sync might not cover this write.
    this.#lastWrite = this.#lastWrite.then(() => this.#database.batch(operations, { sync: true }))
    return this.#lastWrite
  }

  async #load(): Promise<void> {
    const [state, snapshotBytes, metadata] = await this.#database.getMany(['state', 'snapshot', 'metadata'])
    if (state === undefined) return
    const { compacted, hardState, configuration } = JSON.parse(new TextDecoder().decode(state)) as State
    const snapshot = snapshotBytes === undefined ? null : decodeSnapshot(snapshotBytes)
    const values = await this.#database.values({ gte: keyOf(0), lte: keyOf(Number.MAX_SAFE_INTEGER) }).all()

    // The log may start before its snapshot. A placeholder sets that start, and `createSnapshot` replaces it.
    const start = snapshot !== null && compacted.index > 0 ? { ...snapshot, ...compacted } : null
    this.#log.append({ snapshot: start, entries: values.map(decodeEntry), hardState, mustSync: true })
    if (snapshot !== null && snapshot.index > compacted.index)
      this.#log.createSnapshot(snapshot.index, snapshot.confState, snapshot.data)
    if (configuration.index > this.confState().index)
      this.#log.saveConfState(configuration.confState, configuration.index)
    if (metadata !== undefined) this.#log.saveMetadata(metadata)
    this.#stored = { first: this.firstIndex(), last: this.lastIndex() }
  }
}
