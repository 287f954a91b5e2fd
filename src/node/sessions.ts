/**
 * Client sessions (thesis §6.3): which commands of which client were applied, and what was answered. It is part of the replicated
 * state, the same on every node and in every snapshot, so that a command that is repeated is recognised whoever leads then.
 */

import { ByteReader, ByteWriter } from '../codec/bytes.ts'
import type { SessionId, RequestId } from './envelope.ts'

/** How many sessions are kept. With one more, that which was used longest ago is forgotten: on every node the same. */
const maxSessions = 10_000

/** The same for the answers of one, whose client never says that it has them. */
const maxAnswers = 1000

interface Session {
  acknowledged: number
  /** The answers to what the client may still ask for again; `null` for one that cannot be written. */
  readonly answers: Map<number, Uint8Array | null>
}

/** All sessions that are open. */
export class Sessions {
  // By last use: who is used goes to the end.
  #open = new Map<SessionId, Session>()

  /** The entry at `index` opens one. */
  open(index: SessionId): void {
    this.#open.set(index, { acknowledged: 0, answers: new Map() })
    if (this.#open.size <= maxSessions) return
    const [oldest = 0] = this.#open.keys()
    this.#open.delete(oldest)
  }

  close(id: SessionId): void {
    this.#open.delete(id)
  }

  /**
   * Looks a command up, and forgets what its client has the answers of. Answers `new` if it has not been applied yet, else its answer; `null`
   * if the client has that, or it cannot be told again, or there is no such session (any more).
   */
  recall({ session: id, sequence, acknowledged }: RequestId): Uint8Array | 'new' | null {
    const session = this.#open.get(id)
    if (session === undefined) return null
    this.#open.delete(id)
    this.#open.set(id, session)
    if (acknowledged > session.acknowledged) {
      session.acknowledged = acknowledged
      for (const answered of session.answers.keys())
        if (answered <= acknowledged) session.answers.delete(answered)
    }
    if (sequence <= session.acknowledged) return null
    const answer = session.answers.get(sequence)
    return answer === undefined ? 'new' : answer
  }

  /** Keeps the answer to a command that `recall` has called new; `null` for one that cannot be written. */
  remember({ session, sequence }: RequestId, answer: Uint8Array | null): void {
    const own = this.#open.get(session) as Session
    own.answers.set(sequence, answer && new Uint8Array(answer))
    if (own.answers.size <= maxAnswers) return
    const [oldest = 0] = own.answers.keys()
    own.acknowledged = Math.max(own.acknowledged, oldest)
    own.answers.delete(oldest)
  }

  encode(): Uint8Array {
    const writer = new ByteWriter().uvarint(this.#open.size)
    for (const [id, { acknowledged, answers }] of this.#open) {
      writer.uvarint(id).uvarint(acknowledged).uvarint(answers.size)
      for (const [sequence, answer] of answers) {
        writer.uvarint(sequence).uvarint(answer === null ? 0 : 1)
        if (answer !== null) writer.bytes(answer)
      }
    }
    return writer.view()
  }

  /** Takes the place of all that is there. Throws RangeError if the bytes are none of `encode`, and changes nothing then. */
  replace(bytes: Uint8Array): void {
    const reader = new ByteReader(bytes, RangeError)
    const open = new Map<SessionId, Session>()
    for (let left = reader.uvarint(); left > 0; left--) {
      const id = reader.uvarint()
      const acknowledged = reader.uvarint()
      const answers = new Map<number, Uint8Array | null>()
      for (let more = reader.uvarint(); more > 0; more--)
        answers.set(reader.uvarint(), reader.uvarint() === 0 ? null : reader.bytes().slice())
      open.set(id, { acknowledged, answers })
    }
    this.#open = open
  }
}
