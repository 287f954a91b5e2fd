/** The snapshot store of one log of a `SharedWal`. */

import type { ByteCount } from '../../core/types.ts'
import { checkBytes, isBytes } from '../../core/validate.ts'
import { FileSnapshotStore, type ResolvedOptions } from '../file-snapshot-store.ts'
import type { SnapshotRef, SnapshotStore } from '../snapshot-store.ts'

/** A snapshot of up to this size is its own reference, so it needs no file and no fsync besides that of the log. */
const maxInlineSize: ByteCount = 2048
/** The first byte of an inline reference. It differs from that of a file reference, and keeps the reference from being empty. */
const inlineTag = 0

const noNames: readonly string[] = []

/** The log that a store belongs to. */
export interface SnapshotOwner {
  /** The prefix of its file names. */
  readonly snapshotPrefix: string
  /** @throws if the log is closed or deleted */
  checkOpen(): void
  /**
   * Resolves when the log is durable. It must precede the first snapshot file: opening deletes the files of unknown
   * logs, so a crash would otherwise lose a snapshot that `save` has reported as durable.
   */
  persist(): Promise<void>
}

export class LogSnapshotStore implements SnapshotStore {
  readonly #options: ResolvedOptions
  readonly #owner: SnapshotOwner
  /** The store of the files exists only while it is in use, because it would take a third of an idle log's memory. */
  #files: FileSnapshotStore | null = null
  #users = 0
  /** The names of the files while there is no store. */
  #names: readonly string[]

  /** @param names - the files of the log */
  constructor(options: ResolvedOptions, owner: SnapshotOwner, names: readonly string[] = noNames) {
    this.#options = options
    this.#owner = owner
    this.#names = names
  }

  async save(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): Promise<SnapshotRef> {
    this.#owner.checkOpen()
    const source = concat(chunks)
    const head = new Uint8Array(1 + maxInlineSize).fill(inlineTag, 0, 1)
    try {
      for (let length = 1; ;) {
        const { done, value: chunk } = await source.next()
        if (done === true) return head.slice(0, length)
        checkBytes('chunk', chunk)
        if (length + chunk.length > head.length) {
          await this.#owner.persist()
          const all = concat([head.subarray(1, length), chunk], source)
          return await this.#use((files) => files.save(all))
        }
        head.set(chunk, length)
        length += chunk.length
      }
    } finally {
      await source.return()
    }
  }

  async *read(ref: SnapshotRef): AsyncGenerator<Uint8Array, void, undefined> {
    if (isInline(ref)) {
      if (ref.length > 1) yield new Uint8Array(ref.subarray(1))
      return
    }
    const files = this.#acquire()
    try {
      yield* files.read(ref)
    } finally {
      this.#release(files)
    }
  }

  async delete(ref: SnapshotRef): Promise<void> {
    if (!isInline(ref)) await this.#use((files) => files.delete(ref))
  }

  async prune(keep: SnapshotRef | null): Promise<void> {
    await this.#use((files) => files.prune(isInline(keep) ? null : keep))
  }

  /** See {@link FileSnapshotStore.close}. */
  async close(): Promise<void> {
    await this.#files?.close()
  }

  /** Deletes all files and closes the store. Unfinished saves and reads fail. */
  async destroy(): Promise<void> {
    await this.#openFiles().destroy()
  }

  async #use<Result>(action: (files: FileSnapshotStore) => Promise<Result>): Promise<Result> {
    const files = this.#acquire()
    try {
      return await action(files)
    } finally {
      this.#release(files)
    }
  }

  #acquire(): FileSnapshotStore {
    if (this.#files === null) this.#owner.checkOpen()
    this.#users++
    return this.#openFiles()
  }

  #release(files: FileSnapshotStore): void {
    const names = --this.#users === 0 ? files.settledNames() : null
    if (names === null) return
    this.#names = names
    this.#files = null
  }

  #openFiles(): FileSnapshotStore {
    this.#files ??= FileSnapshotStore.forLog(this.#options, this.#owner.snapshotPrefix, this.#names)
    return this.#files
  }
}

function isInline(ref: unknown): boolean {
  return isBytes(ref) && ref[0] === inlineTag
}

async function* concat(
  ...sources: readonly (AsyncIterable<Uint8Array> | Iterable<Uint8Array>)[]
): AsyncGenerator<Uint8Array, void, undefined> {
  for (const source of sources) yield* source
}
