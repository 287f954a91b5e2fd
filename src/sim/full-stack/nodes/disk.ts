/** The disk of a single node, with one `WalStorage` and one database. */

import { type Cluster, readMetadata } from '../../../node/cluster/identity.ts'
import type { WalOptions } from '../../../storage/wal/wal-options.ts'
import { WalStorage } from '../../../storage/wal/wal-storage.ts'
import type { LogImage } from '../../checkers/context.ts'
import { Database } from '../database.ts'
import { Disk, findLoss, imageOf } from '../disk.ts'

export class NodeDisk extends Disk<WalStorage> {
  database: Database = new Database()
  /** The latest metadata that was parsed. */
  #identity: { readonly bytes: Uint8Array | null; readonly cluster: Cluster | null } = {
    bytes: null,
    cluster: null,
  }

  /** The stored cluster identity. */
  get cluster(): Cluster | null {
    const bytes = this.storage?.metadata() ?? null
    if (bytes !== this.#identity.bytes)
      this.#identity = { bytes, cluster: readMetadata({ metadata: () => bytes }, {})?.cluster ?? null }
    return this.#identity.cluster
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

  protected openWal(options: WalOptions): Promise<WalStorage> {
    return WalStorage.open(options)
  }

  protected findLoss(acknowledged: WalStorage, recovered: WalStorage): string | null {
    return findLoss(acknowledged, recovered)
  }
}
