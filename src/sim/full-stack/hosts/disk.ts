/** The disk of a host, with one `SharedWal` and a database for each replica. */

import { entrySize } from '../../../core/entry-size.ts'
import type { NodeId } from '../../../core/types.ts'
import { catalogLogName } from '../../../host/catalog-client.ts'
import type { AsyncStorage } from '../../../storage/storage.ts'
import { SharedWal } from '../../../storage/wal/shared-wal.ts'
import type { WalOptions } from '../../../storage/wal/wal-options.ts'
import type { Rng } from '../../env/rng.ts'
import type { Database } from '../database.ts'
import { directory, Disk, findLoss, isDamaged } from '../disk.ts'

/** An upper bound of the metadata, the configuration and the inline snapshot of a log. */
const maxStateBytes = 4096
const maxEntryOverhead = 64

export function logName(group: string, id: NodeId): string {
  return `${group}@${id}`
}

export function parseLogName(name: string): { readonly group: string; readonly id: NodeId } {
  const at = name.lastIndexOf('@')
  return { group: name.slice(0, at), id: Number(name.slice(at + 1)) }
}

export class HostDisk extends Disk<SharedWal> {
  /** The databases by replica id. */
  readonly databases: Map<NodeId, Database> = new Map()
  /** The logs for which `deleteLog` was called, and whether it has resolved. */
  readonly #deletions = new Map<string, boolean>()

  /** The logs that the storage has acknowledged, except the damaged ones. */
  get logs(): ReadonlyMap<string, AsyncStorage> {
    const { storage } = this
    const logs = storage?.logs().map((name) => [name, storage.log(name)] as const)
    return new Map(logs?.filter(([, log]) => !isDamaged(log)))
  }

  get damagedLogs(): readonly string[] {
    const { storage } = this
    return storage?.logs().filter((name) => isDamaged(storage.log(name))) ?? []
  }

  get catalog(): AsyncStorage | undefined {
    return this.storage === null ? undefined : this.logs.get(catalogLogName(this.storage))
  }

  /** The path of the catalog's snapshot, unless that is stored in the log. */
  get catalogSnapshot(): string | undefined {
    return this.catalog && this.#snapshotFile(this.catalog)
  }

  /** Spares the catalog's snapshot, whose corruption costs the host its id. See `corruptHost`. */
  override corruptSnapshots(rng: Rng): void {
    for (const [name, log] of this.logs) {
      const path = name.includes('@') ? this.#snapshotFile(log) : undefined
      if (path !== undefined) this.corrupt(path, rng)
    }
  }

  restoreSnapshotOf(group: string): void {
    const logs = [...this.logs].filter(([name]) => parseLogName(name).group === group)
    this.restoreFiles(logs.flatMap(([, log]) => this.#snapshotFile(log) ?? []))
  }

  #snapshotFile(log: AsyncStorage): string | undefined {
    const snapshot = log.snapshot()
    const name = typeof snapshot === 'object' && Buffer.from(snapshot.data.subarray(8, 24)).toString('hex')
    return this.snapshotFiles.find((path) => path.endsWith(`-${name}.snapshot`))
  }

  /** Describes how the segments exceed the bound that `SharedWal` documents, or returns `null`. */
  get excess(): string | null {
    // The segments of a damaged log are kept.
    if (this.isCorrupt) return null
    const { segments, diskBytes, liveBytes } = (this.storage as SharedWal).stats()
    const files = this.files
      .paths()
      .filter((path) => path.startsWith(`${directory}/`) && path.endsWith('.wal')).length
    // The next segment is created in advance.
    if (files > segments + 1) return `${files} segment files instead of ${segments}`
    let maxLiveBytes = 0
    for (const log of this.logs.values()) {
      maxLiveBytes += maxStateBytes
      const entries = log.entries(log.firstIndex(), log.lastIndex() + 1, Infinity)
      if (typeof entries !== 'string')
        for (const entry of entries) maxLiveBytes += maxEntryOverhead + entrySize(entry)
    }
    if (liveBytes > maxLiveBytes) return `${liveBytes} live bytes for logs of at most ${maxLiveBytes}`
    // The active segment may end with a record that exceeds its size.
    const limit = 2 * liveBytes + 4 * this.world.config.segmentSize
    return diskBytes > limit ? `${diskBytes} bytes of segments for ${liveBytes} live ones` : null
  }

  override release(how: 'crash' | 'powerLoss'): void {
    super.release(how)
    if (how === 'powerLoss' && (this.storage?.stats().relocatedBytes ?? 0) > 0)
      this.world.cover('power loss after relocation')
  }

  async deleteLog(name: string): Promise<void> {
    if (!this.#deletions.has(name)) this.#deletions.set(name, false)
    await this.storage?.deleteLog(name)
    this.#deletions.set(name, true)
  }

  /** Returns whether the current WAL has an intact log of that name, or the host has deleted it from there. */
  hasOrHasDeleted(name: string): boolean {
    return this.logs.has(name) || this.#deletions.has(name)
  }

  override wipe(): void {
    super.wipe()
    this.logReplaced()
  }

  protected unmountDatabases(): () => void {
    const databases = [...this.databases]
    this.logReplaced()
    return () => {
      this.logReplaced()
      for (const [id, database] of databases) this.databases.set(id, database)
    }
  }

  /** The host no longer knows of the databases. */
  protected logReplaced(): void {
    this.databases.clear()
    this.#deletions.clear()
  }

  protected allDatabases(): Iterable<Database> {
    return this.databases.values()
  }

  protected openWal(options: WalOptions): Promise<SharedWal> {
    return SharedWal.open(options)
  }

  protected findLoss(acknowledged: SharedWal, recovered: SharedWal): string | null {
    const revived = recovered.logs().find((name) => this.#deletions.get(name) === true)
    if (revived !== undefined) return `the deletion of the log ${revived}`
    for (const name of acknowledged.logs()) {
      if (this.#deletions.has(name) && !recovered.logs().includes(name)) continue
      if (isDamaged(acknowledged.log(name)) || isDamaged(recovered.log(name))) continue
      const loss = findLoss(acknowledged.log(name), recovered.log(name))
      if (loss !== null) return `${loss} of the log ${name}`
    }
    return null
  }
}
