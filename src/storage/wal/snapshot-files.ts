/** Large snapshots as files: their bytes are never in memory as a whole. */

import { randomBytes } from 'node:crypto'
import { resolve } from 'node:path'
import { crc32 } from 'node:zlib'
import { describeValue, OptionsError, UsageError } from '../../core/errors.ts'
import type { ByteCount, Snapshot } from '../../core/types.ts'
import { isBytes } from '../../core/validity.ts'
import type { SnapshotStore } from '../snapshot-store.ts'
import {
  abandon,
  besideLog,
  create,
  type DirectoryLock,
  type FileSystem,
  makeDirectory,
  removeSlowly,
  startSteps,
  type Steps,
  writeAll,
} from './file-system.ts'
import {
  begin,
  closeFile,
  finish,
  isLeft,
  leftName,
  mismatch,
  openForReading,
  readAt,
  renameTo,
  sync,
  telling,
} from './body-file.ts'
import { nodeFileSystem } from './node-file-system.ts'
import { decodeTicket, encodeTicket, type Ticket } from './snapshot-ticket.ts'
import { WalError } from './wal-error.ts'

/** How to open a store of snapshots. */
export interface SnapshotFilesOptions {
  /** Where the files are: a directory of its own, for this node alone. It is made if it is not there. */
  readonly directory: string
  /**
   * How many bytes are read at a time.
   * @defaultValue 256 KiB
   */
  readonly chunkSize?: ByteCount | undefined
  /**
   * What the files are on; for tests.
   * @defaultValue the file system of the machine
   */
  readonly fileSystem?: FileSystem | undefined
}

type Chunks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>

/**
 * A {@link SnapshotStore} in a directory. A ticket is 40 bytes: the name of a file, its size, and the CRC-32 of its bytes, which is
 * checked when they are received, and again when they are read to the end. A file is there as a whole or not at all.
 *
 * A failure of the disk is a `WalError`: `ERR_WAL_FULL` if there is no room, `ERR_WAL_CORRUPT` if bytes are not those that the
 * ticket means, `ERR_WAL_FAILED` for others. What was being written is gone then, and nothing else has changed.
 */
export class FileSnapshotStore implements SnapshotStore {
  readonly #directory: string
  readonly #chunkSize: number
  readonly #system: FileSystem
  /** What is there, by name. */
  readonly #sizes: Map<string, ByteCount>
  /** How many are reading it. */
  readonly #readers = new Map<string, number>()
  /** What is not to be kept once nobody reads it. */
  readonly #doomed = new Set<string>()
  /** What was put away while `keep` may not have heard of it. */
  #generation = 0
  readonly #born = new Map<string, number>()
  /** What was there when it was opened, until a node has said what it needs of it. */
  #found: readonly string[]
  readonly #lock: DirectoryLock
  #isClosed = false

  private constructor(
    options: Required<SnapshotFilesOptions>,
    sizes: Map<string, ByteCount>,
    lock: DirectoryLock,
  ) {
    this.#lock = lock
    this.#directory = options.directory
    this.#chunkSize = options.chunkSize as number
    this.#system = options.fileSystem as FileSystem
    this.#sizes = sizes
    // What is found stays until there is another snapshot: a node that starts while its log is away knows of none of them.
    for (const name of sizes.keys()) this.#born.set(name, 0)
    this.#found = [...sizes.keys()].filter((name) => !isLeft(name))
  }

  /**
   * Opens a store, and removes what was not finished when it was used last.
   * @throws OptionsError if an option is wrong
   * @throws WalError if the directory cannot be read or made, or is open elsewhere: two nodes would remove each other's snapshots
   */
  static async open(options: SnapshotFilesOptions): Promise<FileSnapshotStore> {
    const { chunkSize = 256 * 1024, fileSystem = nodeFileSystem } = options
    if (typeof (options.directory as unknown) !== 'string' || options.directory === '')
      throw new OptionsError('directory', 'a path', options.directory)
    // The process may change its directory, and the files stay where they are.
    const directory = resolve(options.directory)
    if (!Number.isSafeInteger(chunkSize) || chunkSize < 1 || chunkSize > 2 ** 26)
      throw new OptionsError('chunkSize', 'a whole number from 1 to 2^26', chunkSize)
    await telling(directory, startSteps(fileSystem, makeDirectory(directory)))
    const lock = await telling(
      directory,
      Promise.resolve().then(() => fileSystem.lock(directory)),
    )
    try {
      const sizes = await telling(directory, startSteps(fileSystem, begin(directory)))
      return new FileSnapshotStore({ directory, chunkSize, fileSystem }, sizes, lock)
    } catch (error) {
      lock.release()
      throw error
    }
  }

