import type { DirectoryLock, FileCall, FileSystem } from '../../../src/storage/fs/file-system.ts'
import { nodeFileSystem } from '../../../src/storage/fs/node-fs.ts'

/**
 * Buffers writes to real files until they are synced, so that SIGKILL loses the same data as a power loss.
 * With `skipSync`, writes to `dsync` files are only buffered too.
 */
export class BufferedFileSystem implements FileSystem {
  readonly #buffered = new Map<number, { bytes: Uint8Array; position: number }[]>()
  readonly #dsync = new Set<number>()
  readonly #skipSync: boolean

  constructor(skipSync: boolean) {
    this.#skipSync = skipSync
  }

  lock(directory: string): DirectoryLock {
    return nodeFileSystem.lock(directory)
  }

  callSync(call: FileCall): unknown {
    if (call.op === 'close') {
      this.#buffered.delete(call.file)
      this.#dsync.delete(call.file)
    }
    if (call.op === 'write') {
      const count = this.#buffer(call)
      if (this.#dsync.has(call.file) && !this.#skipSync) this.#flush(call.file)
      return count
    }
    if (call.op === 'sync') this.#flush(call.file)
    const result = nodeFileSystem.callSync(call)
    if (call.op === 'open' && call.mode === 'dsync') this.#dsync.add(result as number)
    return result
  }

  #flush(file: number): void {
    for (const { bytes, position } of this.#buffered.get(file) ?? [])
      nodeFileSystem.callSync({ op: 'write', file, bytes, position })
    this.#buffered.delete(file)
  }

  call(call: FileCall, done: (error: unknown, result: unknown) => void): void {
    if (call.op === 'write' || call.op === 'close' || call.op === 'open' || call.op === 'sync')
      setImmediate(() => {
        done(null, this.callSync(call))
      })
    else nodeFileSystem.call(call, done)
  }

  #buffer({ file, bytes, position }: FileCall & { op: 'write' }): number {
    const writes = this.#buffered.get(file) ?? []
    writes.push({ bytes: bytes.slice(), position })
    this.#buffered.set(file, writes)
    return bytes.length
  }
}
