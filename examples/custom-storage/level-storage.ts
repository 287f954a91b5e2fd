import { constants, existsSync, statSync } from 'node:fs'
import { type FileHandle, mkdir, open, readFile, realpath, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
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

/** The value of the key `state`. A database from an earlier version of this file lacks the last two fields. */
type State = ReturnType<typeof stateOf> & { writeCount?: number; checksum?: number }

/** A checksum of all keys and values of a database, which is updated with each operation. */
class Checksum {
  readonly #byKey = new Map<string, number>()
  #sum = 0

  update(operation: Operation): void {
    const { key } = operation
    this.#sum ^= this.#byKey.get(key) ?? 0
    if (operation.type === 'del') this.#byKey.delete(key)
    else this.#byKey.set(key, crc32(key, crc32(operation.value)))
    this.#sum ^= this.#byKey.get(key) ?? 0
  }

  /** Also covers `state`, which is stored together with the result. */
  with(state: State): number {
    return crc32(JSON.stringify(state), this.#sum >>> 0)
  }
}

/**
 * The real paths of the open databases. LevelDB refuses a second open in one process too, but then closes a
 * descriptor of its lock file, which releases the POSIX lock that keeps other processes out.
 * Each thread has its own set, so a second open in a worker thread still releases the lock. Open a directory
 * in only one thread.
 */
const openPaths = new Set<string>()

/**
 * Lets all databases compact one at a time. Each compaction holds one of the four threads of Node's pool,
 * which the writes need too.
 */
let lastCompaction = Promise.resolve()

const inodeOf = (path: string) => statSync(path, { bigint: true, throwIfNoEntry: false })?.ino

/**
 * An `AsyncStorage` on LevelDB. Once its directory is deleted, moved or replaced, every write rejects with
 * the code `LEVEL_IO_ERROR`.
 *
 * `openNode` refuses the directory of another member. With a `RawNode`, nothing stops a node from starting on
 * another node's directory, and the cluster can then lose writes.
 *
 * LevelDB skips damaged records of its log and does not verify its tables, and classic-level has no option to
 * change that. Each write therefore stores a checksum of the whole database. If the latest writes are lost,
 * the rest has a valid checksum, so the file `write-count` also records how many writes have completed.
 */
export class LevelStorage implements AsyncStorage {
  readonly #database: Database
  readonly #countFile: FileHandle
  #countInode: bigint | undefined
  readonly #checksum = new Checksum()
  #writeCount = 0
  /** Serves the reads, which must be synchronous. It gets each write first, and so rejects an invalid one. */
  readonly #log = new MemStorage()
  /** The range of entries that the database has once the pending writes have completed. */
  #stored = { first: 1, last: 0 }
  /** Orders the writes, which LevelDB would run in parallel. After a failure, it rejects all later ones. */
  #lastWrite = Promise.resolve()
  /** The latest compaction of this database that has started. */
  #compaction = Promise.resolve()
  #isCompactionQueued = false
  #isClosing = false

  private constructor(database: Database, countFile: FileHandle) {
    this.#database = database
    this.#countFile = countFile
  }

  /**
   * Opens or creates the database. LevelDB locks the directory, and syncs the writes that it recovers. Only
   * the owner can read a new directory. An existing one keeps its mode.
   * @throws an error with the code `LEVEL_CORRUPTION` if the database is damaged, also at every later call
   * @throws an error with the code `LEVEL_LOCKED` if this thread has the database open. If another process
   * has, that error is the `cause`
   */
  static async open(directory: string): Promise<LevelStorage> {
    await mkdir(directory, { recursive: true, mode: 0o700 })
    const path = await realpath(directory)
    if (openPaths.has(path))
      throw Object.assign(new Error(`Cannot open ${directory}: it is already open`), { code: 'LEVEL_LOCKED' })
    openPaths.add(path)

    const database: Database = new ClassicLevel(path, { valueEncoding: 'view' })
    let countFile: FileHandle | undefined
    try {
      await database.open()
      countFile = await open(join(path, 'write-count'), constants.O_RDWR | constants.O_CREAT)
      const storage = new LevelStorage(database, countFile)
      await storage.#load()
      database.once('closed', () => openPaths.delete(path))
      return storage
    } catch (error) {
      await Promise.all([database.close(), countFile?.close()]).finally(() => openPaths.delete(path))
      throw error
    }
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

  /** Waits for the pending writes and for a running compaction. A queued compaction is skipped. */
  async close(): Promise<void> {
    this.#isClosing = true
    try {
      await this.#lastWrite
    } finally {
      await this.#compaction
      await Promise.all([this.#database.close(), this.#countFile.close()])
    }
  }

  /** Atomically applies `operations`, stores the state, and deletes the entries that have left the log. */
  #commit(operations: Operation[]): Promise<void> {
    const { first, last } = this.#stored
    const remove = (index: number) => operations.push({ type: 'del', key: keyOf(index) })
    for (let index = first; index <= last && index < this.firstIndex(); index++) remove(index)
    for (let index = this.lastIndex() + 1; index <= last; index++) remove(index)
    const deletesOldEntries = first <= last && first < this.firstIndex()
    this.#stored = { first: this.firstIndex(), last: this.lastIndex() }

    for (const operation of operations) this.#checksum.update(operation)
    const state = { ...stateOf(this.#log), writeCount: ++this.#writeCount }
    const checksum = this.#checksum.with(state)
    operations.push(put('state', Buffer.from(JSON.stringify({ ...state, checksum }))))

    const store = async () => {
      this.#checkDirectory()
      // Every write is synced, whatever its `mustSync`. LevelDB syncs only its current log file, so a later
      // sync might not cover this write.
      await this.#database.batch(operations, { sync: true })
      await this.#storeCount(state.writeCount)
      if (deletesOldEntries) this.#queueCompaction()
    }
    this.#lastWrite = this.#lastWrite.then(store)
    return this.#lastWrite
  }

  /** LevelDB would write to files that no start finds. It replaces its own files, but not `write-count`. */
  #checkDirectory(): void {
    const directory = this.#database.location
    if (inodeOf(join(directory, 'write-count')) === this.#countInode) return
    const message = `Cannot write to ${directory}: it or its file write-count was deleted, moved or replaced`
    throw Object.assign(new Error(message), { code: 'LEVEL_IO_ERROR' })
  }

  /** Frees the space of deleted entries. With ascending keys, LevelDB rarely does that by itself. */
  #queueCompaction(): void {
    if (this.#isCompactionQueued) return
    this.#isCompactionQueued = true
    lastCompaction = lastCompaction.then(() => this.#runCompaction())
  }

  /** A compaction may be skipped or fail: no data depends on it, and the next one covers the same keys. */
  async #runCompaction(): Promise<void> {
    this.#isCompactionQueued = false
    if (this.#isClosing) return
    this.#compaction = this.#database.compactRange(keyOf(0), keyOf(this.#stored.first)).catch(() => {})
    await this.#compaction
  }

  /** Overwrites the count in place. It lies within one sector, so a power loss cannot tear it. */
  async #storeCount(count: number): Promise<void> {
    await this.#countFile.write(String(count).padStart(16, '0'), 0)
    await this.#countFile.datasync()
  }

  async #load(): Promise<void> {
    const records = new Map(await this.#database.iterator().all())
    const state = await this.#verify(records)
    this.#writeCount = state?.writeCount ?? 0
    await this.#storeCount(this.#writeCount)
    // Some file systems, such as FAT on macOS, give an empty file another inode at its first write.
    this.#countInode = statSync(join(this.#database.location, 'write-count'), { bigint: true }).ino
    if (state === null) return

    const { compacted, hardState, configuration } = state
    const [snapshotBytes, metadata] = [records.get('snapshot'), records.get('metadata')]
    const snapshot = snapshotBytes === undefined ? null : decodeSnapshot(snapshotBytes)
    const values = [...records].filter(([key]) => key.startsWith('entry/')).map(([, value]) => value)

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

  /** Returns the state, or `null` if the database is new. Throws if `records` are not what was written. */
  async #verify(records: ReadonlyMap<string, Uint8Array>): Promise<State | null> {
    const directory = this.#database.location
    // LevelDB deletes a damaged log once it has read it, so later starts need a record of the damage.
    const marker = join(directory, 'damaged')
    const fail = async (cause: string): Promise<never> => {
      await writeFile(marker, '', { flush: true })
      const message =
        `Cannot open ${directory}: the database is damaged, because ${cause}. Replace the storage as ` +
        'described in quorate-raft/docs/guide/storage-and-transport.md#replacing-a-storage'
      throw Object.assign(new Error(message), { code: 'LEVEL_CORRUPTION' })
    }
    if (existsSync(marker)) await fail('an earlier start has found damage')

    const stateBytes = records.get('state')
    const stored = stateBytes && (JSON.parse(new TextDecoder().decode(stateBytes)) as State)
    const countText = await this.#countFile.readFile('utf8')
    const hasBadRecord = (await readFile(join(directory, 'LOG'), 'utf8')).includes('; Corruption: ')
    if (hasBadRecord && countText === '') await fail('its log has a bad record')
    // A write is counted only after its sync, so one that a crash has torn is not missed here.
    const hasAllWrites = (stored?.writeCount ?? 0) >= Number(countText)
    if (!hasAllWrites) await fail('completed writes are missing')

    if (stored === undefined) return records.size === 0 ? null : fail('its state is missing')
    for (const [key, value] of records) if (key !== 'state') this.#checksum.update(put(key, value))
    const { checksum, ...state } = stored
    const hasChecksum = checksum !== undefined || state.writeCount !== undefined
    if (hasChecksum && checksum !== this.#checksum.with(state)) await fail('its checksum does not match')
    return state
  }
}
