/** The disk of a single node, with one `WalStorage` and one database. */

import { decodeText } from '../../../src/codec/bytes.ts'
import type { NodeId } from '../../../src/core/types.ts'
import type { Cluster } from '../../../src/node/cluster/cluster-record.ts'
import { readMetadata } from '../../../src/node/cluster/metadata.ts'
import { recordFile } from '../../../src/server/member-record.ts'
import type { WalOptions } from '../../../src/storage/wal/wal-options.ts'
import { WalStorage } from '../../../src/storage/wal/wal-storage.ts'
import type { LogImage } from '../../sim-common/checkers/context.ts'
import { Database } from '../database.ts'
import { directory, Disk, findLoss, imageOf } from '../disk.ts'

export class NodeDisk extends Disk<WalStorage> {
  database: Database = new Database()
  /** Called when a repair has replaced the log with an empty one. */
  onReplaced: () => void = () => {}
  /** The latest metadata that was parsed. The checkers ask for it after every event. */
  #parsed: { readonly bytes: Uint8Array | null; readonly metadata: ReturnType<typeof readMetadata> } = {
    bytes: null,
    metadata: null,
  }

  /** The stored cluster identity. */
  get cluster(): Cluster | null {
    return this.#metadata?.cluster ?? null
  }

  /** The id of the node whose log this is. */
  get owner(): NodeId | null {
    return this.#metadata?.node ?? null
  }

  get #metadata(): ReturnType<typeof readMetadata> {
    const bytes = this.storage?.metadata() ?? null
    if (bytes !== this.#parsed.bytes)
      this.#parsed = { bytes, metadata: readMetadata({ metadata: () => bytes }, {}) }
    return this.#parsed.metadata
  }

  /** Whether the record from which a repair learns the cluster is stored, and is not from before a recovery. */
  get hasRecord(): boolean {
    const path = `${directory}/${recordFile}`
    const { cluster } = this
    return (
      cluster !== null &&
      this.files.paths().includes(path) &&
      decodeText(this.read(path)).includes(`"id":${cluster.id},`)
    )
  }

  get hasObsoleteSnapshots(): boolean {
    const snapshot = this.storage?.snapshot()
    return this.snapshotFiles.length > (typeof snapshot === 'object' && snapshot.data.length > 0 ? 1 : 0)
  }

  /** The writes that the storage has acknowledged, or `null` if it has never been opened. */
  get image(): LogImage | null {
    return this.storage && imageOf(this.storage)
  }

  override wipe(): void {
    super.wipe()
    this.database = new Database()
  }

  readonly checkCompaction = (): void => {
    if (this.storage !== null) this.checkRetention(this.storage, this.database)
  }

  protected allDatabases(): Iterable<Database> {
    return [this.database]
  }

  protected unmountDatabases(): () => void {
    const { database } = this
    this.database = new Database()
    return () => void (this.database = database)
  }

  protected logReplaced(): void {
    this.database.mayBeIncomplete = true
    this.onReplaced()
  }

  protected openWal(options: WalOptions): Promise<WalStorage> {
    return WalStorage.open(options)
  }

  protected findLoss(acknowledged: WalStorage, recovered: WalStorage): string | null {
    return findLoss(acknowledged, recovered)
  }
}
