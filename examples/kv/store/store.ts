import { createHash } from 'node:crypto'
import { setImmediate } from 'node:timers/promises'
import type { ApplyContext, RaftNode, SnapshotView, StateMachine } from 'quorate'
import type { Command, Condition, Result } from './command.ts'
import { encodeSnapshot, SnapshotDecoder, type SnapshotRecord } from './snapshot.ts'

interface Item {
  readonly value: Uint8Array
  /** Log index of the last write to the key. Versions are never reused, even after a delete. */
  readonly version: number
}

interface KvSnapshot extends SnapshotView {
  serialize(): Iterable<Uint8Array>
}

export type KvNode = RaftNode<Command, Result, string, Item | null>

/** The replicated state machine. It lives in memory and is rebuilt from the snapshot and the log on restart. */
export class KvStore implements StateMachine<Command, Result, string, Item | null> {
  #items = new Map<string, Item>()
  #httpAddresses = new Map<number, string>()
  #bytes = 0

  /** Number of keys. */
  get size(): number {
    return this.#items.size
  }

  /** Total size of all keys and values. */
  get bytes(): number {
    return this.#bytes
  }

  /** Announced HTTP addresses by node ID. */
  get httpAddresses(): ReadonlyMap<number, string> {
    return this.#httpAddresses
  }

  apply(command: Command, { index }: Pick<ApplyContext, 'index'>): Result {
    if (command.type === 'announce') {
      this.#httpAddresses.set(command.node, command.http)
      return { succeeded: true, previousVersion: null }
    }
    const { key, condition } = command
    const item = this.#items.get(key)
    const previousVersion = item?.version ?? null
    if (!meetsCondition(item, condition)) return { succeeded: false, previousVersion }
    if (item !== undefined) this.#bytes -= Buffer.byteLength(key) + item.value.length
    if (command.type === 'delete') return { succeeded: this.#items.delete(key), previousVersion }
    this.#items.set(key, { value: command.value, version: index })
    this.#bytes += Buffer.byteLength(key) + command.value.length
    return { succeeded: true, previousVersion }
  }

  query(key: string): Item | null {
    return this.#items.get(key) ?? null
  }

  /** Returns a view, so that writes continue during serialization. Items are immutable, so a shallow copy is enough. */
  snapshot(): KvSnapshot {
    const httpAddresses = [...this.#httpAddresses]
    const items = [...this.#items]
    return { serialize: () => encodeSnapshot(toRecords(httpAddresses, items)) }
  }

  restore(snapshot: Uint8Array): void {
    const { decoder, commit } = this.#beginRestore()
    decoder.write(snapshot)
    commit()
  }

  async restoreFrom(snapshot: AsyncIterable<Uint8Array>): Promise<void> {
    const { decoder, commit } = this.#beginRestore()
    for await (const chunk of snapshot) decoder.write(chunk)
    commit()
  }

  /**
   * Returns a SHA-256 of the state at the time of the call, for comparing replicas. Their snapshots
   * are identical because they insert keys in the same order.
   */
  async digest(): Promise<string> {
    const hash = createHash('sha256')
    for (const chunk of this.snapshot().serialize()) {
      hash.update(chunk)
      // Yield so that hashing a large store does not delay heartbeats.
      await setImmediate()
    }
    return hash.digest('hex')
  }

  /** Decodes into a separate store, so that a corrupt snapshot leaves this one unchanged. */
  #beginRestore(): { decoder: SnapshotDecoder; commit: () => void } {
    const staged = new KvStore()
    const decoder = new SnapshotDecoder(({ command, index }) => staged.apply(command, { index }))
    const commit = (): void => {
      decoder.end()
      this.#items = staged.#items
      this.#httpAddresses = staged.#httpAddresses
      this.#bytes = staged.#bytes
    }
    return { decoder, commit }
  }
}

function meetsCondition(item: Item | undefined, condition: Condition): boolean {
  switch (condition.type) {
    case 'none':
      return true
    case 'absent':
      return item === undefined
    case 'exists':
      return item !== undefined
    case 'version':
      return item?.version === condition.version
    case 'value':
      return item !== undefined && Buffer.compare(item.value, condition.value) === 0
  }
}

function* toRecords(
  httpAddresses: readonly [number, string][],
  items: readonly [string, Item][],
): Generator<SnapshotRecord> {
  for (const [node, http] of httpAddresses) yield { index: 0, command: { type: 'announce', node, http } }
  for (const [key, { value, version }] of items)
    yield { index: version, command: { type: 'put', key, value, condition: { type: 'none' } } }
}
