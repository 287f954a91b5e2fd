/**
 * File system calls as data. Storage code is written as generators that yield these calls, so the same code runs
 * synchronously or asynchronously, and tests can fail a call or simulate power loss between two calls.
 */

import { dirname, resolve as resolvePath } from 'node:path'
import { WalError } from './wal-error.ts'

/** A file descriptor. */
export type FileHandle = number

/** One file system call. It fails with the operating system's error, including its `code`. */
export type FileCall =
  /** Also creates parents. Returns the first directory created, or `undefined` if `path` exists. */
  | { readonly op: 'makeDirectory'; readonly path: string }
  /** Returns the names in a directory as `string[]`. */
  | { readonly op: 'list'; readonly path: string }
  /** Returns the contents as a `Uint8Array` that the caller owns. */
  | { readonly op: 'readFile'; readonly path: string }
  /** Returns the size in bytes. */
  | { readonly op: 'size'; readonly path: string }
  /** Returns the number of hard links. */
  | { readonly op: 'links'; readonly file: FileHandle }
  /** Returns a {@link FileHandle}. `create` creates or truncates; `read` and `dsync` (O_DSYNC) need an existing file. */
  | { readonly op: 'open'; readonly path: string; readonly mode: 'create' | 'read' | 'dsync' }
  /** Returns the number of bytes read. A read is short only at the end of the file. */
  | { readonly op: 'read'; readonly file: FileHandle; readonly buffer: Uint8Array; readonly position: number }
  /** Returns the number of bytes written. A write may be short without failing. */
  | { readonly op: 'write'; readonly file: FileHandle; readonly bytes: Uint8Array; readonly position: number }
  /** Like `write`, for a file opened as `dsync`. The data is durable on completion, as after fdatasync. */
  | {
      readonly op: 'writeThrough'
      readonly file: FileHandle
      readonly bytes: Uint8Array
      readonly position: number
    }
  | { readonly op: 'truncate'; readonly file: FileHandle; readonly size: number }
  /** Makes the contents and metadata durable (fsync). */
  | { readonly op: 'sync'; readonly file: FileHandle }
  | { readonly op: 'close'; readonly file: FileHandle }
  /** Atomically replaces `to`. */
  | { readonly op: 'rename'; readonly from: string; readonly to: string }
  | { readonly op: 'remove'; readonly path: string }
  /** Makes earlier creations, renames and removals in the directory durable. */
  | { readonly op: 'syncDirectory'; readonly path: string }

/** The file system used by the WAL and the snapshot store. Implement it to inject faults or to replace the lock. */
export interface FileSystem {
  /** Executes a call synchronously and returns its result. */
  callSync(call: FileCall): unknown
  /** Executes a call asynchronously. Invokes `done` exactly once, and never before returning. */
  call(call: FileCall, done: (error: unknown, result: unknown) => void): void
  /**
   * Acquires an exclusive lock on a directory.
   * @throws WalError `ERR_WAL_LOCKED` if it is already locked
   */
  lock(directory: string): DirectoryLock
}

/** An exclusive lock on a directory. */
export interface DirectoryLock {
  /** Returns false if the lock was released or deleted, or the directory was moved. */
  isHeld(): boolean
  /** Releases the lock. Idempotent. */
  release(): void
}

/** A generator that yields file system calls and is resumed with their results. */
export type Steps<Result = void> = Generator<FileCall, Result, unknown>

export function runSync<Result>(fileSystem: FileSystem, steps: Steps<Result>): Result {
  let next = steps.next()
  while (next.done !== true) {
    let result: unknown
    try {
      result = fileSystem.callSync(next.value)
    } catch (error) {
      next = steps.throw(error)
      continue
    }
    next = steps.next(result)
  }
  return next.value
}

export function runAsync<Result>(fileSystem: FileSystem, steps: Steps<Result>): Promise<Result> {
  return new Promise((resolve, reject) => {
    const dispatch = (next: IteratorResult<FileCall, Result>): void => {
      if (next.done === true) {
        resolve(next.value)
        return
      }
      fileSystem.call(next.value, (error, result) => {
        advance(() => (error === null || error === undefined ? steps.next(result) : steps.throw(error)))
      })
    }
    const advance = (step: () => IteratorResult<FileCall, Result>): void => {
      try {
        dispatch(step())
      } catch (error) {
        reject(error instanceof Error ? error : new Error('A file system call failed', { cause: error }))
      }
    }
    advance(() => steps.next())
  })
}

export function* readFile(path: string): Steps<Uint8Array> {
  return (yield { op: 'readFile', path }) as Uint8Array
}

export function* listDirectory(path: string): Steps<readonly string[]> {
  return (yield { op: 'list', path }) as readonly string[]
}

/** Creates a directory and its parents, and syncs each new directory entry so that it survives power loss. */
export function* makeDirectory(path: string): Steps {
  const first = (yield { op: 'makeDirectory', path }) as string | undefined
  const top = dirname(resolvePath(first ?? path))
  for (let current = resolvePath(path); current !== top;) {
    current = dirname(current)
    yield { op: 'syncDirectory', path: current }
  }
}

