/** Stores each large snapshot in a file, and streams it in chunks. */

import { randomBytes } from 'node:crypto'
import { resolve } from 'node:path'
import { crc32 } from 'node:zlib'
import { describeCause, describeValue, OptionsError, UsageError } from '../core/errors.ts'
import type { ByteCount, Snapshot } from '../core/types.ts'
import { isBytes } from '../core/validate.ts'
import {
  discardFile,
  bytesPerSync,
  createFile,
  type DirectoryLock,
  type FileCall,
  type FileHandle,
  type FileSystem,
  listDirectory,
  makeDirectory,
  removeIncrementally,
  runAsync,
  type Steps,
  writeAll,
} from './fs/file-system.ts'
import type { SnapshotStore } from './snapshot-store.ts'
import { nodeFileSystem } from './fs/node-fs.ts'
import { WalError } from './fs/wal-error.ts'

/** Options of {@link FileSnapshotStore.open}. */
export interface FileSnapshotStoreOptions {
  /** A directory used only by this store. It is created if missing. */
  readonly directory: string
  /**
   * Bytes per read, from 1 to 64 MiB.
   * @defaultValue 256 KiB
   */
  readonly chunkSize?: ByteCount | undefined
  /**
   * Replaces the file system, for tests.
   * @defaultValue {@link nodeFileSystem}
   */
  readonly fileSystem?: FileSystem | undefined
}

type Chunks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>

const snapshotPattern = /^[0-9a-f]{32}\.(snapshot|orphan)$/
const tempPattern = /^[0-9a-f]{32}\.snapshot\.tmp$/

/**
 * A {@link SnapshotStore} backed by a directory. Files are created atomically. A reference is 40 bytes and holds the file's
 * name, size and CRC-32. The checksum is verified when a snapshot is received and whenever it is read in full.
 *
 * Failures are reported as `WalError`: `ERR_WAL_FULL` if the disk is full, `ERR_WAL_CORRUPT` if the data does not match its
 * reference, and `ERR_WAL_FAILED` for other I/O errors. A failed write does not affect stored snapshots.
 *
 * @example
 * ```ts
 * const store = await FileSnapshotStore.open({ directory: 'data/snapshots' })
 * const ref = await store.save([header, body])
 * for await (const chunk of store.read(ref)) consume(chunk)
 * await store.close()
 * ```
 */
export class FileSnapshotStore implements SnapshotStore {
  readonly #directory: string
  readonly #chunkSize: number
  readonly #fileSystem: FileSystem
  /** Size of each stored file, by name. */
  readonly #sizes: Map<string, ByteCount>
  /** Number of active readers, by file name. */
  readonly #readers = new Map<string, number>()
  /** Files to delete when their last reader finishes. */
  readonly #pendingDelete = new Set<string>()
  /** Counts calls to `retain`. Files created in the current generation survive the next call. */
  #generation = 0
  readonly #createdIn = new Map<string, number>()
  /** The files present at open. Cleared by the first `retain`. */
  #initialFiles: readonly string[]
  readonly #lock: DirectoryLock
  #isClosed = false

  private constructor(
    options: Required<FileSnapshotStoreOptions>,
    sizes: Map<string, ByteCount>,
    lock: DirectoryLock,
  ) {
    this.#lock = lock
    this.#directory = options.directory
    this.#chunkSize = options.chunkSize as number
    this.#fileSystem = options.fileSystem as FileSystem
    this.#sizes = sizes
    // Existing files survive the first `retain`: a node that starts without its log has no references to them.
    for (const name of sizes.keys()) this.#createdIn.set(name, 0)
    this.#initialFiles = [...sizes.keys()].filter((name) => !isOrphan(name))
  }