  /** Gives the directory back, when the node has stopped. Nothing can be put away or removed any more. */
  close(): Promise<void> {
    if (!this.#isClosed) this.#lock.release()
    this.#isClosed = true
    return Promise.resolve()
  }

  async save(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): Promise<Uint8Array> {
    const name = `${randomBytes(16).toString('hex')}.body`
    const ticket = await this.#store(name, chunks, null)
    return encodeTicket(ticket)
  }

  size(ticket: Uint8Array): ByteCount {
    const { name, size } = this.#find(ticket)
    if (this.#sizes.get(name) === size) return size
    throw this.#corrupt(name, `Expected ${size} bytes, got ${this.#sizes.get(name)}`)
  }

  /** As {@link SnapshotStore.read}. Throws at the end if the bytes were not those of the ticket, if they were read from the beginning. */
  async *read(
    ticket: Uint8Array,
    start = 0,
    memory?: () => Uint8Array,
  ): AsyncGenerator<Uint8Array, void, undefined> {
    const size = this.size(ticket)
    const { name, checksum } = this.#find(ticket)
    if (!Number.isSafeInteger(start) || start < 0 || start > size)
      throw new UsageError(
        'ERR_INVALID_ARGUMENT',
        `Expected \`start\` to be from 0 to ${size}, got ${describeValue(start)}`,
        'Pass how many bytes there are already',
        start,
      )
    this.#readers.set(name, (this.#readers.get(name) ?? 0) + 1)
    try {
      let sum = 0
      for await (const piece of this.#pieces(name, start, size, memory)) {
        sum = crc32(piece, sum)
        yield piece
      }
      if (start === 0 && sum !== checksum) throw this.#corrupt(name, 'The bytes of a snapshot have changed')
    } finally {
      await this.#release(name)
    }
  }

  async receive(snapshot: Snapshot, chunks: AsyncIterable<Uint8Array>): Promise<Snapshot> {
    const ticket = decodeTicket(snapshot.data)
    const name = `${randomBytes(16).toString('hex')}.body`
    const stored = await this.#store(name, chunks, ticket)
    return { ...snapshot, data: encodeTicket(stored) }
  }

  /**
   * As {@link SnapshotStore.keep}. What was put away since the last call stays once more: its ticket may not have reached the caller
   * yet. Where a node begins a group, and there are snapshots already, its log may only be away, with a disk that is not mounted: they are
   * called `*.left` then, and stay.
   */
  async keep(tickets: readonly Uint8Array[]): Promise<void> {
    this.#checkOpen()
    if (tickets.length === 0) for (const name of this.#found) await this.#rename(name, leftName(name))
    this.#found = []
    const wanted = new Set(tickets.map((ticket) => decodeTicket(ticket).name))
    // The log is back.
    for (const name of wanted) if (this.#sizes.has(leftName(name))) await this.#rename(leftName(name), name)
    // First: a reader that ends while others are being removed takes with it what is not to be kept.
    for (const name of wanted) this.#doomed.delete(name)
    const generation = this.#generation++
    const doomed = [...this.#sizes.keys()].filter((name) => !wanted.has(name) && !isLeft(name))
    for (const name of doomed) {
      // Its ticket may not have reached who calls this.
      if ((this.#born.get(name) ?? -1) >= generation) continue
      this.#doomed.add(name)
      if (!this.#readers.has(name)) await this.#remove(name)
    }
  }

  async #rename(from: string, to: string): Promise<void> {
    await telling(`${this.#directory}/${from}`, startSteps(this.#system, renameTo(this.#directory, from, to)))
    this.#sizes.set(to, this.#sizes.get(from) ?? 0)
    this.#sizes.delete(from)
    this.#born.delete(from)
  }

  async *#pieces(
    name: string,
    start: number,
    size: number,
    memory: (() => Uint8Array) | undefined,
  ): AsyncGenerator<Uint8Array, void, undefined> {
    const path = `${this.#directory}/${name}`
    const run = <Result>(steps: Steps<Result>): Promise<Result> =>
      telling(path, startSteps(this.#system, steps))
    const file = await run(openForReading(path))
    try {
      for (let at = start; at < size;) {
        const left = size - at
        const piece = memory?.().subarray(0, left) ?? new Uint8Array(Math.min(this.#chunkSize, left))
        const count = await run(readAt(file, piece, at))
        if (count === 0) throw this.#corrupt(name, `Expected ${size} bytes, and they end at ${at}`)
        yield count === piece.length ? piece : piece.subarray(0, count)
        at += count
      }
    } finally {
      await run(closeFile(file))
    }
  }

  #checkOpen(): void {
    if (this.#isClosed)
      throw new WalError('ERR_WAL_CLOSED', 'The store of snapshots was closed', { file: this.#directory })
  }

  async #store(name: string, chunks: Chunks, expected: Ticket | null): Promise<Ticket> {
    this.#checkOpen()
    const path = `${this.#directory}/${name}`
    const temporary = `${path}.tmp`
    const run = <Result>(steps: Steps<Result>): Promise<Result> =>
      telling(path, startSteps(this.#system, steps))
    const file = await run(create(temporary))
    let size = 0
    let synced = 0
    let checksum = 0
    try {
      for await (const chunk of chunks) {
        checkChunk(chunk)
        if (expected !== null && size + chunk.length > expected.size)
          throw mismatch(path, expected, size + chunk.length)
        await run(writeAll(file, chunk, size))
        checksum = crc32(chunk, checksum)
        size += chunk.length
        // A disk that gets all of it at the end lets the log wait for seconds.
        if (size - synced < besideLog) continue
        await run(sync(file))
        synced = size
      }
      if (expected !== null && (size !== expected.size || checksum !== expected.checksum))
        throw mismatch(path, expected, size)
      await run(sync(file))
    } catch (error) {
      await startSteps(this.#system, abandon(file, temporary))
      throw error
    }
    await run(finish(this.#directory, file, temporary, path))
    this.#sizes.set(name, size)
    this.#born.set(name, this.#generation)
    return { name, size, checksum }
  }

  #find(value: Uint8Array): Ticket {
    const ticket = decodeTicket(value)
    for (const name of [ticket.name, leftName(ticket.name)])
      if (this.#sizes.has(name)) return { ...ticket, name }
    throw this.#corrupt(ticket.name, 'The bytes of a snapshot are not there')
  }

  #corrupt(name: string, what: string): WalError {
    const fix =
      'Bring the file back, if its disk is only away; else remove the member and add a new one under a new id'
    return new WalError('ERR_WAL_CORRUPT', what, { file: `${this.#directory}/${name}` }, undefined, fix)
  }

  async #release(name: string): Promise<void> {
    const count = (this.#readers.get(name) ?? 1) - 1
    if (count > 0) {
      this.#readers.set(name, count)
      return
    }
    this.#readers.delete(name)
    // The directory may be another store's by then.
    if (this.#doomed.has(name) && !this.#isClosed) await this.#remove(name)
  }

  async #remove(name: string): Promise<void> {
    this.#sizes.delete(name)
    this.#doomed.delete(name)
    this.#born.delete(name)
    await telling(`${this.#directory}/${name}`, startSteps(this.#system, removeSlowly(this.#directory, name)))
  }
}

function checkChunk(chunk: unknown): void {
  if (isBytes(chunk)) return
  throw new UsageError(
    'ERR_INVALID_ARGUMENT',
    `Expected chunks of bytes, got ${describeValue(chunk)}`,
    'Pass Uint8Arrays',
    chunk,
  )
}
