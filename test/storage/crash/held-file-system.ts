/**
 * The files of this machine, but what is written stays in this process until it is synced: then `kill -9` takes what a power cut
 * would take, which the cache of the operating system would keep.
 */

import { type DirectoryLock, type FileCall, type FileSystem, nodeFileSystem } from 'quorate/wal'

/** A file system that forgets with its process what was not synced. With `isLying` nothing is written through. */
export class HeldFileSystem implements FileSystem {
  readonly #held = new Map<number, { bytes: Uint8Array; position: number }[]>()
  readonly #isLying: boolean

  constructor(isLying: boolean) {
    this.#isLying = isLying
  }

  lock(directory: string): DirectoryLock {
    return nodeFileSystem.lock(directory)
  }

  run(call: FileCall): unknown {
    if (call.op === 'write') return this.#hold(call)
    if (call.op === 'close') this.#held.delete(call.file)
    if (call.op === 'writeThrough') {
      const count = this.#hold(call)
      if (!this.#isLying) this.#write(call.file)
      return count
    }
    if (call.op === 'sync') this.#write(call.file)
    return nodeFileSystem.run(call)
  }

  #write(file: number): void {
    for (const { bytes, position } of this.#held.get(file) ?? [])
      nodeFileSystem.run({ op: 'writeThrough', file, bytes, position })
    this.#held.delete(file)
  }

  start(call: FileCall, done: (error: unknown, answer: unknown) => void): void {
    if (call.op === 'write' || call.op === 'close' || call.op === 'writeThrough' || call.op === 'sync')
      setImmediate(() => {
        done(null, this.run(call))
      })
    else nodeFileSystem.start(call, done)
  }

  #hold({ file, bytes, position }: FileCall & { op: 'write' | 'writeThrough' }): number {
    const held = this.#held.get(file) ?? []
    held.push({ bytes: bytes.slice(), position })
    this.#held.set(file, held)
    return bytes.length
  }
}
