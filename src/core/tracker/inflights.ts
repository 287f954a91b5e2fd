/**
 * The MsgApps that are on their way to one follower: how many, and how many payload bytes. The index of the last entry of each,
 * in order, so that one acknowledgement frees all up to it.
 */

import { invariant } from '../invariant.ts'
import type { ByteCount, LogIndex } from '../types.ts'

/** A window of unacknowledged messages. */
export class Inflights {
  readonly #maxCount: number
  readonly #maxBytes: ByteCount
  // They lie in `[#start, #end)`.
  readonly #indexes: LogIndex[] = []
  readonly #sizes: ByteCount[] = []
  #start = 0
  #end = 0
  #bytes: ByteCount = 0

  /**
   * @param maxCount - messages that may be on their way, >= 1
   * @param maxBytes - payload bytes that may be on their way; the message that reaches it is still let through
   */
  constructor(maxCount: number, maxBytes: ByteCount) {
    this.#maxCount = maxCount
    this.#maxBytes = maxBytes
  }

  get count(): number {
    return this.#end - this.#start
  }

  get bytes(): ByteCount {
    return this.#bytes
  }

  /** No further message may be sent until one is acknowledged. */
  get full(): boolean {
    return this.count >= this.#maxCount || this.#bytes >= this.#maxBytes
  }

  /** A message whose last entry is `index` was sent, with `bytes` of payload. Indexes never fall. */
  add(index: LogIndex, bytes: ByteCount): void {
    invariant(!this.full, 'inflights are not full')
    this.#indexes[this.#end] = index
    this.#sizes[this.#end++] = bytes
    this.#bytes += bytes
  }

  /** Everything up to `index` has arrived. */
  freeTo(index: LogIndex): void {
    while (this.#start < this.#end && (this.#indexes[this.#start] as LogIndex) <= index)
      this.#bytes -= this.#sizes[this.#start++] as ByteCount
    const { count } = this
    // The rest moves down only when that is no more than what was freed since the last time.
    if (count > this.#start) return
    for (let i = 0; i < count; i++) {
      this.#indexes[i] = this.#indexes[this.#start + i] as LogIndex
      this.#sizes[i] = this.#sizes[this.#start + i] as ByteCount
    }
    this.#start = 0
    this.#end = count
  }
}
