/**
 * The replicated results of the commands that were proposed with an idempotency key.
 *
 * Keys are appended to blocks in their stored form, and each block is one record. A snapshot therefore
 * encodes nothing, and handles about a thousand records instead of 100,000.
 *
 * The oldest block may begin with keys that have been evicted, and a node that loads the block gets those
 * keys back. No outcome changes as a result: the keys in force are always the newest keys that fit the
 * limits, so the next lookup evicts the older keys again.
 */

import { ByteReader, ByteWriter } from '../../codec/bytes.ts'
import type { Pause } from '../../common/clock.ts'
import type { Revision } from '../../common/state-machine.ts'
import { defaultLimits, type Limits } from '../api/internals.ts'
import { type RecordChanges, recordsOfType, type StateRecord } from './records.ts'

interface Block {
  /** The key of the block's record. */
  readonly name: string
  /**
   * For each key: the elapsed time, the key, the checksum of the command, and the result. Bytes that have
   * been written never change.
   */
  readonly data: ByteWriter
  readonly keys: string[]
  /** The elapsed time of each key. */
  readonly times: number[]
  /** The offset of each key in `data`, followed by the length of `data`. */
  readonly offsets: number[]
}

export class IdempotencyKeys {
  /** Oldest first. Each block has at least one key that is not evicted. */
  readonly #blocks: Block[] = []
  readonly #blockOfKey = new Map<string, Block>()
  readonly #changes: RecordChanges | null
  readonly #limits: Limits
  /** The number of evicted keys in the oldest block. */
  #evicted = 0
  #count = 0
  #bytes = 0

  /** @param changes - receives every change, unless it is `null` */
  constructor(changes: RecordChanges | null, limits: Limits = defaultLimits) {
    this.#changes = changes
    this.#limits = limits
  }

  /** Fills the empty table from the output of {@link IdempotencyKeys.records}. */
  async load(records: readonly StateRecord[], pause: Pause): Promise<void> {
    for (const [[revision = 0], data] of recordsOfType(records, 'keys')) {
      const block = this.#addBlock(revision, data.length)
      block.data.raw(data)
      for (const reader = new ByteReader(data, RangeError); !reader.isAtEnd;) {
        const { key, elapsed } = readKey(reader)
        // The key may have been evicted and used again. Evicting the earlier use once more would forget the
        // later use on this node alone, and this node would then apply a retry that the other nodes skip. The
        // earlier use is therefore renamed to the empty string, which is not a valid key.
        const earlier = this.#blockOfKey.get(key)
        if (earlier !== undefined) earlier.keys[earlier.keys.indexOf(key)] = ''
        this.#addKey(block, key, elapsed, reader.offset)
      }
      await pause()
    }
  }

  *records(): Iterable<StateRecord> {
    for (const { name, data } of this.#blocks) yield [name, data.view()]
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

  /**
   * Returns whether the key is stored. Unlike a lookup, this method evicts nothing, so a call on only one
   * replica does not make the replicas diverge.
   */
  has(key: string): boolean {
    return this.#blockOfKey.has(key)
  }

  /**
   * Returns the cached result, `'new'` if the command must be executed, or `'key-reused'` if the key was used
   * with another command.
   * @param commandCrc - the CRC-32 of the command
   */
  lookUp(key: string, commandCrc: number, elapsed: number): Uint8Array | 'new' | 'key-reused' {
    this.#evict(elapsed)
    const block = this.#blockOfKey.get(key)
    if (block === undefined) return 'new'
    const offset = block.offsets[block.keys.lastIndexOf(key)]
    const { checksum, result } = readKey(new ByteReader(block.data.view(offset), RangeError))
    return checksum === commandCrc ? result : 'key-reused'
  }

  /** Caches the result of a command for which {@link IdempotencyKeys.lookUp} has just returned `'new'`. */
  store(key: string, commandCrc: number, result: Uint8Array, revision: Revision, elapsed: number): void {
    let block = this.#blocks.at(-1)
    if (block === undefined || block.data.length >= this.#limits.keyBlockBytes)
      block = this.#addBlock(revision, block === undefined ? 0 : this.#limits.keyBlockBytes + blockSlack)
    block.data.uvarint(elapsed).text(key).uvarint(commandCrc).bytes(result)
    this.#addKey(block, key, elapsed, block.data.length)
    this.#changes?.set(block.name, block.data.view())
    this.#evict(elapsed)
  }

  #addBlock(revision: Revision, capacity: number): Block {
    const data = new ByteWriter(capacity)
    const block = { name: `keys/${revision}`, data, keys: [], times: [], offsets: [0] }
    this.#blocks.push(block)
    return block
  }

  #addKey(block: Block, key: string, elapsed: number, end: number): void {
    block.keys.push(key)
    block.times.push(elapsed)
    block.offsets.push(end)
    this.#blockOfKey.set(key, block)
    this.#count++
    this.#bytes += sizeOf(block, block.keys.length - 1)
  }

  #evict(now: number): void {
    const { keyRetentionMs, maxKeys, maxKeyBytes } = this.#limits
    for (let block = this.#blocks[0]; block !== undefined; block = this.#blocks[0]) {
      const i = this.#evicted
      const age = now - (block.times[i] as number)
      if (age <= keyRetentionMs && this.#count <= maxKeys && this.#bytes <= maxKeyBytes) return
      this.#blockOfKey.delete(block.keys[i] as string)
      this.#count--
      this.#bytes -= sizeOf(block, i)
      this.#evicted++
      if (this.#evicted < block.keys.length) continue
      this.#evicted = 0
      this.#blocks.shift()
      this.#changes?.set(block.name, null)
    }
  }
}

/** Room for the key that fills a block, so that the block's buffer rarely grows. */
const blockSlack = 256

function sizeOf({ offsets }: Block, i: number): number {
  return (offsets[i + 1] as number) - (offsets[i] as number)
}

function readKey(reader: ByteReader): { elapsed: number; key: string; checksum: number; result: Uint8Array } {
  return { elapsed: reader.uvarint(), key: reader.text(), checksum: reader.uvarint(), result: reader.bytes() }
}
