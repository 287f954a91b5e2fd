/**
 * The replicated outcomes of the commands that were proposed with an idempotency key.
 *
 * Two tables keep large results from shortening the life of keys. `#outcomes` decides whether a key is known,
 * and has its result if that is small, or else a summary. `#results` has the latest large results.
 *
 * In the logs of 1.0.0-rc.1, `#results` alone has every key. Those commands must replay under that rule: a
 * key that was evicted and used again would otherwise count as a retry, and an acknowledged command would
 * vanish.
 */

import type { Revision } from '../../common/state-machine.ts'
import type { Pause } from '../../common/time-slice.ts'
import { defaultLimits, type Limits } from '../api/internals.ts'
import { checksumOf, type CommandOperation } from './envelope.ts'
import { KeyTable, type StoredKey } from './key-table.ts'
import type { RecordChanges, StateRecord } from './records.ts'
import { type EncodedResult, packResult, summarize, unpackResult } from './results.ts'

export class IdempotencyKeys {
  readonly #outcomes: KeyTable
  readonly #results: KeyTable
  readonly #limits: Limits

  /** @param changes - receives every change, unless it is `null` */
  constructor(changes: RecordChanges | null, limits: Limits = defaultLimits) {
    this.#limits = limits
    this.#outcomes = new KeyTable('outcomes', changes, limits)
    this.#results = new KeyTable('keys', changes, {
      ...limits,
      maxKeys: limits.maxKeyResults,
      maxKeyBytes: limits.maxKeyResultBytes,
      minKeyRetentionMs: -Infinity,
    })
  }

  /** Fills the empty tables from the output of {@link IdempotencyKeys.records}. */
  async load(records: readonly StateRecord[], pause: Pause): Promise<void> {
    await this.#outcomes.load(records, pause)
    await this.#results.load(records, pause)
  }

  *records(): Iterable<StateRecord> {
    yield* this.#outcomes.records()
    yield* this.#results.records()
  }

  /**
   * The table that decides whether a key is known. These members evict nothing, so a call on only one
   * replica does not make the replicas diverge.
   */
  get known(): Pick<KeyTable, 'has' | 'size' | 'sizes'> {
    return this.#outcomes.size > 0 ? this.#outcomes : this.#results
  }

  /** See {@link KeyTable.msUntilRoom}. */
  msUntilRoom(pending: number, now: number): number {
    return this.#outcomes.msUntilRoom(pending, now)
  }

  /**
   * Returns the cached result, `'new'` if the command must be executed, or `'key-reused'` if the key was used
   * with another command.
   */
  lookUp(key: string, operation: CommandOperation, elapsed: number): Uint8Array | 'new' | 'key-reused' {
    // This also precedes the change of the rule. A node that has loaded a snapshot would otherwise keep the
    // evicted keys of its oldest block, and skip a command that the other nodes apply.
    this.#results.evict(elapsed)
    this.#outcomes.evict(elapsed)
    const { hasLegacyKey = false } = operation
    // The first command with the current rule changes the rule for the existing keys too.
    if (!hasLegacyKey && this.#outcomes.size === 0)
      for (const stored of this.#results.values()) this.#addOutcome(stored, ...unpackResult(stored.result))

    const stored = (hasLegacyKey ? this.#results : this.#outcomes).get(key)
    if (stored === undefined) return 'new'
    if (stored.checksum !== checksumOf(operation)) return 'key-reused'
    const [{ kind }] = unpackResult(stored.result)
    return ((kind === 'summary' ? this.#results.get(key) : undefined) ?? stored).result
  }

  /** Caches the result of a command for which {@link IdempotencyKeys.lookUp} has just returned `'new'`. */
  store(
    key: string,
    operation: CommandOperation,
    result: EncodedResult,
    revision: Revision,
    elapsed: number,
  ): void {
    const { hasLegacyKey = false } = operation
    const stored = { key, elapsed, checksum: checksumOf(operation), result: packResult(result, revision) }
    if (!hasLegacyKey) this.#addOutcome(stored, result, revision)
    if (hasLegacyKey || this.#isLarge(result)) this.#results.add(stored, revision)
  }

  #addOutcome(stored: StoredKey, result: EncodedResult, revision: Revision): void {
    const packed = this.#isLarge(result) ? packResult(summarize(result), revision) : stored.result
    this.#outcomes.add({ ...stored, result: packed }, revision)
  }

  #isLarge({ bytes }: EncodedResult): boolean {
    return bytes.length > this.#limits.maxSmallResultBytes
  }
}
