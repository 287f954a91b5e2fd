/**
 * Detects replicas that have diverged. The leader appends a request, each node computes its checksum when it applies that
 * entry and appends the result, and each node compares those results with its own.
 */

import type { LogIndex } from '../../core/types.ts'
import type { ChecksumReport } from '../state/envelope.ts'
import type { ResolvedNodeOptions } from '../api/options.ts'

export class Checksums {
  readonly #options: ResolvedNodeOptions
  /** Requests up to this index were answered before the node restarted, or are too old to matter. */
  readonly #startIndex: LogIndex
  #dueAt: number
  #own: ChecksumReport | null = null
  #mismatches = 0

  constructor(options: ResolvedNodeOptions) {
    this.#options = options
    this.#startIndex = options.storage.lastIndex()
    this.#dueAt = options.clock.now() + options.checksumIntervalMs
  }

  get mismatches(): number {
    return this.#mismatches
  }

  /** Returns true once per interval, if the state machine has a checksum. */
  takeDue(): boolean {
    const { clock, checksumIntervalMs, stateMachine, mixedCluster } = this.#options
    if (stateMachine.checksum === undefined || mixedCluster || clock.now() < this.#dueAt) return false
    this.#dueAt = clock.now() + checksumIntervalMs
    return true
  }

  /** Records that the request at `index` was applied, and returns whether this node should answer it. */
  requested(index: LogIndex): boolean {
    const { clock, checksumIntervalMs, stateMachine } = this.#options
    if (index <= this.#startIndex || stateMachine.checksum === undefined) return false
    this.#dueAt = clock.now() + checksumIntervalMs
    return true
  }

  /** Records this node's checksum, and returns the operation that reports it. */
  computed(index: LogIndex, checksum: string): ChecksumReport {
    this.#own = { type: 'reportChecksum', node: this.#options.id, index, checksum }
    return this.#own
  }

  /** Returns this node's checksum if it differs from the reported one at the same index, otherwise `null`. */
  compare({ index, checksum }: ChecksumReport): string | null {
    if (this.#own?.index !== index || this.#own.checksum === checksum) return null
    this.#mismatches++
    return this.#own.checksum
  }
}