  /**
   * Opens the store and deletes partially written files.
   * @throws OptionsError if an option is invalid
   * @throws WalError if the directory cannot be read or created, or another store has it open
   */
  static async open(options: FileSnapshotStoreOptions): Promise<FileSnapshotStore> {
    const { chunkSize = 256 * 1024, fileSystem = nodeFileSystem } = options
    if (typeof (options.directory as unknown) !== 'string' || options.directory === '')
      throw new OptionsError('directory', 'a path', options.directory)
    // Resolve now, in case the working directory changes.
    const directory = resolve(options.directory)
    if (!Number.isSafeInteger(chunkSize) || chunkSize < 1 || chunkSize > 2 ** 26)
      throw new OptionsError('chunkSize', 'an integer from 1 to 2^26', chunkSize)
    await wrapIoError(directory, runAsync(fileSystem, makeDirectory(directory)))
    const lock = await wrapIoError(
      directory,
      Promise.resolve().then(() => fileSystem.lock(directory)),
    )
    try {
      const sizes = await wrapIoError(directory, runAsync(fileSystem, scanDirectory(directory)))
      return new FileSnapshotStore({ directory, chunkSize, fileSystem }, sizes, lock)
    } catch (error) {
      lock.release()
      throw error
    }
  }

  /** Releases the directory lock. Call it after the node has stopped. Later writes fail with `ERR_WAL_CLOSED`. */
  close(): Promise<void> {
    if (!this.#isClosed) this.#lock.release()
    this.#isClosed = true
    return Promise.resolve()
  }

  async save(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): Promise<Uint8Array> {
    return encodeRef(await this.#store(chunks, null))
  }

  size(ref: Uint8Array): ByteCount {
    const { name, size } = this.#find(ref)
    if (this.#sizes.get(name) === size) return size
    throw this.#corrupt(name, `Expected ${size} bytes, got ${this.#sizes.get(name)}`)
  }

  /** See {@link SnapshotStore.read}. A read from offset 0 throws at the end if the checksum does not match. */
  async *read(
    ref: Uint8Array,
    start = 0,
    getBuffer?: () => Uint8Array,
  ): AsyncGenerator<Uint8Array, void, undefined> {
    const size = this.size(ref)
    const { name, checksum } = this.#find(ref)
    if (!Number.isSafeInteger(start) || start < 0 || start > size)
      throw new UsageError(
        'ERR_INVALID_ARGUMENT',
        `Expected \`start\` to be from 0 to ${size}, got ${describeValue(start)}`,
        'Pass a byte offset within the snapshot',
        start,
      )
    this.#readers.set(name, (this.#readers.get(name) ?? 0) + 1)
    try {
      let actualChecksum = 0
      for await (const chunk of this.#readChunks(name, start, size, getBuffer)) {
        actualChecksum = crc32(chunk, actualChecksum)
        yield chunk
      }
      if (start === 0 && actualChecksum !== checksum) throw this.#corrupt(name, 'Snapshot checksum mismatch')
    } finally {
      await this.#release(name)
    }
  }

  async receive(snapshot: Snapshot, chunks: AsyncIterable<Uint8Array>): Promise<Snapshot> {
    const stored = await this.#store(chunks, decodeRef(snapshot.data))
    return { ...snapshot, data: encodeRef(stored) }
  }

  /**
   * See {@link SnapshotStore.retain}. If a node bootstraps while snapshots exist, its log may just be on an unmounted disk.
   * Those snapshots are renamed to `*.orphan` and are not deleted.
   */
  async retain(refs: readonly Uint8Array[]): Promise<void> {
    this.#checkOpen()
    if (refs.length === 0) for (const name of this.#initialFiles) await this.#rename(name, orphanName(name))
    this.#initialFiles = []
    const retained = new Set(refs.map((ref) => decodeRef(ref).name))
    // A reference to an orphan means that its log is available again.
    for (const name of retained)
      if (this.#sizes.has(orphanName(name))) await this.#rename(orphanName(name), name)
    // Do this before deleting anything, or a reader that finishes meanwhile could delete a retained file.
    for (const name of retained) this.#pendingDelete.delete(name)
    const generation = this.#generation++
    const unreferenced = [...this.#sizes.keys()].filter((name) => !retained.has(name) && !isOrphan(name))
    for (const name of unreferenced) {
      // The caller may not have received this reference yet.
      if ((this.#createdIn.get(name) ?? -1) >= generation) continue
      this.#pendingDelete.add(name)
      if (!this.#readers.has(name)) await this.#remove(name)
    }
  }

  async #rename(from: string, to: string): Promise<void> {
    const path = `${this.#directory}/${from}`
    await this.#call(path, { op: 'rename', from: path, to: `${this.#directory}/${to}` })
    await this.#call(path, { op: 'syncDirectory', path: this.#directory })
    this.#sizes.set(to, this.#sizes.get(from) ?? 0)
    this.#sizes.delete(from)
    this.#createdIn.delete(from)
  }

  async *#readChunks(
    name: string,
    start: number,
    size: number,
    getBuffer: (() => Uint8Array) | undefined,
  ): AsyncGenerator<Uint8Array, void, undefined> {
    const path = `${this.#directory}/${name}`
    const file = (await this.#call(path, { op: 'open', path, mode: 'read' })) as FileHandle
    try {
      for (let offset = start; offset < size;) {
        const remaining = size - offset
        const chunk =
          getBuffer?.().subarray(0, remaining) ?? new Uint8Array(Math.min(this.#chunkSize, remaining))
        const count = (await this.#call(path, {
          op: 'read',
          file,
          buffer: chunk,
          position: offset,
        })) as number
        if (count === 0)
          throw this.#corrupt(name, `The snapshot is truncated: expected ${size} bytes, got ${offset}`)
        yield count === chunk.length ? chunk : chunk.subarray(0, count)
        offset += count
      }
    } finally {
      await this.#call(path, { op: 'close', file })
    }
  }

  #run<Result>(path: string, steps: Steps<Result>): Promise<Result> {
    return wrapIoError(path, runAsync(this.#fileSystem, steps))
  }

  #call(path: string, call: FileCall): Promise<unknown> {
    return this.#run(path, singleStep(call))
  }

  #checkOpen(): void {
    if (this.#isClosed)
      throw new WalError('ERR_WAL_CLOSED', 'The snapshot store is closed', { file: this.#directory })
  }

  async #store(chunks: Chunks, expected: DecodedRef | null): Promise<DecodedRef> {
    this.#checkOpen()
    const name = `${randomBytes(16).toString('hex')}.snapshot`
    const path = `${this.#directory}/${name}`
    const tempPath = `${path}.tmp`
    const file = await this.#run(path, createFile(tempPath))
    let size = 0
    let synced = 0
    let checksum = 0
    try {
      for await (const chunk of chunks) {
        checkChunk(chunk)
        if (expected !== null && size + chunk.length > expected.size)
          throw mismatchError(path, expected, size + chunk.length)
        await this.#run(path, writeAll(file, chunk, size))
        checksum = crc32(chunk, checksum)
        size += chunk.length
        // One large fsync at the end could stall WAL writes for seconds.
        if (size - synced < bytesPerSync) continue
        await this.#call(path, { op: 'sync', file })
        synced = size
      }
      if (expected !== null && (size !== expected.size || checksum !== expected.checksum))
        throw mismatchError(path, expected, size)
      await this.#call(path, { op: 'sync', file })
    } catch (error) {
      await runAsync(this.#fileSystem, discardFile(file, tempPath))
      throw error
    }
    await this.#run(path, commitFile(this.#directory, file, tempPath, path))
    this.#sizes.set(name, size)
    this.#createdIn.set(name, this.#generation)
    return { name, size, checksum }
  }

  #find(value: Uint8Array): DecodedRef {
    const ref = decodeRef(value)
    for (const name of [ref.name, orphanName(ref.name)]) if (this.#sizes.has(name)) return { ...ref, name }
    throw this.#corrupt(ref.name, 'The snapshot file is missing')
  }

  #corrupt(name: string, message: string): WalError {
    const fix =
      'Check that its disk is mounted. If the file is lost, replace this member with one that has a new id'
    return new WalError('ERR_WAL_CORRUPT', message, { file: `${this.#directory}/${name}` }, undefined, fix)
  }

  async #release(name: string): Promise<void> {
    const count = (this.#readers.get(name) ?? 1) - 1
    if (count > 0) {
      this.#readers.set(name, count)
      return
    }
    this.#readers.delete(name)
    // After `close`, another store may own the directory.
    if (this.#pendingDelete.has(name) && !this.#isClosed) await this.#remove(name)
  }

  async #remove(name: string): Promise<void> {
    this.#sizes.delete(name)
    this.#pendingDelete.delete(name)
    this.#createdIn.delete(name)
    await this.#run(`${this.#directory}/${name}`, removeIncrementally(this.#directory, name))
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

function orphanName(name: string): string {
  return name.replace(/snapshot$/, 'orphan')
}

function isOrphan(name: string): boolean {
  return name.endsWith('.orphan')
}

/** Deletes temporary files and returns the size of each snapshot file. */
function* scanDirectory(directory: string): Steps<Map<string, ByteCount>> {
  const sizes = new Map<string, ByteCount>()
  for (const name of yield* listDirectory(directory)) {
    const path = `${directory}/${name}`
    if (tempPattern.test(name)) yield { op: 'remove', path }
    if (snapshotPattern.test(name)) sizes.set(name, (yield { op: 'size', path }) as ByteCount)
  }
  return sizes
}

function* singleStep(call: FileCall): Steps<unknown> {
  return yield call
}

/** Closes and durably renames a file. A failed close is not retried, because the descriptor may have been reused. */
function* commitFile(directory: string, file: FileHandle, tempPath: string, path: string): Steps {
  try {
    yield { op: 'close', file }
    yield { op: 'rename', from: tempPath, to: path }
  } catch (error) {
    try {
      yield { op: 'remove', path: tempPath }
    } catch {
      // The next `open` deletes it.
    }
    throw error
  }
  yield { op: 'syncDirectory', path: directory }
}

function mismatchError(file: string, { size }: DecodedRef, receivedSize: number): WalError {
  const message =
    receivedSize === size
      ? 'Checksum mismatch in the received snapshot'
      : `Expected a snapshot of ${size} bytes, got ${receivedSize > size ? 'more' : receivedSize}`
  return new WalError('ERR_WAL_CORRUPT', message, { file })
}

/** Converts an operating system error to a `WalError` that names the file. */
async function wrapIoError<Result>(file: string, result: Promise<Result>): Promise<Result> {
  try {
    return await result
  } catch (error) {
    if (error instanceof WalError) throw error
    const isFullDisk = ['ENOSPC', 'EDQUOT'].includes(String((error as { code?: unknown } | null)?.code))
    const code = isFullDisk ? 'ERR_WAL_FULL' : 'ERR_WAL_FAILED'
    throw new WalError(code, `Snapshot I/O failed: ${describeCause(error)}`, { file }, error)
  }
}

/**
 * A decoded snapshot reference. The encoding is little-endian: the magic `QRTT`, a u32 version, the 16-byte file name,
 * the u64 size, the CRC-32 of the data, and the CRC-32 of the preceding 36 bytes.
 */
interface DecodedRef {
  readonly name: string
  readonly size: ByteCount
  readonly checksum: number
}

const refSize = 40
const magic = 0x5454_5251

function encodeRef({ name, size, checksum }: DecodedRef): Uint8Array {
  const bytes = new Uint8Array(refSize)
  const view = new DataView(bytes.buffer)
  view.setUint32(0, magic, true)
  view.setUint32(4, 1, true)
  bytes.set(Buffer.from(name.slice(0, 32), 'hex'), 8)
  view.setUint32(24, size >>> 0, true)
  view.setUint32(28, Math.floor(size / 2 ** 32), true)
  view.setUint32(32, checksum, true)
  view.setUint32(36, crc32(bytes.subarray(0, 36)), true)
  return bytes
}

/** @throws UsageError if `value` is not a snapshot reference */
function decodeRef(value: unknown): DecodedRef {
  if (isBytes(value) && value.length === refSize) {
    const view = new DataView(value.buffer, value.byteOffset, refSize)
    const hasValidHeader = view.getUint32(0, true) === magic && view.getUint32(4, true) === 1
    const size = view.getUint32(24, true) + view.getUint32(28, true) * 2 ** 32
    if (
      hasValidHeader &&
      Number.isSafeInteger(size) &&
      crc32(value.subarray(0, 36)) === view.getUint32(36, true)
    )
      return {
        name: `${Buffer.from(value.subarray(8, 24)).toString('hex')}.snapshot`,
        size,
        checksum: view.getUint32(32, true),
      }
  }
  throw new UsageError(
    'ERR_INVALID_ARGUMENT',
    `Expected a snapshot reference, got ${isBytes(value) ? `${value.length} unrecognized bytes` : describeValue(value)}`,
    'Pass the `data` of a snapshot created by a FileSnapshotStore',
    value,
  )
}
