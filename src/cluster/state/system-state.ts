/**
 * The system state: the replicated state besides the state machine, such as the applied position, the
 * membership and the client sessions. The applier owns it. Snapshots and on-disk state machines store it as
 * records (`records.ts`).
 */

import { ByteReader, ByteWriter, decodeText, encodeText } from '../../codec/bytes.ts'
import type { Revision } from '../../common/api/state-machine.ts'
import type { Pause } from '../../common/time/time-slice.ts'
import type { LogIndex, Term } from '../../core/types.ts'
import { type EffectId, noEffect } from '../api/effects.ts'
import { defaultLimits, type Limits } from '../api/internals.ts'
import { IdempotencyKeys } from './idempotency-keys.ts'
import { decodeMembership, emptyMembership, encodeMembership, type Membership } from './membership.ts'
import { assertKnownRecords, type RecordChanges, type StateRecord } from './records.ts'
import { SessionTable } from './session-table.ts'

/**
 * How far `skipTo` advances the revision if it is not below the new index, which happens only after a wall
 * clock was wrong.
 */
const fallbackRevisions = 1e9

/** Five varints of up to 8 bytes each. */
const maxAppliedRecordBytes = 40

interface Options {
  /** Enables {@link SystemState.takeChanges}, which an on-disk state machine needs. */
  readonly tracksChanges?: boolean
  readonly limits?: Limits
}

export class SystemState {
  /** The position of the last applied entry. */
  index: LogIndex = 0
  term: Term = 0
  /**
   * Numbers the commands, of which one entry may hold several. Each takes the next revision, even if it is
   * not executed. So does a change of `version`, and opening or closing a session.
   */
  revision: Revision = 0
  /** The wall time of the last applied command, or 0 before the first command. */
  timestamp = 0
  /** How long the cluster had run at that command, by monotonic clocks. */
  elapsed = 0
  membership: Membership = emptyMembership
  /** The application version under which the cluster runs commands. */
  version = 1
  /** The version of quorate's own replicated formats in effect. */
  formatLevel = 1
  /**
   * The id of the last applied effect: a command's writes and result, which the leader computes and logs in
   * its place (`api/effects.ts`). Each effect builds on the previous one, and is applied only if that is
   * `head`, so snapshots must include it. `takeChanges` omits it, because a state machine with effects is
   * never on disk.
   */
  head: EffectId = noEffect
  readonly sessions: SessionTable
  readonly keys: IdempotencyKeys
  /** Collects the changed records of the sessions and the keys. `null` unless changes are tracked. */
  readonly #changes: RecordChanges | null
  /** The values as of the last `takeChanges`, which returns them only if they have changed. */
  #stored: Pick<SystemState, 'membership' | 'version' | 'formatLevel'>

  /**
   * @param records - the output of {@link SystemState.records}
   * @throws if a record is malformed or unknown
   */
  static async load(records: readonly StateRecord[], options: Options, pause: Pause): Promise<SystemState> {
    assertKnownRecords(records)
    const state = new SystemState(records, options)
    await state.keys.load(records, pause)
    return state
  }

  static empty(options: Options = {}): SystemState {
    return new SystemState([], options)
  }

  private constructor(records: readonly StateRecord[], { tracksChanges, limits = defaultLimits }: Options) {
    this.#changes = tracksChanges ? new Map() : null
    this.sessions = new SessionTable(records, this.#changes, limits)
    this.keys = new IdempotencyKeys(this.#changes, limits)
    for (const [key, value] of records) {
      if (key === 'membership') this.membership = decodeMembership(decodeText(value))
      if (key === 'version') this.version = Number(decodeText(value))
      if (key === 'formatLevel') this.formatLevel = Number(decodeText(value))
      if (key === 'head') this.head = JSON.parse(decodeText(value)) as EffectId
      if (key === 'applied') this.#decodeApplied(value)
    }
    this.#stored = { membership: this.membership, version: this.version, formatLevel: this.formatLevel }
  }

  /** Yields the state as records. Later changes of the state do not modify the yielded values. */
  *records(): Iterable<StateRecord> {
    yield ['applied', this.#encodeApplied()]
    yield ['membership', encodeText(encodeMembership(this.membership))]
    if (this.version > 1) yield ['version', encodeText(String(this.version))]
    if (this.formatLevel > 1) yield ['formatLevel', encodeText(String(this.formatLevel))]
    if (this.head !== noEffect) yield ['head', encodeText(JSON.stringify(this.head))]
    yield* this.sessions.records()
    yield* this.keys.records()
  }

  /**
   * Jumps to the index that a restored or recovered cluster has derived from the wall time. Revisions serve
   * as fencing tokens, so the revision jumps too, past those of the old cluster (`operations/skip-ahead.ts`).
   */
  skipTo(index: LogIndex): void {
    this.index = index
    this.revision = this.revision < index ? index : this.revision + fallbackRevisions
  }

  /** Returns the records that changed since the last call. */
  takeChanges(): RecordChanges {
    const changes = new Map(this.#changes).set('applied', this.#encodeApplied())
    this.#changes?.clear()

    const { membership, version, formatLevel } = this
    const stored = this.#stored
    if (membership !== stored.membership) changes.set('membership', encodeText(encodeMembership(membership)))
    if (version !== stored.version) changes.set('version', encodeText(String(version)))
    if (formatLevel !== stored.formatLevel) changes.set('formatLevel', encodeText(String(formatLevel)))
    this.#stored = { membership, version, formatLevel }
    return changes
  }

  #encodeApplied(): Uint8Array {
    const writer = new ByteWriter(maxAppliedRecordBytes).uvarint(this.index).uvarint(this.term)
    return writer.uvarint(this.timestamp).uvarint(this.elapsed).uvarint(this.revision).view()
  }

  #decodeApplied(value: Uint8Array): void {
    const reader = new ByteReader(value, RangeError)
    this.index = reader.uvarint()
    this.term = reader.uvarint()
    this.timestamp = reader.uvarint()
    this.elapsed = reader.uvarint()
    this.revision = reader.uvarint()
  }
}
