/**
 * The replicated state of client sessions, with which `command-executor.ts` deduplicates retried commands
 * (thesis §6.3). A session caches the result of each command until one of two things happens:
 *
 * - The client acknowledges the result. The result is then deleted, and its sequence number is never
 *   executed again.
 * - The results of all sessions exceed `maxSessionBytes`. The oldest results are then discarded: each loses
 *   its bytes, but keeps its record, so that a retry is not executed.
 *
 * The records (`records.ts`) have the keys `session/<id>` and `result/<id>/<sequence>/<revision>`.
 */

import { ByteReader, ByteWriter } from '../../codec/bytes.ts'
import type { Revision } from '../../common/api/state-machine.ts'
import { idRange } from '../../common/time/clock.ts'
import type { Limits } from '../api/internals.ts'
import type { RequestId, SessionId } from './envelope.ts'
import { type RecordChanges, recordsOfType, type StateRecord } from './records.ts'

/**
 * Spreads the session ids of consecutive revisions evenly over the range of ids. The stride is odd, so no two
 * revisions give the same id.
 */
const idStride = 0x9_e377_9b97_f4a7n

interface SessionState {
  readonly id: SessionId
  /**
   * The revision at which the session was last used. No two sessions have the same value, so a node that
   * loads the records evicts sessions in the same order as the other nodes.
   */
  lastUsed: Revision
  /** The sequence number up to which all results have been deleted. */
  acknowledged: number
  /** The cluster's elapsed time, in milliseconds, after which the session is closed. */
  expiresAt: number
  /** Unacknowledged results by sequence number. */
  readonly results: Map<number, CachedResult>
}

interface CachedResult {
  /** The key of the result's record. */
  readonly key: string
  /** Empty once the result has been discarded. */
  bytes: Uint8Array
}

/** The size of a record without its value, approximately. */
const resultOverhead = 64
/** Three varints of up to 8 bytes each. */
const maxSessionRecordBytes = 24
const noBytes = /* @__PURE__ */ new Uint8Array(0)

export class SessionTable {
  /** Ordered from least to most recently used. */
  readonly #sessions = new Map<SessionId, SessionState>()
  readonly #changes: RecordChanges | null
  readonly #limits: Limits
  /** The results that have not been discarded, oldest first. */
  readonly #results = new Set<CachedResult>()
  /** The size of `#results`, including the overhead of each. */
  #bytes = 0
  /** No session expires before this time. */
  #nextExpiry = 0

  /** @param changes - receives every change, unless it is `null` */
  constructor(records: readonly StateRecord[], changes: RecordChanges | null, limits: Limits) {
    this.#changes = changes
    this.#limits = limits
    const sessions = recordsOfType(records, 'session').map(([[id = 0], value]): SessionState => {
      const reader = new ByteReader(value, RangeError)
      const [lastUsed, acknowledged, expiresAt] = [reader.uvarint(), reader.uvarint(), reader.uvarint()]
      return { id, lastUsed, acknowledged, expiresAt, results: new Map() }
    })
    for (const session of sessions.sort((a, b) => a.lastUsed - b.lastUsed))
      this.#sessions.set(session.id, session)

    // All nodes must discard results in the same order, that of their revisions.
    const revisionOf = ([, , revision = 0]: readonly number[]): Revision => revision
    const results = recordsOfType(records, 'result').toSorted(([a], [b]) => revisionOf(a) - revisionOf(b))
    for (const [ids, value] of results) this.#addResult(ids, new Uint8Array(value))
  }

  *records(): Iterable<StateRecord> {
    for (const session of this.#sessions.values()) {
      yield [`session/${session.id}`, encodeSession(session)]
      for (const { key, bytes } of session.results.values()) yield [key, bytes]
    }
  }

