/**
 * A replicated table of idempotency keys with their results, which evicts the oldest keys first.
 * All times are elapsed time: how long the cluster has run, by monotonic clocks.
 *
 * Snapshots and on-disk state machines store the table as key-value records. Keys are appended to blocks in
 * their stored form, and each block is one record, so a snapshot encodes nothing and handles few records.
 *
 * To tell a retry from another command, a key has its command's CRC and, from format level 2 on, a digest.
 * A second record holds a block's digests. They count toward no limit, so all levels evict the same keys.
 *
 * The oldest block may begin with keys that have been evicted, and a node that loads the block gets those
 * keys back. That changes no outcome, because each lookup is preceded by `evict`, which removes them again.
 */

import { ByteReader, ByteWriter } from '../../codec/bytes.ts'
import type { Revision } from '../../common/api/state-machine.ts'
import type { Pause } from '../../common/time/time-slice.ts'
import { digestBytes } from '../api/effects.ts'
import type { Limits } from '../api/internals.ts'
import type { Fingerprint } from './command-digest.ts'
import { type RecordChanges, recordsOfType, type StateRecord } from './records.ts'

export interface StoredKey extends Fingerprint {
  readonly key: string
  /** When the key was stored. */
  readonly elapsed: number
  readonly result: Uint8Array
}

interface Block {
  /** The key of the block's record. */
  readonly name: string
  /**
   * For each key: the elapsed time, the key, the checksum of the command, and the result. Bytes that have
   * been written never change.
   */
  readonly data: ByteWriter
  /**
   * `digestBytes` for each key, up to the last key that has a digest. Zeros stand for a key without one.
   * Bytes that have been written never change.
   */
  readonly digests: ByteWriter
  readonly keys: string[]
  /** The elapsed time of each key. */
  readonly times: number[]
  /** The offset of each key in `data`, followed by the length of `data`. */
  readonly offsets: number[]
}

export class KeyTable {
  readonly #recordType: string
  /** Oldest first. Each block has at least one key that is not evicted. */
  readonly #blocks: Block[] = []
  readonly #blockOfKey = new Map<string, Block>()
  readonly #changes: RecordChanges | null
  readonly #limits: Limits
  /** The number of evicted keys in the oldest block. */
  #evicted = 0
  /**
   * The number of keys that are not evicted, and their size in bytes. Unlike in `size`, a key that has been
   * loaded twice (see `#addKey`) counts twice.
   */
  #count = 0
  #bytes = 0

  /** @param changes - collects the changed records for an on-disk state machine, or is `null` without one */
  constructor(recordType: string, changes: RecordChanges | null, limits: Limits) {
    this.#recordType = recordType
    this.#changes = changes
    this.#limits = limits
  }