/** Writes all of `bytes`, continuing after short writes. */
export function* writeAll(
  file: FileHandle,
  bytes: Uint8Array,
  position: number,
  op: 'write' | 'writeThrough' = 'write',
): Steps {
  let written = 0
  while (written < bytes.length) {
    const rest = written === 0 ? bytes : bytes.subarray(written)
    const count = (yield { op, file, bytes: rest, position: position + written }) as number
    if (!(count > 0)) throw new Error(`write made no progress: ${count} of ${rest.length} bytes written`)
    written += count
  }
}

/** Background writes sync after this many bytes, so that WAL writes never wait behind a large flush. */
export const bytesPerSync: number = 256 * 1024
const zeros = new Uint8Array(bytesPerSync)

/** Allocates space by writing zeros durably. A sparse file would not reserve it. */
export function* fillWithZeros(file: FileHandle, size: number): Steps {
  for (let offset = 0; offset < size; offset += bytesPerSync) {
    yield* writeAll(file, zeros.subarray(0, Math.min(bytesPerSync, size - offset)), offset)
    yield { op: 'sync', file }
  }
}

/** Writes `bytes` durably, syncing every `bytesPerSync` bytes. */
export function* writeIncrementally(file: FileHandle, bytes: Uint8Array, position: number): Steps {
  for (let offset = 0; offset < bytes.length; offset += bytesPerSync) {
    yield* writeAll(file, bytes.subarray(offset, offset + bytesPerSync), position + offset)
    yield { op: 'sync', file }
  }
}

const bytesPerTruncate = 2 ** 20

/** Deletes a file and frees its space in steps. Freeing a large file at once can stall the disk for 100 ms. */
export function* removeIncrementally(directory: string, name: string): Steps {
  const path = `${directory}/${name}`
  let size: number
  try {
    size = (yield { op: 'size', path }) as number
  } catch (error) {
    if ((error as { code?: unknown } | null)?.code === 'ENOENT') return
    throw error
  }
  if (size <= bytesPerTruncate) {
    yield { op: 'remove', path }
    return
  }
  const file = (yield { op: 'open', path, mode: 'dsync' }) as FileHandle
  try {
    yield { op: 'remove', path }
    // The unlink must be durable first, or a crash could bring back a truncated file.
    yield { op: 'syncDirectory', path: directory }
    // Do not truncate a file that a hard-link backup shares.
    if (((yield { op: 'links', file }) as number) > 0) return
    for (let remaining = size - bytesPerTruncate; remaining > 0; remaining -= bytesPerTruncate)
      yield { op: 'truncate', file, size: remaining }
  } finally {
    yield { op: 'close', file }
  }
}

/** Creates or truncates a file. */
export function* createFile(path: string): Steps<FileHandle> {
  try {
    return (yield { op: 'open', path, mode: 'create' }) as FileHandle
  } catch (error) {
    throw mapNoSpace(error, path)
  }
}

/** Creates or replaces a file atomically and durably. `fill` writes the contents. */
export function* writeFileAtomic(directory: string, name: string, fill: (file: FileHandle) => Steps): Steps {
  const tempPath = `${directory}/${name}.tmp`
  const file = yield* createFile(tempPath)
  try {
    yield* fill(file)
    yield { op: 'sync', file }
  } catch (error) {
    yield* discardFile(file, tempPath)
    throw mapNoSpace(error, tempPath)
  }
  yield { op: 'close', file }
  yield { op: 'rename', from: tempPath, to: `${directory}/${name}` }
  yield { op: 'syncDirectory', path: directory }
}

/** Closes and deletes an unfinished file, ignoring errors. */
export function* discardFile(file: FileHandle, path: string): Steps {
  try {
    yield { op: 'close', file }
    yield { op: 'remove', path }
  } catch {
    // The file is deleted when the directory is next opened.
  }
}

/** Maps ENOSPC and EDQUOT to the recoverable `ERR_WAL_FULL`. Use it only for files that the log does not refer to yet. */
export function mapNoSpace(error: unknown, file: string): unknown {
  const code = (error as { code?: unknown } | null)?.code
  if (code !== 'ENOSPC' && code !== 'EDQUOT') return error
  return new WalError('ERR_WAL_FULL', 'The disk is full', { file }, error)
}

/**
 * Wraps a file system so that it creates, renames and removes files only while `lock` is held. If the directory is moved,
 * open descriptors follow it, but paths may now refer to a different log.
 */
export function withLockCheck(fileSystem: FileSystem, directory: string, lock: DirectoryLock): FileSystem {
  const check = (call: FileCall): void => {
    if (!modifiesDirectory(call) || lock.isHeld()) return
    const message = 'Lost the directory lock: the directory or its lock file was moved or removed'
    throw new WalError('ERR_WAL_FAILED', message, { file: directory })
  }
  return {
    callSync(call) {
      check(call)
      return fileSystem.callSync(call)
    },
    call(call, done) {
      try {
        check(call)
      } catch (error) {
        setImmediate(done, error, undefined)
        return
      }
      fileSystem.call(call, done)
    },
    lock: (path) => fileSystem.lock(path),
  }
}

function modifiesDirectory(call: FileCall): boolean {
  return call.op === 'rename' || call.op === 'remove' || (call.op === 'open' && call.mode === 'create')
}
