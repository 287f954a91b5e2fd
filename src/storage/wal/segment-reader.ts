/**
 * Reads entries from the segments of an open WAL. A failed read stops the node, so a read must succeed even
 * if the process is out of file descriptors. Segments therefore stay open. At the limit of open segments, a
 * read closes one before it opens another.
 */

import { crc32 } from 'node:zlib'
import { describeCause } from '../../base/errors.ts'
import type { Entry } from '../../core/types.ts'
import type { FileHandle } from '../fs/file-system.ts'
import { ignoreFailure, openFile, readInto, type FileSteps } from '../fs/steps.ts'
import { errorCode, isOutOfDescriptors, WalError } from '../fs/wal-error.ts'
import type { Extent } from './extent-list.ts'
import { applyMask } from './format.ts'
import { decodeEntries } from './operations.ts'

/** Limits the open file descriptors. With the default segment size, this many segments hold 4 GiB of log. */
const maxOpenSegments = 64

/** Owns the descriptors of all segments, including the one that is being written. */
export class SegmentReader {
  /** By path, least recently used first. */
  readonly #files = new Map<string, FileHandle>()
  /** The descriptor that the writer uses. */
  #active: FileHandle | null = null
  #isClosed = false;

  /** Opens the last `maxOpenSegments - 1` of `paths`, which leaves room for the segment being written. */
  *open(paths: readonly string[]): FileSteps {
    for (const path of paths.slice(1 - maxOpenSegments)) yield* this.#use(path)
  }

  /**
   * Takes ownership of the descriptor of the writer's new segment, which is not evicted while it is active.
   */
  *addActive(path: string, file: FileHandle): FileSteps {
    this.#files.set(path, file)
    this.#active = file
    if (this.#files.size > maxOpenSegments) yield* this.#closeOldest()
  }

  /**
   * Reads extents of one segment with one file read, and adds their entries to `entries`. An extent locates
   * consecutive entries that were encoded together.
   * @param extents - in file order
   * @param buffer - receives the bytes of the extents, without the gaps between them. The entries are views
   * of it
   * @throws WalError if an extent is damaged, or the WAL is closed
   */
  *read(path: string, extents: readonly Extent[], buffer: Uint8Array, entries: Entry[]): FileSteps {
    if (this.#isClosed) throw new WalError('ERR_WAL_CLOSED', 'The log is closed', { file: path })
    const start = (extents[0] as Extent).offset
    const last = extents.at(-1) as Extent
    // A single extent is read directly into `buffer`. Several are read with their gaps, and then copied.
    const fileBytes = extents.length === 1 ? buffer : new Uint8Array(last.offset + last.length - start)
    yield* readInto(yield* this.#use(path), fileBytes, start)
    let filled = 0
    for (const { first, count, offset, length, mask, checksum } of extents) {
      const bytes = fileBytes === buffer ? buffer : buffer.subarray(filled, filled + length)
      if (fileBytes !== buffer) bytes.set(fileBytes.subarray(offset - start, offset - start + length))
      filled += length
      // Undoes the XOR that keeps written sectors from being all zeros, like unwritten ones.
      applyMask(bytes, mask)
      if (crc32(bytes) !== checksum) {
        const indexes = { from: first, to: first + count - 1 }
        throw new WalError('ERR_WAL_CORRUPT', 'A durable record is damaged', { file: path, offset, indexes })
      }
      decodeEntries(entries, bytes, first, first + count)
    }
  }

  *release(path: string): FileSteps {
    const file = this.#files.get(path)
    if (file === undefined) return
    this.#files.delete(path)
    yield* ignoreFailure({ op: 'close', file })
  }

  *close(): FileSteps {
    this.#isClosed = true
    for (const path of this.#files.keys()) yield* this.release(path)
  }

  /** Opens a segment if needed, and marks it as the most recently used. */
  *#use(path: string): FileSteps<FileHandle> {
    const file = this.#files.get(path) ?? (yield* this.#openSegment(path))
    this.#files.delete(path)
    this.#files.set(path, file)
    return file
  }

  *#openSegment(path: string): FileSteps<FileHandle> {
    if (this.#files.size >= maxOpenSegments) yield* this.#closeOldest()
    for (;;) {
      try {
        return yield* openFile(path, 'read')
      } catch (error) {
        // Another thread may have taken the descriptor that was just freed, so free one more and retry.
        if (!isOutOfDescriptors(error)) throw error
        const hasClosed = yield* this.#closeOldest()
        if (!hasClosed) throw error
      }
    }
  }

  /** Returns false if no segment can be closed. */
  *#closeOldest(): FileSteps<boolean> {
    for (const [path, file] of this.#files) {
      if (file === this.#active) continue
      yield* this.release(path)
      return true
    }
    return false
  }
}

/**
 * Reports a missing or unreadable file as `ERR_WAL_CORRUPT`. Other errors, such as EMFILE or EACCES, do not
 * indicate damage.
 */
export function* wrapReadError<Result>(file: string, read: FileSteps<Result>): FileSteps<Result> {
  try {
    return yield* read
  } catch (error) {
    const isMissing = errorCode(error) === 'ENOENT'
    if (!isMissing && errorCode(error) !== 'EIO') throw error
    const message = isMissing ? 'A log file is missing' : `Cannot read a log file: ${describeCause(error)}`
    throw new WalError('ERR_WAL_CORRUPT', message, { file }, error)
  }
}
