/**
 * Decides when the next snapshot is due, according to the option `snapshots`. A snapshot spares a restarting
 * node the replay of the entries before it, so the policy keeps count of the **replay cost**: the entries,
 * bytes and time that have been applied since the last snapshot.
 */

import { invariant } from '../../base/errors.ts'
import { payloadsSize } from '../../core/entry-size.ts'
import type { LogIndex } from '../../core/types.ts'
import type { Config } from '../runtime/config.ts'
import type { Applier } from '../state/applier.ts'
import { operationCount } from '../state/envelope.ts'
import type { LogCompactor } from './log-compactor.ts'

type Options = Config<'clock' | 'storage' | 'snapshots' | 'electionTimeoutMs'>

/** The approximate size of a log entry besides its payload. */
const entryOverhead = 32
/** Limits the memory that one read of the log takes. */
const maxReadBytes = 2 ** 20
const maxRetryDelayMs = 60_000
/**
 * A snapshot that is due only because a replay would be slow must save at least this multiple of the time
 * that the last snapshot took.
 */
const minTimeSaved = 4

/** The cost of replaying some entries. An entry holds one or more operations, which are usually commands. */
export interface ReplayCost {
  readonly entries: number
  readonly operations: number
  readonly bytes: number
  /** The time that the state machine took. */
  readonly durationMs: number
}

export class SnapshotPolicy {
  readonly #options: Options
  readonly #applier: Pick<Applier, 'index' | 'database'>
  /** Receives the applied bytes that this class counts, and estimates the size of the log from them. */
  readonly #compactor: LogCompactor
  /** The replay cost. `bytes` includes an overhead for each operation. */
  #replay = { entries: 0, bytes: 0, durationMs: 0 }
  /** How long the last snapshot took. */
  #lastDurationMs = 0
  #isRequested = false
  #retryAt = -Infinity

  constructor(options: Options, applier: Pick<Applier, 'index' | 'database'>, compactor: LogCompactor) {
    this.#options = options
    this.#applier = applier
    this.#compactor = compactor
  }

  /** @param lastSize - the size of the last snapshot in bytes */
  isDue(lastSize: number): boolean {
    return (this.#isRequested || this.#costReaches(1, lastSize)) && this.#mayRetry()
  }

  /** Like `isDue` at twice the replay cost, ignoring requests. A clean stop may wait for such a snapshot. */
  isOverdue(lastSize: number): boolean {
    return this.#costReaches(2, lastSize) && this.#mayRetry()
  }

  /** Returns whether the replay cost is at least `multiple` times what makes a snapshot due. */
  #costReaches(multiple: number, lastSize: number): boolean {
    const { everyEntries, everyBytes, everyApplyMs, minRatio } = this.#options.snapshots
    const { entries, bytes, durationMs } = this.#replay
    // A long log justifies rewriting the state only once its bytes reach `minRatio` times the state's size.
    // That does not apply to an on-disk state machine (`database`), whose snapshot is only a sync.
    const minBytes = this.#applier.database === null ? minRatio * lastSize : 0
    const isLogLong = entries >= multiple * everyEntries || bytes >= multiple * everyBytes
    const isReplaySlow = durationMs >= multiple * Math.max(everyApplyMs, minTimeSaved * this.#lastDurationMs)
    return (isLogLong && bytes >= multiple * minBytes) || isReplaySlow
  }

  #mayRetry(): boolean {
    return this.#options.clock.now() >= this.#retryAt
  }

  /** Makes a snapshot due, whatever the replay cost. */
  request(): void {
    this.#isRequested = true
  }

  recordApplied({ entries, operations, bytes, durationMs }: ReplayCost): void {
    const size = bytes + operations * entryOverhead
    this.#replay.entries += entries
    this.#replay.bytes += size
    this.#replay.durationMs += durationMs
    this.#compactor.recordApplied(this.#applier.index, size)
  }

  /**
   * Counts the entries after `snapshotIndex` that an on-disk state machine had applied before the node
   * started. Otherwise a node that always restarts before it reaches a threshold would never compact its log.
   */
  recordAppliedBeforeStart(snapshotIndex: LogIndex): void {
    const { everyEntries, everyBytes } = this.#options.snapshots
    if (everyEntries === Infinity && everyBytes === Infinity) return

    // Either threshold makes a snapshot due, so the entries beyond it need not be read.
    const end = Math.min(this.#applier.index, snapshotIndex + everyEntries) + 1
    let next = snapshotIndex + 1
    while (next < end && this.#replay.bytes < everyBytes) {
      const maxBytes = Math.min(maxReadBytes, everyBytes - this.#replay.bytes)
      const page = this.#options.storage.entries(next, end, maxBytes)
      invariant(typeof page !== 'string', 'the log holds the applied entries after its snapshot')
      const operations = page.reduce((sum, entry) => sum + operationCount(entry), 0)
      this.recordApplied({ entries: page.length, operations, bytes: payloadsSize(page), durationMs: 0 })
      next += page.length
    }
  }

  /** Forgets the entries up to `index`, which a restored snapshot has replaced. */
  restartAt(index: LogIndex): void {
    this.#replay = { entries: 0, bytes: 0, durationMs: 0 }
    this.#compactor.restartAt(index)
  }

  /** Notes that a snapshot begins, and returns the function to call once the snapshot is in the log. */
  beginAttempt(): () => void {
    // Only the cost so far is subtracted, because the snapshot excludes the entries applied meanwhile.
    const covered = { ...this.#replay }
    const startedAt = this.#options.clock.now()
    return () => {
      for (const name of ['entries', 'bytes', 'durationMs'] as const)
        this.#replay[name] = Math.max(0, this.#replay[name] - covered[name])
      this.#lastDurationMs = this.#options.clock.now() - startedAt
      this.#isRequested = false
    }
  }

  delayRetry(earlierFailures: number): void {
    const { clock, electionTimeoutMs } = this.#options
    this.#retryAt = clock.now() + retryDelayMs(electionTimeoutMs, earlierFailures)
  }
}

/** Returns the delay after a failure of the snapshot store. It doubles with each of the `earlierFailures`. */
export function retryDelayMs(electionTimeoutMs: number, earlierFailures: number): number {
  return Math.min(electionTimeoutMs * 2 ** earlierFailures, maxRetryDelayMs)
}
