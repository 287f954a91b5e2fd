import { createHash } from 'node:crypto'
import { setImmediate } from 'node:timers/promises'
import {
  type ApplyContext,
  CommandRejectedError,
  type RaftNode,
  RefusedError,
  type SnapshotView,
  type StateMachine,
} from 'quorate'
import type { Command, Condition } from './command.ts'
import { type Page, type Range, readRange } from './range.ts'
import { decodeSnapshot, encodeSnapshot, type SnapshotRecord } from './snapshot.ts'

export interface Item {
  readonly value: Uint8Array
  /** Revision of the last write to the key. Versions are never reused, even after a delete. */
  readonly version: number
}

interface KvSnapshot extends SnapshotView {
  serialize(): Iterable<Uint8Array>
}

interface Result {
  /** Revision of the write. */
  readonly version: number
  /** The key's version before the write, or `null` if the key did not exist. */
  readonly previous: number | null
  /** Number of keys that `deletePrefix` deleted. */
  readonly count?: number
}

/** A rejected write. The details are the key's current version. */
export type Rejection = CommandRejectedError<'not-found' | 'precondition-failed', number | null>

export type KvNode = RaftNode<Command, Result, string | Range, Item | Page<Item> | null>

/** The replicated state machine. It lives in memory and is rebuilt from the snapshot and the log on restart. */
export class KvStore implements StateMachine<Command, Result, string | Range, Item | Page<Item> | null> {
  readonly #items = new Map<string, Item>()
  readonly #httpAddresses = new Map<string, string>()
  #bytes = 0
  readonly version: number

  /** @param version - 1 omits `deletePrefix`, like the release before that command, so that an upgrade can be tried out */
  constructor(version = 2) {
    this.version = version
  }

  /** Number of keys. */
  get size(): number {
    return this.#items.size
  }

  /** Total size of all keys and values. */
  get bytes(): number {
    return this.#bytes
  }

  /** Announced HTTP addresses by member. */
  get httpAddresses(): ReadonlyMap<string, string> {
    return this.#httpAddresses
  }

  commandVersion(command: Command): number {
    if (command.type !== 'deletePrefix') return 1
    if (this.version < 2) throw new RefusedError('version-not-active', 'This node runs version 1')
    return 2
  }

  apply(command: Command, { revision }: Pick<ApplyContext, 'revision'>): Result {
    if (command.type === 'announce') {
      this.#httpAddresses.set(command.member, command.http)
      return { version: revision, previous: null }
    }
    if (command.type === 'deletePrefix') {
      const { size } = this
      for (const [key, item] of this.#items)
        if (key.startsWith(command.prefix)) {
          this.#items.delete(key)
          this.#bytes -= itemBytes(key, item)
        }
      return { version: revision, previous: null, count: size - this.size }
    }
    const { key, condition } = command
    const item = this.#items.get(key)
    const previous = item?.version ?? null
    if (!meetsCondition(item, condition))
      throw new CommandRejectedError('precondition-failed', { details: previous })
    if (item !== undefined) this.#bytes -= itemBytes(key, item)
    if (command.type === 'put') {
      this.#items.set(key, { value: command.value, version: revision })
      this.#bytes += itemBytes(key, command)
    } else if (!this.#items.delete(key)) throw new CommandRejectedError('not-found', { details: null })
    return { version: revision, previous }
  }

  /** Returns the item of a key, or the first page of a range. */
  query(query: string | Range): Item | Page<Item> | null {
    return typeof query === 'string' ? (this.#items.get(query) ?? null) : readRange(this.#items, query)
  }

  /** Returns a view, so that writes continue during serialization. Items are immutable, so a shallow copy is enough. */
  snapshot(): KvSnapshot {
    const httpAddresses = [...this.#httpAddresses]
    const items = [...this.#items]
    return { serialize: () => encodeSnapshot(toRecords(httpAddresses, items)) }
  }

  restoreFrom(snapshot: AsyncIterable<Uint8Array>): Promise<void> {
    this.#items.clear()
    this.#httpAddresses.clear()
    this.#bytes = 0
    return decodeSnapshot(snapshot, ({ command, revision }) => this.apply(command, { revision }))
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
}

function itemBytes(key: string, { value }: Pick<Item, 'value'>): number {
  return Buffer.byteLength(key) + value.length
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
  httpAddresses: readonly [string, string][],
  items: readonly [string, Item][],
): Generator<SnapshotRecord> {
  for (const [member, http] of httpAddresses)
    yield { revision: 0, command: { type: 'announce', member, http } }
  for (const [key, { value, version }] of items)
    yield { revision: version, command: { type: 'put', key, value, condition: { type: 'none' } } }
}
