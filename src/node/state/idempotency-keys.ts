/**
 * The replicated results of the commands that were proposed with an idempotency key.
 *
 * Keys are appended to blocks in their stored form, and each block is one record. A snapshot therefore
 * encodes nothing, and handles about a thousand records instead of 100,000.
 *
 * The oldest block may begin with keys that have been evicted, and a node that loads it gets them back. That
 * does not change any outcome. The keys in force are always the newest ones that fit the limits, so the next
 * lookup evicts them again.
 */

import { ByteReader, ByteWriter } from '../../codec/bytes.ts'
import type { Pause } from '../../common/clock.ts'
import type { Revision } from '../../common/state-machine.ts'
import { defaultLimits, type Limits } from '../api/internals.ts'
import { type RecordChanges, recordsOfType, type StateRecord } from './records.ts'

interface Block {
  /** The key of its record. */
  readonly name: string
  /**
   * For each key: the elapsed time, the key, the checksum of the command, and the result. It is only appended
   * to.
   */
  readonly data: ByteWriter
  readonly keys: string[]
  /** The elapsed time of each key. */
  readonly times: number[]
  /** The offset of each key in `data`, followed by the length of `data`. */
  readonly offsets: number[]
}

export class IdempotencyKeys {
  /** Oldest first. Each has a key that is not evicted. */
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
        // later one on this node alone, which would then apply a retry that the others skip. The empty string
        // is not a valid key.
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

  /** The number of keys that a lookup would find. The simulator compares it between replicas. */
  get size(): number {
    return this.#blockOfKey.size
  }

  /**
   * Returns the stored size of each key that is not evicted, oldest first. The simulator compares them with
   * its model.
   */
  sizes(): number[] {
    return this.#blocks.flatMap((block) => block.keys.map((_, i) => sizeOf(block, i))).slice(this.#evicted)
  }

  /**
   * Returns whether the key is stored. Unlike a lookup, it evicts nothing, so one replica may call it by
   * itself.
   */
  has(key: string): boolean {
    return this.#blockOfKey.has(key)
  }

  /**
   * Returns the cached result, `'new'` if the command must be executed, or `'key-reused'` if the key had
   * another command.
   * @param command - the CRC-32 of the command
   */
  lookUp(key: string, command: number, elapsed: number): Uint8Array | 'new' | 'key-reused' {
    this.#evict(elapsed)
    const block = this.#blockOfKey.get(key)
    if (block === undefined) return 'new'
    const offset = block.offsets[block.keys.lastIndexOf(key)]
    const { checksum, result } = readKey(new ByteReader(block.data.view(offset), RangeError))
    return checksum === command ? result : 'key-reused'
  }

  /** Caches the result of a command for which {@link IdempotencyKeys.lookUp} has just returned `'new'`. */
  store(key: string, command: number, result: Uint8Array, revision: Revision, elapsed: number): void {
    let block = this.#blocks.at(-1)
    if (block === undefined || block.data.length >= this.#limits.keyBlockBytes)
      block = this.#addBlock(revision, block === undefined ? 0 : this.#limits.keyBlockBytes + blockSlack)
    block.data.uvarint(elapsed).text(key).uvarint(command).bytes(result)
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

/** Room for the key that fills a block, so that its buffer rarely grows. */
const blockSlack = 256

function sizeOf({ offsets }: Block, i: number): number {
  return (offsets[i + 1] as number) - (offsets[i] as number)
}

function readKey(reader: ByteReader): { elapsed: number; key: string; checksum: number; result: Uint8Array } {
  return { elapsed: reader.uvarint(), key: reader.text(), checksum: reader.uvarint(), result: reader.bytes() }
}
