/**
 * Files for snapshots that are too large to store in a record, named `<index>-<term>.snap`.
 * A 512-byte header (magic, version, log identity, index, term, data size and CRC-32) precedes the data.
 */

import { crc32 } from 'node:zlib'
import { describeCause } from '../../core/errors.ts'
import type { EntryId } from '../../core/types.ts'
import {
  discardFile,
  mapNoSpace,
  createFile,
  type FileSystem,
  readFile,
  removeIncrementally,
  runAsync,
  type Steps,
  writeAll,
  writeIncrementally,
  writeFileAtomic,
} from '../fs/file-system.ts'
import { ByteWriter } from '../../codec/bytes.ts'
import {
  beginHeader,
  finishHeader,
  hex16,
  type LogIdentity,
  isSameLog,
  readHeader,
  readIdentity,
  writeIdentity,
} from './format.ts'
import type { SnapshotMeta } from './operations.ts'
import { WalError } from '../fs/wal-error.ts'

const magic = 'QRTE-SNP'
const headerSize = 512
/** Snapshots up to this size are stored in the record. */
const inlineLimit = 16 * 1024

export interface SnapshotBody {
  readonly meta: SnapshotMeta
  readonly data: Uint8Array
  /** Whether the data is already in the staging file, and only needs a rename. */
  readonly isStaged: boolean
}

export function snapshotMeta(
  snapshot: Omit<SnapshotMeta, 'size' | 'checksum' | 'inline'>,
  data: Uint8Array,
): SnapshotMeta {
  const { index, term, confState } = snapshot
  const inline = data.length <= inlineLimit ? data : null
  return { index, term, confState, size: data.length, checksum: crc32(data), inline }
}

export function snapshotFileName({ index, term }: EntryId): string {
  return `${hex16(index)}-${hex16(term)}.snap`
}

export function* writeSnapshotFile(
  directory: string,
  identity: LogIdentity,
  { meta, data }: Omit<SnapshotBody, 'isAside'>,
): Steps {
  yield* writeFileAtomic(directory, snapshotFileName(meta), function* (file) {
    yield* writeAll(file, encodeHeader(identity, meta), 0)
    yield* writeAll(file, data, headerSize)
  })
}

function encodeHeader(identity: LogIdentity, meta: SnapshotMeta): Uint8Array {
  const writer = new ByteWriter(headerSize)
  beginHeader(writer, magic)
  writeIdentity(writer, identity)
  for (const value of [meta.index, meta.term, meta.size, meta.checksum]) writer.uvarint(value)
  writer.reserve(headerSize - writer.length)
  return finishHeader(writer.view())
}

/** @throws WalError `ERR_WAL_CORRUPT` if the file is unreadable or does not match `meta` */
export function* readSnapshotFile(
  directory: string,
  identity: LogIdentity,
  meta: SnapshotMeta,
): Steps<Uint8Array> {
  const file = `${directory}/${snapshotFileName(meta)}`
  const indexes = { from: 1, to: meta.index }
  let bytes: Uint8Array
  try {
    bytes = yield* readFile(file)
  } catch (error) {
    const message = `The snapshot at ${meta.index} cannot be read: ${describeCause(error)}`
    throw new WalError('ERR_WAL_CORRUPT', message, { file, indexes }, error)
  }
  checkHeader(bytes, file, identity, meta)
  const data = new Uint8Array(bytes.subarray(headerSize))
  if (data.length === meta.size && crc32(data) === meta.checksum) return data
  const message = `The snapshot at ${meta.index} is damaged: size or checksum mismatch (read ${data.length} bytes, wrote ${meta.size})`
  throw new WalError('ERR_WAL_CORRUPT', message, { file, offset: headerSize, indexes })
}

function checkHeader(bytes: Uint8Array, file: string, identity: LogIdentity, meta: SnapshotMeta): void {
  const found = readHeader(bytes.subarray(0, headerSize), magic, file, (reader) => ({
    identity: readIdentity(reader),
    index: reader.uvarint(),
    term: reader.uvarint(),
  }))
  if (isSameLog(found.identity, identity) && found.index === meta.index && found.term === meta.term) return
  throw new WalError('ERR_WAL_CORRUPT', 'The snapshot file was renamed or belongs to another log', {
    file,
    offset: 0,
  })
}

/** Writes local snapshots to a staging file, one at a time, so that they do not block log writes. */
export class SnapshotStager {
  readonly #fileSystem: FileSystem
  readonly #directory: string
  readonly #identity: LogIdentity
  /** Pending from the start of staging until the snapshot is committed or discarded. */
  #inFlight: Promise<void> | null = null

  constructor(fileSystem: FileSystem, directory: string, identity: LogIdentity) {
    this.#fileSystem = fileSystem
    this.#directory = directory
    this.#identity = identity
  }

  get isIdle(): boolean {
    return this.#inFlight === null
  }

  /** Waits until no snapshot is in flight. */
  async drain(): Promise<void> {
    while (this.#inFlight !== null) await this.#inFlight
  }

  /**
   * Stages a snapshot after earlier ones have finished.
   * @param check - throws if the log has failed meanwhile
   * @param commit - writes the record that refers to the snapshot
   */
  async write<Result>(body: SnapshotBody, check: () => void, commit: () => Promise<Result>): Promise<Result> {
    // Loop, because another waiter may resume first.
    while (this.#inFlight !== null) await this.#inFlight
    check()
    const result = this.#write(body, commit)
    const end = (): void => {
      this.#inFlight = null
    }
    this.#inFlight = result.then(end, end)
    return result
  }

  async #write<Result>(body: SnapshotBody, commit: () => Promise<Result>): Promise<Result> {
    await runAsync(this.#fileSystem, stageSnapshot(this.#directory, this.#identity, body))
    try {
      return await commit()
    } finally {
      // The staging file still exists only if the commit failed or a newer snapshot superseded this one.
      await runAsync(this.#fileSystem, removeIncrementally(this.#directory, stagingFile))
    }
  }
}

const stagingFile = 'snapshot.tmp'

function* stageSnapshot(directory: string, identity: LogIdentity, { meta, data }: SnapshotBody): Steps {
  const path = `${directory}/${stagingFile}`
  const file = yield* createFile(path)
  try {
    yield* writeAll(file, encodeHeader(identity, meta), 0)
    yield* writeIncrementally(file, data, headerSize)
  } catch (error) {
    yield* discardFile(file, path)
    throw mapNoSpace(error, path)
  }
  yield { op: 'close', file }
}

/** Durably renames the staging file to its final name. */
export function* commitSnapshot(directory: string, meta: EntryId): Steps {
  yield { op: 'rename', from: `${directory}/${stagingFile}`, to: `${directory}/${snapshotFileName(meta)}` }
  yield { op: 'syncDirectory', path: directory }
}

/** Undoes `commitSnapshot` when the record could not be written. */
export function* rollBackSnapshot(directory: string, meta: EntryId): Steps {
  yield { op: 'rename', from: `${directory}/${snapshotFileName(meta)}`, to: `${directory}/${stagingFile}` }
}
