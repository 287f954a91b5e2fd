/**
 * What is written once more when a log is opened: its last record, since that it can be read does not mean that it is on the disk. And
 * where the last segments hold little, all that is in them, as one record: a node that is started again and again would leave a file each
 * time.
 */

import type { ByteCount } from '../../core/types.ts'
import type { LogState } from './log-state.ts'
import type { FoundRecord, Link } from './scan.ts'

/** A record that is written once more. */
export interface RewrittenRecord extends Link {
  readonly payload: Uint8Array
  /** Where the log stood before it. */
  readonly before: LogState
}

export class Rewrite {
  /** The records of the last segments, as long as they are few. */
  readonly #segments: RewrittenRecord[][] = []
  readonly #most: ByteCount
  #bytes: ByteCount = 0
  #last: RewrittenRecord | null = null

  /** @param most - more than that stays where it is */
  constructor(most: ByteCount) {
    this.#most = most
  }

  /** The next record of the log. */
  add({ number, previous, payload }: FoundRecord, before: LogState, isFirstOfSegment: boolean): void {
    this.#last = { number, previous, payload, before }
    if (isFirstOfSegment) this.#segments.push([])
    const segment = this.#segments.at(-1)
    // This one has too much in it already.
    if (segment === undefined) return
    segment.push(this.#last)
    this.#bytes += payload.length
    while (this.#bytes > this.#most)
      for (const record of this.#segments.shift() ?? []) this.#bytes -= record.payload.length
  }

  /**
   * `null` if there was no record.
   * @param isTorn - is there something damaged behind the last one? Then its file stays, for whoever wants to look into it
   */
  record(isTorn: boolean): RewrittenRecord | null {
    const records = isTorn ? [] : this.#segments.flat()
    const [first] = records
    if (first === undefined) return this.#last
    return { ...first, payload: Buffer.concat(records.map(({ payload }) => payload)) }
  }
}
