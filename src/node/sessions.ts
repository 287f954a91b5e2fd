/**
 * Client sessions (thesis §6.3): which commands of which client were applied, and what was answered. It is part of the replicated
 * state, the same on every node and in every snapshot, so that a command that is repeated is recognised whoever leads then.
 */

import { Cursor, Parts } from './bytes.ts'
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
    const parts = new Parts().number(this.#open.size)
    for (const [id, { acknowledged, answers }] of this.#open) {
      parts.number(id).number(acknowledged).number(answers.size)
      for (const [sequence, answer] of answers) {
        parts.number(sequence).number(answer === null ? 0 : 1)
        if (answer !== null) parts.bytes(answer)
      }
    }
    return parts.done()
  }

  /** Takes the place of all that is there. Throws RangeError if the bytes are none of `encode`, and changes nothing then. */
  replace(bytes: Uint8Array): void {
    const cursor = new Cursor(bytes)
    const open = new Map<SessionId, Session>()
    for (let left = cursor.number(); left > 0; left--) {
      const id = cursor.number()
      const acknowledged = cursor.number()
      const answers = new Map<number, Uint8Array | null>()
      for (let more = cursor.number(); more > 0; more--)
        answers.set(cursor.number(), cursor.number() === 0 ? null : cursor.bytes().slice())
      open.set(id, { acknowledged, answers })
    }
    this.#open = open
  }
}
