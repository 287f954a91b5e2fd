/** A SnapshotStore with hooks for injecting delays and failures. */

import type { Snapshot, SnapshotStore } from 'quorate'

/** Generates snapshot data from a fixed pattern, and verifies received data without storing it. */
export class TestSnapshotStore implements SnapshotStore {
  readonly #sizes = new Map<string, number>()
  /** Hooks that run before each chunk is read and after each chunk is received. */
  beforeRead: () => Promise<void> | void = () => {}
  onChunk: (bytes: number) => Promise<void> | void = () => {}
  received = 0
  /** The outcome of each `receive` call. */
  readonly outcomes: string[] = []

  /** Registers a snapshot of `size` bytes and returns its reference. */
  add(name: string, size: number): Uint8Array {
    this.#sizes.set(name, size)
    return new Uint8Array(Buffer.from(name))
  }

  /** Removes a snapshot. Reads in progress continue. */
  remove(name: string): void {
    this.#sizes.delete(name)
  }

  /** Returns the full contents of a snapshot. */
  async bytesOf(name: string): Promise<Uint8Array> {
    const chunks: Uint8Array[] = []
    for await (const chunk of this.read(Buffer.from(name))) chunks.push(chunk)
    return Buffer.concat(chunks)
  }

  save(): Promise<Uint8Array> {
    throw new Error('not implemented')
  }

  size(ref: Uint8Array): number {
    const size = this.#sizes.get(Buffer.from(ref).toString())
    if (size === undefined) throw new Error('there is no such snapshot')
    return size
  }

  async *read(ref: Uint8Array): AsyncGenerator<Uint8Array, void, undefined> {
    const size = this.size(ref)
    const chunkSize = 100_000
    for (let offset = 0; offset < size; offset += chunkSize) {
      await this.beforeRead()
      yield new Uint8Array(
        pattern.subarray(offset % period, (offset % period) + Math.min(chunkSize, size - offset)),
      )
    }
  }

  async receive(snapshot: Snapshot, chunks: AsyncIterable<Uint8Array>): Promise<Snapshot> {
    let offset = 0
    try {
      for await (const chunk of chunks) {
        await this.onChunk(chunk.length)
        if (chunk[0] !== byteAt(offset) || chunk.at(-1) !== byteAt(offset + chunk.length - 1))
          throw new Error(`unexpected data at offset ${offset}`)
        offset += chunk.length
        this.received += chunk.length
      }
    } catch (error) {
      this.outcomes.push((error as Error).message)
      throw error
    }
    this.outcomes.push('complete')
    return { ...snapshot, data: this.add(`received ${offset}`, offset) }
  }

  retain(): Promise<void> {
    return Promise.resolve()
  }
}

/** The length after which the generated data repeats. */
const period = 65_536
const pattern = Uint8Array.from({ length: 4 * period }, (_, offset) => (offset * 7 + (offset >>> 8)) & 255)

function byteAt(position: number): number {
  return pattern[position % period]!
}
