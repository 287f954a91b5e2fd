import { deserialize, serialize } from 'node:v8'
import type { DurableStateMachine } from 'quorate-raft/cluster'
import { ListMachine } from './node-cluster.ts'

export interface Contents {
  items: unknown[]
  records: Map<string, Uint8Array>
}

/** A database of which only the synced contents survive a restart. Its snapshots include the records. */
export class DiskMachine
  extends ListMachine
  implements DurableStateMachine<unknown, unknown, unknown, unknown>
{
  readonly calls: string[] = []
  readonly #disk: { synced: Contents }
  #records: Contents['records']
  #beforeTransaction: unknown[] = []

  constructor(disk: { synced: Contents }) {
    super()
    this.#disk = disk
    this.items = [...disk.synced.items]
    this.#records = new Map(disk.synced.records)
  }

  load() {
    return this.#records
  }

  begin(): void {
    this.#beforeTransaction = [...this.items]
  }

  override apply(command: unknown): unknown {
    this.calls.push('apply')
    return super.apply(command)
  }

  commit(records: ReadonlyMap<string, Uint8Array | null>): void | Promise<void> {
    this.calls.push('commit')
    for (const [key, value] of records) {
      if (value === null) this.#records.delete(key)
      else this.#records.set(key, value)
    }
  }

  rollback(): void {
    this.items = this.#beforeTransaction
  }

  sync(): void {
    this.#disk.synced = { items: [...this.items], records: new Map(this.#records) }
  }

  override snapshot(): Uint8Array {
    this.calls.push('snapshot')
    return serialize({ items: this.items, records: this.#records })
  }

  override restore(bytes: Uint8Array): void | Promise<void> {
    this.calls.push('restore')
    const { items, records } = deserialize(bytes) as Contents
    this.items = items
    this.#records = records
  }

  checksum(): string {
    return String(this.items.length)
  }
}