  /** Fills the empty table from the output of {@link KeyTable.records}. */
  async load(records: readonly StateRecord[], pause: Pause): Promise<void> {
    const digestRecords = new Map(records.filter(([name]) => name.startsWith('digests/')))
    for (const [[revision = 0], data] of recordsOfType(records, this.#recordType)) {
      const block = this.#addBlock(revision, data.length)
      block.data.raw(data)
      const digests = digestRecords.get(digestsName(block))
      if (digests !== undefined) block.digests.raw(digests)
      for (const reader = new ByteReader(data, RangeError); !reader.isAtEnd;) {
        const { key, elapsed } = readKey(reader)
        this.#addKey(block, key, elapsed, reader.offset)
      }
      await pause()
    }
  }

  *records(): Iterable<StateRecord> {
    for (const block of this.#blocks) {
      yield [block.name, block.data.view()]
      if (block.digests.length > 0) yield [digestsName(block), block.digests.view()]
    }
  }

  /** The number of keys that a lookup would find. The simulator compares this number between replicas. */
  get size(): number {
    return this.#blockOfKey.size
  }

  /**
   * Returns the stored size of each key that is not evicted, oldest first. The simulator compares the sizes
   * with its model.
   */
  sizes(): number[] {
    return this.#blocks.flatMap((block) => block.keys.map((_, i) => sizeOf(block, i))).slice(this.#evicted)
  }

  has(key: string): boolean {
    return this.#blockOfKey.has(key)
  }

  get(key: string): StoredKey | undefined {
    const block = this.#blockOfKey.get(key)
    return block && keyAt(block, block.keys.lastIndexOf(key))
  }

  /** Returns the keys that are not evicted, oldest first. */
  values(): StoredKey[] {
    return this.#blocks.flatMap((block) => block.keys.map((_, i) => keyAt(block, i))).slice(this.#evicted)
  }

  /**
   * Returns the time until there is room for a new key, or 0 if there is room now. In a full table, a new key
   * displaces an old key, and must wait until that key is older than `minKeyRetentionMs`.
   * @param pending - the number of keys that will be added before the new key
   */
  msUntilRoom(pending: number, now: number): number {
    const { maxKeys, minKeyRetentionMs } = this.#limits
    if (this.#count + pending < maxKeys) return 0
    // The position of the displaced key, counted from the start of the oldest block.
    let displaced = this.#evicted + this.#count + pending - maxKeys
    for (const { times } of this.#blocks) {
      if (displaced < times.length)
        return Math.max(0, (times[displaced] as number) + minKeyRetentionMs + 1 - now)
      displaced -= times.length
    }
    // The displaced key is one of the pending keys.
    return minKeyRetentionMs + 1
  }

  /**
   * Appends a key, and evicts the keys that are due.
   * @param revision - becomes part of the name of a new block, so it must increase with each call
   */
  add({ key, elapsed, checksum, digest, result }: StoredKey, revision: Revision): void {
    let block = this.#blocks.at(-1)
    if (block === undefined || block.data.length >= this.#limits.keyBlockBytes)
      block = this.#addBlock(revision, block === undefined ? 0 : this.#limits.keyBlockBytes + blockSlackBytes)
    block.data.uvarint(elapsed).text(key).uvarint(checksum).bytes(result)
    if (digest !== undefined) this.#addDigest(block, digest)
    this.#addKey(block, key, elapsed, block.data.length)
    this.#changes?.set(block.name, block.data.view())
    this.evict(elapsed)
  }

  #addBlock(revision: Revision, capacity: number): Block {
    const data = new ByteWriter(capacity)
    const name = `${this.#recordType}/${revision}`
    const block = { name, data, digests: new ByteWriter(0), keys: [], times: [], offsets: [0] }
    this.#blocks.push(block)
    return block
  }

  /** Stores the digest of the key that is being added. Call this method before `#addKey`. */
  #addDigest(block: Block, digest: Uint8Array): void {
    const { digests, keys } = block
    // `reserve` appends zeros for the preceding keys that have no digest.
    digests.reserve(keys.length * digestBytes - digests.length)
    digests.raw(digest)
    this.#changes?.set(digestsName(block), digests.view())
  }

  /** Indexes a key whose bytes are already in the block, and end at the offset `end`. */
  #addKey(block: Block, key: string, elapsed: number, end: number): void {
    // If a key was evicted and used again, a node that loads the blocks may find both uses. The eviction of
    // the earlier use must not forget the later use, or that node would apply a retry that the other nodes
    // skip. The earlier use is therefore renamed to the empty string, which is not a valid key.
    const earlier = this.#blockOfKey.get(key)
    if (earlier !== undefined) earlier.keys[earlier.keys.lastIndexOf(key)] = ''
    block.keys.push(key)
    block.times.push(elapsed)
    block.offsets.push(end)
    this.#blockOfKey.set(key, block)
    this.#count++
    this.#bytes += sizeOf(block, block.keys.length - 1)
  }

  /** Evicts the keys that have expired, and the oldest keys beyond the limits once they are old enough. */
  evict(now: number): void {
    const { keyRetentionMs, minKeyRetentionMs, maxKeys, maxKeyBytes } = this.#limits
    for (let block = this.#blocks[0]; block !== undefined; block = this.#blocks[0]) {
      const i = this.#evicted
      const age = now - (block.times[i] as number)
      const hasRoom = this.#count <= maxKeys && this.#bytes <= maxKeyBytes
      if (age <= keyRetentionMs && (hasRoom || age <= minKeyRetentionMs)) return

      this.#blockOfKey.delete(block.keys[i] as string)
      this.#count--
      this.#bytes -= sizeOf(block, i)
      this.#evicted++
      if (this.#evicted < block.keys.length) continue
      this.#evicted = 0
      this.#blocks.shift()
      this.#changes?.set(block.name, null)
      if (block.digests.length > 0) this.#changes?.set(digestsName(block), null)
    }
  }
}

/** Extra capacity for the key that crosses `keyBlockBytes`, so that the buffer of a block rarely grows. */
const blockSlackBytes = 256

function sizeOf({ offsets }: Block, i: number): number {
  return (offsets[i + 1] as number) - (offsets[i] as number)
}

function digestsName({ name }: Block): string {
  return `digests/${name}`
}

function keyAt({ data, digests, offsets }: Block, i: number): StoredKey {
  const bytes = digests.view(i * digestBytes).subarray(0, digestBytes)
  const digest = bytes.some((byte) => byte !== 0) ? bytes : undefined
  return { ...readKey(new ByteReader(data.view(offsets[i]), RangeError)), digest }
}

function readKey(reader: ByteReader): Omit<StoredKey, 'digest'> {
  return { elapsed: reader.uvarint(), key: reader.text(), checksum: reader.uvarint(), result: reader.bytes() }
}
