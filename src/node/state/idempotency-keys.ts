/** The replicated results of the commands that were proposed with an idempotency key. */

import { ByteReader, ByteWriter } from '../../codec/bytes.ts'
import { crc32 } from '../../codec/crc32.ts'
import { defaultLimits, type Limits } from '../api/internals.ts'
import type { Revision } from '../api/state-machine.ts'
import { type RecordChanges, recordsOfType, type StateRecord } from './records.ts'

interface StoredKey {
  readonly key: string
  readonly revision: Revision
  readonly elapsed: number
  /** The elapsed time, the key, the checksum of the command, and the result. */
  readonly record: Uint8Array
  /** The next newer key. Finding the oldest entry of a Map takes linear time after many deletions. */
  next: StoredKey | null
}

export class IdempotencyKeys {
  readonly #keys = new Map<string, StoredKey>()
  readonly #changes: RecordChanges | null
  readonly #limits: Limits
  #oldest: StoredKey | null = null
  #newest: StoredKey | null = null
  #bytes = 0

  /** @param changes - receives every change, unless it is `null` */
  constructor(
    records: readonly StateRecord[],
    changes: RecordChanges | null,
    limits: Limits = defaultLimits,
  ) {
    this.#changes = changes
    this.#limits = limits
    for (const [[revision = 0], record] of recordsOfType(records, 'key'))
      this.#add(revision, new Uint8Array(record))
  }

  *records(): Iterable<StateRecord> {
    for (const { revision, record } of this.#keys.values()) yield [`key/${revision}`, record]
  }

  /** Returns the cached result, `'new'` if the command must be executed, or `'key-reused'` if the key had another command. */
  lookUp(key: string, command: Uint8Array, elapsed: number): Uint8Array | 'new' | 'key-reused' {
    this.#evict(elapsed)
    const stored = this.#keys.get(key)
    if (stored === undefined) return 'new'
    const reader = new ByteReader(stored.record, RangeError)
    reader.uvarint()
    reader.bytes()
    return reader.uvarint() === crc32(command) ? reader.rest() : 'key-reused'
  }

  store(key: string, command: Uint8Array, result: Uint8Array, revision: Revision, elapsed: number): void {
    const writer = new ByteWriter().uvarint(elapsed).text(key).uvarint(crc32(command)).raw(result)
    const record = writer.view().slice()
    this.#add(revision, record)
    this.#changes?.set(`key/${revision}`, record)
    this.#evict(elapsed)
  }

  #add(revision: Revision, record: Uint8Array): void {
    const reader = new ByteReader(record, RangeError)
    const stored = { elapsed: reader.uvarint(), key: reader.text(), revision, record, next: null }
    this.#keys.set(stored.key, stored)
    this.#bytes += record.length
    if (this.#oldest === null) this.#oldest = stored
    else (this.#newest as StoredKey).next = stored
    this.#newest = stored
  }

  #evict(now: number): void {
    const { keyRetentionMs, maxKeys, maxKeyBytes } = this.#limits
    while (this.#oldest !== null) {
      const { key, revision, elapsed, record, next } = this.#oldest
      if (now - elapsed <= keyRetentionMs && this.#keys.size <= maxKeys && this.#bytes <= maxKeyBytes) return
      this.#keys.delete(key)
      this.#bytes -= record.length
      this.#changes?.set(`key/${revision}`, null)
      this.#oldest = next
    }
  }
}
