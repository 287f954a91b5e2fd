import { closeSync, existsSync, fsyncSync, openSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { deserialize, serialize } from 'node:v8'
import { gunzipSync, gzipSync } from 'node:zlib'
import { MemStorage } from 'quorate-raft'
import type { ConfState, Entry, Snapshot, Storage, WriteBatch } from 'quorate-raft'
import { decodeEntry, decodeSnapshot, encodeEntry, encodeSnapshot } from 'quorate-raft/codec'

/**
 * The simplest correct storage. It keeps everything in a `MemStorage`, and saves all of it to one file after
 * each change. It gets slower as the log grows, and does not stop a second process from opening its file.
 */
export class FileStorage implements Storage {
  readonly path: string
  /**
   * Serves the reads. It gets each write first, so it throws for an invalid write before the file changes.
   */
  readonly #log = new MemStorage()

  constructor(path: string) {
    this.path = path
    if (existsSync(path)) this.#load()
    this.#save() // What was loaded may not have reached the disk yet.
  }

  readonly hardState = this.#log.hardState.bind(this.#log)
  readonly confState = this.#log.confState.bind(this.#log)
  readonly firstIndex = this.#log.firstIndex.bind(this.#log)
  readonly lastIndex = this.#log.lastIndex.bind(this.#log)
  readonly term = this.#log.term.bind(this.#log)
  readonly entries = this.#log.entries.bind(this.#log)
  readonly snapshot = this.#log.snapshot.bind(this.#log)
  readonly metadata = this.#log.metadata.bind(this.#log)

  append(batch: WriteBatch): void {
    this.#log.append(batch)
    this.#save()
  }

  createSnapshot(index: number, confState: ConfState, data: Uint8Array): Snapshot {
    const snapshot = this.#log.createSnapshot(index, confState, data)
    this.#save()
    return snapshot
  }

  saveConfState(confState: ConfState, index: number): void {
    this.#log.saveConfState(confState, index)
    this.#save()
  }

  saveMetadata(data: Uint8Array): void {
    this.#log.saveMetadata(data)
    this.#save()
  }

  compact(index: number): void {
    this.#log.compact(index)
    this.#save()
  }

  #save(): void {
    // gzip adds a checksum, which `gunzipSync` verifies.
    replaceFile(this.path, gzipSync(serialize(contentsOf(this.#log)), { level: 0 }))
  }

  #load(): void {
    const saved = deserialize(gunzipSync(readFileSync(this.path))) as ReturnType<typeof contentsOf>
    const { compacted, hardState, configuration, metadata } = saved
    const snapshot = saved.snapshot === null ? null : decodeSnapshot(saved.snapshot)
    const entries = saved.entries.map(decodeEntry)

    // The log may have kept entries from before its snapshot. To make MemStorage start at those entries,
    // first give it a placeholder snapshot at the last deleted entry.
    const start = snapshot !== null && compacted.index > 0 ? { ...snapshot, ...compacted } : null
    this.#log.append({ snapshot: start, entries, hardState, mustSync: true })
    if (snapshot !== null && snapshot.index > compacted.index)
      this.#log.createSnapshot(snapshot.index, snapshot.confState, snapshot.data)
    if (configuration.index > this.confState().index)
      this.#log.saveConfState(configuration.confState, configuration.index)
    if (metadata !== null) this.#log.saveMetadata(metadata)
  }
}

/** Returns everything that a storage must keep. */
function contentsOf(log: MemStorage) {
  const first = log.firstIndex()
  const entries = log.entries(first, log.lastIndex() + 1, Infinity) as readonly Entry[]
  const snapshot = log.snapshot()
  return {
    compacted: { index: first - 1, term: log.term(first - 1) as number },
    entries: entries.map(encodeEntry),
    snapshot: snapshot === 'temporarily-unavailable' ? null : encodeSnapshot(snapshot),
    hardState: log.hardState(),
    configuration: log.confState(),
    metadata: log.metadata(),
  }
}

/** Replaces a file so that, on Linux, a crash leaves either the old file or the new file. */
function replaceFile(path: string, data: Uint8Array): void {
  writeFileSync(`${path}.new`, data, { flush: true })
  renameSync(`${path}.new`, path)
  const directory = openSync(dirname(path), 'r')
  try {
    fsyncSync(directory) // Makes the rename durable.
  } finally {
    closeSync(directory)
  }
}
