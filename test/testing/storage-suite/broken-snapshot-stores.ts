/** Storages with a deliberately broken snapshot store. */

import type { SnapshotRef } from 'quorate-raft'
import { pieceSize, split } from '../pieces.ts'
import { type Chunks, JournalSnapshotStore } from './journal-snapshot-store.ts'
import { type BrokenStorage, JournalStorage } from './journal-storage.ts'

class ReusesReadBuffer extends JournalSnapshotStore {
  override async *read(ref: SnapshotRef): AsyncGenerator<Uint8Array> {
    const buffer = new Uint8Array(2 ** 20)
    for await (const chunk of super.read(ref)) {
      buffer.set(chunk)
      yield buffer.subarray(0, chunk.length)
    }
  }
}

function readsPiecesIntoOneBuffer(size: number): new () => JournalSnapshotStore {
  return class extends JournalSnapshotStore {
    override async *read(ref: SnapshotRef): AsyncGenerator<Uint8Array> {
      const chunks: Uint8Array[] = []
      for await (const chunk of super.read(ref)) chunks.push(chunk)

      const buffer = new Uint8Array(size)
      for (const piece of split(Buffer.concat(chunks), size)) {
        buffer.set(piece)
        yield buffer.subarray(0, piece.length)
      }
    }
  }
}

class KeepsCallerBuffers extends JournalSnapshotStore {
  protected override copy(chunk: Uint8Array): Uint8Array {
    return chunk
  }
}

class KeepsLargeCallerBuffers extends JournalSnapshotStore {
  protected override copy(chunk: Uint8Array): Uint8Array {
    return chunk.length < pieceSize ? super.copy(chunk) : chunk
  }
}

class WrapsErrors extends JournalSnapshotStore {
  override save(chunks: Chunks): Promise<SnapshotRef> {
    return super.save(chunks).catch((cause: unknown) => {
      throw new Error('save failed', { cause })
    })
  }
}

class RejectsSecondDelete extends JournalSnapshotStore {
  override delete(ref: SnapshotRef): Promise<void> {
    return this.files.has(ref[0]!) ? super.delete(ref) : Promise.reject(new Error('ENOENT'))
  }
}

class ReadsMissingAsEmpty extends JournalSnapshotStore {
  override async *read(ref: SnapshotRef): AsyncGenerator<Uint8Array> {
    if (this.files.has(ref[0]!)) yield* super.read(ref)
  }
}

class TruncatesUnderReader extends JournalSnapshotStore {
  override delete(ref: SnapshotRef): Promise<void> {
    this.files.get(ref[0]!)?.splice(0)
    return super.delete(ref)
  }
}

class KeepsNewest extends JournalSnapshotStore {
  override prune(): Promise<void> {
    return super.prune(Uint8Array.of(Math.max(...this.files.keys())))
  }
}

class SharesTemporaryFile extends JournalSnapshotStore {
  #temporary: Uint8Array[] = []

  override async save(chunks: Chunks): Promise<SnapshotRef> {
    this.#temporary = []
    for await (const chunk of chunks) this.#temporary.push(chunk.slice())
    return super.save(this.#temporary)
  }
}

class RestartsNumbering extends JournalSnapshotStore {
  #count = 0

  override save(chunks: Chunks): Promise<SnapshotRef> {
    this.files.delete(this.#count++)
    return super.save(chunks)
  }
}

/** Writes over the start of an existing file, and leaves its length unchanged. */
class OverwritesAfterRestart extends JournalSnapshotStore {
  #count = 0

  override async save(chunks: Chunks): Promise<SnapshotRef> {
    const ref = await super.save(chunks)
    const overwritten = this.files.get(this.#count++)?.[0]
    const written = this.files.get(ref[0]!)?.[0]
    if (written !== undefined) overwritten?.set(written.subarray(0, overwritten.length))
    return ref
  }
}

class InMemoryOnly extends JournalSnapshotStore {
  override survivors(): Map<number, Uint8Array[]> {
    return new Map()
  }
}

class NotSynced extends JournalSnapshotStore {
  override survivors(event: 'reopen' | 'crash'): Map<number, Uint8Array[]> {
    return event === 'crash' ? new Map<number, Uint8Array[]>() : super.survivors(event)
  }
}

/** As if it synced its directory before the rename, so that only the next `save` makes a file durable. */
class SyncsTooEarly extends JournalSnapshotStore {
  #synced = new Map<number, Uint8Array[]>()

  override save(chunks: Chunks): Promise<SnapshotRef> {
    this.#synced = new Map(this.files)
    return super.save(chunks)
  }

  override survivors(event: 'reopen' | 'crash'): Map<number, Uint8Array[]> {
    return event === 'crash' ? this.#synced : super.survivors(event)
  }
}

const stores: readonly (readonly [string, new () => JournalSnapshotStore, string])[] = [
  ['reuses its read buffer', ReusesReadBuffer, 'reads each saved snapshot from the snapshot store'],
  ["keeps the caller's buffers", KeepsCallerBuffers, 'consumes each snapshot chunk before pulling the next'],
  ['wraps errors from the source', WrapsErrors, 'rethrows an error from the snapshot chunks unchanged'],
  ['rejects a repeated delete', RejectsSecondDelete, 'deletes only the given snapshot, idempotently'],
  ['reads a missing snapshot as empty', ReadsMissingAsEmpty, 'deletes only the given snapshot, idempotently'],
  [
    'truncates a snapshot being read',
    TruncatesUnderReader,
    'defers deleting a snapshot until its readers finish',
  ],
  ['has one temporary file', SharesTemporaryFile, 'saves and reads a snapshot while another is being saved'],
  ['reuses names after a restart', RestartsNumbering, 'keeps a saved snapshot across a restart'],
  ['prunes by age', KeepsNewest, 'prunes all snapshots except the given one'],
  ['keeps snapshots only in memory', InMemoryOnly, 'keeps a saved snapshot across a restart'],
  ['does not sync', NotSynced, 'keeps a saved snapshot after a power loss'],
  ['syncs before it renames', SyncsTooEarly, 'keeps a saved snapshot after a power loss'],
  ['overwrites a file after a restart', OverwritesAfterRestart, 'keeps a saved snapshot across a restart'],
  [
    'copies only small chunks',
    KeepsLargeCallerBuffers,
    'consumes each snapshot chunk before pulling the next',
  ],
  [
    'reads pieces of 60,000 bytes into one buffer',
    readsPiecesIntoOneBuffer(60_000),
    'reads each saved snapshot from the snapshot store',
  ],
  [
    'reads pieces of 64 KiB into one buffer',
    readsPiecesIntoOneBuffer(pieceSize),
    'reads each saved snapshot from the snapshot store',
  ],
]

export const brokenSnapshotStores: readonly BrokenStorage[] = stores.map(([bug, Store, detectedBy]) => [
  `has a snapshot store that ${bug}`,
  class extends JournalStorage {
    override readonly snapshotStore: JournalSnapshotStore = new Store()
  },
  detectedBy,
])
