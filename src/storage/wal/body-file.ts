/** What a store of snapshots asks of its disk: a file for the bytes of each, which is there as a whole or not at all. */

import { describeCause } from '../../core/errors.ts'
import type { ByteCount } from '../../core/types.ts'
import { type FileHandle, list, type Steps } from './file-system.ts'
import type { Ticket } from './snapshot-ticket.ts'
import { WalError } from './wal-error.ts'

const names = /^[0-9a-f]{32}\.(body|left)$/
const leftovers = /^[0-9a-f]{32}\.body\.tmp$/

/** What a file is called that belongs to another log: it is never removed. */
export function leftName(name: string): string {
  return name.replace(/body$/, 'left')
}

export function isLeft(name: string): boolean {
  return name.endsWith('left')
}

/** The sizes of all that are whole. */
export function* begin(directory: string): Steps<Map<string, ByteCount>> {
  const sizes = new Map<string, ByteCount>()
  for (const name of yield* list(directory)) {
    const path = `${directory}/${name}`
    if (leftovers.test(name)) yield { op: 'remove', path }
    if (names.test(name)) sizes.set(name, yield* sizeOf(path))
  }
  return sizes
}

function* sizeOf(path: string): Steps<ByteCount> {
  return (yield { op: 'size', path }) as ByteCount
}

export function* openForReading(path: string): Steps<FileHandle> {
  return (yield { op: 'open', path, how: 'read' }) as FileHandle
}

export function* readAt(file: FileHandle, into: Uint8Array, position: number): Steps<number> {
  return (yield { op: 'read', file, into, position }) as number
}

export function* closeFile(file: FileHandle): Steps {
  yield { op: 'close', file }
}

export function* sync(file: FileHandle): Steps {
  yield { op: 'sync', file }
}

/** Whatever fails here, the file is closed once: by the second time its number may be that of somebody else's. */
export function* finish(directory: string, file: FileHandle, temporary: string, path: string): Steps {
  try {
    yield { op: 'close', file }
    yield { op: 'rename', from: temporary, to: path }
  } catch (error) {
    yield* removeAnyway(temporary)
    throw error
  }
  yield { op: 'syncDirectory', path: directory }
}

/** Gives it another name, durably. */
export function* renameTo(directory: string, from: string, to: string): Steps {
  yield { op: 'rename', from: `${directory}/${from}`, to: `${directory}/${to}` }
  yield { op: 'syncDirectory', path: directory }
}

function* removeAnyway(path: string): Steps {
  try {
    yield { op: 'remove', path }
  } catch {
    // It is removed when the directory is opened again.
  }
}

/** What came is not what a ticket means. */
export function mismatch(file: string, { size }: Ticket, got: number): WalError {
  const what =
    got === size
      ? 'The bytes that came are not those that the ticket means'
      : `Expected ${size} bytes of a snapshot, got ${got > size ? 'more' : got}`
  return new WalError('ERR_WAL_CORRUPT', what, { file })
}

/** What the operating system says, with the file it is about. */
export async function telling<Result>(file: string, result: Promise<Result>): Promise<Result> {
  try {
    return await result
  } catch (error) {
    if (error instanceof WalError) throw error
    const isFullDisk = ['ENOSPC', 'EDQUOT'].includes(String((error as { code?: unknown } | null)?.code))
    const code = isFullDisk ? 'ERR_WAL_FULL' : 'ERR_WAL_FAILED'
    throw new WalError(code, `A snapshot cannot be stored or read: ${describeCause(error)}`, { file }, error)
  }
}
