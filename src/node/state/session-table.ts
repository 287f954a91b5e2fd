/** The replicated state of client sessions, which deduplicate retried commands (thesis §6.3). */

import { ByteReader, ByteWriter } from '../../codec/bytes.ts'
import { defaultLimits, type Limits } from '../api/internals.ts'
import type { Revision } from '../api/state-machine.ts'
import { idRange } from '../util/clock.ts'
import type { RequestId, SessionId } from './envelope.ts'
import { type RecordChanges, recordsOfType, type StateRecord } from './records.ts'

/** Spreads the ids of consecutive revisions evenly over their range. It is odd, so no two revisions give the same id. */
const idStride = 0x9_e377_9b97_f4a7n

interface SessionState {
  readonly id: SessionId
  /** No two sessions have the same value, so a node that loads the records evicts in the same order as the others. */
  lastUsed: Revision
  acknowledged: number
  /** Unacknowledged results by sequence number. */
  readonly results: Map<number, Uint8Array>
}

export class SessionTable {
  /** Ordered from least to most recently used. */
  readonly #sessions = new Map<SessionId, SessionState>()
  readonly #changes: RecordChanges | null
  readonly #limits: Limits

  /** @param changes - receives every change, unless it is `null` */
  constructor(
    records: readonly StateRecord[],
    changes: RecordChanges | null,
    limits: Limits = defaultLimits,
  ) {
    this.#changes = changes
    this.#limits = limits
    const sessions = recordsOfType(records, 'session').map(([[id = 0], value]): SessionState => {
      const reader = new ByteReader(value, RangeError)
      return { id, lastUsed: reader.uvarint(), acknowledged: reader.uvarint(), results: new Map() }
    })
    for (const session of sessions.sort((a, b) => a.lastUsed - b.lastUsed))
      this.#sessions.set(session.id, session)
    for (const [[id = 0, sequence = 0], value] of recordsOfType(records, 'result'))
      this.#sessions.get(id)?.results.set(sequence, new Uint8Array(value))
  }

  *records(): Iterable<StateRecord> {
    for (const session of this.#sessions.values()) {
      yield [`session/${session.id}`, encodeSession(session)]
      for (const [sequence, result] of session.results) yield [`result/${session.id}/${sequence}`, result]
    }
  }

  /**
   * Opens a session at `revision`, and evicts the least recently used one if there are too many.
   *
   * The revision alone would not do as an id. A cluster that is created again, or restored under a wrong clock, repeats its
   * revisions. A client of the old cluster would then share a session with a new one, and get that client's cached results
   * for commands that were never applied. A random number alone would not do either, because a second copy of the entry
   * could reopen a session that has been closed.
   * @param incarnation - the random id of the proposer's process
   */
  open(revision: Revision, incarnation: number): SessionId {
    let id = 1 + Number((BigInt(incarnation) + BigInt(revision) * idStride) % BigInt(idRange))
    while (this.#sessions.has(id)) id++
    this.#touch({ id, lastUsed: revision, acknowledged: 0, results: new Map() })
    const [oldest = 0] = this.#sessions.keys()
    if (this.#sessions.size > this.#limits.maxSessions) this.close(oldest)
    return id
  }

  close(id: SessionId): void {
    const session = this.#sessions.get(id)
    if (session === undefined) return
    this.#acknowledge(session, Infinity)
    this.#sessions.delete(id)
    this.#changes?.set(`session/${id}`, null)
  }

  /** Returns whether a lookup would return `'new'`. It changes nothing, so one replica may call it by itself. */
  isNew({ session: id, sequence, acknowledged }: RequestId): boolean {
    const session = this.#sessions.get(id)
    if (session === undefined) return false
    return sequence > Math.max(acknowledged, session.acknowledged) && !session.results.has(sequence)
  }

  /**
   * Processes the request id of the command at `revision`. Returns the cached result, `'new'` if the command must be executed,
   * or `'session-expired'` if the session is not open or has discarded the result.
   */
  lookUp(
    { session: id, sequence, acknowledged }: RequestId,
    revision: Revision,
  ): Uint8Array | 'new' | 'session-expired' {
    const session = this.#sessions.get(id)
    if (session === undefined) return 'session-expired'
    session.lastUsed = revision
    this.#acknowledge(session, acknowledged)
    this.#touch(session)
    return sequence <= session.acknowledged ? 'session-expired' : (session.results.get(sequence) ?? 'new')
  }

  /** Caches the result of a request for which {@link SessionTable.lookUp} has just returned `'new'`. */
  store({ session: id, sequence }: RequestId, result: Uint8Array): void {
    const session = this.#sessions.get(id) as SessionState
    session.results.set(sequence, result)
    this.#changes?.set(`result/${id}/${sequence}`, result)
    if (session.results.size <= this.#limits.maxResultsPerSession) return
    this.#acknowledge(session, Math.min(...session.results.keys()))
    this.#touch(session)
  }

  #touch(session: SessionState): void {
    this.#sessions.delete(session.id)
    this.#sessions.set(session.id, session)
    this.#changes?.set(`session/${session.id}`, encodeSession(session))
  }

  /** Discards the results up to `sequence`. Those requests can no longer be executed. */
  #acknowledge(session: SessionState, sequence: number): void {
    if (sequence <= session.acknowledged) return
    session.acknowledged = sequence
    for (const cached of session.results.keys()) {
      if (cached > sequence) continue
      session.results.delete(cached)
      this.#changes?.set(`result/${session.id}/${cached}`, null)
    }
  }
}

function encodeSession({ lastUsed, acknowledged }: SessionState): Uint8Array {
  return new ByteWriter(16).uvarint(lastUsed).uvarint(acknowledged).view()
}
