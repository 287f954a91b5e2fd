import type { SnapshotRef, SnapshotStore } from 'quorate-raft'

export type Chunks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>

/** The snapshot store of a JournalStorage. A reference is one byte. */
export class JournalSnapshotStore implements SnapshotStore {
  files = new Map<number, Uint8Array[]>()
  #nextId = 0

  /** Returns the files that survive a restart or a power loss. */
  survivors(_event: 'reopen' | 'crash'): Map<number, Uint8Array[]> {
    return new Map(this.files)
  }

  async save(chunks: Chunks): Promise<SnapshotRef> {
    const file: Uint8Array[] = []
    for await (const chunk of chunks) file.push(this.copy(chunk))
    while (this.files.has(this.#nextId)) this.#nextId++
    this.files.set(this.#nextId, file)
    return Uint8Array.of(this.#nextId++)
  }

  async *read([id]: SnapshotRef): AsyncGenerator<Uint8Array> {
    const file = this.files.get(id!)
    if (file === undefined) throw Object.assign(new Error('missing'), { code: 'ERR_WAL_CORRUPT' })
    for (const chunk of file) yield await Promise.resolve(chunk.slice())
  }

  delete([id]: SnapshotRef): Promise<void> {
    this.files.delete(id!)
    return Promise.resolve()
  }

  prune(keep: SnapshotRef | null): Promise<void> {
    for (const id of this.files.keys()) if (id !== keep?.[0]) this.files.delete(id)
    return Promise.resolve()
  }

  protected copy(chunk: Uint8Array): Uint8Array {
    return chunk.slice()
  }
}
