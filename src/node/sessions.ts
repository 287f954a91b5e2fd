/** Client sessions, which deduplicate retried commands (thesis §6.3). They are replicated state and part of every snapshot. */

import type { ByteReader, ByteWriter } from '../codec/bytes.ts'
import type { RequestId, SessionId } from './envelope.ts'

/** An encoded result, or the message of the error that prevented encoding it. */
export type EncodedResult = Uint8Array | string

// These limits determine the replicated state, so they must be the same on every node.
const maxSessions = 10_000
const maxResultsPerSession = 1000

interface Session {
  acknowledged: number
  /** Unacknowledged results by sequence number. */
  readonly results: Map<number, EncodedResult>
}

export class Sessions {
  /** Ordered from least to most recently used. */
  readonly #sessions = new Map<SessionId, Session>()

  /** Reads the output of {@link Sessions.write}. */
  static read(reader: ByteReader): Sessions {
    const sessions = new Sessions()
    for (let count = reader.uvarint(); count > 0; count--) {
      const id = reader.uvarint()
      const session: Session = { acknowledged: reader.uvarint(), results: new Map() }
      for (let results = reader.uvarint(); results > 0; results--)
        session.results.set(reader.uvarint(), reader.byte() === 0 ? reader.bytes().slice() : reader.text())
      sessions.#sessions.set(id, session)
    }
    return sessions
  }

  write(writer: ByteWriter): void {
    writer.uvarint(this.#sessions.size)
    for (const [id, { acknowledged, results }] of this.#sessions) {
      writer.uvarint(id).uvarint(acknowledged).uvarint(results.size)
      for (const [sequence, result] of results) {
        if (typeof result === 'string') writer.uvarint(sequence).byte(1).text(result)
        else writer.uvarint(sequence).byte(0).bytes(result)
      }
    }
  }

  /** Opens a session, and evicts the least recently used one if there are too many. */
  open(id: SessionId): void {
    this.#sessions.set(id, { acknowledged: 0, results: new Map() })
    if (this.#sessions.size <= maxSessions) return
    const [oldest = 0] = this.#sessions.keys()
    this.#sessions.delete(oldest)
  }

  close(id: SessionId): void {
    this.#sessions.delete(id)
  }

  /**
   * Calls `execute` unless the request was executed before, and returns the result of its only execution. Returns `null`
   * if the session is not open or has discarded that result.
   */
  executeOnce(
    { session: id, sequence, acknowledged }: RequestId,
    execute: () => EncodedResult,
  ): EncodedResult | null {
    const session = this.#sessions.get(id)
    if (session === undefined) return null
    this.#sessions.delete(id)
    this.#sessions.set(id, session)
    acknowledge(session, acknowledged)
    if (sequence <= session.acknowledged) return null
    const cached = session.results.get(sequence)
    if (cached !== undefined) return cached
    const result = execute()
    session.results.set(sequence, typeof result === 'string' ? result : new Uint8Array(result))
    if (session.results.size > maxResultsPerSession) acknowledge(session, Math.min(...session.results.keys()))
    return result
  }
}

/** Discards the results up to `sequence`. Those requests can no longer be executed. */
function acknowledge(session: Session, sequence: number): void {
  if (sequence <= session.acknowledged) return
  session.acknowledged = sequence
  for (const cached of session.results.keys()) if (cached <= sequence) session.results.delete(cached)
}
