import { invariant } from '../../base/errors.ts'
import type { ByteCount, LogIndex } from '../types.ts'

/** The window of unacknowledged MsgApps to one follower, limited by message count and payload bytes. */
export class Inflights {
  readonly #maxCount: number
  readonly #maxBytes: ByteCount
  // The last entry index and payload size of each message, at positions `[#start, #end)`.
  readonly #indexes: LogIndex[] = []
  readonly #sizes: ByteCount[] = []
  #start = 0
  #end = 0
  #bytes: ByteCount = 0

  /**
   * @param maxCount - maximum messages in flight, at least 1
   * @param maxBytes - maximum payload bytes in flight; the last message may overshoot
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

  /** Whether sending must wait for an acknowledgment. */
  get full(): boolean {
    return this.count >= this.#maxCount || this.#bytes >= this.#maxBytes
  }

  /** Records a sent message by its last entry index and payload size. Indexes must not decrease. */
  add(index: LogIndex, bytes: ByteCount): void {
    invariant(!this.full, 'inflights are not full')
    this.#indexes[this.#end] = index
    this.#sizes[this.#end++] = bytes
    this.#bytes += bytes
  }

  /** Frees the messages whose last entry is at or before `index`. */
  freeTo(index: LogIndex): void {
    while (this.#start < this.#end && index >= (this.#indexes[this.#start] as LogIndex))
      this.#bytes -= this.#sizes[this.#start++] as ByteCount
    const { count } = this
    // Shift only once the freed prefix is as long as the remainder, which amortizes the cost.
    if (count > this.#start) return
    for (let i = 0; i < count; i++) {
      this.#indexes[i] = this.#indexes[this.#start + i] as LogIndex
      this.#sizes[i] = this.#sizes[this.#start + i] as ByteCount
    }
    this.#start = 0
    this.#end = count
  }
}