  /**
   * Opens a session at `revision`, and evicts the least recently used session if there are too many.
   *
   * The id combines the revision with a random number. The revision alone can repeat in a cluster that is
   * created again, or restored while a clock is wrong. A client of the old cluster would then share a session
   * with a client of the new one, and get cached results for commands that were never applied. With the
   * random number alone, a duplicate of the log entry could reopen a closed session.
   * @param nonce - a random number for each session, so that a client cannot derive the id of another session
   * from its own session id
   */
  open(revision: Revision, nonce: number, elapsed: number): SessionId {
    let id = 1 + Number((BigInt(nonce) + BigInt(revision) * idStride) % BigInt(idRange))
    while (this.#sessions.has(id)) id++
    const expiresAt = elapsed + this.#limits.sessionIdleMs
    this.#touch({ id, lastUsed: revision, acknowledged: 0, expiresAt, results: new Map() })
    const [oldest = 0] = this.#sessions.keys()
    if (this.#sessions.size > this.#limits.maxSessions) this.close(oldest)
    return id
  }

  /** Closes the idle sessions. Call it whenever the elapsed time advances. */
  expire(elapsed: number): void {
    if (elapsed <= this.#nextExpiry) return
    this.#nextExpiry = elapsed + this.#limits.sessionIdleMs
    // The least recently used session is also the first to expire.
    for (const { id, expiresAt } of this.#sessions.values()) {
      if (expiresAt >= elapsed) {
        this.#nextExpiry = expiresAt
        return
      }
      this.close(id)
    }
  }

  close(id: SessionId): void {
    const session = this.#sessions.get(id)
    if (session === undefined) return
    this.#acknowledge(session, Infinity)
    this.#sessions.delete(id)
    this.#changes?.set(`session/${id}`, null)
  }

  /**
   * Returns whether {@link SessionTable.lookUp} would return `'new'`. This method changes nothing, so a call
   * on only one replica does not make the replicas diverge.
   */
  isNew({ session: id, sequence, acknowledged }: RequestId): boolean {
    const session = this.#sessions.get(id)
    if (session === undefined) return false
    return sequence > Math.max(acknowledged, session.acknowledged) && !session.results.has(sequence)
  }

  /**
   * Records that the command at `revision` has used its session, and deletes the results that it
   * acknowledges. Returns the cached result, `'new'` if the command must be executed, or `'session-expired'`
   * if the session is not open or no longer has the result.
   */
  lookUp(
    { session: id, sequence, acknowledged }: RequestId,
    revision: Revision,
    elapsed: number,
  ): Uint8Array | 'new' | 'session-expired' {
    const session = this.#sessions.get(id)
    if (session === undefined) return 'session-expired'
    session.lastUsed = revision
    session.expiresAt = elapsed + this.#limits.sessionIdleMs
    this.#acknowledge(session, acknowledged)
    this.#touch(session)
    // A result that has been discarded is empty.
    const cached = session.results.get(sequence)?.bytes
    return sequence <= session.acknowledged || cached?.length === 0 ? 'session-expired' : (cached ?? 'new')
  }

  /** Caches the result of a request for which {@link SessionTable.lookUp} has just returned `'new'`. */
  store({ session: id, sequence }: RequestId, result: Uint8Array): void {
    const session = this.#sessions.get(id) as SessionState
    const { key } = this.#addResult([id, sequence, session.lastUsed], result)
    this.#changes?.set(key, result)
    while (this.#bytes > this.#limits.maxSessionBytes) {
      const oldest = this.#results.values().next().value as CachedResult
      this.#discard(oldest)
      this.#changes?.set(oldest.key, oldest.bytes)
    }

    // A session with too many results loses the earliest, as if the client had acknowledged it.
    if (session.results.size <= this.#limits.maxResultsPerSession) return
    this.#acknowledge(session, Math.min(...session.results.keys()))
    this.#touch(session)
  }

  /**
   * Adds a result to its session.
   * @param ids - the session id, the sequence number and the revision
   */
  #addResult(ids: readonly number[], bytes: Uint8Array): CachedResult {
    const [id = 0, sequence = 0] = ids
    const result = { key: `result/${ids.join('/')}`, bytes }
    this.#sessions.get(id)?.results.set(sequence, result)
    if (bytes.length === 0) return result
    this.#results.add(result)
    this.#bytes += resultOverhead + bytes.length
    return result
  }

  #discard(result: CachedResult): void {
    if (result.bytes.length === 0) return
    this.#results.delete(result)
    this.#bytes -= resultOverhead + result.bytes.length
    result.bytes = noBytes
  }

  /** Makes the session the most recently used one, and records its change. */
  #touch(session: SessionState): void {
    this.#sessions.delete(session.id)
    this.#sessions.set(session.id, session)
    this.#changes?.set(`session/${session.id}`, encodeSession(session))
  }

  /** Deletes the results up to `sequence`. Those requests can no longer be executed. */
  #acknowledge(session: SessionState, sequence: number): void {
    if (sequence <= session.acknowledged) return
    session.acknowledged = sequence
    for (const [cachedSequence, result] of session.results) {
      if (cachedSequence > sequence) continue
      session.results.delete(cachedSequence)
      this.#discard(result)
      this.#changes?.set(result.key, null)
    }
  }
}

function encodeSession({ lastUsed, acknowledged, expiresAt }: SessionState): Uint8Array {
  return new ByteWriter(maxSessionRecordBytes)
    .uvarint(lastUsed)
    .uvarint(acknowledged)
    .uvarint(expiresAt)
    .view()
}
